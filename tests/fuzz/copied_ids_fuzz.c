/* copied_ids_fuzz: any bytes as message IDs from another cluster, and as its cursor. What is taken
 * must lie below the stream's end, and a third site must get all of it. */
#include "common/base/invariant.h"
#include "common/wire/client.view.h"
#include "logd/base/core.h"
#include "logd/ids/export.h"
#include "logd/ids/import.h"
#include "logd/ids/private.h"

enum { ANSWERS_MAX = 100 };

static const uint64_t END = UINT64_C(1) << 40;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool take(struct ids *ids, struct span copied)
{
    LOCAL_BUF(bytes);
    if (ids_import_prepare(ids, copied, &bytes) != 0) {
        return false;
    }
    LOCAL_BUF(reply);
    struct journal_entry entry = {.payload.bytes = buf_span(&bytes)};
    INVARIANT(ids_apply(ids, &entry, &reply) == 0);
    ids_import_salt(ids, copied_ids_view(copied).cursor, true);
    return true;
}

static void pass_on(struct ids *from, struct ids *to, struct span first_cursor)
{
    const struct offset_set removed = {0};
    LOCAL_BUF(cursor);
    buf_set(&cursor, first_cursor);
    bool has_more = true;
    for (int i = 0; has_more; i++) {
        const struct ids_wish wish = {buf_span(&cursor), END, END / 2, &removed};
        LOCAL_BUF(answer);
        INVARIANT(i < ANSWERS_MAX);
        INVARIANT(ids_export(from, &wish, &answer) == 0);
        INVARIANT(take(to, buf_span(&answer)));
        buf_set(&cursor, copied_ids_view(buf_span(&answer)).cursor);
        has_more = copied_ids_view(buf_span(&answer)).more;
    }
}

static void run(struct span copied, struct ids_spec spec)
{
    struct ids_pool pool = {.bytes_max = UINT32_MAX};
    const struct timeline timeline = {0};
    const struct uuid id = {0};
    uint64_t ts_us = 0;
    const struct ids_stream of = {
        .id = &id, .next_offset = &END, .ts_us = &ts_us, .timeline = &timeline};
    struct ids sites[2]; /* only in memory, without a daemon */
    struct ids *second = &sites[0];
    struct ids *third = &sites[1];
    for (struct ids *each = second; each <= third; each++) {
        *each = (struct ids){.of = of, .pool = &pool, .spec = spec, .hot = ids_hot_new()};
        list_init(&each->runs);
    }
    if (take(second, copied)) {
        INVARIANT(take(second, copied)); /* now it meets its own IDs */
    }
    pass_on(second, third, copied_ids_view(copied).cursor);
    pass_on(second, third, span_of(""));
    struct ids_entry row;
    for (uint64_t place = 0; ids_hot_next(ids_hot(second), &place, &row);) {
        struct ids_entry got;
        INVARIANT(row.offset != 0 && row.offset < END);
        if (ids_find(second, &row.key, &got) == 1) {
            INVARIANT(ids_find(third, &row.key, &got) == 1);
            INVARIANT(got.offset == row.offset && got.ts_us == row.ts_us);
        }
    }
    for (struct ids *each = second; each <= third; each++) {
        ids_hot_destroy(&each->hot);
        buf_release(&each->forgotten_rows);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    run(span_make(data, size), (struct ids_spec){.window_us = UINT64_MAX});
    run(span_make(data, size), (struct ids_spec){.window_us = UINT32_MAX, .refresh = true});
    return 0;
}
