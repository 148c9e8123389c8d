/* mesh_sessions: see the header. Owns the sessions. Begins and ends them, and passes on the
 * messages in their frames. Must never pass on a frame twice, or after a gap. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/mesh/private.h"

enum { ACK_MS = 40 }; /* an acknowledgement waits so long for a frame that goes the same way */

static uint64_t session_key(const struct mesh_address *peer, bool is_opener)
{
    return (uint64_t) peer->node << 16 | (uint64_t) peer->daemon << 8 | is_opener;
}

struct mesh_sessions *mesh_sessions_new(struct mesh_map *map, const struct mesh_address *own,
                                        size_t message_max, const struct mesh_sessions_out *out)
{
    struct mesh_sessions *self = MEM_NEW(struct mesh_sessions);
    self->map = map;
    self->own = *own;
    self->message_max = message_max;
    self->out = *out;
    self->all = hash64_new();
    self->due_ms = UINT64_MAX;
    list_init(&self->busy);
    return self;
}

static void session_free(struct mesh_session *self)
{
    (void) hash64_remove(self->of->all, session_key(&self->peer, self->is_opener));
    list_remove(&self->of_busy);
    mesh_sender_reset(self);
    buf_release(&self->partial);
    mem_free(self);
}

void mesh_sessions_destroy(struct mesh_sessions **self)
{
    if (*self != NULL) {
        HASH64_EACH (struct mesh_session, session, (*self)->all) {
            session_free(session);
        }
        hash64_destroy(&(*self)->all);
        MEM_FREE(*self);
    }
}

/* --- beginning and end --- */

static struct mesh_session *sessions_begin(struct mesh_sessions *self,
                                           const struct mesh_address *peer, bool is_opener,
                                           uint64_t id)
{
    struct mesh_session *session = hash64_get(self->all, session_key(peer, is_opener));
    if (session == NULL) {
        session = MEM_NEW(struct mesh_session);
        *session = (struct mesh_session){.of = self, .is_opener = is_opener, .phase = MESH_ENDED};
        list_init(&session->of_busy);
        list_init(&session->frames);
        (void) hash64_put(self->all, session_key(peer, is_opener), session);
    }
    INVARIANT(session->phase != MESH_OPEN);
    mesh_sender_reset(session);
    session->peer = *peer;
    session->id = id;
    session->phase = MESH_OPEN;
    session->ud = NULL;
    session->relay_epoch = mesh_map_state(self->map, peer->node)->epoch;
    session->away_ms = session->received = session->owed_bytes = session->ack_ms = 0;
    session->signal = 0;
    self->counts.open++;
    return session;
}

struct mesh_session *mesh_sessions_open(struct mesh_sessions *self, uint32_t node, uint8_t daemon)
{
    struct mesh_address peer = {node, daemon, mesh_map_epoch(self->map, node, daemon)};
    if (peer.epoch == 0 || node == self->own.node ||
        mesh_map_epoch(self->map, self->own.node, self->own.daemon) != self->own.epoch) {
        return NULL;
    }
    return sessions_begin(self, &peer, true, ++self->last_id);
}

void mesh_session_end(struct mesh_session *self)
{
    INVARIANT(self->phase == MESH_OPEN);
    self->phase = MESH_ENDING;
    self->signal = MESH_END;
    self->ack_ms = 0;
    buf_release(&self->partial);
    self->of->counts.open--;
    mesh_sessions_due(self->of, 0);
    mesh_session_wake(self);
}

/* End the session for a reason that its owner does not know yet. */
static void session_fail(struct mesh_session *self, enum mesh_phase phase)
{
    bool was_open = self->phase == MESH_OPEN;
    if (was_open) {
        mesh_session_end(self);
        mesh_sender_reset(self);
    }
    self->phase = phase;
    self->signal = phase == MESH_ENDING ? MESH_END : 0;
    if (was_open) {
        self->of->out.on_end(self->of->out.ud, self);
    }
}

/* --- receiving --- */

/* Pass on the whole messages at the start of `bytes`. Returns the rest. */
static struct span session_deliver(struct mesh_session *self, struct span bytes)
{
    const struct mesh_sessions *sessions = self->of;
    uint64_t id = self->id;
    while (bytes.size >= MESH_LENGTH_SIZE && self->phase == MESH_OPEN && self->id == id) {
        size_t size = bytes_get_u32(bytes.data);
        struct span rest = span_make(bytes.data + MESH_LENGTH_SIZE, bytes.size - MESH_LENGTH_SIZE);
        if (size > sessions->message_max) {
            session_fail(self, MESH_ENDING);
        } else if (size > rest.size) {
            break;
        } else {
            sessions->out.on_message(sessions->out.ud, self, span_make(rest.data, size));
            bytes = span_make(rest.data + size, rest.size - size);
        }
    }
    return bytes;
}

static void session_take_body(struct mesh_session *self, uint64_t number, struct span body,
                              uint64_t now_ms)
{
    uint64_t id = self->id;
    bool is_next = number == self->received;
    self->owed_bytes += MESH_FRAME_COST + body.size;
    if (!is_next || self->owed_bytes >= MESH_BODY_MAX) {
        self->ack_ms = now_ms;
        mesh_session_wake(self);
    } else if (self->ack_ms == 0) {
        self->ack_ms = now_ms + ACK_MS;
        mesh_sessions_due(self->of, self->ack_ms);
    }
    if (!is_next) {
        return;
    }
    self->received++;
    struct buf joined = self->partial; /* a callback may end the session, which frees `partial` */
    self->partial = (struct buf){0};
    if (joined.size != 0) {
        buf_append(&joined, body);
    }
    struct span rest = session_deliver(self, joined.size != 0 ? buf_span(&joined) : body);
    if (self->phase == MESH_OPEN && self->id == id && rest.size != 0) {
        if (rest.data == joined.data) {
            self->partial = joined;
            return;
        }
        buf_append(&self->partial, rest);
    }
    buf_release(&joined);
}

/* Returns the session to which the entry belongs, or NULL. A newer session of the peer replaces the
 * older one; the map decides which of two processes is the present one. */
static struct mesh_session *sessions_find(struct mesh_sessions *self,
                                          const struct mesh_address *from,
                                          const struct mesh_entry *entry)
{
    bool is_ours = (entry->flags & MESH_OPENER) == 0;
    struct mesh_session *session = hash64_get(self->all, session_key(from, is_ours));
    bool is_same_process = session != NULL && session->peer.epoch == from->epoch;
    if (is_same_process && entry->session <= session->id) {
        return entry->session == session->id ? session : NULL;
    }
    if (is_ours || from->node == self->own.node ||
        mesh_map_epoch(self->map, from->node, from->daemon) != from->epoch) {
        return NULL;
    }
    if (session != NULL) {
        session_fail(session, MESH_ENDED);
    }
    return sessions_begin(self, from, false, entry->session);
}

static void session_take(struct mesh_session *self, const struct mesh_entry *entry,
                         struct span body, uint64_t now_ms)
{
    const struct mesh_sessions_out *out = &self->of->out;
    if ((entry->flags & (MESH_END | MESH_END_OK)) != 0) {
        session_fail(self, MESH_ENDED);
        if ((entry->flags & MESH_END) != 0 && self->id == entry->session) {
            self->signal = MESH_END_OK;
            mesh_session_wake(self);
        }
        return;
    }
    if (self->phase == MESH_OPEN && mesh_sender_take_ack(self, entry->ack, now_ms)) {
        out->on_room(out->ud, self);
    }
    if (self->phase == MESH_OPEN && self->id == entry->session && body.size != 0) {
        session_take_body(self, entry->number, body, now_ms);
    }
}

int mesh_sessions_receive(struct mesh_sessions *self, struct span head, struct span body,
                          uint64_t now_ms)
{
    struct mesh_frame frame;
    if (mesh_frame_read(head, body.size, &frame) != 0) {
        return ERR_PROTOCOL;
    }
    for (size_t i = 0; i < frame.count; i++) {
        struct mesh_entry entry = mesh_frame_entry(&frame, i);
        struct mesh_session *session =
            entry.to.epoch == self->own.epoch ? sessions_find(self, &frame.from, &entry) : NULL;
        if (session != NULL) {
            session_take(session, &entry, body, now_ms);
        }
    }
    return 0;
}

/* --- time --- */

/* End the session if its peer is gone. Returns whether the peer can be reached. */
static bool session_watch_peer(struct mesh_session *self, uint64_t now_ms)
{
    struct mesh_map *map = self->of->map;
    const struct mesh_state *state =
        mesh_map_reaches(map, self->peer.node) ? mesh_map_state(map, self->peer.node) : NULL;
    uint64_t epoch = state != NULL ? mesh_state_epoch(state, self->peer.daemon) : 0;
    if (epoch == self->peer.epoch) {
        self->relay_epoch = state != NULL ? state->epoch : 0;
        self->away_ms = 0;
        return true;
    }
    if (self->phase == MESH_OPEN) {
        /* A relay that has just started does not know its node's daemons yet. */
        bool is_gone = epoch != 0 || (state != NULL && state->epoch == self->relay_epoch);
        self->away_ms = self->away_ms != 0 ? self->away_ms : now_ms;
        if (is_gone || now_ms >= self->away_ms + MESH_AWAY_MS) {
            session_fail(self, MESH_ENDING);
        } else {
            mesh_sessions_due(self->of, self->away_ms + MESH_AWAY_MS);
        }
    }
    return false;
}

static void session_tick(struct mesh_session *self, uint64_t now_ms)
{
    bool is_reached = session_watch_peer(self, now_ms);
    if (self->phase == MESH_OPEN && !list_is_empty(&self->frames)) {
        if (now_ms >= self->progress_ms + MESH_UNACKED_MS) {
            session_fail(self, MESH_ENDING);
        } else if (now_ms >= self->repeat_ms) {
            mesh_sender_repeat(self, now_ms);
        }
        mesh_sessions_due(self->of, self->repeat_ms);
    }
    if (self->phase == MESH_ENDING && is_reached) {
        if (now_ms >= self->repeat_ms) {
            self->repeat_ms = now_ms + MESH_REPEAT_MS;
            self->signal = MESH_END;
            mesh_session_wake(self);
        }
        mesh_sessions_due(self->of, self->repeat_ms);
    }
    if (self->ack_ms > now_ms) {
        mesh_sessions_due(self->of, self->ack_ms);
    } else if (self->ack_ms != 0) {
        mesh_session_wake(self);
    }
}

void mesh_sessions_tick(struct mesh_sessions *self, uint64_t now_ms)
{
    /* Callbacks may add sessions, which a walk through the table does not allow. */
    size_t count = hash64_count(self->all);
    struct mesh_session **all = MEM_NEW_ARRAY(count + 1, struct mesh_session *);
    for (size_t i = 0, at = 0; i < count; i++) {
        all[i] = hash64_next(self->all, &at);
    }
    self->due_ms = UINT64_MAX;
    for (size_t i = 0; i < count; i++) {
        if (mesh_table_find(&self->map->table, all[i]->peer.node) < 0) {
            session_fail(all[i], MESH_ENDED);
            session_free(all[i]);
        } else if (all[i]->phase != MESH_ENDED) {
            session_tick(all[i], now_ms);
        }
    }
    mem_free((void *) all);
}

uint64_t mesh_sessions_due_ms(const struct mesh_sessions *self)
{
    return self->due_ms;
}

struct mesh_sessions_counts mesh_sessions_count(const struct mesh_sessions *self)
{
    return self->counts;
}

const struct mesh_address *mesh_session_peer(const struct mesh_session *self)
{
    return &self->peer;
}

bool mesh_session_is_opener(const struct mesh_session *self)
{
    return self->is_opener;
}

void **mesh_session_ud(struct mesh_session *self)
{
    return &self->ud;
}
