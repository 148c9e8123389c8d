/* dispatch: passes messages from the bus to their handlers. For each link, it remembers which
 * streams had members there: only these streams are told when the link gets credit or is lost. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/nodes.h"
#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/log.view.h"
#include "logd/base/answer.h"
#include "logd/append/append.h"
#include "logd/catalog/client.h"
#include "logd/catalog/confirm.h"
#include "logd/base/events.h"
#include "logd/cluster/leads.h"
#include "logd/cluster/fetch.h"
#include "logd/cluster/fitness.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/replicas.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/elsewhere.h"
#include "logd/consumers/forward.h"
#include "logd/consumers/groups.h"
#include "logd/stream/read_index.h"
#include "logd/stream/dedup.h"
#include "logd/stream/info.h"
#include "logd/catalog/parking.h"
#include "logd/recovery/release.h"
#include "logd/repair/reports.h"
#include "logd/ship/ship.h"
#include "logd/stream/ends.h"
#include "logd/stream/readers.h"
#include "logd/stream/restore.h"
#include "logd/stream/body.h"
#include "logd/stream/lead.h"
#include "logd/stream/trim.h"
#include "logd/stream/verify.h"

struct link_streams {
    uint64_t link_id;
    struct hash64 *streams; /* struct stream by log group */
};

static void links_note(struct logd *self, const struct bus_link *link, struct stream *stream)
{
    uint64_t id = bus_link_id(link);
    struct link_streams *entry = hash64_get(self->links, id);
    if (entry == NULL) {
        entry = MEM_NEW(struct link_streams);
        entry->link_id = id;
        entry->streams = hash64_new();
        (void) hash64_put(self->links, id, entry); /* cannot fail: the ID was not in the table */
    }
    /* the stream may be in the table already */
    (void) hash64_put(entry->streams, stream->log_group, stream);
}

/* --- requests for a stream --- */

/* Returns the revision of the catalogue in which the sender found the stream, or 0 if it is not
 * given. */
static uint64_t request_revision(const struct bus_message *message)
{
    switch (message->type) {
    case RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH:
        return log_publish_view(message->meta).revision;
    case RAILGUN__BUS_TYPE__BUS_LOG_ATTACH:
        return log_attach_view(message->meta).revision;
    default:
        return 0;
    }
}

static void dispatch_attach(struct logd *self, struct bus_link *link, struct bus_message *message,
                            struct stream *stream)
{
    catalog_client_note_revision(self->catalog, request_revision(message));
    if (self->draining) {
        answer_error(self, message->ticket,
                     &(struct answer_error){.error = stream_leave_error(stream)});
        return;
    }
    links_note(self, link, stream);
    groups_handle_attach(stream->groups, link, message);
}

/* May a request of this type go to a stream that is being restored? */
static bool is_for_restoring(uint16_t type)
{
    return type == RAILGUN__BUS_TYPE__BUS_LOG_RESTORE ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO ||
           type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL;
}

/* Handle requests that name a stream by its log group. */
static void dispatch_stream(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_VERIFY) {
        verify_answer(self, message); /* followers answer, too */
        return;
    }
    struct stream *stream = streams_find(self, message->subject);
    bool is_publish = message->type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
    if (stream != NULL && stream->follows && place_refuse(stream, message->ticket)) {
        return;
    }
    if (stream != NULL && parking_hold(self->parking, link, message, stream)) {
        return;
    }
    if (stream != NULL && is_publish) {
        append_handle(self->append, link, message, stream);
        return;
    }
    int error = 0;
    if (stream == NULL) {
        error = parking_take(self->parking, link, message, request_revision(message));
        if (error == 0) {
            return;
        }
        *self->count.refused += is_publish;
    } else if (!stream_leads(stream)) {
        error = ERR_NOT_LEADER;
    } else if (stream_is_gone(stream)) {
        error = ERR_STREAM_DELETED;
    }
    if (error != 0) {
        answer_error(self, message->ticket, &(struct answer_error){.error = error});
        return;
    }
    if (stream->is_restoring && !is_for_restoring(message->type)) {
        answer_error(self, message->ticket,
                     &(struct answer_error){.error = ERR_READ_ONLY, .detail = STREAM_IS_RESTORING});
        return;
    }
    if (read_index_request(stream, link, message)) {
        return;
    }
    switch (message->type) {
    case RAILGUN__BUS_TYPE__BUS_LOG_RESTORE:
        restore_handle(self, message, stream);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_READ:
        readers_handle(self->readers, link, message, stream);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_ATTACH:
        dispatch_attach(self, link, message, stream);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_DEDUP:
        ids_handle(stream, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO:
        shipper_take_request(self->shipper, stream, message->meta);
        info_answer_stream(stream, message, release_pinned_bytes(self->release, stream));
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_PURGE:
        purge_handle(self, message, stream);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO:
        groups_handle_info(stream->groups, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL:
        groups_handle_control(stream->groups, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS:
        groups_handle_dead(stream->groups, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_SETTLE:
        groups_handle_settle(stream->groups, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_TXN_LEASED:
        groups_handle_txn(stream->groups, link, message);
        break;
    default:
        groups_handle_pending(stream->groups, message);
        break;
    }
}

/* --- messages of a consumer --- */

static void dispatch_member(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    struct member *member = members_find(self->members, link, message->subject);
    if (member == NULL) {
        if (message->is_request) {
            /* A former leader has forgotten its consumers. Their groups still exist. */
            bool is_detach = message->type == RAILGUN__BUS_TYPE__BUS_LOG_DETACH;
            answer_error(
                self, message->ticket,
                &(struct answer_error){.error = is_detach ? ERR_NOT_FOUND : ERR_NOT_DELIVERED,
                                       .detail = "no such consumer on this connection"});
        } else {
            (*self->count.unknown_events)++;
        }
        return;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_DETACH) {
        member_handle_detach(member, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_EXTEND) {
        member_handle_extend(member, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_TXN) {
        member_handle_txn(member, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT) {
        member_handle_end_credit(member, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_CREDIT) {
        member_handle_credit(member, message);
    } else {
        member_handle_ack(member, message);
    }
}

/* Handle a message of a type that only the logd of another node may send. Returns false if the
 * message has another type. */
static bool dispatch_node(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    if (neighbours_receive(self->neighbours, link, message)) {
        return true;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_FETCH && message->is_request) {
        fetch_answer(self, message);
        return true;
    }
    if ((message->type == RAILGUN__BUS_TYPE__BUS_LOG_BURY ||
         message->type == RAILGUN__BUS_TYPE__BUS_LOG_FORWARD) &&
        message->is_request) {
        forward_answer(self->forwarder, message);
        return true;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_PASS && message->is_request) {
        elsewhere_pass(deadletter_elsewheres(self->deadletter), bus_link_node(link), message);
        return true;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_FITNESS && message->is_request) {
        fitness_answer(self->fitness, link, message);
        return true;
    }
    return false;
}

/* Handle an event that concerns no consumer. Returns false if it is of another type. */
static bool dispatch_event(struct logd *self, struct bus_link *link,
                           const struct bus_message *message)
{
    switch (message->type) {
    case RAILGUN__BUS_TYPE__BUS_LOG_UNWATCH:
        events_handle_unwatch(self->events, link, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_LOG_WATCH_END:
        ends_watch(self, link, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_TIER_STATE:
    case RAILGUN__BUS_TYPE__BUS_CATALOG_STORE:
        shipper_receive(self->shipper, message);
        return true;
    case RAILGUN__BUS_TYPE__BUS_REVISION:
        if (self->freshness != NULL) {
            freshness_hear(self->freshness, message->meta);
        }
        return true;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_CHANGES:
        catalog_client_on_changes(self->catalog, link, message->meta);
        return true;
    default:
        return false;
    }
}

void logd_dispatch(struct logd *self, struct bus_link *link, struct bus_message *message)
{
    if ((bus_link_node(link) != 0 && dispatch_node(self, link, message)) ||
        (!message->is_request && dispatch_event(self, link, message))) {
        return;
    }
    switch (message->type) {
    case RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH:
    case RAILGUN__BUS_TYPE__BUS_LOG_READ:
    case RAILGUN__BUS_TYPE__BUS_LOG_ATTACH:
    case RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO:
    case RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO:
    case RAILGUN__BUS_TYPE__BUS_LOG_PENDING:
    case RAILGUN__BUS_TYPE__BUS_LOG_PURGE:
    case RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL:
    case RAILGUN__BUS_TYPE__BUS_LOG_DEDUP:
    case RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS:
    case RAILGUN__BUS_TYPE__BUS_LOG_SETTLE:
    case RAILGUN__BUS_TYPE__BUS_LOG_TXN_LEASED:
    case RAILGUN__BUS_TYPE__BUS_LOG_VERIFY:
    case RAILGUN__BUS_TYPE__BUS_LOG_RESTORE:
        if (message->is_request) {
            dispatch_stream(self, link, message);
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_DETACH:
    case RAILGUN__BUS_TYPE__BUS_LOG_ACK:
    case RAILGUN__BUS_TYPE__BUS_LOG_TXN:
        if (message->is_request) {
            dispatch_member(self, link, message);
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT:
    case RAILGUN__BUS_TYPE__BUS_LOG_EXTEND:
        dispatch_member(self, link, message);
        return;
    case RAILGUN__BUS_TYPE__BUS_LOG_ACK_ONEWAY:
    case RAILGUN__BUS_TYPE__BUS_LOG_CREDIT:
        if (!message->is_request) {
            dispatch_member(self, link, message);
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_COUNTS:
        if (message->is_request) {
            if (!read_index_counts(self, link, message)) {
                info_answer_counts(self, message);
            }
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_REPAIR:
        if (message->is_request) {
            reports_answer(self->reports, message);
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_SEEN:
        if (message->is_request) {
            confirm_answer(self, link, message);
            return;
        }
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_WATCH:
        if (message->is_request) {
            events_handle_watch(self->events, link, message);
            return;
        }
        break;
    default:
        break;
    }
    if (message->is_request) {
        answer_error(self, message->ticket, &(struct answer_error){.error = ERR_UNKNOWN_FRAME});
    } else {
        (*self->count.unknown_events)++;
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
    shipper_on_up(self->shipper, link);
}

void logd_on_down(void *ud, struct bus_link *link)
{
    struct logd *self = ud;
    catalog_client_on_down(self->catalog, link);
    leads_on_down(self->leads, link);
    fitness_on_down(self->fitness, link);
    shipper_on_down(self->shipper, link);
    neighbours_on_down(self->neighbours, link);
    parking_link_down(self->parking, link);
    append_link_down(self->append, link);
    ends_link_down(self, link);
    events_link_down(self->events, link);
    struct link_streams *entry = hash64_remove(self->links, bus_link_id(link));
    if (entry == NULL) {
        return;
    }
    size_t cursor = 0;
    struct stream *stream;
    while ((stream = hash64_next(entry->streams, &cursor)) != NULL) {
        if (stream->groups != NULL) {
            groups_link_down(stream->groups, link);
            logd_mark_dirty(self, stream);
        }
    }
    hash64_destroy(&entry->streams);
    mem_free(entry);
}

void logd_on_credit(void *ud, struct bus_link *link)
{
    struct logd *self = ud;
    events_link_ready(self->events, link);
    leads_on_credit(self->leads, link);
    const struct link_streams *entry = hash64_get(self->links, bus_link_id(link));
    size_t cursor = 0;
    struct stream *stream;
    while (entry != NULL && (stream = hash64_next(entry->streams, &cursor)) != NULL) {
        if (stream->groups != NULL) {
            groups_link_ready(stream->groups, link);
        }
    }
}

void links_destroy_all(struct logd *self)
{
    if (self->links == NULL) {
        return;
    }
    size_t cursor = 0;
    struct link_streams *entry;
    while ((entry = hash64_next(self->links, &cursor)) != NULL) {
        (void) hash64_remove(self->links, entry->link_id);
        hash64_destroy(&entry->streams);
        mem_free(entry);
    }
    hash64_destroy(&self->links);
}
