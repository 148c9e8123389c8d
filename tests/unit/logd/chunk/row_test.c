/* row: few small pieces stay, and few bytes are copied for that. */
#include "logd/chunk/row.h"

#include <string.h>

#include "tests/lib/test.h"

enum { SMALL = 2 << 20, PIECES_MAX = 200 };

struct model {
    struct row_rule rule;
    struct row_piece pieces[PIECES_MAX];
    size_t count;
    uint64_t written;
    uint64_t copied;
};

/* Add a piece, and join until nothing is worth it. */
static void add(struct model *self, uint64_t bytes, uint64_t ts_us)
{
    ck_assert_uint_lt(self->count, PIECES_MAX);
    self->pieces[self->count++] = (struct row_piece){bytes, ts_us, true};
    self->written += bytes;
    for (size_t at = 0; at < self->count;) {
        struct row row = row_find(&self->rule, &self->pieces[at], self->count - at);
        if (row.count != 0) {
            self->count -= row.count - 1;
            memmove(&self->pieces[at], &self->pieces[at + row.count - 1],
                    (self->count - at) * sizeof(*self->pieces));
            self->pieces[at].bytes = row.bytes;
            self->copied += row.bytes;
        }
        at = row.count != 0 ? 0 : at + 1;
    }
}

TEST(a_byte_is_copied_only_when_its_piece_doubles)
{
    struct model model = {.rule = {SMALL, 128, 0, 0}};
    for (uint64_t i = 0; i < 3000; i++) {
        add(&model, ROW_PIECE_BYTES_MIN + (i + test_seed()) * 7919 % 20000, i);
        ck_assert_uint_le(model.count, 20 + model.written / SMALL * ROW_PIECES_MIN);
    }
    ck_assert_uint_le(model.copied, 9 * model.written);
}

TEST(a_joined_piece_is_a_small_part_of_what_retention_keeps)
{
    struct model by_age = {.rule = {SMALL, 128, .max_age_ms = 320}};
    struct model by_size = {.rule = {SMALL, 128, .max_bytes = 1 << 20}};
    for (uint64_t ms = 0; ms < 320; ms++) {
        add(&by_age, ROW_PIECE_BYTES_MIN, ms * 1000);
        add(&by_size, ROW_PIECE_BYTES_MIN, ms * 1000);
    }
    for (size_t i = 1; i < by_age.count; i++) {
        ck_assert_uint_le(by_age.pieces[i].last_ts_us - by_age.pieces[i - 1].last_ts_us, 21000);
    }
    for (size_t i = 0; i < by_size.count; i++) {
        ck_assert_uint_le(by_size.pieces[i].bytes, 150 << 10);
    }
}
