/* frontds: see the header. Owns the waiting messages. Messages of a session are sent in order, so
 * an answer that was made before a change also arrives before it. */
#include "routerd/frontds.h"

#include <inttypes.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/route_lease.h"

#include "routerd/router_private.h"

enum { ROOM_BYTES = 4 << 20, CLOSE_LINES_PER_SECOND = 5 };

struct outgoing {
    struct list link;
    uint16_t type;
    struct payload *meta;
};

void frontd_close(struct router *router, struct frontd *self, const char *why)
{
    if (!self->is_up || self->is_closing) {
        return;
    }
    uint64_t suppressed = 0;
    if (log_limit_pass(&router->close_limit, router->now_ms, CLOSE_LINES_PER_SECOND, &suppressed)) {
        uint32_t name = numbers_name(&router->numbers, self->instance);
        log_warn("a session is ended",
                 "frontd=%u node=%" PRIu32 " reason=\"%s\" suppressed=%" PRIu64
                 " action=\"it will connect again\"",
                 name_instance(name), name_node(name), why, suppressed);
    }
    self->is_closing = true;
    router->out.close(router->out.ud, self->instance);
}

/* --- sending --- */

static void frontd_queue(struct router *router, struct frontd *self, uint16_t type,
                         struct span meta, struct payload **shared)
{
    struct payload *bytes = shared != NULL && *shared != NULL ? payload_ref(*shared) : NULL;
    if (bytes == NULL) {
        bytes = payload_copy(meta);
    }
    if (bytes == NULL || self->outbox_bytes + meta.size > router->options.outbound_bytes_max) {
        payload_unref(&bytes);
        frontd_close(router, self, "it does not accept messages");
        return;
    }
    if (shared != NULL && *shared == NULL) {
        *shared = payload_ref(bytes);
    }
    struct outgoing *outgoing = MEM_NEW(struct outgoing);
    outgoing->type = type;
    outgoing->meta = bytes;
    list_push_back(&self->outbox, &outgoing->link);
    self->outbox_bytes += meta.size;
}

void frontd_send(struct router *router, struct frontd *self, uint16_t type, struct span meta,
                 struct payload **shared)
{
    if (!self->is_up || self->is_closing) {
        return;
    }
    int result = list_is_empty(&self->outbox)
                     ? router->out.send(router->out.ud, self->instance, type, meta)
                     : ERR_AGAIN;
    if (result == ERR_AGAIN) {
        frontd_queue(router, self, type, meta, shared);
    } else if (result < 0) {
        frontd_close(router, self, err_name(result));
    }
}

static void frontd_drop_first(struct frontd *self)
{
    struct outgoing *outgoing = LIST_ENTRY(list_pop_front(&self->outbox), struct outgoing, link);
    self->outbox_bytes -= payload_size(outgoing->meta);
    payload_unref(&outgoing->meta);
    mem_free(outgoing);
}

void frontd_flush(struct router *router, struct frontd *self)
{
    while (self->is_up && !self->is_closing && !list_is_empty(&self->outbox)) {
        struct outgoing *outgoing = LIST_ENTRY(self->outbox.next, struct outgoing, link);
        int result = router->out.send(router->out.ud, self->instance, outgoing->type,
                                      payload_span(outgoing->meta));
        if (result == ERR_AGAIN) {
            return;
        }
        if (result < 0) {
            frontd_close(router, self, err_name(result));
            return;
        }
        frontd_drop_first(self);
    }
}

bool frontd_has_room(const struct frontd *self)
{
    return self->outbox_bytes < ROOM_BYTES;
}

/* --- waiting messages --- */

struct kept *frontd_keep(struct list *where, const struct router_message *message)
{
    struct kept *kept = (struct kept *) mem_try_new(sizeof(*kept) + message->meta.size);
    if (kept == NULL) {
        return NULL;
    }
    *kept = (struct kept){.message = *message};
    span_copy(kept->bytes, message->meta);
    kept->message.meta = span_make(kept->bytes, message->meta.size);
    list_push_back(where, &kept->link);
    return kept;
}

void kept_free(struct kept **kept)
{
    list_remove(&(*kept)->link);
    MEM_FREE(*kept);
}

static void frontd_drop_kept(struct list *where)
{
    LIST_EACH (struct kept, kept, where, link) {
        kept_free(&kept); /* the session has ended: no answer, and no credit to release */
    }
}

void frontd_reset_session(struct frontd *self)
{
    while (!list_is_empty(&self->outbox)) {
        frontd_drop_first(self);
    }
    INVARIANT(self->outbox_bytes == 0);
    frontd_drop_kept(&self->inbox);
    frontd_drop_kept(&self->held);
    self->held_count = 0;
    self->held_bytes = 0;
    self->is_up = false;
    self->is_synced = false;
    self->is_closing = false;
    self->wants_ready = false;
    self->round = 0;
    self->sent = 0;
    self->applied = 0;
    self->settled = 0;
    self->has_serial = false;
    self->serial_last = 0;
    buf_release(&self->waiting);
}

/* --- frontds to wait for --- */

bool frontd_is_owing(const struct frontd *self)
{
    if (!self->is_up) {
        return self->is_live; /* a running frontd will connect */
    }
    return !self->is_synced || self->applied < self->sent;
}

bool frontd_is_waited_for(const struct router *router, const struct frontd *self)
{
    return frontd_is_owing(self) && router->now_ms - self->quiet_ms < ROUTE_LEASE_MS;
}

uint64_t frontd_floor(const struct router *router, const struct frontd *self)
{
    if (router_is_remote(router, self) || !frontd_is_waited_for(router, self)) {
        return UINT64_MAX;
    }
    /* Until the frontd has applied "ready", it may still use routes from an earlier session. */
    bool is_settled = self->is_up && self->settled != 0 && self->applied >= self->settled;
    return is_settled ? self->applied : 0;
}

/* --- confirmations --- */

void frontd_note(struct frontd *self, uint64_t serial, uint64_t seq)
{
    struct unconfirmed *waiting = (void *) self->waiting.data;
    size_t count = self->waiting.size / sizeof(*waiting);
    if (count > 0 && waiting[count - 1].seq == seq) {
        waiting[count - 1].serial = serial;
    } else {
        buf_append(&self->waiting, span_make(&(struct unconfirmed){serial, seq}, sizeof(*waiting)));
    }
}

bool frontd_take(struct frontd *self, uint64_t seq, uint64_t *ret_serial)
{
    const struct unconfirmed *waiting = (const void *) self->waiting.data;
    size_t taken = 0;
    while (taken < self->waiting.size / sizeof(*waiting) && waiting[taken].seq <= seq) {
        *ret_serial = waiting[taken++].serial;
    }
    if (taken != 0) {
        buf_consume(&self->waiting, taken * sizeof(*waiting));
    }
    return taken != 0;
}
