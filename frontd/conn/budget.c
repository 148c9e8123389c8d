/* budget: see the header. Owns the reservations, and the line of waiting connections. Must never
 * disconnect a client that frontd itself holds up, nor one whose memory nobody waits for. */
#include "frontd/conn/budget.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/run/log.h"

#include "frontd/conn/private.h"

enum {
    SMALL_BYTES = 64 << 10,
    LOOK_MS = 100,
    OVERDRAFT_BYTES = 32 << 20, /* by about so much, blocked connections can exceed the limit */
};

/* The memory that the stalled senders hold or have reserved. */
struct stalled {
    uint64_t bytes;
    bool has_overdraft;
    struct conn *largest;
};

static struct conn *first_waiting(struct conn_set *set)
{
    struct conn_budget *budget = &set->budget;
    return LIST_PEEK(list_is_empty(&budget->waiting) ? &budget->deferred : &budget->waiting,
                     struct conn, claim.link);
}

static bool is_plentiful(const struct conn_set *set)
{
    return set->inbound_bytes <= set->options.inbound_total_bytes_max / 2;
}

static uint64_t held_bytes(const struct conn_claim *claim)
{
    return max_u64(claim->arrived, claim->reserved);
}

/* Update the connection's part of the sums. */
static void count(struct conn *self)
{
    struct conn_budget *budget = &self->set->budget;
    struct conn_claim *claim = &self->claim;
    uint64_t promised = held_bytes(claim) - claim->arrived;
    uint64_t unread = self->pending[0].bytes.size + self->pending[1].bytes.size;
    uint64_t stuck = claim->is_waiting ? held_bytes(claim) + unread : 0;
    uint64_t input = claim->is_used ? self->inbound_bytes : 0;
    uint64_t blocked = claim->is_blocked && !claim->is_waiting ? input + promised : 0;
    budget->input_bytes += input - claim->input_bytes;
    budget->blocked_bytes += blocked - claim->blocked_bytes;
    claim->input_bytes = input;
    claim->blocked_bytes = blocked;
    budget->promised_bytes += promised - claim->promised_bytes;
    budget->stuck_bytes += stuck - claim->stuck_bytes;
    claim->promised_bytes = promised;
    claim->stuck_bytes = stuck;
}

/* --- the line --- */

/* A reservation that grows is doubled, so that a long transaction seldom has to queue up again. */
static uint64_t wanted_bytes(const struct conn_claim *claim)
{
    return max_u64(claim->size, 2 * claim->reserved);
}

static bool fits(const struct conn *self, const struct stalled *without)
{
    const struct conn_set *set = self->set;
    uint64_t more = wanted_bytes(&self->claim) - held_bytes(&self->claim);
    return set->inbound_bytes + set->budget.promised_bytes + more <=
           set->options.inbound_total_bytes_max + without->bytes;
}

/* Not while much memory will become free by itself. The blocked memory that is left out has a
 * limit, because some messages turn out to be blocked only when they have been read. */
static bool allows_overdraft(const struct conn *self, const struct stalled *without)
{
    const struct conn_set *set = self->set;
    const struct conn_budget *budget = &set->budget;
    uint64_t bytes_max = set->options.inbound_total_bytes_max;
    uint64_t blocked =
        self->claim.is_blocked ? 0 : min_u64(budget->blocked_bytes, bytes_max + OVERDRAFT_BYTES);
    return (budget->overdrawn == NULL || without->has_overdraft) &&
           set->inbound_bytes + budget->promised_bytes <=
               bytes_max / 2 + budget->stuck_bytes + blocked + without->bytes;
}

static void begin_reading(struct conn *self)
{
    self->claim.is_waiting = false;
    self->claim.due_ms = conn_now_ms(self) + self->set->options.frame_grace_ms;
    list_move_back(&self->set->budget.reading, &self->claim.link);
}

static void queue_up(struct conn *self)
{
    struct conn_budget *budget = &self->set->budget;
    list_move_back(self->claim.is_blocked ? &budget->deferred : &budget->waiting,
                   &self->claim.link);
}

static void begin_waiting(struct conn *self)
{
    struct conn_set *set = self->set;
    if (first_waiting(set) == NULL) {
        loop_timer_start(set->loop, &set->budget.timer, set->options.frame_grace_ms);
    }
    self->claim.is_waiting = true;
    self->claim.waits_since_ms = conn_now_ms(self);
    queue_up(self);
}

/* Let the first waiting connections read on, as far as the memory allows. */
static void admit(struct conn_set *set)
{
    static const struct stalled nobody;
    struct conn_budget *budget = &set->budget;
    for (struct conn *conn; (conn = first_waiting(set)) != NULL;) {
        if (fits(conn, &nobody)) {
            conn->claim.reserved = wanted_bytes(&conn->claim);
        } else if (allows_overdraft(conn, &nobody)) {
            conn->claim.reserved = conn->claim.size;
            budget->overdrawn = conn;
            budget->overdrawn_from = conn->claim.arrived;
        } else if (!is_plentiful(set)) {
            return;
        }
        begin_reading(conn);
        count(conn);
        conn_wake(conn);
        loop_timer_start(set->loop, &budget->timer, set->options.frame_grace_ms);
    }
}

void budget_update(struct conn *self)
{
    count(self);
    admit(self->set);
}

void budget_leave(struct conn *self)
{
    struct conn_budget *budget = &self->set->budget;
    budget->overdrawn = budget->overdrawn != self ? budget->overdrawn : NULL;
    self->claim.is_waiting = false;
    self->claim.arrived = self->claim.size = self->claim.reserved = 0;
    list_remove(&self->claim.link);
}

/* Each byte that arrives moves the sender's deadline. Finished input frees its reservation. */
static void note_progress(struct conn *self, uint64_t arrived, uint64_t size)
{
    struct conn_budget *budget = &self->set->budget;
    struct conn_claim *claim = &self->claim;
    uint64_t now_ms = conn_now_ms(self);
    if (arrived > claim->arrived) {
        uint64_t earned_ms = (arrived - claim->arrived) * 1000 / CONN_FRAME_RATE_MIN;
        claim->due_ms = min_u64(max_u64(claim->due_ms, now_ms) + earned_ms,
                                now_ms + self->set->options.frame_grace_ms);
    }
    if (size < claim->size) {
        claim->reserved = min_u64(claim->reserved, size);
        if (budget->overdrawn == self && arrived <= budget->overdrawn_from) {
            budget->overdrawn = NULL;
        }
    }
    claim->arrived = arrived;
    claim->size = size;
}

bool budget_ask(struct conn *conn, uint64_t arrived, uint64_t size)
{
    struct conn_claim *claim = &conn->claim;
    if (!claim->is_used) {
        claim->is_used = true;
        count(conn);
    }
    /* a stranger's protocol allows only little, and a stranger must not hold up the line */
    if (size <= SMALL_BYTES || conn->sm.state == CONN_CONNECTED || !conn_takes_frames(conn)) {
        if (list_is_linked(&claim->link)) {
            budget_leave(conn);
            budget_update(conn);
        }
        return true;
    }
    if (!list_is_linked(&claim->link)) {
        begin_reading(conn);
    }
    note_progress(conn, arrived, size);
    if (conn->set->budget.overdrawn == conn) {
        claim->reserved = size;
    } else if (!claim->is_waiting && size > held_bytes(claim) && !is_plentiful(conn->set)) {
        begin_waiting(conn);
    }
    budget_update(conn);
    return !claim->is_waiting;
}

void budget_set_blocked(struct conn *conn, bool is_blocked)
{
    struct conn_budget *budget = &conn->set->budget;
    struct conn_claim *claim = &conn->claim;
    if (claim->is_blocked == is_blocked) {
        return;
    }
    claim->is_blocked = is_blocked;
    if (claim->is_waiting) {
        queue_up(conn);
    } else if (is_blocked && budget->overdrawn == conn) { /* its next budget_ask may queue it up */
        budget->overdrawn = NULL;
        claim->reserved = 0;
    }
    budget_update(conn);
}

uint64_t budget_waits_since_ms(const struct conn *conn)
{
    return conn->claim.is_waiting ? conn->claim.waits_since_ms : UINT64_MAX;
}

/* --- senders that stall --- */

/* If input waits here, the client is only to blame if it does not read its own output. */
static bool has_stalled(const struct conn *self)
{
    if (self->is_broken || conn_now_ms(self) <= self->claim.due_ms) {
        return false;
    }
    return self->pending[0].owner != NULL ? conn_is_stalled(self) : conn_unread_bytes(self) == 0;
}

static struct stalled find_stalled(struct conn_set *set)
{
    struct stalled found = {0};
    LIST_EACH (struct conn, conn, &set->budget.reading, claim.link) {
        if (!has_stalled(conn)) {
            continue;
        }
        found.bytes += held_bytes(&conn->claim);
        found.has_overdraft |= conn == set->budget.overdrawn;
        if (found.largest == NULL || held_bytes(&conn->claim) > held_bytes(&found.largest->claim)) {
            found.largest = conn;
        }
    }
    return found;
}

void budget_look(struct wheel_timer *timer, void *ud)
{
    struct conn_set *set = ud;
    const struct conn *first = first_waiting(set);
    if (first == NULL) {
        return;
    }
    loop_timer_start(set->loop, timer, LOOK_MS);
    struct stalled stalled = find_stalled(set);
    if (stalled.largest != NULL && (fits(first, &stalled) || allows_overdraft(first, &stalled))) {
        log_warn(
            "a client has stalled within a message or a transaction, and others need the memory",
            "bytes=%" PRIu64 " limit=limits.inbound_total action=\"it is disconnected\"",
            held_bytes(&stalled.largest->claim));
        set->counts.overloaded++;
        conn_break(stalled.largest);
    }
}
