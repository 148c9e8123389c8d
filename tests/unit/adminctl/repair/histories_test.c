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
