/* news: see the header. May name more than has changed, but never less. */
#include "logd/consumers/news.h"

#include "logd/consumers/body.h"

enum {
    LARGE_RANGES = 256,  /* a smaller group is always sent as a whole */
    WINDOWS_FEW = 4096,  /* so many are kept for a second, slower mirror */
    WINDOWS_MAX = 65536, /* and twice the group's own ranges: then a patch saves nothing */
};

static size_t size_of(const struct group_state *state)
{
    return ranges_count(state->acked) + ranges_count(state->attempts) +
           ranges_count(state->delayed) + state->dead.dead.count + state->dead.reopened.count;
}

static uint64_t dead_first(const struct group_state *state)
{
    return dead_list_lowest(&state->dead.dead);
}

void news_note_all(struct hosted *hosted)
{
    hosted->news.changed = hosted->groups->news.clock + 1;
    ranges_destroy(&hosted->news.windows);
}

void news_note(struct hosted *hosted, uint64_t first, uint64_t last)
{
    struct group_news *self = &hosted->news;
    self->changed = hosted->groups->news.clock + 1;
    if (self->windows != NULL) {
        ranges_set(self->windows, first, last, self->changed);
        if (ranges_count(self->windows) >
            WINDOWS_MAX + 2 * size_of(group_replicated(hosted->group))) {
            news_note_all(hosted);
        }
    }
}

void news_note_acks(struct hosted *hosted, struct span of_group)
{
    struct group_news *self = &hosted->news;
    self->changed = hosted->groups->news.clock + 1;
    if (self->windows == NULL) {
        return;
    }
    struct entry_acks__of_group_view acks = entry_acks__of_group_view(of_group);
    struct view_list lists[] = {acks.acked,   acks.attempts, acks.delayed,
                                acks.dead,    acks.buried,   acks.replayed,
                                acks.dropped, acks.resumed,  tally_view(acks.tally).firsts};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        for (struct span item; view_next_bytes(&lists[i], &item);) {
            struct offset_range_view range = offset_range_view(item); /* they all begin like one */
            news_note(hosted, range.first, range.last);
        }
    }
    uint64_t first = dead_first(group_replicated(hosted->group));
    if (acks.buried.count != 0 && self->dead_first != 0 && first > self->dead_first) {
        news_note(hosted, self->dead_first, first - 1); /* there were too many */
    }
    self->dead_first = first;
    if (acks.seek_floor != 0) {
        news_note_all(hosted);
    }
}

bool news_read(struct hosted *hosted, uint64_t clock, struct ranges *windows)
{
    struct group_news *self = &hosted->news;
    const struct group_state *state = group_replicated(hosted->group);
    if (size_of(state) < LARGE_RANGES) {
        ranges_destroy(&self->windows);
        return false;
    }
    if (self->windows == NULL) {
        self->windows = ranges_new();
        self->since = self->changed;
        self->dead_first = dead_first(state);
    }
    if (clock < self->since) {
        return false;
    }
    bool forgets = ranges_count(self->windows) > WINDOWS_FEW;
    self->since = forgets ? clock : self->since;
    RANGE_EACH (window, self->windows) {
        if (window.value > clock) {
            ranges_set(windows, window.first, window.last, 0);
        } else if (forgets) {
            ranges_clear_range(self->windows, window.first, window.last);
        }
    }
    return true;
}

/* --- parcels --- */

struct news_parcel *news_find_parcel(struct news *self, uint64_t group_id, uint64_t sum)
{
    for (size_t i = 0; self->parcels != NULL && i < NEWS_PARCELS; i++) {
        if (self->parcels[i].group_id == group_id && self->parcels[i].sum == sum) {
            return &self->parcels[i];
        }
    }
    return NULL;
}

struct news_parcel *news_new_parcel(struct news *self)
{
    if (self->parcels == NULL) {
        self->parcels = MEM_NEW_ARRAY(NEWS_PARCELS, struct news_parcel);
    }
    struct news_parcel *oldest = &self->parcels[0];
    for (size_t i = 1; i < NEWS_PARCELS; i++) {
        oldest = self->parcels[i].read_ms < oldest->read_ms ? &self->parcels[i] : oldest;
    }
    news_drop_parcel(oldest);
    return oldest;
}

void news_drop_parcel(struct news_parcel *parcel)
{
    buf_release(&parcel->head);
    buf_release(&parcel->bytes);
    *parcel = (struct news_parcel){0};
}

void news_drop_parcels(struct news *self, uint64_t before_ms)
{
    bool is_any_left = false;
    for (size_t i = 0; self->parcels != NULL && i < NEWS_PARCELS; i++) {
        if (self->parcels[i].read_ms < before_ms) {
            news_drop_parcel(&self->parcels[i]);
        }
        is_any_left |= self->parcels[i].group_id != 0;
    }
    if (!is_any_left) {
        MEM_FREE(self->parcels);
    }
}
