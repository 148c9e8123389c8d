/* retries: what a relay knows about letters that some stream has not taken. They wait in the
 * relay's group, whose max_delayed limits their number. All this is only in memory: without it, a
 * stream gets a second copy, and nothing is lost.
 *
 * A full stream refuses at once. One that is *away* takes long, and its letters would fill the
 * relay. So it gets one letter at a time, with pauses. */
#include "frontd/amqp/relay/private.h"

#include <stdlib.h>

#include "common/base/backoff.h"
#include "common/base/bytes.h"

enum {
    DELAY_MS_FIRST = 100,
    DELAY_MS_MAX = 4000, /* and 1 ms for each letter that waits, which limits their load */
    SLOW_MS = 1000,
    PAUSE_MS_MAX = 5000,
    TRIAL_MS_MAX = 30000, /* in case that letter gets no outcome */
    OVERDUE_MS = 60000,
};

struct waiting {
    size_t size;
    uint8_t served[];
};

void retries_init(struct retries *self)
{
    *self =
        (struct retries){.waiting = hash64_new(), .unrouted = hash64_new(), .away = hash64_new()};
}

void retries_release(struct retries *self)
{
    hash64_destroy_all(&self->waiting);
    hash64_destroy_all(&self->unrouted);
    hash64_destroy_all(&self->away);
}

void retries_expire(struct retries *self, uint64_t now_ms)
{
    if (self->last_due_ms != 0 && now_ms > self->last_due_ms + OVERDUE_MS) {
        retries_release(self);
        retries_init(self);
    }
}

void retries_recall(const struct retries *self, struct letter *letter)
{
    const struct waiting *waiting = hash64_get(self->waiting, letter->offset);
    if (waiting != NULL) {
        buf_set(&letter->sending.served, span_make(waiting->served, waiting->size));
    }
}

bool retries_admit(struct retries *self, struct letter *letter, uint64_t log_group, uint64_t now_ms)
{
    uint64_t *again_ms = hash64_get(self->away, log_group);
    if (again_ms != NULL && now_ms < *again_ms) {
        letter->has_skipped = true;
        return false;
    }
    if (again_ms != NULL) {
        *again_ms = now_ms + TRIAL_MS_MAX;
    }
    buf_append(&letter->tried, span_make(&log_group, sizeof(log_group)));
    return true;
}

static int log_group_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static void note_streams(struct retries *self, struct letter *letter, bool is_refused,
                         uint64_t now_ms)
{
    struct buf *served = &letter->sending.served;
    size_t count = served->size / sizeof(uint64_t);
    uint64_t again_ms = now_ms + min_u64(now_ms - letter->since_ms, PAUSE_MS_MAX);
    bool is_slow = is_refused && now_ms - letter->since_ms >= SLOW_MS;
    if (is_slow && count != 0) {
        qsort(served->data, count, sizeof(uint64_t), log_group_compare);
    }
    for (size_t at = 0; at < letter->tried.size; at += sizeof(uint64_t)) {
        uint64_t log_group = bytes_load_u64(letter->tried.data + at);
        bool is_away =
            is_slow && (count == 0 || bsearch(&log_group, served->data, count, sizeof(uint64_t),
                                              log_group_compare) == NULL);
        mem_free(is_away ? hash64_put(self->away, log_group, mem_copy(&again_ms, sizeof(again_ms)))
                         : hash64_remove(self->away, log_group));
    }
}

uint64_t retries_settle(struct retries *self, struct letter *letter, bool is_refused,
                        uint64_t now_ms)
{
    note_streams(self, letter, is_refused, now_ms);
    mem_free(hash64_remove(self->waiting, letter->offset));
    mem_free(hash64_remove(self->unrouted, letter->offset));
    if (!is_refused && !letter->has_skipped && !letter->lacks_route) {
        return 0;
    }
    struct hash64 *peers = letter->lacks_route ? self->unrouted : self->waiting;
    struct span served = buf_span(&letter->sending.served);
    struct waiting *waiting = mem_new(sizeof(*waiting) + served.size);
    waiting->size = served.size;
    span_copy(waiting->served, served);
    (void) hash64_put(peers, letter->offset, waiting); /* the key is free */
    size_t count = hash64_count(peers);
    uint64_t delay_ms = backoff_after(letter->failed, DELAY_MS_FIRST, DELAY_MS_MAX) + count;
    /* Spread them, so that a short queue is filled as often as it has room. */
    delay_ms -= hash_bytes(span_make(&letter->offset, sizeof(uint64_t)), now_ms) % (delay_ms / 2);
    self->last_due_ms = max_u64(self->last_due_ms, now_ms + delay_ms);
    return delay_ms;
}
