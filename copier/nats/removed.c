/* removed: finds out which messages the source has removed. NATS tells how many it has, but a full
 * search costs as much as the stream is large. So this first asks for the likely ones: those that
 * new messages have displaced, and then the newest. If the count still differs, it searches all.
 *
 * A removal after the count can hide another one from a guess. That ends with the next count, or in
 * a very busy stream with the next full search. Must never take a guess for a fact. */
#include "copier/nats/private.h"

enum {
    LISTED_MAX = 4000000, /* nats-server cuts off a client rather than send it 64 MiB */
    SEARCH_BYTES = 4 << 20,
    SEARCH_PAUSE = 10, /* times as long as the search took */
    NEWEST_SHARE = 4,  /* asking for the newest may cost this fraction of a full search */
    /* The traffic for one message, without its own bytes: */
    LISTED_BYTES = 7,
    READ_BYTES = 140,
    CHECK_BYTES = 400,
};

bool removed_are_unknown(const struct reader *self)
{
    return stream_kept(self, self->first, self->end) > self->messages;
}

/* --- the full search --- */

static uint64_t gap_count(const struct reader *self)
{
    return self->end - self->first - self->messages;
}

/* A bucket with one old key has a list of all revisions since. Then reading it finds the gaps. */
static bool is_list_short(const struct reader *self)
{
    return gap_count(self) <= LISTED_MAX &&
           gap_count(self) * LISTED_BYTES / READ_BYTES <= self->messages;
}

static uint64_t search_bytes(const struct reader *self)
{
    return is_list_short(self) ? gap_count(self) * LISTED_BYTES
                               : self->bytes + self->messages * READ_BYTES;
}

static int search_all(struct reader *self, struct buf *why)
{
    int result = is_list_short(self) ? stream_ask(self, true, why) : 0;
    uint64_t end = removed_are_unknown(self) ? self->end : 0;
    self->searched_end = self->end;
    for (uint64_t at = self->first; result == 0 && at < min_u64(end, self->end);) {
        LOCAL_PAGE(page, at);
        result = fetch_page(self, SEARCH_BYTES, &page, why);
        at = page.next;
    }
    return result;
}

/* --- guesses; each may spend about `budget` bytes --- */

/* Usually only the last few subjects are unknown. After a restart, each call learns some more. */
static int check_displaced(struct reader *self, uint64_t budget, struct buf *why)
{
    for (uint64_t spent = 0; self->keys.end < self->end && spent < budget;) {
        LOCAL_PAGE(page, max_u64(self->keys.end, self->first));
        int result = fetch_page(self, min_u64(budget - spent, SEARCH_BYTES), &page, why);
        if (result != 0) {
            return result;
        }
        spent += CHECK_BYTES + page.batch.size + (uint64_t) page.count * READ_BYTES;
    }
    LOCAL_OFFSET_SET(displaced);
    keys_find_displaced(self, self->searched_end, &displaced);
    return displaced.total <= budget / CHECK_BYTES ? fetch_check(self, &displaced, why) : 0;
}

/* Jobs that are done, and messages with a short life, lie behind the old ones that stay. */
static int check_newest(struct reader *self, uint64_t budget, struct buf *why)
{
    uint64_t size = min_u64(self->bytes / max_u64(self->messages, 1), UINT32_MAX);
    uint64_t left = min_u64(budget, SEARCH_BYTES) / (CHECK_BYTES + size);
    uint64_t end = self->end;
    int result = 0;
    for (uint64_t count = 1; result == 0 && count <= left && removed_are_unknown(self);
         count *= 2) {
        LOCAL_OFFSET_SET(newest);
        uint64_t kept = stream_kept(self, self->first, end);
        uint64_t first = offset_set_pass(&self->removed, self->first, kept - min_u64(kept, count));
        for (uint64_t at = first; at < end; at = offset_set_skip(&self->removed, at + 1)) {
            (void) offset_set_add(&newest, at, at);
        }
        result = fetch_check(self, &newest, why);
        end = min_u64(first, end);
        left -= count;
    }
    return result;
}

static int guess(struct reader *self, struct buf *why)
{
    uint64_t budget = search_bytes(self);
    if (self->end - self->searched_end >= budget / CHECK_BYTES) {
        return 0; /* beside so many new messages, a full search is cheap */
    }
    int result = keys_are_kept(self) ? check_displaced(self, budget, why) : 0;
    return result != 0 ? result : check_newest(self, budget / NEWEST_SHARE, why);
}

int removed_search(struct reader *self, struct buf *why)
{
    uint64_t began_us = client_now_us();
    int result = guess(self, why);
    if (result == 0 && removed_are_unknown(self)) {
        result = search_all(self, why);
    }
    self->search_due_us = began_us + SEARCH_PAUSE * (client_now_us() - began_us);
    return result;
}
