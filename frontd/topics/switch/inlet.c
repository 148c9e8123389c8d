/* inlet: see the header. Owns the waiting frames. Must never reorder the frames of a session, nor
 * call a step within another one. */
#include "frontd/topics/switch/inlet.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"

enum {
    STEPS_PER_TURN = 64, /* waiting frames handled per session and turn */
    /* a smaller frame is copied, as it would keep a much larger read buffer in memory */
    COPY_BELOW = 64 << 10,
    ENTRY_OVERHEAD = 128,
    LATE_LOOK_MS = 100,
    /* look up routes for this many bytes of frames at once; more would delay other connections */
    LOOK_UP_BYTES = 16 << 10,
};

struct inlet_entry {
    struct list of_inlet;
    const struct inlet_kind *kind;
    struct frame_view view; /* the frame's body is in `bytes` */
    struct slice bytes;
    struct inlet_memo memo;
    struct barrier_wait wait;
    uint64_t since_ms;
    bool is_looked_up;
};

struct inlet {
    struct session *session;
    struct list entries;
    struct list of_waiting; /* member of a list while the inlet has entries */
    /* linked while the connection has a frame that was answered with ERR_AGAIN */
    struct list of_blocked;
    uint64_t bytes;
    uint64_t charged; /* bytes of output caused in turn `turn` */
    uint64_t turn;
    uint64_t progress_ms; /* when a waiting frame, or a part of one, was last processed */
    struct list of_paused;
    uint64_t pause_cause;
    uint64_t pause_end_ms; /* of the current or the last pause */
    struct wheel_timer pause_timer;
};

struct inlets {
    struct frontd *frontd;
    struct list waiting;
    struct list blocked;
    struct list paused;
    uint64_t bytes;
    uint64_t turn;
    struct inlet_memo *memo; /* the memo of the frame whose step is running */
    bool is_stepping;
    struct wheel_timer run_timer;
    struct wheel_timer late_timer;
};

static void inlets_run_fire(struct wheel_timer *timer, void *ud);
static void inlets_late_fire(struct wheel_timer *timer, void *ud);

static void inlets_turn_end(void *ud)
{
    struct inlets *self = ud;
    self->turn++;
}

static void inlets_end(void *ud)
{
    struct inlets *self = ud;
    INVARIANT(list_is_empty(&self->waiting)); /* all inlets were closed with their sessions */
}

struct inlets *inlets_new(struct owner *owner, struct frontd *frontd)
{
    struct inlets *self = OWNER_NEW(owner, struct inlets);
    self->frontd = frontd;
    self->turn = 1;
    list_init(&self->waiting);
    list_init(&self->blocked);
    list_init(&self->paused);
    owner_timer(owner, &self->run_timer, inlets_run_fire, self);
    owner_timer(owner, &self->late_timer, inlets_late_fire, self);
    loop_on_turn_end(frontd->loop, inlets_turn_end, self);
    owner_on_end(owner, inlets_end, self);
    return self;
}

uint64_t inlets_waiting_bytes(const struct inlets *self)
{
    return self->bytes;
}

struct inlet_memo *inlet_memo(struct frontd *frontd)
{
    return frontd->inlets->memo;
}

/* --- scheduling --- */

void inlets_progress(void *inlets)
{
    struct inlets *self = inlets;
    if (!wheel_timer_is_running(&self->run_timer) &&
        (!list_is_empty(&self->waiting) || !list_is_empty(&self->blocked))) {
        loop_timer_start(self->frontd->loop, &self->run_timer, 0);
    }
}

static void inlet_resume(struct wheel_timer *timer, void *ud)
{
    struct inlet *self = ud;
    wheel_cancel(loop_wheel(self->session->frontd->loop), timer);
    list_remove(&self->of_paused);
    self->pause_end_ms = loop_now_ms(self->session->frontd->loop);
    inlets_progress(self->session->frontd->inlets);
}

static struct inlet *session_inlet(struct session *session)
{
    struct inlet *self = session->inlet;
    if (self == NULL) {
        self = MEM_NEW(struct inlet);
        self->session = session;
        list_init(&self->entries);
        list_init(&self->of_waiting);
        list_init(&self->of_blocked);
        list_init(&self->of_paused);
        wheel_timer_init(&self->pause_timer, inlet_resume, self);
        session->inlet = self;
    }
    return self;
}

void inlet_charge(struct session *session, uint64_t bytes)
{
    struct inlet *self = session_inlet(session);
    uint64_t turn = session->frontd->inlets->turn;
    self->charged = self->turn == turn ? self->charged + bytes : bytes;
    self->turn = turn;
}

void inlet_pause(struct session *session, uint64_t cause, uint64_t ms)
{
    struct inlet *self = session_inlet(session);
    uint64_t end_ms = loop_now_ms(session->frontd->loop) + ms;
    if (end_ms > self->pause_end_ms) {
        self->pause_cause = cause;
        self->pause_end_ms = end_ms;
        list_move_back(&session->frontd->inlets->paused, &self->of_paused);
        loop_timer_start(session->frontd->loop, &self->pause_timer, ms);
    }
}

void inlets_resume(struct inlets *self, uint64_t cause)
{
    LIST_EACH (struct inlet, inlet, &self->paused, of_paused) {
        if (inlet->pause_cause == cause) {
            inlet_resume(&inlet->pause_timer, inlet);
        }
    }
}

static bool inlet_is_spent(const struct inlet *self, const struct inlets *inlets)
{
    return self->turn == inlets->turn && self->charged >= inlets->frontd->settings->es_turn_bytes;
}

/* Refuse a frame for now. The connection shows it again in a later turn. */
static int inlet_block(struct inlet *self, struct inlets *inlets)
{
    list_push_once(&inlets->blocked, &self->of_blocked);
    return ERR_AGAIN;
}

/* --- accepting frames --- */

static int inlet_step(struct inlets *self, struct session *session, const struct inlet_kind *kind,
                      const struct frame_view *view, struct payload *owner, struct inlet_memo *memo)
{
    INVARIANT(!self->is_stepping);
    self->is_stepping = true;
    self->memo = memo;
    int result = kind->step(session, view, owner);
    self->memo = NULL;
    self->is_stepping = false;
    return result;
}

static bool inlet_keep(struct inlet *self, struct inlets *inlets, const struct frame_view *view,
                       struct payload *owner, const struct inlet_kind *kind,
                       const struct inlet_memo *memo)
{
    struct inlet_entry *entry = (struct inlet_entry *) mem_try_new(sizeof(*entry));
    struct payload *copy = NULL;
    if (entry == NULL) {
        return false;
    }
    *entry = (struct inlet_entry){
        .kind = kind, .view = *view, .memo = *memo, .wait = self->session->wait};
    if (view->body.size < COPY_BELOW && view->body.size < payload_size(owner) / 2) {
        copy = payload_copy(view->body);
        if (copy == NULL) {
            mem_free(entry);
            return false;
        }
        entry->bytes = (struct slice){copy, payload_span(copy)};
        entry->view.body = entry->bytes.bytes;
    } else {
        entry->bytes = slice_make(owner, view->body);
    }
    entry->memo.is_kept = true;
    entry->since_ms = loop_now_ms(inlets->frontd->loop);
    list_push_back(&self->entries, &entry->of_inlet);
    self->bytes += view->body.size + ENTRY_OVERHEAD;
    inlets->bytes += view->body.size + ENTRY_OVERHEAD;
    if (!list_is_linked(&self->of_waiting)) {
        list_push_back(&inlets->waiting, &self->of_waiting);
        /* if the client disconnects now, its frames are still processed */
        conn_hold_end(self->session->conn, true);
    }
    loop_timer_ensure(inlets->frontd->loop, &inlets->late_timer, LATE_LOOK_MS);
    return true;
}

int inlet_take(struct session *session, const struct frame_view *view, struct payload *owner,
               const struct inlet_kind *kind)
{
    struct inlets *inlets = session->frontd->inlets;
    const struct settings *settings = session->frontd->settings;
    struct inlet *self = session_inlet(session);
    struct inlet_memo memo = {0};
    uint64_t cost = view->body.size + ENTRY_OVERHEAD;
    if (list_is_linked(&self->of_paused)) {
        return inlet_block(self, inlets);
    }
    if (inlet_is_spent(self, inlets)) {
        (void) inlet_block(self, inlets);
        inlets_progress(inlets);
        return ERR_AGAIN;
    }
    if (list_is_empty(&self->entries)) {
        int result = inlet_step(inlets, session, kind, view, owner, &memo);
        if (result != ERR_AGAIN) {
            return result;
        }
    } else if (self->bytes + cost > settings->es_waiting_bytes_max) {
        return inlet_block(self, inlets);
    }
    if (inlets->bytes + cost > settings->es_waiting_total_bytes_max ||
        !inlet_keep(self, inlets, view, owner, kind, &memo)) {
        return inlet_block(self, inlets);
    }
    return 0;
}

/* --- processing waiting frames --- */

static void inlet_pop(struct inlet *self, struct inlets *inlets)
{
    struct inlet_entry *entry = LIST_ENTRY(self->entries.next, struct inlet_entry, of_inlet);
    uint64_t cost = entry->view.body.size + ENTRY_OVERHEAD;
    self->bytes -= cost;
    inlets->bytes -= cost;
    list_remove(&entry->of_inlet);
    slice_release(&entry->bytes);
    mem_free(entry);
    if (list_is_empty(&self->entries)) {
        list_remove(&self->of_waiting);
        conn_hold_end(self->session->conn, false);
    }
}

/* The first frame must wait, and its step has looked up its routes. Meanwhile, look up those of at
 * least one more frame, so that routerd has work while the first one is processed. */
static void inlet_look_up(struct inlet *self)
{
    uint64_t bytes = 0;
    for (struct list *node = self->entries.next->next;
         node != &self->entries && bytes < LOOK_UP_BYTES; node = node->next) {
        struct inlet_entry *entry = LIST_ENTRY(node, struct inlet_entry, of_inlet);
        if (entry->is_looked_up) {
            return;
        }
        if (entry->kind->look_up != NULL) {
            entry->kind->look_up(self->session, &entry->view);
        }
        entry->is_looked_up = true;
        bytes += entry->view.body.size + 1;
    }
}

/* Process waiting frames. Returns true if more can be done in the next turn. */
static bool inlet_run(struct inlet *self, struct inlets *inlets)
{
    for (unsigned steps = 0; !list_is_empty(&self->entries); steps++) {
        struct inlet_entry *entry = LIST_ENTRY(self->entries.next, struct inlet_entry, of_inlet);
        if (conn_state(self->session->conn) >= CONN_CLOSING) {
            return false; /* the waiting frames of this connection are dropped */
        }
        if (list_is_linked(&self->of_paused)) {
            return false;
        }
        if (steps == STEPS_PER_TURN || inlet_is_spent(self, inlets)) {
            return true;
        }
        uint64_t done = entry->memo.done;
        session_swap_wait(self->session, &entry->wait);
        int result = inlet_step(inlets, self->session, entry->kind, &entry->view,
                                entry->bytes.owner, &entry->memo);
        session_swap_wait(self->session, &entry->wait);
        if (result != ERR_AGAIN || entry->memo.done != done) {
            self->progress_ms = loop_now_ms(inlets->frontd->loop);
        }
        if (result == ERR_AGAIN) {
            inlet_look_up(self);
            return false;
        }
        inlet_pop(self, inlets);
        if (result < 0) {
            conn_fail(self->session->conn, result, "malformed frame");
            return false;
        }
    }
    return false;
}

/* Let connections retry their frames if there is room. */
static void inlets_unblock(struct inlets *self)
{
    const struct settings *settings = self->frontd->settings;
    bool has_room = self->bytes < settings->es_waiting_total_bytes_max / 2;
    LIST_EACH (struct inlet, inlet, &self->blocked, of_blocked) {
        bool is_behind = inlet->bytes >= settings->es_waiting_bytes_max / 2;
        if (!is_behind && (has_room || inlet->bytes == 0)) {
            list_remove(&inlet->of_blocked);
            conn_retry(inlet->session->conn);
        }
    }
}

static void inlets_run_fire(struct wheel_timer *timer, void *ud)
{
    struct inlets *self = ud;
    struct list due;
    bool is_more = false;
    (void) timer;
    list_take_all(&due, &self->waiting);
    LIST_POP_EACH (struct inlet, inlet, &due, of_waiting) {
        is_more = inlet_run(inlet, self) || is_more;
        if (!list_is_empty(&inlet->entries)) {
            list_push_back(&self->waiting, &inlet->of_waiting);
        }
    }
    /* Only a limited number of topics can be looked up at once, and most of them are from the first
     * inlet. So let another inlet be the first next time. */
    if (!list_is_empty(&self->waiting)) {
        list_push_back(&self->waiting, list_pop_front(&self->waiting));
    }
    inlets_unblock(self);
    if (is_more) {
        inlets_progress(self);
    }
}

static void inlet_refuse_first(struct inlet *self, struct inlets *inlets)
{
    struct inlet_entry *entry = LIST_ENTRY(self->entries.next, struct inlet_entry, of_inlet);
    inlets->memo = &entry->memo;
    entry->kind->late(self->session, &entry->view);
    inlets->memo = NULL;
    inlet_pop(self, inlets);
}

/* Has the first frame waited too long? If its client wants no answer, the time is measured from the
 * last progress of this inlet. So a publisher that is faster than the lookups loses no frames, nor
 * does one that is slowed down for a subscriber. */
static bool inlet_is_late(const struct inlet *self, const struct inlets *inlets)
{
    const struct inlet_entry *entry = LIST_ENTRY(self->entries.next, struct inlet_entry, of_inlet);
    uint64_t since_ms = max_u64(entry->since_ms, self->pause_end_ms);
    if (entry->view.corr == 0 && self->progress_ms > since_ms) {
        since_ms = self->progress_ms;
    }
    return loop_now_ms(inlets->frontd->loop) >=
           since_ms + inlets->frontd->settings->request_timeout_ms;
}

static void inlets_late_fire(struct wheel_timer *timer, void *ud)
{
    struct inlets *self = ud;
    bool is_progress = false;
    LIST_EACH (struct inlet, inlet, &self->waiting, of_waiting) {
        while (!list_is_empty(&inlet->entries) && inlet_is_late(inlet, self)) {
            inlet_refuse_first(inlet, self);
            is_progress = true;
        }
    }
    if (is_progress) {
        inlets_progress(self);
    }
    if (!list_is_empty(&self->waiting)) {
        loop_timer_start(self->frontd->loop, timer, LATE_LOOK_MS);
    }
}

void inlet_close(struct session *session)
{
    struct inlets *inlets = session->frontd->inlets;
    struct inlet *self = session->inlet;
    if (self == NULL) {
        return;
    }
    while (!list_is_empty(&self->entries)) {
        inlet_refuse_first(self, inlets);
    }
    list_remove(&self->of_waiting);
    list_remove(&self->of_blocked);
    inlet_resume(&self->pause_timer, self);
    MEM_FREE(session->inlet);
}
