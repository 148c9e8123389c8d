/* dispatch: passes messages from the bus to their handlers (handlers.h). For each link, it
 * remembers which streams had members there: only these streams are told when the link gets credit
 * or is lost. */
#include "common/bus/nodes.h"
#include "common/run/turns.h"
#include "logd/append/append.h"
#include "logd/catalog/client.h"
#include "logd/base/events.h"
#include "logd/cluster/leads.h"
#include "logd/cluster/fitness.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/removed.h"
#include "logd/cluster/replicas.h"
#include "logd/consumers/away.h"
#include "logd/consumers/body.h"
#include "logd/handlers.h"
#include "logd/ship/store.h"
#include "logd/stream/read_index.h"
#include "logd/catalog/parking.h"
#include "logd/ship/ship.h"
#include "logd/stream/ends.h"
#include "logd/stream/body.h"
#include "logd/readers/readers.h"
#include "logd/stream/repeats.h"
#include "logd/stream/table.h"

static void links_free_one(void *ud)
{
    struct hash64 *streams = ud;
    hash64_destroy(&streams);
}

void links_init(struct logd *self)
{
    self->links = owner_hash64(self->owner, links_free_one);
}

static void links_note(struct logd *self, const struct bus_link *link, struct stream *stream)
{
    struct hash64 *streams = hash64_get(self->links, bus_link_id(link));
    if (streams == NULL) {
        streams = hash64_new();
        (void) hash64_put(self->links, bus_link_id(link), streams); /* the ID is new */
    }
    /* the stream may be in the table already */
    (void) hash64_put(streams, stream->log_group, stream);
}

/* --- requests for a stream --- */

/* Run the handler of a request for a stream that this node leads. */
static void dispatch_led(struct logd *self, struct bus_link *link, struct bus_message *message,
                         struct stream *stream)
{
    unsigned flags = handler_of(message->type)->flags;
    struct request request = {self, link, message, .stream = stream, .groups = stream->groups};
    request.is_repeat = (flags & RESUMES) != 0 && repeats_find(stream, message, &request.result);
    if ((flags & CHANGES) == 0 || request.is_repeat || repeats_open(stream, message)) {
        handler_run(request);
    }
}

/* Handle requests that name a stream by its log group. */
static void dispatch_stream(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    unsigned flags = handler_of(message->type)->flags;
    struct stream *stream = streams_find(self, message->subject);
    bool is_publish = message->type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
    struct span result;
    turn_job_set_stream(message->subject);
    /* This comes first, because the change itself may have ended the stream. */
    if (stream != NULL && (flags & (CHANGES | RESUMES)) == CHANGES &&
        repeats_find(stream, message, &result)) {
        answer_ok(self, message->ticket, message->type, result, NULL);
        return;
    }
    if ((stream == NULL || stream->follows) && removed_is_deleted(self, message->subject)) {
        *self->count.refused += is_publish;
        answer_status(self, message->ticket, ERR_STREAM_DELETED);
        return;
    }
    if (stream != NULL && stream->follows && place_refuse(stream, message->ticket)) {
        return;
    }
    if (stream != NULL &&
        parking_hold(self->parking, link, message, stream, (flags & CHANGES) != 0)) {
        return;
    }
    if (stream != NULL && is_publish) {
        append_handle(self->append, link, message, stream);
        return;
    }
    int error = 0;
    if (stream == NULL) {
        error = removed_upto(self, message->subject) != 0
                    ? ERR_NOT_LEADER /* it has moved away */
                    : parking_take(self->parking, link, message);
        if (error == 0) {
            return;
        }
        *self->count.refused += is_publish;
    } else if (!stream_leads(stream)) {
        error = ERR_NOT_LEADER;
    } else if (stream_is_gone(stream) && (flags & WHILE_DELETED) == 0) {
        error = ERR_STREAM_DELETED;
    }
    if (error != 0) {
        answer_status(self, message->ticket, error);
        return;
    }
    const char *why = stream_why_read_only(stream);
    if (stream->is_restoring ? (flags & WHILE_RESTORING) == 0
                             : why != NULL && (flags & REMOVES) != 0) {
        answer_detail(self, message->ticket, ERR_READ_ONLY, why);
        return;
    }
    if ((flags & CONFIRMED) != 0 && read_index_request(stream, link, message)) {
        return;
    }
    if (stream->groups != NULL) {
        aways_restore(stream->groups);
    }
    if (table_has_displaced(stream, 0)) {
        readers_wake(stream);
        groups_wake(stream->groups);
        table_hide_displaced(stream);
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_ATTACH) {
        catalog_client_note_revision(self->catalog, parking_revision_of(message));
        if (self->draining) {
            answer_status(self, message->ticket, stream_leave_error(stream));
            return;
        }
        links_note(self, link, stream);
    }
    dispatch_led(self, link, message, stream);
}

/* --- messages of a consumer --- */

static void dispatch_member(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    struct member *member = members_find(self->members, link, message->subject);
    if (member == NULL) {
        if (message->is_request) {
            /* A former leader has forgotten its consumers. Their groups still exist. */
            bool is_detach = message->type == RAILGUN__BUS_TYPE__BUS_LOG_DETACH;
            answer_detail(self, message->ticket, is_detach ? ERR_NOT_FOUND : ERR_NOT_DELIVERED,
                          "no such consumer on this connection");
        } else {
            (*self->count.unknown_events)++;
        }
        return;
    }
    const struct handler *handler = handler_of(message->type);
    if (handler->of_member != NULL) {
        handler->of_member(member, message);
    } else {
        dispatch_led(self, link, message, member->groups->stream);
    }
}

void logd_dispatch(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    bool is_from_node = bus_link_node(link) != 0;
    if (is_from_node && neighbours_receive(self->neighbours, link, message)) {
        return;
    }
    const struct handler *handler = handler_of(message->type);
    bool is_known = (handler->flags & (message->is_request ? AS_REQUEST : AS_EVENT)) != 0 &&
                    (is_from_node || (handler->flags & FROM_NODE) == 0);
    if (!is_known && message->is_request) {
        answer_status(self, message->ticket, ERR_UNKNOWN_FRAME);
    } else if (!is_known) {
        (*self->count.unknown_events)++;
    } else if (handler->of_member != NULL || (handler->flags & TO_MEMBER) != 0) {
        dispatch_member(self, link, message);
    } else if ((handler->flags & TO_LEADER) != 0) {
        dispatch_stream(self, link, message);
    } else {
        handler_run((struct request){.logd = self, .link = link, .message = message});
    }
}

/* --- the bus's handlers --- */

void logd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    logd_dispatch(ud, link, message);
}

void logd_on_up(void *ud, struct bus_link *link)
{
    struct logd *self = ud;
    neighbours_on_up(self->neighbours, link);
    catalog_client_on_up(self->catalog, link);
    leads_on_up(self->leads, link);
    fitness_on_up(self->fitness, link);
    store_on_up(shipper_store(self->shipper), link);
}

void logd_on_down(void *ud, struct bus_link *link)
{
    struct logd *self = ud;
    catalog_client_on_down(self->catalog, link);
    leads_on_down(self->leads, link);
    fitness_on_down(self->fitness, link);
    store_on_down(shipper_store(self->shipper), link);
    neighbours_on_down(self->neighbours, link);
    parking_link_down(self->parking, link);
    append_link_down(self->append, link);
    ends_link_down(self, link);
    events_link_down(self->events, link);
    struct hash64 *streams = hash64_remove(self->links, bus_link_id(link));
    if (streams == NULL) {
        return;
    }
    HASH64_EACH (struct stream, stream, streams) {
        if (stream->groups != NULL) {
            groups_link_down(stream->groups, link);
            logd_mark_dirty(self, stream);
        }
    }
    hash64_destroy(&streams);
}

void logd_on_credit(void *ud, struct bus_link *link)
{
    struct logd *self = ud;
    events_link_ready(self->events, link);
    leads_on_credit(self->leads, link);
    const struct hash64 *streams = hash64_get(self->links, bus_link_id(link));
    HASH64_EACH (struct stream, stream, streams) {
        if (stream->groups != NULL) {
            groups_link_ready(stream->groups, link);
        }
    }
}
