/* retries: what a relay knows about letters that some stream has not taken. They wait in the
 * relay's group, whose max_delayed limits their number. All this is only in memory: without it, a
 * stream gets a second copy, and nothing is lost.
 *
 * A stream that is *away* takes long to refuse, and its letters would fill the relay. A stream that
 * stays *full* refuses at once, but each attempt costs processor time. So both get one letter at a
 * time, with pauses. A letter that the stream takes ends the pauses. */
#include "frontd/amqp/relay/private.h"

#include <stdlib.h>

#include "common/base/backoff.h"
#include "common/base/bytes.h"
#include "common/base/err.h"

enum {
    DELAY_MS_FIRST = 100,
    DELAY_MS_MAX = 4000, /* and 1 ms for each letter that waits, which limits their load */
    SLOW_MS = 1000,
    PAUSE_MS_MAX = 5000,
    TRIAL_MS_MAX = 30000, /* in case that letter gets no outcome */
    OVERDUE_MS = 60000,
    FULL_MS = 1000,      /* a queue that is being consumed has room again sooner */
    BEAT_MS = 250,       /* the pause of a full stream */
    FULL_SKIPS_MAX = 32, /* for each letter, since a limit may depend on more than the body */
};

struct pause {
    uint64_t again_ms;
    bool is_full;       /* otherwise the stream is away, and the members below are 0 */
    uint64_t begins_ms; /* until then, the stream gets all letters */
    size_t body_size;   /* the smallest that was tried in this pause */
};

struct waiting {
    size_t size;
    uint8_t served[];
};

void retries_init(struct retries *self)
{
    *self =
        (struct retries){.waiting = hash64_new(), .unrouted = hash64_new(), .pauses = hash64_new()};
}

void retries_release(struct retries *self)
{
    hash64_destroy_all(&self->waiting);
    hash64_destroy_all(&self->unrouted);
    hash64_destroy_all(&self->pauses);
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

static uint64_t next_beat_ms(uint64_t after_ms)
{
    return (after_ms / BEAT_MS + 1) * BEAT_MS;
}

static bool pause_admit(struct pause *self, const struct letter *letter, uint64_t now_ms)
{
    size_t body_size = letter->sending.message.body.size;
    if (now_ms < self->begins_ms) {
        return true;
    }
    if (now_ms >= self->again_ms || body_size < self->body_size) { /* a smaller letter may fit */
        self->again_ms = self->is_full ? next_beat_ms(now_ms) : now_ms + TRIAL_MS_MAX;
        self->body_size = self->is_full ? body_size : 0;
        return true;
    }
    /* This includes the first attempt, so new letters keep their order if there is room. */
    return self->is_full && letter->failed % FULL_SKIPS_MAX == 0;
}

bool retries_admit(struct retries *self, struct letter *letter, uint64_t log_group, uint64_t now_ms)
{
    struct pause *pause = hash64_get(self->pauses, log_group);
    if (pause != NULL && !pause_admit(pause, letter, now_ms)) {
        letter->has_skipped = true;
        return false;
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
    uint64_t took_ms = now_ms - letter->since_ms;
    bool is_away = is_refused && took_ms >= SLOW_MS;
    bool is_full = is_refused && !is_away && letter->sending.error == ERR_QUOTA;
    const struct pause fresh =
        is_full ? (struct pause){.is_full = true, .begins_ms = now_ms + FULL_MS}
                : (struct pause){.again_ms = now_ms + min_u64(took_ms, PAUSE_MS_MAX)};
    if (is_refused && count != 0) {
        qsort(served->data, count, sizeof(uint64_t), log_group_compare);
    }
    for (size_t at = 0; at < letter->tried.size; at += sizeof(uint64_t)) {
        uint64_t log_group = bytes_load_u64(letter->tried.data + at);
        const struct pause *former = hash64_get(self->pauses, log_group);
        bool needs_pause = (is_away || is_full) &&
                           (count == 0 || bsearch(&log_group, served->data, count, sizeof(uint64_t),
                                                  log_group_compare) == NULL);
        if (!needs_pause) {
            mem_free(hash64_remove(self->pauses, log_group));
        } else if (is_away || former == NULL || !former->is_full) {
            mem_free(hash64_put(self->pauses, log_group, mem_copy(&fresh, sizeof(fresh))));
        }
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
    if (letter->has_skipped) { /* letters that come back together share a delivery and an Ack */
        delay_ms = next_beat_ms(now_ms + delay_ms) - now_ms;
    }
    self->last_due_ms = max_u64(self->last_due_ms, now_ms + delay_ms);
    return delay_ms;
}
