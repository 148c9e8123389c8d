/* recent: an object gives back exactly the parts that were put into it, or says that it is
 * damaged. */
#include "common/chunk/recent.h"
#include "common/chunk/recents.h"

#include "common/base/err.h"
#include "common/wire/log.view.h"
#include "tests/lib/test.h"

static const uint8_t KEY[CHUNK_KEY_BYTES] = "the key of a stream";
static const struct recent_part PART = {
    .stream = {{1}}, .series = 2, .state = {.applied_index = 9, .first = 5, .end = 8}};

static void make_object(struct buf *object)
{
    struct buf records CLOSED_BY(buf_release) = {0};
    recent_put_batch(&records, 100, 2, span_of("two records"));
    recent_put_batch(&records, 200, 1, span_of("one"));
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(recent_put_part(object, &PART, KEY, span_of("state"), buf_span(&records)),
                         0);
    }
    recent_put_end(object, 2);
}

static bool is_damaged(struct span object)
{
    struct recent_reader reader = {.rest = object};
    struct recent_part part;
    while (recent_next(&reader, &part)) {
        ck_assert_uint_eq(part.state.end, PART.state.end);
    }
    return reader.is_damaged;
}

TEST(a_part_opens_only_with_its_key_and_its_own_fields)
{
    struct buf object CLOSED_BY(buf_release) = {0};
    struct buf content CLOSED_BY(buf_release) = {0};
    struct recent_part part;
    make_object(&object);
    struct recent_reader reader = {.rest = buf_span(&object)};
    ck_assert(recent_next(&reader, &part));
    ck_assert_int_eq(recent_open(&part, KEY, &content), 0);
    struct view_list rest = recent_content_view(buf_span(&content)).batches;
    struct chunk_batch batch = {.base = part.state.first};
    ck_assert(span_is(recent_content_view(buf_span(&content)).state, "state"));
    ck_assert(recent_batch_next(&rest, &batch) && recent_batch_next(&rest, &batch));
    ck_assert(batch.base == 7 && batch.ts_us == 200 && span_is(batch.batch, "one"));
    ck_assert(!recent_batch_next(&rest, &batch));
    ck_assert_int_eq(recent_open(&part, (const uint8_t[CHUNK_KEY_BYTES]){1}, &content),
                     ERR_CORRUPT);
    part.state.first++;
    ck_assert_int_eq(recent_open(&part, KEY, &content), ERR_CORRUPT);
}

TEST(an_object_with_recent_changes_that_is_cut_or_changed_anywhere_counts_as_damaged)
{
    struct buf object CLOSED_BY(buf_release) = {0};
    make_object(&object);
    ck_assert(!is_damaged(buf_span(&object)));
    for (size_t i = 0; i < object.size; i++) {
        ck_assert(is_damaged(span_make(object.data, i)));
        for (unsigned bit = 0; bit < 8; bit++) {
            object.data[i] ^= (uint8_t) (1U << bit);
            ck_assert_msg(is_damaged(buf_span(&object)), "byte %zu, bit %u", i, bit);
            object.data[i] ^= (uint8_t) (1U << bit);
        }
    }
}

TEST(a_head_replaces_a_part_only_if_it_has_its_state_and_its_records)
{
    const struct recent_state part = {0, 0, 100, 9, 1000, 5, 8};
    static const struct {
        struct recent_state head;
        bool replaces;
    } cases[] = {
        {{0, 0, 100, 10, 2000, 8, 8}, true},
        {{0, 0, 100, 10, 0, 8, 8}, true},     /* the clock was set back */
        {{0, 0, 200, 12, 2000, 7, 9}, false}, /* it lacks a record */
        {{0, 0, 100, 8, 2000, 8, 8}, false},  /* it lacks acknowledgements */
        {{0, 0, 100, 9, 500, 8, 8}, false},   /* it may lack a group */
        {{1, 0, 50, 3, 2000, 5, 9}, true},    /* a repair has given up the records */
        {{0, 0, 200, 3, 2000, 5, 6}, true},   /* the data directory was set back, and has gone on */
        {{0, 0, 50, 3, 2000, 5, 6}, false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        ck_assert_msg(recent_is_replaced(&part, &cases[i].head) == cases[i].replaces, "%zu", i);
    }
}

TEST(an_object_with_an_unknown_field_may_come_from_a_newer_release)
{
    struct recents *recents = recents_new(test_folder());
    ck_assert_int_eq(recents_add(recents, "empty", span_of("")), 0);
    ck_assert(recents_have_damage(recents) && !recents_have_newer_format(recents));
    ck_assert_int_eq(recents_add(recents, "new", span_of("\x78\x01")), 0);
    ck_assert(recents_have_newer_format(recents));
    recents_destroy(&recents);
}

TEST(a_later_state_with_the_same_records_is_newer_although_a_replica_has_guessed_their_time)
{
    const struct recent_state guessed = {
        .last_ts_us = 20, .applied_index = 5, .saved_us = 30, .end = 3};
    struct recent_state later = {.last_ts_us = 10, .applied_index = 6, .saved_us = 40, .end = 3};
    ck_assert(recent_is_newer(&later, &guessed) && !recent_is_newer(&guessed, &later));
    later.end = 2; /* its data directory was set back */
    ck_assert(!recent_is_newer(&later, &guessed) && recent_is_newer(&guessed, &later));
}

TEST(the_later_repair_wins_although_an_old_copy_has_counted_fewer)
{
    struct recent_state old = {.history = 7, .last_ts_us = 20, .saved_us = 30, .end = 9};
    const struct recent_state new = {
        .repairs = 1, .history = 8, .last_ts_us = 10, .saved_us = 40, .end = 3};
    for (old.repairs = 1; old.repairs <= 2; old.repairs++) {
        ck_assert(recent_is_newer(&new, &old) && recent_is_replaced(&old, &new));
    }
    old = (struct recent_state){.saved_us = 50};
    ck_assert(recent_is_newer(&new, &old));
}
