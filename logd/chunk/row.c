/* row: see the header. Owns nothing. */
#include "logd/chunk/row.h"

#include "common/base/minmax.h"

enum {
    SIZE_PARTS = 32, /* of max_bytes: a small piece */
    AGE_PARTS = 16,  /* of max_age: a period */
};

/* Periods have fixed borders. Otherwise each join could make a piece a little longer. */
static uint64_t period_of(const struct row_rule *rule, const struct row_piece *piece)
{
    uint64_t period_ms = rule->max_age_ms / AGE_PARTS + 1;
    return rule->max_age_ms != 0 ? piece->last_ts_us / 1000 / period_ms : 0;
}

struct row row_find(const struct row_rule *rule, const struct row_piece *pieces, size_t count)
{
    struct row row = {0};
    uint64_t small = rule->small_bytes;
    uint64_t total = 0;
    uint64_t largest = 0;
    if (rule->max_bytes != 0) {
        small = min_u64(small, rule->max_bytes / SIZE_PARTS + ROW_PIECE_BYTES_MIN + 1);
    }
    for (size_t i = 0; i < count && i < rule->pieces_max; i++) {
        uint64_t bytes = max_u64(pieces[i].bytes, ROW_PIECE_BYTES_MIN);
        total += bytes;
        largest = max_u64(largest, bytes);
        if (bytes >= small || total > ROW_PIECES_MIN * small || (i != 0 && !pieces[i].follows) ||
            period_of(rule, &pieces[i]) != period_of(rule, &pieces[0])) {
            break;
        }
        if (i + 1 >= ROW_PIECES_MIN && largest <= total / 2) {
            row = (struct row){i + 1, total};
        }
    }
    return row;
}
