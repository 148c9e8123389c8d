/* key_index: a large index beside a plain model, while it grows, is swept and shrinks. */
/* @rooms logd/stream */
#include "logd/stream/key_index.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "tests/lib/test.h"

enum { KEYS = 30000, RECORDS = 160000, PER_KEY = 2 };

static struct {
    uint32_t offsets[KEYS][PER_KEY]; /* the newest first; 0: none */
    uint64_t end;
} model;

static uint64_t dice(uint64_t number)
{
    return hash_bytes(span_make(&number, sizeof(number)), test_seed());
}

static struct key_record record_at(uint64_t offset)
{
    uint64_t key = dice(offset) % KEYS;
    return (struct key_record){.offset = offset,
                               .expires_ms = offset % 301 == 0 ? offset : 0,
                               .hash = key_hash((uint64_t[]){1, 2}, span_make(&key, sizeof(key))),
                               .size = (uint32_t) (offset % 7),
                               .has_key = true,
                               .is_tombstone = offset % 602 == 0 || offset % 997 == 0};
}

static uint32_t *history_at(uint64_t offset)
{
    return model.offsets[dice(offset) % KEYS];
}

static void put(struct key_index *index)
{
    struct key_record record = record_at(model.end);
    uint32_t *history = history_at(model.end);
    history[1] = history[0];
    history[0] = (uint32_t) model.end++;
    INVARIANT(key_index_put(index, &record, PER_KEY, NULL));
}

static void remove_range(struct key_index *index, uint64_t first, uint64_t last)
{
    for (uint64_t offset = first; offset <= last; offset++) {
        uint32_t *history = history_at(offset);
        if (history[0] == offset || history[1] == offset) {
            history[0] = history[history[0] == offset];
            history[1] = 0;
        }
    }
    while (first <= last) {
        uint64_t budget = 500;
        uint64_t kept = index->kept;
        first = key_index_remove_some(index, first, last, &budget);
        ck_assert(index->kept == 0 || kept - index->kept == 500 - budget);
    }
}

static bool count_visit(void *ud, const struct key_record *record)
{
    (void) record;
    ++*(uint64_t *) ud;
    return true;
}

/* INVARIANT is much faster than ck_assert. */
static void compare(struct key_index *index)
{
    const struct key_record *record = key_index_at(index, 0);
    const struct key_record *dead = NULL;
    struct key_sum live = {0};
    uint64_t keys = 0;
    uint64_t deletions_end = 0;
    uint64_t expired = 0;
    for (uint64_t offset = 1; offset < model.end; offset++) {
        const uint32_t *history = history_at(offset);
        if (offset % 211 == 0) {
            INVARIANT(key_index_at(index, offset) == record);
            INVARIANT(key_index_deletions_end(index, 1, offset - 1) == deletions_end);
            INVARIANT(key_index_deletions_end(index, deletions_end, offset - 1) == 0);
            INVARIANT(history[0] != 0 || key_index_newest(index, record_at(offset).hash) == NULL);
        }
        if (history[0] != offset && history[1] != offset) {
            continue;
        }
        INVARIANT(record != NULL && record->offset == offset);
        const struct key_record *newest = key_index_newest(index, record->hash);
        INVARIANT(newest->offset == history[0]);
        INVARIANT(newest == record || (key_index_older(index, newest) == record &&
                                       key_index_newer(index, record) == newest));
        keys += newest == record;
        expired += record->expires_ms != 0 && offset <= model.end / 2;
        deletions_end = newest == record && record->is_tombstone ? offset + 1 : deletions_end;
        if (record->is_dead) {
            dead = key_index_next_dead(index, dead, false);
            INVARIANT(dead == record);
        } else {
            live = (struct key_sum){live.records + 1, live.bytes + record->size};
            INVARIANT(offset % 211 != 0 || key_index_offset_after(index, live) == offset + 1);
        }
        record = key_index_next(index, record);
    }
    uint64_t visits = 0;
    key_index_visit_expired(index, model.end / 2, count_visit, &visits);
    ck_assert(record == NULL && index->keys == keys && visits == expired);
}

TEST(key_index_agrees_with_a_model_in_the_middle_of_sweeps)
{
    struct key_index index CLOSED_BY(key_index_release) = {0};
    unsigned during_sweeps = 0;
    for (model.end = 1; model.end < RECORDS;) {
        uint32_t swept = index.gap_end;
        put(&index);
        INVARIANT(index.gap_end <= swept + 1024);
        if (index.gap_end != swept && dice(~model.end) % 32 == 0) {
            uint64_t first = 1 + dice(model.end) % (model.end - 1);
            remove_range(&index, first, min_u64(first + 2000, model.end - 1));
            compare(&index);
            during_sweeps++;
        }
    }
    ck_assert_uint_gt(during_sweeps, 0);
    ck_assert_uint_lt(index.used, index.kept * 3 / 2);
    for (uint64_t left = 20000; left > 100; left /= 3) {
        remove_range(&index, 1, model.end - left);
        compare(&index);
        while (key_index_is_untidy(&index)) {
            key_index_tidy(&index);
        }
        ck_assert_uint_lt(key_index_bytes(&index), index.kept * 2 * KEY_INDEX_RECORD_BYTES);
    }
    compare(&index);
    uint64_t budget = 0;
    ck_assert_uint_eq(key_index_remove_some(&index, 0, RECORDS, &budget), RECORDS + 1);
    ck_assert_uint_eq(key_index_bytes(&index), 0);
}
