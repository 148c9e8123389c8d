/* parking: see the header. Owns copies of the requests' metas and references to their bodies. Keeps
 * the order of requests for the same stream. */
#include "logd/catalog/parking.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/run/stall.h"
#include "common/wire/log.view.h"
#include "logd/catalog/client.h"
#include "logd/consumers/queue.h"
#include "logd/stream/body.h"

enum {
    PARKING_LOOK_MS = 50, /* how soon a held request notices that another replica leads */
    ROUND_MS = 500,
    STALL_MS = 1000, /* a change waits twice as long for logd (frontd/rgp/effect.c) */
    WARY_ROUNDS = 5, /* by then, logd has the change or is outdated */
};

struct parked {
    struct list link;
    struct bus_link *bus_link;
    struct bus_message message; /* meta and body are owned */
    uint64_t revision;
    uint64_t deadline_ms;
    bool is_change;
};

struct parking {
    struct logd *logd;
    struct list parked; /* requests in order of arrival, and so of deadline */
    uint32_t count;
    struct wheel_timer timer;
    struct stall_watch stalls;
    unsigned wary_rounds; /* left after a stall */
    uint64_t awaited;     /* the highest revision of a request in those rounds; otherwise 0 */
};

static void parking_free(struct parking *self, struct parked *parked)
{
    list_remove(&parked->link);
    self->count--;
    uint8_t *meta = NULL;
    memcpy(&meta, &parked->message.meta.data, sizeof(meta)); /* our own copy, so we may free it */
    mem_free(meta);
    slice_release(&parked->message.body);
    mem_free(parked);
}

static void parking_start_timer(struct parking *self)
{
    if (list_is_empty(&self->parked)) {
        wheel_cancel(loop_wheel(self->logd->loop), &self->timer);
        return;
    }
    const struct parked *first = LIST_ENTRY(self->parked.next, struct parked, link);
    uint64_t due_ms = loop_now_ms(self->logd->loop) + PARKING_LOOK_MS;
    wheel_add(loop_wheel(self->logd->loop), &self->timer,
              first->deadline_ms < due_ms ? first->deadline_ms : due_ms);
}

uint64_t parking_revision_of(const struct bus_message *message)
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

static void parking_on_stall(void *ud)
{
    struct parking *self = ud;
    self->wary_rounds = WARY_ROUNDS;
}

static void parking_on_round(void *ud, bool has_stalled)
{
    struct parking *self = ud;
    if (!has_stalled && self->wary_rounds != 0 && --self->wary_rounds == 0) {
        self->awaited = 0;
        parking_wake(self);
    }
}

/* Then requests without a revision wait, too, so that none overtakes. A logd that is stuck knows
 * which streams it must not serve. */
static bool is_behind_after_stall(const struct parking *self)
{
    return self->awaited != 0 && self->logd->catalog != NULL &&
           self->awaited > catalog_client_revision(self->logd->catalog) &&
           !logd_catalog_is_stuck(self->logd);
}

/* Must the request wait, although its stream is known? Those that only ask for numbers need not. */
static bool must_hold(const struct stream *stream, const struct bus_message *message,
                      bool is_change)
{
    /* While the replica hands over or gets its second member, its log takes no entries. */
    if (is_change && stream->replica != NULL && stream_leads(stream) && !stream->logd->draining &&
        (replica_is_transferring(stream->replica) || !replica_leads(stream->replica))) {
        return true;
    }
    if (catalog_client_is_creating(stream->logd->catalog, stream->log_group)) {
        return !stream->logd->draining;
    }
    if (stream->groups != NULL && !stream->logd->draining && queue_holds(stream->groups, message)) {
        return true;
    }
    return (logd_lacks_change(stream) || is_behind_after_stall(stream->logd->parking)) &&
           stream_leads(stream) && !stream->logd->draining &&
           message->type != RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO &&
           message->type != RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO &&
           message->type != RAILGUN__BUS_TYPE__BUS_LOG_PENDING;
}

/* An earlier leader may have stored a publish that frontd now sends a second time. */
static bool may_be_stored(const struct stream *stream, const struct bus_message *message)
{
    return message->type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH && stream != NULL &&
           stream->replica != NULL && replica_is_member(stream->replica);
}

static struct answer_error late_error(const struct parking *self, const struct parked *parked)
{
    const struct stream *stream = streams_find(self->logd, parked->message.subject);
    if (stream == NULL) {
        return (struct answer_error){
            .error = ERR_NO_QUORUM,
            .detail = "logd has not received this stream from the catalogue yet",
        };
    }
    if (!must_hold(stream, &parked->message, false)) { /* a hand-over takes long */
        return (struct answer_error){.error = ERR_OVERLOADED,
                                     .detail = "the stream is getting another leader"};
    }
    return (struct answer_error){
        .error = may_be_stored(stream, &parked->message) ? ERR_TIMEOUT : ERR_NO_QUORUM,
        .detail = stream->spec.queue && !logd_lacks_change(stream)
                      ? "the queue waits for its log"
                      : "the node that leads the stream has an outdated catalogue: check its raftd",
    };
}

static void parking_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct parking *self = ud;
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    parking_wake(self);
    while (!list_is_empty(&self->parked)) {
        struct parked *first = LIST_ENTRY(self->parked.next, struct parked, link);
        if (first->deadline_ms > now_ms) {
            break;
        }
        struct answer_error error = late_error(self, first);
        answer_release(self->logd, first->message.ticket);
        answer_error(self->logd, first->message.ticket, &error);
        parking_free(self, first);
    }
    parking_start_timer(self);
}

static void parking_on_end(void *ud)
{
    struct parking *self = ud;
    LIST_EACH (struct parked, parked, &self->parked, link) {
        parking_free(self, parked);
    }
}

struct parking *parking_new(struct logd *logd)
{
    struct parking *self = OWNER_NEW(logd->owner, struct parking);
    self->logd = logd;
    list_init(&self->parked);
    owner_timer(logd->owner, &self->timer, parking_on_timer, self);
    self->stalls = (struct stall_watch){logd->loop,       ROUND_MS,         STALL_MS,
                                        parking_on_stall, parking_on_round, .ud = self};
    stall_watch_start(&self->stalls, logd->owner);
    owner_on_end(logd->workers, parking_on_end, self);
    return self;
}

static void parking_add(struct parking *self, struct bus_link *link, struct bus_message *message,
                        uint64_t revision, bool is_change)
{
    struct logd *logd = self->logd;
    struct parked *parked = MEM_NEW(struct parked);
    parked->bus_link = link;
    parked->message = *message;
    parked->message.meta =
        span_make(mem_copy(message->meta.data, message->meta.size), message->meta.size);
    parked->message.body = slice_ref(&message->body);
    parked->revision = revision;
    parked->is_change = is_change;
    parked->deadline_ms = loop_now_ms(logd->loop) + logd->options.park_ms;
    bus_message_hold(message);
    list_push_back(&self->parked, &parked->link);
    self->count++;
    (*logd->count.parked)++;
    if (!wheel_timer_is_running(&self->timer)) {
        parking_start_timer(self);
    }
}

bool parking_hold(struct parking *self, struct bus_link *link, struct bus_message *message,
                  const struct stream *stream, bool is_change)
{
    stall_watch_check(&self->stalls);
    if (self->wary_rounds != 0) {
        self->awaited = max_u64(self->awaited, parking_revision_of(message));
    }
    if (!must_hold(stream, message, is_change)) {
        return false;
    }
    parking_add(self, link, message, 0, is_change); /* the sender's credit limits their number */
    return true;
}

int parking_take(struct parking *self, struct bus_link *link, struct bus_message *message)
{
    struct logd *logd = self->logd;
    uint64_t revision = parking_revision_of(message);
    bool may_come = revision != 0 ? revision > catalog_client_revision(logd->catalog)
                                  : message->subject > logd->log_group_max;
    if (logd->catalog == NULL || !may_come) {
        return ERR_NOT_FOUND;
    }
    if (logd->draining) {
        return ERR_GOING_AWAY;
    }
    if (self->count >= logd->options.parked_max) {
        (*logd->count.overloaded)++;
        return ERR_OVERLOADED;
    }
    parking_add(self, link, message, revision, false);
    return 0;
}

void parking_wake(struct parking *self)
{
    struct logd *logd = self->logd;
    uint64_t revision = catalog_client_revision(logd->catalog);
    LIST_EACH (struct parked, parked, &self->parked, link) {
        bool seen = parked->revision != 0 && parked->revision <= revision;
        const struct stream *stream = streams_find(logd, parked->message.subject);
        if (stream != NULL ? must_hold(stream, &parked->message, parked->is_change) : !seen) {
            continue;
        }
        list_remove(&parked->link);
        struct bus_message message = parked->message;
        message.held = false; /* set again if the handler keeps the message */
        if (bus_deadline_has_passed(message.deadline_ms)) {
            answer_status(logd, message.ticket, ERR_EXPIRED);
        } else {
            logd->callbacks->dispatch(logd, parked->bus_link, &message);
        }
        if (!message.held) {
            answer_release(logd, message.ticket);
        }
        parking_free(self, parked);
    }
    parking_start_timer(self);
}

void parking_refuse(struct parking *self, int error)
{
    LIST_EACH (struct parked, parked, &self->parked, link) {
        answer_release(self->logd, parked->message.ticket);
        const struct stream *stream = streams_find(self->logd, parked->message.subject);
        answer_status(self->logd, parked->message.ticket,
                      stream != NULL ? stream_leave_error(stream) : error);
        parking_free(self, parked);
    }
}

void parking_link_down(struct parking *self, const struct bus_link *link)
{
    LIST_EACH (struct parked, parked, &self->parked, link) {
        if (parked->bus_link == link) {
            parking_free(self, parked);
        }
    }
}
