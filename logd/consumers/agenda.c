/* agenda: see the header. Owns only its lists and timers. Must never change a group, and never call
 * a record unwanted whose key it has not seen. */
#include "logd/consumers/agenda.h"

#include "logd/consumers/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/removal.h"

enum {
    FEW_GROUPS = 16,     /* so many are always due: their positions are exact, which costs little */
    ALL_MS = 1000,       /* or one for each sleeping group: each writes its position to the log */
    TRIES_MAX = 1000000, /* keys and filters that one call looks at */
};

static uint64_t timer_ms(const struct heap_node *timer)
{
    return ((const struct agenda_item *) (const void *) timer)->at_ms; /* it is the first field */
}

static bool timer_less(const struct heap_node *a, const struct heap_node *b)
{
    return timer_ms(a) < timer_ms(b);
}

void agenda_init(struct agenda *self)
{
    list_init(&self->due);
    list_init(&self->waiting);
    heap_init(&self->timers, timer_less);
    self->all_at_ms = UINT64_MAX;
}

void agenda_release(struct agenda *self)
{
    heap_release(&self->timers);
    filter_index_destroy(&self->sleepers);
}

static bool has_few(const struct groups *groups)
{
    return min_u64(hash64_count(groups->hosted), groups->member_count) <= FEW_GROUPS;
}

static void item_leave(struct agenda *self, struct agenda_item *item)
{
    if (item->state == AGENDA_SLEEPS) {
        item->unwanted_end = self->seen;
        self->sleeper_count--;
        filter_index_remove(self->sleepers, &item->place);
    }
    list_remove(&item->node);
    item->state = AGENDA_WAITS;
}

void agenda_remove(struct groups *groups, struct hosted *hosted)
{
    item_leave(&groups->agenda, &hosted->item);
    if (hosted->item.timer.position != 0) {
        heap_remove(&groups->agenda.timers, &hosted->item.timer);
    }
}

void agenda_add(struct groups *groups, struct hosted *hosted)
{
    struct agenda_item *item = &hosted->item;
    if (item->state != AGENDA_DUE && list_is_linked(&hosted->active)) {
        item_leave(&groups->agenda, item);
        item->state = AGENDA_DUE;
        list_push_back(&groups->agenda.due, &item->node);
    }
}

/* --- groups with a filter --- */

static void fall_asleep(struct agenda *self, struct hosted *hosted)
{
    struct agenda_item *item = &hosted->item;
    self->sleepers = self->sleepers != NULL ? self->sleepers : filter_index_new();
    item->place = filter_index_add(self->sleepers, group_replicated(hosted->group)->filter, hosted);
    self->sleeper_count++;
    item->state = AGENDA_SLEEPS;
    item->unwanted_first = self->seen;
}

struct waking {
    struct span key;
    struct list woken; /* they leave the index after the search */
    uint64_t tries;
};

static bool wake_if_wanted(void *ud, void *sleeper)
{
    struct waking *self = ud;
    struct hosted *hosted = sleeper;
    if (key_filter_matches(group_replicated(hosted->group)->filter, self->key)) {
        list_push_once(&self->woken, &hosted->item.node);
    }
    self->tries++;
    return true;
}

static void wake_for_key(struct groups *groups, struct span key, uint64_t *tries)
{
    struct waking waking = {.key = key};
    list_init(&waking.woken);
    (void) filter_index_find(groups->agenda.sleepers, key, wake_if_wanted, &waking); /* all */
    LIST_POP_EACH (struct hosted, hosted, &waking.woken, item.node) {
        agenda_add(groups, hosted);
    }
    *tries += waking.tries;
}

/* Wake the groups that want a record before `end`. Returns false if not all could be looked at. */
static bool wake_sleepers(struct groups *groups, uint64_t end)
{
    struct agenda *self = &groups->agenda;
    const struct offset_set *hidden = removal_hidden(groups->stream);
    for (uint64_t tries = 0;
         self->sleeper_count != 0 && (self->seen = offset_set_skip(hidden, self->seen)) < end;) {
        struct stream_page read = {0};
        uint64_t corrupt_last;
        if (tries >= TRIES_MAX || self->seen < stream_first_offset(groups->stream) ||
            stream_scan(groups->stream, self->seen, (uint32_t) min_u64(end - self->seen, TRIES_MAX),
                        GROUP_PAGE_BYTES_MAX, &read, &corrupt_last) != 0) {
            return false;
        }
        struct page_walk walk = page_walk_begin(&read);
        for (; tries < TRIES_MAX && page_walk_next(&walk); tries++, self->seen++) {
            self->seen = walk.offset;
            wake_for_key(groups, walk.key, &tries);
        }
        stream_page_release(&read);
    }
    return true;
}

/* --- before and after the visits --- */

void agenda_collect(struct groups *groups)
{
    struct agenda *self = &groups->agenda;
    uint64_t end = stream_stable_offset(groups->stream);
    uint64_t now_ms = groups_now_ms(groups);
    bool has_new = self->seen != end;
    if (self->removed != removal_hidden(groups->stream)->total) { /* some may be in flight */
        self->removed = removal_hidden(groups->stream)->total;
        self->all_at_ms = min_u64(self->all_at_ms, now_ms + max_u64(ALL_MS, self->sleeper_count));
    }
    if (!wake_sleepers(groups, end) || has_few(groups) || now_ms >= self->all_at_ms) {
        self->all_at_ms = UINT64_MAX;
        LIST_EACH (struct hosted, hosted, &groups->active, active) {
            agenda_add(groups, hosted);
        }
    } else if (has_new) {
        self->all_at_ms = min_u64(self->all_at_ms, now_ms + max_u64(ALL_MS, self->sleeper_count));
        LIST_EACH (struct hosted, hosted, &self->waiting, item.node) {
            agenda_add(groups, hosted);
        }
    }
    self->seen = end;
    while (self->timers.count != 0 && timer_ms(heap_peek(&self->timers)) <= now_ms) {
        agenda_add(groups, LIST_ENTRY(heap_pop(&self->timers), struct hosted, item.timer));
    }
}

void agenda_visited(struct groups *groups, struct hosted *hosted)
{
    struct agenda *self = &groups->agenda;
    struct agenda_item *item = &hosted->item;
    const struct group_state *state = group_replicated(hosted->group);
    if (!list_is_linked(&hosted->active)) {
        return;
    }
    if (item->at_ms != UINT64_MAX) {
        heap_push(&self->timers, &item->timer);
    }
    if (item->state == AGENDA_DUE || group_cursor(hosted->group) < self->seen) {
        return;
    }
    if (state->filter != NULL && !state->limits.scans && !has_few(groups)) {
        fall_asleep(self, hosted);
    } else {
        list_push_back(&self->waiting, &item->node);
    }
}

uint64_t agenda_next_ms(const struct agenda *self)
{
    const struct heap_node *first = heap_peek(&self->timers);
    return min_u64(self->all_at_ms, first != NULL ? timer_ms(first) : UINT64_MAX);
}
