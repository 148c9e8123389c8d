/* sender: cuts the messages of relayed sessions into frames, and sends them. Owns the frames that
 * are not acknowledged. Sessions that have written the same bytes share them. */
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/mesh/private.h"

enum { FLIGHT_FIRST = 256 << 10 };

struct kept {
    struct list of_session;
    struct slice body;
};

/* The frame that is being filled with entries. */
struct batch {
    struct buf head;
    struct slice body;
    size_t count;
};

static uint64_t kept_cost(const struct kept *self)
{
    return MESH_FRAME_COST + self->body.bytes.size;
}

static void sender_count(struct mesh_session *self, uint64_t more, uint64_t fewer)
{
    self->kept_bytes = self->kept_bytes + more - fewer;
    self->of->counts.kept_bytes = self->of->counts.kept_bytes + more - fewer;
}

/* Returns the frame's cost. */
static uint64_t sender_drop_first(struct mesh_session *self)
{
    struct kept *kept = LIST_ENTRY(list_pop_front(&self->frames), struct kept, of_session);
    uint64_t cost = kept_cost(kept);
    slice_release(&kept->body);
    mem_free(kept);
    sender_count(self, 0, cost);
    return cost;
}

void mesh_sender_reset(struct mesh_session *self)
{
    while (!list_is_empty(&self->frames)) {
        (void) sender_drop_first(self);
    }
    sender_count(self, 0, self->written.size);
    buf_release(&self->written);
    self->cursor = &self->frames;
    self->acked = self->next = self->sent = self->flight_bytes = 0;
    self->flight_max = FLIGHT_FIRST;
}

void mesh_session_write(struct mesh_session *self, const struct span *parts, size_t count)
{
    size_t begin = self->written.size;
    INVARIANT(self->phase == MESH_OPEN);
    (void) buf_reserve(&self->written, MESH_LENGTH_SIZE);
    buf_advance(&self->written, MESH_LENGTH_SIZE);
    for (size_t i = 0; i < count; i++) {
        buf_append(&self->written, parts[i]);
    }
    size_t size = self->written.size - begin;
    bytes_put_u32(self->written.data + begin, (uint32_t) (size - MESH_LENGTH_SIZE));
    sender_count(self, size, 0);
    mesh_session_wake(self);
}

bool mesh_session_has_room(const struct mesh_session *self)
{
    return self->kept_bytes == 0 || (self->kept_bytes < MESH_SESSION_BYTES &&
                                     self->of->counts.kept_bytes < MESH_DAEMON_BYTES);
}

bool mesh_sender_take_ack(struct mesh_session *self, uint64_t ack, uint64_t now_ms)
{
    if (ack <= self->acked || ack > self->sent) {
        return false;
    }
    for (; self->acked < ack; self->acked++) {
        uint64_t cost = sender_drop_first(self);
        self->flight_bytes -= self->acked < self->next ? cost : 0;
        self->flight_max = min_u64(self->flight_max + cost, MESH_SESSION_BYTES);
    }
    if (self->next <= ack) {
        self->next = ack;
        self->cursor = self->frames.next;
    }
    self->progress_ms = now_ms;
    self->repeat_ms = now_ms + MESH_REPEAT_MS;
    mesh_session_wake(self);
    return true;
}

/* Only little is repeated at first: the way may be slow instead of broken. Each acknowledged byte
 * then allows two more. */
void mesh_sender_repeat(struct mesh_session *self, uint64_t now_ms)
{
    self->cursor = self->frames.next;
    self->next = self->acked;
    self->flight_bytes = 0;
    self->flight_max = MESH_BODY_MAX;
    self->repeat_ms = now_ms + MESH_REPEAT_MS;
    self->of->counts.repeats++;
    mesh_session_wake(self);
}

/* Turn what was written into frames. *last has the bytes of the session before. */
static void sender_cut(struct mesh_session *self, struct payload **last, uint64_t now_ms)
{
    struct span written = buf_span(&self->written);
    if (written.size == 0) {
        return;
    }
    if (*last == NULL || !span_equal(payload_span(*last), written)) {
        payload_unref(last);
        *last = payload_copy(written);
        INVARIANT(*last != NULL); /* like buf_append, which has taken as much */
    }
    if (list_is_empty(&self->frames)) {
        self->progress_ms = now_ms;
        self->repeat_ms = now_ms + MESH_REPEAT_MS;
        mesh_sessions_due(self->of, self->repeat_ms);
    }
    for (size_t at = 0; at < written.size; at += MESH_BODY_MAX) {
        struct kept *kept = MEM_NEW(struct kept);
        kept->body = slice_make(*last, span_make(payload_span(*last).data + at,
                                                 min_u64(written.size - at, MESH_BODY_MAX)));
        list_push_back(&self->frames, &kept->of_session);
        self->cursor = self->cursor == &self->frames ? &kept->of_session : self->cursor;
        sender_count(self, MESH_FRAME_COST, 0);
    }
    buf_release(&self->written);
}

static void batch_send(struct batch *self, const struct mesh_sessions *sessions)
{
    if (self->count != 0) {
        sessions->out.send(sessions->out.ud, buf_span(&self->head), &self->body);
        slice_release(&self->body);
        self->count = 0;
    }
}

static void batch_add(struct batch *self, struct mesh_session *session, uint8_t flags,
                      const struct slice *body)
{
    if (self->count == MESH_ENTRIES_MAX || self->body.bytes.data != body->bytes.data) {
        batch_send(self, session->of);
    }
    if (self->count++ == 0) {
        mesh_frame_begin(&self->head, &session->of->own, 0);
        self->body = slice_ref(body);
    }
    flags |= session->is_opener ? MESH_OPENER : 0;
    mesh_frame_add(&self->head, &(struct mesh_entry){session->peer, flags, session->id,
                                                     session->next, session->received});
    session->owed_bytes = 0;
    session->ack_ms = 0;
}

/* Send the session's next frame. Returns whether it may have more. */
static bool sender_step(struct mesh_session *self, struct batch *batch, uint64_t now_ms)
{
    if (self->cursor != &self->frames && self->flight_bytes < self->flight_max) {
        const struct kept *kept = LIST_ENTRY(self->cursor, struct kept, of_session);
        batch_add(batch, self, 0, &kept->body);
        self->flight_bytes += kept_cost(kept);
        self->cursor = self->cursor->next;
        self->next++;
        self->sent = max_u64(self->sent, self->next);
        return true;
    }
    if (self->signal != 0 || (self->ack_ms != 0 && now_ms >= self->ack_ms)) {
        batch_add(batch, self, self->signal, &(struct slice){0});
        self->signal = 0;
    }
    if (self->phase != MESH_OPEN) {
        mesh_sender_reset(self);
    }
    return false;
}

void mesh_sessions_flush(struct mesh_sessions *self, uint64_t now_ms)
{
    struct payload *last = NULL;
    struct batch batch = {0};
    LIST_EACH (struct mesh_session, session, &self->busy, of_busy) {
        sender_cut(session, &last, now_ms);
    }
    payload_unref(&last);
    /* The sessions take turns, so that equal frames follow one another. */
    LIST_POP_EACH (struct mesh_session, session, &self->busy, of_busy) {
        if (sender_step(session, &batch, now_ms)) {
            list_push_back(&self->busy, &session->of_busy);
        }
    }
    batch_send(&batch, self);
    buf_release(&batch.head);
}
