/* Dead letters in the replicated state of a group, and their encoding. */
#include "logd/group/dead.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "logd/group/state.h"
#include "tests/lib/test.h"

static void begin(struct group_state *state)
{
    group_state_init(state, 7);
    ck_assert_int_eq(group_state_configure(state, span_of("g"), (struct span){0}), 0);
    group_state_ack(state, 1, 4);
    group_state_try(state, 5, 20, (struct group_tries){2, 1});
}

static void die(struct group_state *state, uint64_t first, uint64_t last)
{
    char error[] = "bad";
    char consumer[] = "packer";
    group_state_die(state, &(struct dead_letters){.first = first,
                                                  .last = last,
                                                  .reason = RAILGUN__DEAD__REASON__REJECTED,
                                                  .failed = 1,
                                                  .attempts = 2,
                                                  .error = error,
                                                  .consumer = consumer});
    ck_assert(group_state_invariant(state));
}

static void move_dead(struct group_state *state, uint64_t first, uint64_t last, uint64_t dlq_first)
{
    group_state_moved(state, first, last, dlq_first, 7);
    ck_assert(group_state_invariant(state));
}

static void reopen(struct group_state *state, uint64_t first, uint64_t last)
{
    group_state_reopen(state, first, last);
    ck_assert(group_state_invariant(state));
}

TEST(dying_messages_count_as_acknowledged)
{
    struct group_state state CLOSED_BY(group_state_release);
    begin(&state);
    die(&state, 6, 8);
    ck_assert_uint_eq(state.floor, 4);
    ck_assert_uint_eq(ranges_total(state.acked), 3);
    die(&state, 3, 6); /* only offset 5 is pending */
    ck_assert_uint_eq(state.floor, 8);
    ck_assert_uint_eq(state.dead.dying.total, 4);
    ck_assert_uint_eq(state.dead.dying.count, 1);
    ck_assert_str_eq(dead_list_from(&state.dead.dying, 0)->error, "bad");
    ck_assert_uint_eq(ranges_total(state.attempts), 12);
}

TEST(moved_messages_are_dead_letters_and_lost_ones_are_a_gap)
{
    struct group_state state CLOSED_BY(group_state_release);
    begin(&state);
    die(&state, 5, 10);
    move_dead(&state, 1, 6, 41); /* only offsets 5 and 6 are about to become dead letters */
    ck_assert_uint_eq(state.dead.dead.total, 2);
    const struct dead_letters *letters = dead_list_find(&state.dead.dead, 5);
    ck_assert_uint_eq(letters->dlq_first, 45);
    ck_assert_str_eq(letters->error, "bad");
    ck_assert_ptr_null(letters->consumer);
    move_dead(&state, 7, 8, 0);
    ck_assert_uint_eq(state.gap_records, 2);
    move_dead(&state, 7, 10, 60);
    ck_assert_uint_eq(state.dead.dying.total, 0);
    ck_assert_uint_eq(state.dead.dead.total, 4);
    ck_assert_uint_eq(dead_list_find(&state.dead.dead, 9)->dlq_first, 62);
    group_state_forget_dead(&state, 6, 9);
    ck_assert_uint_eq(state.dead.dead.total, 2);
    ck_assert_uint_eq(state.floor, 10);
}

TEST(replayed_dead_letters_are_pending_and_can_die_again)
{
    struct group_state state CLOSED_BY(group_state_release);
    struct range range;
    begin(&state);
    group_state_ack(&state, 5, 12);
    die(&state, 13, 15);
    move_dead(&state, 13, 15, 1);
    group_state_ack(&state, 16, 18);
    reopen(&state, 14, 14);
    ck_assert_uint_eq(state.floor, 13);
    ck_assert(ranges_lowest(state.acked, &range));
    ck_assert_uint_eq(range.first, 15);
    ck_assert_uint_eq(range.last, 18);
    ck_assert(ranges_find(state.attempts, 14, &range));
    /* the attempt counter continues */
    ck_assert_uint_eq(group_tries_unpack(range.value).attempt, 2);
    /* the failures are counted from 0 again */
    ck_assert_uint_eq(group_tries_unpack(range.value).failed, 0);
    ck_assert(ranges_find(state.dead.fresh, 14, &range));
    reopen(&state, 14, 14); /* this offset is no longer a dead letter */
    ck_assert_uint_eq(state.dead.dead.total, 2);

    die(&state, 14, 20);
    ck_assert_uint_eq(state.floor, 20);
    ck_assert_uint_eq(state.dead.reopened.total, 0);
    const struct dead_letters *letters = dead_list_find(&state.dead.dying, 14);
    ck_assert_uint_eq(letters->round, 1);
    ck_assert_uint_eq(letters->dlq_first, 2); /* 14 was copied to this offset the first time */
    ck_assert_uint_eq(dead_list_find(&state.dead.dying, 19)->round, 0);
    move_dead(&state, 14, 14, 9);
    reopen(&state, 14, 14);
    ck_assert_uint_eq(dead_list_find(&state.dead.reopened, 14)->round, 1);
    group_state_ack(&state, 14, 14);
    ck_assert_uint_eq(state.dead.reopened.count, 0);
    ck_assert_uint_eq(state.floor, 20);
}

TEST(replayed_dead_letters_outlive_their_records)
{
    struct group_state state CLOSED_BY(group_state_release);
    begin(&state);
    die(&state, 7, 9);
    move_dead(&state, 7, 9, 100);
    reopen(&state, 8, 8);
    ck_assert_uint_eq(group_state_trim(&state, 11), 3); /* offsets 5, 6 and 10 */
    ck_assert(group_state_invariant(&state));
    ck_assert_uint_eq(state.floor, 7);
    ck_assert_uint_eq(state.dead.dead.total, 2);
    ck_assert_uint_eq(group_state_trim(&state, 11), 0);
    group_state_ack(&state, 8, 8);
    ck_assert_uint_eq(state.floor, 10);
}

TEST(a_seek_forgets_dead_letters_above_it)
{
    struct group_state state CLOSED_BY(group_state_release);
    begin(&state);
    die(&state, 5, 12);
    move_dead(&state, 5, 8, 1);
    reopen(&state, 6, 6);
    group_state_seek(&state, 6);
    ck_assert(group_state_invariant(&state));
    ck_assert_uint_eq(state.dead.dead.total, 1);
    ck_assert_uint_eq(state.dead.dying.total, 0);
    ck_assert_uint_eq(state.dead.reopened.total, 0);
    ck_assert_ptr_null(state.dead.fresh);
    move_dead(&state, 9, 12, 5); /* the dead letter was being moved already */
    ck_assert_uint_eq(state.dead.dead.total, 1);
}

TEST(of_too_many_dead_letters_the_lowest_are_forgotten)
{
    struct group_state state CLOSED_BY(group_state_release);
    group_state_init(&state, 7);
    for (uint64_t i = 1; i <= GROUP_DEAD_MAX + 1; i++) {
        group_state_ack(&state, 2 * i - 1, 2 * i - 1);
        group_state_die(&state, &(struct dead_letters){.first = 2 * i, .last = 2 * i});
        group_state_moved(&state, 2 * i, 2 * i, i, 7);
    }
    ck_assert_uint_lt(state.dead.dead.count, GROUP_DEAD_MAX);
    ck_assert_uint_gt(state.dead.dead.count, GROUP_DEAD_MAX - GROUP_DEAD_MAX / 8);
    ck_assert_ptr_null(dead_list_find(&state.dead.dead, 2));
    ck_assert_ptr_nonnull(dead_list_find(&state.dead.dead, 2 * (GROUP_DEAD_MAX + 1)));
    ck_assert(group_state_invariant(&state));
}

/* An array would move the later ranges for each change, and so take quadratic time. */
TEST(scattered_dead_letters_come_and_go_without_moving_the_others)
{
    enum { COUNT = GROUP_DEAD_MAX - 1, STEP = 7919 }; /* they have no common divisor */
    const uint64_t highest = 2 * (COUNT + 1);
    struct group_state state CLOSED_BY(group_state_release);
    group_state_init(&state, 7);
    die(&state, highest, highest);
    move_dead(&state, highest, highest, highest);
    const struct dead_letters *kept = dead_list_find(&state.dead.dead, highest);
    for (uint64_t i = 0; i < COUNT; i++) {
        uint64_t offset = 2 * (i * STEP % COUNT + 1);
        group_state_die(&state, &(struct dead_letters){.first = offset, .last = offset});
    }
    ck_assert_uint_eq(state.dead.dying.count, COUNT);
    move_dead(&state, 1, highest - 1, 1);
    ck_assert_uint_eq(state.dead.dead.count, COUNT + 1);
    ck_assert_ptr_eq(dead_list_find(&state.dead.dead, highest), kept);
    for (uint64_t i = 0; i < COUNT; i++) {
        uint64_t offset = 2 * (i * STEP % COUNT + 1);
        group_state_reopen(&state, offset, offset);
        ck_assert_uint_eq(dead_list_find(&state.dead.reopened, offset)->dlq_first, offset);
    }
    ck_assert(group_state_invariant(&state));
    ck_assert_uint_eq(state.dead.reopened.total, COUNT);
    ck_assert_ptr_eq(dead_list_from(&state.dead.dead, 0), kept);
    group_state_ack(&state, 1, highest);
    ck_assert_ptr_null(state.dead.reopened.index);
}

/* --- encoding --- */

static struct buf encoded(const struct group_state *state)
{
    struct buf bytes = {0};
    group_state_encode(state, &bytes);
    return bytes;
}

enum where { PENDING, ACKED, DYING, DEAD, REOPENED };

static bool offset_is(const struct group_state *state, uint64_t offset, enum where where)
{
    struct range range;
    bool is_settled = offset <= state->floor || ranges_find(state->acked, offset, &range);
    return is_settled == (where != PENDING && where != REOPENED) &&
           (dead_list_find(&state->dead.dying, offset) != NULL) == (where == DYING) &&
           (dead_list_find(&state->dead.dead, offset) != NULL) == (where == DEAD) &&
           (dead_list_find(&state->dead.reopened, offset) != NULL) == (where == REOPENED);
}

/* Random changes compared with a table that has the state of each offset; sometimes everything is
 * saved and loaded. */
TEST(any_changes_in_any_order_add_up_and_are_saved)
{
    enum { OFFSETS = 60, STEPS = 20000 };
    enum where is[OFFSETS + 1] = {PENDING};
    struct group_state state CLOSED_BY(group_state_release);
    struct prng prng;
    prng_init(&prng, 5);
    group_state_init(&state, 7);
    for (unsigned step = 0; step < STEPS; step++) {
        uint64_t first = 1 + prng_below(&prng, OFFSETS);
        uint64_t last = first + prng_below(&prng, 8);
        last = last < OFFSETS ? last : OFFSETS;
        unsigned what = (unsigned) prng_below(&prng, 6);
        for (uint64_t i = first; i <= last; i++) {
            bool is_pending = is[i] == PENDING || is[i] == REOPENED;
            is[i] = what == 0 && is_pending       ? ACKED
                    : what == 1 && is_pending     ? DYING
                    : what == 2 && is[i] == DYING ? DEAD
                    : what == 3 && is[i] == DYING ? ACKED
                    : what == 4 && is[i] == DEAD  ? REOPENED
                    : what == 5 && is[i] == DEAD  ? ACKED
                                                  : is[i];
        }
        switch (what) {
        case 0:
            group_state_ack(&state, first, last);
            break;
        case 1:
            die(&state, first, last);
            break;
        case 2:
            move_dead(&state, first, last, 1000 + first);
            break;
        case 3:
            move_dead(&state, first, last, 0);
            break;
        case 4:
            reopen(&state, first, last);
            break;
        default:
            group_state_forget_dead(&state, first, last);
            break;
        }
        if (prng_below(&prng, 200) == 0) { /* start with a new state */
            group_state_seek(&state, 0);
            memset(is, 0, sizeof is);
        }
        if (prng_below(&prng, 10) == 0) {
            struct buf bytes = encoded(&state);
            struct group_state loaded;
            ck_assert_int_eq(group_state_decode(&loaded, buf_span(&bytes)), 0);
            struct buf again = encoded(&loaded);
            ck_assert(span_equal(buf_span(&bytes), buf_span(&again)));
            group_state_release(&state);
            state = loaded;
            buf_release(&bytes);
            buf_release(&again);
        }
        ck_assert(group_state_invariant(&state));
        uint64_t right = 1; /* only one assertion per round, because each needs a system call */
        while (right <= OFFSETS && offset_is(&state, right, is[right])) {
            right++;
        }
        ck_assert_uint_eq(right, OFFSETS + 1);
    }
}

/* Returns an OfGroup with one field. */
static struct buf of_group(uint32_t number, const ProtobufCMessage *message)
{
    struct buf inner CLOSED_BY(buf_release) = {0};
    struct buf outer = {0};
    uint8_t *room = buf_reserve(&inner, protobuf_c_message_get_packed_size(message));
    buf_advance(&inner, protobuf_c_message_pack(message, room));
    pb_append_varint(&outer, 1, 7);
    pb_append_bytes(&outer, number, buf_span(&inner));
    return outer;
}

TEST(entries_change_the_state_and_bad_ones_are_refused)
{
    struct group_state state CLOSED_BY(group_state_release);
    uint64_t id;
    begin(&state);
    char error[] = "bad";
    Railgun__Dead dead = RAILGUN__DEAD__INIT;
    dead.has_first = dead.has_last = dead.has_reason = 1;
    dead.first = 6;
    dead.last = 7;
    dead.reason = RAILGUN__DEAD__REASON__DISTANCE;
    dead.last_error = error;
    struct buf bytes = of_group(ENTRY_ACKS__OF_GROUP__DEAD, &dead.base);
    ck_assert_int_eq(group_state_check_acks(buf_span(&bytes), &id), 0);
    group_state_apply_acks(&state, buf_span(&bytes));
    buf_release(&bytes);
    ck_assert_uint_eq(dead_list_find(&state.dead.dying, 6)->reason,
                      RAILGUN__DEAD__REASON__DISTANCE);
    Railgun__Buried buried = RAILGUN__BURIED__INIT;
    buried.has_first = buried.has_last = buried.has_dlq_first = 1;
    buried.first = 6;
    buried.last = 7;
    buried.dlq_first = 3;
    bytes = of_group(ENTRY_ACKS__OF_GROUP__BURIED, &buried.base);
    ck_assert_int_eq(group_state_check_acks(buf_span(&bytes), &id), 0);
    group_state_apply_acks(&state, buf_span(&bytes));
    buf_release(&bytes);
    ck_assert_uint_eq(state.dead.dead.total, 2);

    static const uint64_t bad[][2] = {{0, 4}, {5, 4}, {1, GROUP_OFFSET_MAX + 1}};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        dead.first = buried.first = bad[i][0];
        dead.last = buried.last = bad[i][1];
        bytes = of_group(ENTRY_ACKS__OF_GROUP__DEAD, &dead.base);
        ck_assert_int_eq(group_state_check_acks(buf_span(&bytes), &id), ERR_BAD_FORMAT);
        buf_release(&bytes);
        for (uint32_t number = ENTRY_ACKS__OF_GROUP__BURIED;
             number <= ENTRY_ACKS__OF_GROUP__DROPPED; number++) {
            bytes = of_group(number, &buried.base);
            ck_assert_int_eq(group_state_check_acks(buf_span(&bytes), &id), ERR_BAD_FORMAT);
            buf_release(&bytes);
        }
    }
}

TEST(long_texts_are_not_cut_inside_a_character)
{
    struct group_state state CLOSED_BY(group_state_release);
    begin(&state);
    char error[GROUP_DEAD_ERROR_MAX + 2] = "";
    memset(error, 'x', GROUP_DEAD_ERROR_MAX - 1);
    memcpy(error + GROUP_DEAD_ERROR_MAX - 1, "\xc3\xa4", 3);
    struct buf bytes CLOSED_BY(buf_release) = {0};
    dead_letters_append(&bytes, ENTRY_ACKS__OF_GROUP__DEAD,
                        &(struct dead_letters){.first = 6, .last = 6, .error = error});
    struct entry_acks__of_group_view acks = entry_acks__of_group_view(buf_span(&bytes));
    ck_assert_int_eq(group_dead_apply(&state, &acks), 0);
    ck_assert_uint_eq(strlen(dead_list_find(&state.dead.dying, 6)->error),
                      GROUP_DEAD_ERROR_MAX - 1);
}
