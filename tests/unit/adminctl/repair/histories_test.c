/* Where two replicas begin to have different records. */
#include "adminctl/repair/histories.h"

#include "tests/lib/test.h"

enum { OFFSETS = 12 };

struct times {
    uint64_t differ_from;
    uint64_t unreadable; /* this offset, on both nodes */
    unsigned removed[2]; /* a bit for each offset */
};

static uint64_t time_of(void *ud, uint32_t node, uint64_t *at)
{
    const struct times *times = ud;
    uint64_t offset = *at;
    while ((times->removed[node - 1] >> *at & 1) != 0) {
        ++*at;
    }
    return *at != offset || offset == times->unreadable
               ? 0
               : offset * 10 + (offset >= times->differ_from) * node;
}

static uint64_t part(uint64_t kept_first, uint64_t kept_next, uint64_t other_next,
                     struct times times)
{
    Railgun__ReplicaReport reports[] = {RAILGUN__REPLICA_REPORT__INIT,
                                        RAILGUN__REPLICA_REPORT__INIT};
    reports[0].first_offset = kept_first;
    reports[0].next_offset = kept_next;
    reports[1].first_offset = 1;
    reports[1].next_offset = other_next;
    return histories_part(&(struct node_answer){1, true, &reports[0]},
                          &(struct node_answer){2, true, &reports[1]}, time_of, &times);
}

TEST(the_first_record_of_another_history_is_found)
{
    for (uint64_t kept = 1; kept <= OFFSETS; kept++) {
        for (uint64_t other = 1; other <= OFFSETS; other++) {
            for (uint64_t from = 1; from <= OFFSETS; from++) {
                uint64_t first = from < kept ? from : kept;
                ck_assert_uint_eq(part(1, kept, other, (struct times){from, 0, {0}}),
                                  first < other ? first : UINT64_MAX);
            }
        }
    }
}

TEST(a_record_that_cannot_be_read_hides_no_other_history)
{
    for (uint64_t from = 1; from < OFFSETS; from++) {
        for (uint64_t unreadable = 1; unreadable < OFFSETS; unreadable++) {
            ck_assert_uint_le(part(1, OFFSETS, OFFSETS, (struct times){from, unreadable, {0}}),
                              from);
        }
    }
}

TEST(removed_records_are_not_compared_and_hide_no_other_history)
{
    for (unsigned bits = 0; bits < 1U << OFFSETS; bits += 14) {
        unsigned fewer = bits & (bits >> 1 | 4);
        ck_assert_uint_eq(part(1, OFFSETS, OFFSETS, (struct times){OFFSETS, 0, {bits, fewer}}),
                          UINT64_MAX);
        ck_assert_uint_eq(part(1, 9, OFFSETS, (struct times){OFFSETS, 0, {fewer, bits}}), 9);
        ck_assert_uint_le(
            part(1, OFFSETS, OFFSETS, (struct times){5, 0, {fewer & ~256U, bits & ~256U}}), 5);
    }
}

TEST(records_that_the_kept_replica_has_removed_are_no_other_history)
{
    ck_assert_uint_eq(part(8, OFFSETS, 5, (struct times){3, 0, {0}}), UINT64_MAX);
    ck_assert_uint_eq(part(8, OFFSETS, 10, (struct times){3, 0, {0}}), 8);
}

/* --- a stream and its copy in the store --- */

enum { ENDS = 6 };

/* Both have the same records before `fork`, and have removed those before their first offsets. */
struct pair {
    uint64_t fork, own_first, own_end, saved_first, saved_end;
};

/* Each bit of `proofs` lets the caller know one fact, if it is true. */
static struct history_facts facts_of(const struct pair *pair, unsigned proofs)
{
    uint64_t last = (pair->own_end < pair->saved_end ? pair->own_end : pair->saved_end) - 1;
    bool is_readable = last >= pair->own_first && last >= pair->saved_first;
    return (struct history_facts){
        .own_end = pair->own_end,
        .saved_end = pair->saved_end,
        .last_common = last != 0 && !is_readable ? HISTORY_UNKNOWN
                       : last < pair->fork       ? HISTORY_EQUAL
                                                 : HISTORY_OTHER,
        .own_is_empty = pair->own_first == pair->own_end,
        .own_is_restored = (proofs & 1) != 0 && pair->own_end == pair->fork,
        .own_is_uploaded = (proofs & 2) != 0 && pair->own_end == pair->fork,
        .saved_was_here = (proofs & 4) != 0 &&
                          (pair->saved_end == pair->fork || pair->saved_first == pair->saved_end)};
}

static void check_pair(const struct pair *pair, unsigned proofs)
{
    struct history_facts facts = facts_of(pair, proofs);
    enum history_verdict verdict = histories_compare(&facts);
    bool keeps_own = pair->own_end > pair->fork && pair->own_first < pair->own_end;
    bool keeps_saved = pair->saved_end > pair->fork && pair->saved_first < pair->saved_end;
    bool is_replaceable = verdict == HISTORY_BEHIND || verdict == HISTORY_SAME;
    bool hides_copy = verdict == HISTORY_AHEAD || verdict == HISTORY_SAME;
    bool has_forked = pair->own_end > pair->fork && pair->saved_end > pair->fork;
    ck_assert(!(hides_copy && keeps_saved));
    ck_assert(!(is_replaceable && keeps_own));
    if (!has_forked && (facts.last_common != HISTORY_UNKNOWN || proofs == 7)) {
        ck_assert_int_eq(verdict, pair->saved_end > pair->own_end   ? HISTORY_BEHIND
                                  : pair->saved_end < pair->own_end ? HISTORY_AHEAD
                                                                    : HISTORY_SAME);
    }
}

TEST(no_verdict_loses_a_record_of_either_side_and_one_history_is_never_refused)
{
    for (unsigned number = 0; number < ENDS * ENDS * ENDS * ENDS * ENDS; number++) {
        uint64_t digits[5];
        for (unsigned i = 0, rest = number; i < 5; i++, rest /= ENDS) {
            digits[i] = rest % ENDS + 1;
        }
        struct pair pair = {digits[0], digits[1], digits[2], digits[3], digits[4]};
        bool is_possible = pair.own_first <= pair.own_end && pair.saved_first <= pair.saved_end &&
                           pair.fork <= pair.own_end && pair.fork <= pair.saved_end;
        for (unsigned proofs = 0; is_possible && proofs < 8; proofs++) {
            check_pair(&pair, proofs);
        }
    }
}
