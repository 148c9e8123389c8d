/* forward: see the header. Owns the batches in flight. A target on this node gives the same reply
 * as one on another node. */
#include "logd/consumers/forward.h"

#include "common/base/bytes.h"
#include "common/base/name.h"
#include "logd/append/append.h"
#include "logd/consumers/remote.h"
#include "logd/stream/body.h"

/* A replica that has stopped leading may never learn what became of its entries. */
enum { PATIENCE_MS = 5000 };

struct flight {
    struct list node;
    struct forwarder *owner;
    struct wheel_timer timer; /* runs while a replica on this node has the batch */
    uint16_t type;
    struct stream *here;
    struct uuid sender;
    uint64_t append; /* the index of the output, if it has a condition */
    uint64_t ticket; /* another node has asked, or else: */
    forward_done_fn *done;
    void *ud;
};

struct forwarder {
    struct logd *logd;
    struct list flights;
};

struct forward_target forward_find(const struct forwarder *self, uint64_t log_group)
{
    struct stream *stream = streams_find(self->logd, log_group);
    struct remote_stream *away = remote_find(self->logd->remote_streams, log_group);
    if (stream != NULL && !stream_is_gone(stream) && (away == NULL || stream_leads(stream))) {
        return (struct forward_target){.here = stream};
    }
    return (struct forward_target){.away = away};
}

struct span forward_path(struct forward_target target)
{
    if (target.here != NULL) {
        return stream_path(target.here);
    }
    return target.away != NULL ? buf_span(&target.away->path) : span_make(NULL, 0);
}

struct forward_target forward_find_named(const struct stream *from, struct span name,
                                         uint64_t *log_group)
{
    const struct logd *logd = from->logd;
    struct forward_target target = forward_find(logd->forwarder, *log_group);
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct span path = name_path(name_path_namespace(stream_path(from)), name, room);
    if (path.size == 0 || span_equal(forward_path(target), path)) {
        return path.size != 0 ? target : (struct forward_target){0};
    }
    HASH64_EACH (const struct stream, stream, logd->streams) {
        target = forward_find(logd->forwarder, stream->log_group);
        if (span_equal(forward_path(target), path)) {
            *log_group = stream->log_group;
            return target;
        }
    }
    struct remote_stream *away = remote_find_path(logd->remote_streams, path);
    *log_group = away != NULL ? away->log_group : 0;
    return (struct forward_target){.away = away};
}

/* --- results --- */

/* Only the first call tells anybody. */
static void flight_tell(struct flight *self, int error, struct span meta, const struct slice *body)
{
    struct logd *logd = self->owner->logd;
    forward_done_fn *done = self->done;
    self->done = NULL;
    if (done != NULL) {
        done(self->ud, error, meta, body->bytes);
    } else if (self->ticket != 0 && error != 0) {
        answer_status(logd, self->ticket, error);
    } else if (self->ticket != 0) {
        answer_ok(logd, self->ticket, self->type, meta, body);
    }
    self->ticket = 0;
}

static void flight_free(struct flight *self)
{
    wheel_cancel(loop_wheel(self->owner->logd->loop), &self->timer);
    list_remove(&self->node);
    mem_free(self->ud);
    mem_free(self);
}

static void on_late(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    flight_tell(ud, ERR_TIMEOUT, (struct span){0}, &(struct slice){0});
}

static void on_reply(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    if (outcome == BUS_OK) {
        flight_tell(ud, reply->status, reply->meta, &reply->body);
    } else {
        flight_tell(ud, outcome == BUS_FAILED ? ERR_NOT_LEADER : ERR_TIMEOUT, (struct span){0},
                    &(struct slice){0});
    }
    flight_free(ud);
}

static uint64_t uploaded_end(const struct stream *stream)
{
    return stream->logd->lacks_store || stream->spec.transient
               ? UINT64_MAX
               : max_u64(stream->shipped.end, stream->ship.recent_end);
}

static bool is_refused(const struct flight *self)
{
    const struct received *received = &self->here->received;
    struct uuid refuser = received_refuser(&self->sender);
    return received_index(received, &self->sender) < self->append &&
           received_index(received, &refuser) >= self->append;
}

static void on_stored(void *ud, int error, const uint64_t *offsets, uint32_t count)
{
    struct flight *self = ud;
    const struct stream *stream = self->here;
    LOCAL_BUF(meta);
    struct slice body = {0};
    if (error == 0 && is_refused(self)) {
        error = ERR_WRONG_OFFSET;
    }
    if (error == 0 && self->type == RAILGUN__BUS_TYPE__BUS_LOG_FORWARD) {
        VIEW_WRITE(&meta, forward_ok,
                   WITH(received, received_index(&stream->received, &self->sender)),
                   WITH(next_offset, stream->next_offset), WITH(uploaded, uploaded_end(stream)));
    } else if (error == 0) {
        body.owner = payload_new(count * sizeof(*offsets));
        error = body.owner == NULL ? ERR_NO_MEMORY : 0;
        for (uint32_t i = 0; error == 0 && i < count; i++) {
            bytes_put_u64(payload_data(body.owner) + i * sizeof(*offsets), offsets[i]);
            body.bytes = payload_span(body.owner);
        }
    }
    flight_tell(self, error, buf_span(&meta), &body);
    flight_free(self);
    slice_release(&body);
}

/* --- sending --- */

static struct flight *flight_new(struct forwarder *owner, uint16_t type)
{
    struct flight *self = MEM_NEW(struct flight);
    self->owner = owner;
    self->type = type;
    wheel_timer_init(&self->timer, on_late, self);
    list_push_back(&owner->flights, &self->node);
    return self;
}

/* Why the stream cannot take a Forward now; 0: it can. */
static int forward_check(const struct stream *stream, struct span stream_id)
{
    struct logd *logd = stream->logd;
    if (!span_equal(stream_id, uuid_span(&stream->id))) {
        return ERR_NOT_FOUND; /* a new replica does not know its ID yet */
    }
    if (logd->draining || !stream_leads(stream)) {
        return ERR_NOT_LEADER;
    }
    return logd_lacks_change(stream) ? ERR_OVERLOADED : 0;
}

static void flight_store(struct flight *self, struct stream *stream, struct span meta,
                         const struct slice *batch)
{
    struct forward_view forward = forward_view(meta);
    struct logd *logd = self->owner->logd;
    int error = stream == NULL ? ERR_NOT_FOUND : 0;
    self->here = stream;
    loop_timer_start(logd->loop, &self->timer, PATIENCE_MS);
    if (error == 0 && self->type == RAILGUN__BUS_TYPE__BUS_LOG_BURY) {
        if (stream->spec.table || stream->spec.per_key != 0) { /* it would remove dead letters */
            on_stored(self, ERR_BAD_CONFIG, NULL, 0);
        } else {
            append_own(logd->append, stream, batch, on_stored, self);
        }
        return;
    }
    error = error == 0 ? forward_check(stream, forward.stream_id) : error;
    if (error == 0 && forward.hurries) {
        stream->ship.is_awaited = true;
    }
    if (error == 0 && forward.last == 0 && batch->bytes.size == 0) { /* it only asks */
        on_stored(self, 0, NULL, 0);
        return;
    }
    if (error == 0 && (forward.first == 0 || forward.first > forward.last ||
                       uuid_from_bytes(forward.sender, &self->sender) != 0)) {
        error = ERR_BAD_REQUEST;
    }
    if (error != 0) {
        on_stored(self, error, NULL, 0);
        return;
    }
    self->append = forward.has_key_offset ? forward.last : 0;
    append_outputs(logd->append, stream, &forward, batch, on_stored, self);
}

void forward_send(struct forwarder *self, struct forward_target target,
                  const struct bus_outgoing *request, forward_done_fn *done, void *ud)
{
    struct flight *flight = flight_new(self, request->type);
    flight->done = done;
    flight->ud = ud;
    if (target.away != NULL) {
        remote_ask(self->logd->remote_streams, target.away, request, on_reply, flight);
    } else {
        flight_store(flight, target.here, request->meta, &request->body);
    }
}

void forward_answer(const struct request *request)
{
    struct forwarder *self = request->logd->forwarder;
    const struct bus_message *message = request->message;
    struct flight *flight = flight_new(self, message->type);
    flight->ticket = message->ticket;
    flight_store(flight, streams_find(self->logd, message->subject), message->meta, &message->body);
}

/* --- life --- */

static void forwarder_on_end(void *ud)
{
    struct forwarder *self = ud;
    LIST_EACH (struct flight, flight, &self->flights, node) {
        flight_free(flight);
    }
}

struct forwarder *forwarder_new(struct logd *logd)
{
    struct forwarder *self = OWNER_NEW(logd->owner, struct forwarder);
    self->logd = logd;
    list_init(&self->flights);
    owner_on_end(logd->owner, forwarder_on_end, self);
    return self;
}
