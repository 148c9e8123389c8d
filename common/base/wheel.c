/* wheel: a hierarchical timer wheel. Level L has 64 slots of 64^L milliseconds each. To place a
 * timer, compare its due time with the wheel's time, both written in base 64, and find the highest
 * digit that differs. The position of this digit is the level, and the digit of the due time is the
 * slot. An example in base 10: at time 1234, a timer for 1274 is in slot 7 of level 1. When time
 * enters a slot of an upper level, the timers of this slot move to lower levels. Owns nothing but
 * the lists. */
#include "common/base/wheel.h"

#include "common/base/mem.h"

enum {
    WHEEL_BITS = 6,
    WHEEL_SLOTS = 1 << WHEEL_BITS,
    WHEEL_LEVELS = (64 + WHEEL_BITS - 1) / WHEEL_BITS,
    WHEEL_RUNS_MAX = 64, /* number of sorted lists during a sort: list i has 2^i timers */
    WHEEL_LOOK_MAX = 8,  /* how many timers of a slot wheel_next_due_ms compares */
};

struct wheel {
    uint64_t now_ms;              /* the time of the latest run */
    uint64_t taken[WHEEL_LEVELS]; /* bit i set: slot i of the level is not empty */
    struct list overdue;          /* timers that were already due when they were added */
    uint64_t overdue_ms;          /* no timer in `overdue` is due before this time */
    struct list slots[WHEEL_LEVELS * WHEEL_SLOTS];
};

static struct wheel_timer *wheel_timer_of(struct list *link)
{
    return LIST_ENTRY(link, struct wheel_timer, link);
}

/* How many slots of this level have passed between time 0 and this time. The level above the top
 * one has a single slot. */
static uint64_t slots_since_start(uint64_t time_ms, unsigned level)
{
    return level < WHEEL_LEVELS ? time_ms >> (WHEEL_BITS * level) : 0;
}

struct wheel *wheel_new(uint64_t now_ms)
{
    struct wheel *self = MEM_NEW(struct wheel);
    self->now_ms = now_ms;
    list_init(&self->overdue);
    for (unsigned i = 0; i < WHEEL_LEVELS * WHEEL_SLOTS; i++) {
        list_init(&self->slots[i]);
    }
    return self;
}

static void unlink_all(struct list *timers)
{
    while (list_pop_front(timers) != NULL) {
    }
}

void wheel_destroy(struct wheel **self)
{
    if (*self == NULL) {
        return;
    }
    unlink_all(&(*self)->overdue);
    for (unsigned i = 0; i < WHEEL_LEVELS * WHEEL_SLOTS; i++) {
        unlink_all(&(*self)->slots[i]);
    }
    MEM_FREE(*self);
}

void wheel_timer_init(struct wheel_timer *timer, wheel_fire_fn *fire, void *ud)
{
    *timer = (struct wheel_timer){.fire = fire, .ud = ud};
    list_init(&timer->link);
}

bool wheel_timer_is_running(const struct wheel_timer *timer)
{
    return list_is_linked(&timer->link);
}

/* Add a timer that is not running to the list for its due time. */
static void wheel_place(struct wheel *self, struct wheel_timer *timer)
{
    if (timer->due_ms <= self->now_ms) {
        if (list_is_empty(&self->overdue) || timer->due_ms < self->overdue_ms) {
            self->overdue_ms = timer->due_ms;
        }
        list_push_back(&self->overdue, &timer->link);
        return;
    }
    unsigned highest = 63 - (unsigned) __builtin_clzll(timer->due_ms ^ self->now_ms);
    unsigned level = highest / WHEEL_BITS;
    unsigned slot = (unsigned) (slots_since_start(timer->due_ms, level) % WHEEL_SLOTS);
    list_push_back(&self->slots[level * WHEEL_SLOTS + slot], &timer->link);
    self->taken[level] |= UINT64_C(1) << slot;
}

void wheel_add(struct wheel *self, struct wheel_timer *timer, uint64_t due_ms)
{
    wheel_cancel(self, timer);
    timer->due_ms = due_ms;
    wheel_place(self, timer);
}

void wheel_cancel(struct wheel *self, struct wheel_timer *timer)
{
    struct list *neighbour = timer->link.next;
    list_remove(&timer->link);
    if (neighbour == &timer->link || !list_is_empty(neighbour)) {
        return;
    }
    /* The list is now empty, so the neighbour is its head. If it is the list of a slot, mark the
     * slot as empty. */
    uintptr_t at = (uintptr_t) neighbour;
    if (at >= (uintptr_t) self->slots && at < (uintptr_t) (self + 1)) {
        size_t index = (size_t) (neighbour - self->slots);
        self->taken[index / WHEEL_SLOTS] &= ~(UINT64_C(1) << (index % WHEEL_SLOTS));
    }
}

/* Returns the earliest due time in a slot, or the slot's start if it has many timers. The exact time
 * saves a wake-up at the start of the slot, where nothing is due yet. */
static uint64_t slot_due_ms(const struct list *slot, uint64_t start_ms)
{
    uint64_t due_ms = UINT64_MAX;
    unsigned count = 0;
    LIST_EACH (const struct wheel_timer, timer, slot, link) {
        if (++count > WHEEL_LOOK_MAX) {
            return start_ms;
        }
        due_ms = timer->due_ms < due_ms ? timer->due_ms : due_ms;
    }
    return due_ms;
}

uint64_t wheel_next_due_ms(const struct wheel *self)
{
    if (!list_is_empty(&self->overdue)) {
        return self->overdue_ms;
    }
    for (unsigned level = 0; level < WHEEL_LEVELS; level++) {
        if (self->taken[level] != 0) {
            /* All timers in slots are in the future. The lowest level in use has the earliest ones,
             * so the next timer is in the first used slot of that level. */
            unsigned slot = (unsigned) __builtin_ctzll(self->taken[level]);
            uint64_t start = slots_since_start(self->now_ms, level + 1) << WHEEL_BITS;
            return slot_due_ms(&self->slots[level * WHEEL_SLOTS + slot],
                               (start + slot) << (WHEEL_BITS * level));
        }
    }
    return UINT64_MAX;
}

/* Move to `reached` the timers of all slots that the time has reached since the last run. */
static void wheel_advance(struct wheel *self, uint64_t now_ms, struct list *reached)
{
    for (unsigned level = 0; level < WHEEL_LEVELS; level++) {
        uint64_t before = slots_since_start(self->now_ms, level);
        uint64_t after = slots_since_start(now_ms, level);
        if (before == after) {
            break; /* the levels above have not moved either */
        }
        uint64_t slots = self->taken[level];
        if (before / WHEEL_SLOTS == after / WHEEL_SLOTS) {
            slots &= UINT64_MAX >> (WHEEL_SLOTS - 1 - after % WHEEL_SLOTS);
        }
        self->taken[level] &= ~slots;
        for (; slots != 0; slots &= slots - 1) {
            struct list *slot =
                &self->slots[level * WHEEL_SLOTS + (unsigned) __builtin_ctzll(slots)];
            list_move_all(reached, slot);
        }
    }
    self->now_ms = now_ms;
}

/* Merge two chains that are sorted by due time, linked by `next`, and end with NULL. Of timers with
 * equal due times, those of the first chain come first. */
static struct list *chain_merge(struct list *first, struct list *second)
{
    struct list head = {NULL, NULL};
    struct list *tail = &head;
    while (first != NULL && second != NULL) {
        struct list **smaller =
            wheel_timer_of(second)->due_ms < wheel_timer_of(first)->due_ms ? &second : &first;
        tail->next = *smaller;
        tail = *smaller;
        *smaller = tail->next;
    }
    tail->next = first != NULL ? first : second;
    return head.next;
}

/* Sort by due time: a merge sort from the bottom up, where runs[i] is empty or has 2^i timers. */
static void sort_by_due(struct list *timers)
{
    struct list *runs[WHEEL_RUNS_MAX] = {NULL};
    struct list *node;

    if (timers->next == timers->previous) {
        return; /* at most one timer, the usual case in a busy loop */
    }
    while ((node = list_pop_front(timers)) != NULL) {
        unsigned i = 0;
        node->next = NULL;
        for (; runs[i] != NULL; i++) {
            node = chain_merge(runs[i], node);
            runs[i] = NULL;
        }
        runs[i] = node;
    }
    struct list *sorted = NULL;
    for (unsigned i = 0; i < WHEEL_RUNS_MAX; i++) {
        sorted = chain_merge(runs[i], sorted);
    }
    while (sorted != NULL) {
        struct list *next = sorted->next;
        list_push_back(timers, sorted);
        sorted = next;
    }
}

unsigned wheel_run(struct wheel *self, uint64_t now_ms)
{
    struct list reached;
    struct list due;
    unsigned fired = 0;

    list_take_all(&reached, &self->overdue);
    if (now_ms > self->now_ms) {
        wheel_advance(self, now_ms, &reached);
    }
    list_init(&due);
    LIST_POP_EACH (struct wheel_timer, each, &reached, link) {
        if (each->due_ms <= now_ms) {
            list_push_back(&due, &each->link);
        } else {
            wheel_place(self, each);
        }
    }
    sort_by_due(&due);
    LIST_POP_EACH (struct wheel_timer, timer, &due, link) {
        timer->fire(timer, timer->ud); /* may free the timer, or stop others that are due */
        fired++;
    }
    return fired;
}
