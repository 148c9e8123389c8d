/* turn: see the header. Owns the list of all consumers. Its lock comes after a client's lock, and
 * before that of an ack_book. Must never take the lock of another consumer's client. */
#include "client/consume/turn.h"

#include "common/base/minmax.h"

#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

enum { ASK_US = 250 * 1000 }; /* a program that has not asked for so long does not wait any more */

static pthread_mutex_t turn_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list consumers = {&consumers, &consumers};
static struct rg_consumer *_Atomic owner;
static struct trial {
    uint64_t first; /* the suspects that the owner has begun; 0: it still waits */
    uint64_t last;
    uint64_t alone_until_us; /* other consumers begin nothing until then */
    uint64_t ends_us;
    bool is_overdue;
} trial;

/* A child process cannot use the consumers of its parent. */
static void forget_parent(void)
{
    (void) pthread_mutex_init(&turn_lock, NULL); /* cannot fail without attributes */
    list_init(&consumers);
    owner = NULL;
}

static void watch_forks(void)
{
    (void) pthread_atfork(NULL, NULL, forget_parent); /* fails only if memory is short */
}

void turn_join(struct rg_consumer *self)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, watch_forks); /* cannot fail */
    lock_take(&turn_lock);
    if (!list_is_empty(&consumers)) {
        self->turn.has_company = true;
        LIST_ENTRY(consumers.next, struct rg_consumer, turn.of_process)->turn.has_company = true;
    }
    list_push_back(&consumers, &self->turn.of_process);
    lock_give(&turn_lock);
}

void turn_leave(struct rg_consumer *self)
{
    turn_end(self);
    lock_take(&turn_lock);
    list_remove(&self->turn.of_process);
    lock_give(&turn_lock);
}

bool turn_is_taken(void)
{
    return atomic_load_explicit(&owner, memory_order_relaxed) != NULL;
}

/* The book also has the rest of the current delivery, which the program has not taken. */
static bool is_at_work(struct rg_consumer *consumer)
{
    struct range held;
    return acks_find_held(&consumer->acks, 0, &held) &&
           (held.first < atomic_load(&consumer->busy.untaken) ||
            acks_find_held(&consumer->acks, atomic_load(&consumer->walk_last) + 1, &held));
}

bool consumer_has_in_hand(struct rg_consumer *consumer)
{
    if (consumer == NULL) {
        return false;
    }
    client_lock(consumer->client);
    acks_send(consumer); /* until then, the book has them */
    client_wake(consumer->client);
    bool has_some = is_at_work(consumer);
    client_unlock(consumer->client);
    return has_some;
}

static bool others_are_at_work(const struct rg_consumer *self)
{
    LIST_EACH (struct rg_consumer, other, &consumers, turn.of_process) {
        if (other != self && is_at_work(other)) {
            return true;
        }
    }
    return false;
}

static bool trial_begin(struct rg_consumer *self, uint64_t offset, uint64_t wait_us)
{
    uint64_t now_us = client_now_us();
    owner = self;
    if (self->turn.waits_until_us == 0) {
        self->turn.waits_until_us = now_us + wait_us;
    }
    if (now_us < self->turn.waits_until_us && others_are_at_work(self)) {
        trial = (struct trial){.alone_until_us = now_us + ASK_US, .ends_us = UINT64_MAX};
        return false;
    }
    self->turn.waits_until_us = 0;
    trial = (struct trial){offset, offset, now_us + wait_us, now_us + 2 * wait_us, false};
    return true;
}

bool turn_allows(struct rg_consumer *self, uint64_t offset, uint32_t isolate_ms)
{
    bool is_allowed = true;
    lock_take(&turn_lock);
    if (owner != NULL && owner != self) {
        is_allowed = isolate_ms == 0 && client_now_us() >= trial.alone_until_us;
        trial.is_overdue |= is_allowed ? atomic_load(&owner->busy.jobs) != 0
                                       : isolate_ms != 0 && client_now_us() >= trial.ends_us;
    } else if (isolate_ms != 0 && (owner == NULL || trial.first == 0)) {
        is_allowed = trial_begin(self, offset, (uint64_t) isolate_ms * 1000);
    } else if (isolate_ms != 0) {
        trial.first = min_u64(trial.first, offset);
        trial.last = max_u64(trial.last, offset);
    }
    lock_give(&turn_lock);
    return is_allowed;
}

enum turn_state turn_check(struct rg_consumer *self)
{
    struct range held;
    if (owner != self) {
        return TURN_NONE;
    }
    lock_take(&turn_lock);
    bool is_needed = trial.first == 0 ? client_now_us() < trial.alone_until_us
                                      : acks_find_held(&self->acks, trial.first, &held) &&
                                            held.first <= trial.last;
    enum turn_state state = trial.is_overdue ? TURN_OVERDUE : TURN_OWN;
    owner = is_needed ? self : NULL;
    lock_give(&turn_lock);
    return is_needed ? state : TURN_NONE;
}

void turn_end(struct rg_consumer *self)
{
    lock_take(&turn_lock);
    self->turn.waits_until_us = 0;
    if (owner == self) {
        owner = NULL;
    }
    lock_give(&turn_lock);
}

bool turn_is_among_others(const struct rg_consumer *self)
{
    lock_take(&turn_lock);
    bool is_among = owner != self && self->turn.has_company;
    lock_give(&turn_lock);
    return is_among;
}
