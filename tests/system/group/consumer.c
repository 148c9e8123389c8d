/* consumer: see the header. */
#include "tests/system/group/consumer.h"

#include "tests/lib/test.h"

enum { LONG_MS = 20000 };

struct rg_record expect_offset(struct rg_consumer *consumer, uint64_t offset)
{
    struct rg_record record = {0};
    int result = rg_consumer_next(consumer, LONG_MS, &record);
    ck_assert_msg(test_in_time(result != RG_ERR_AGAIN) && result == RG_OK, "%lu did not come: %s",
                  offset, rg_error_name(result));
    ck_assert_uint_eq(record.offset, offset);
    return record;
}

uint64_t group_number(const struct node *node, const char *name)
{
    struct process ctl CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &ctl, "group", "info", "orders", "workers"), 0);
    uint64_t number = json_number(buf_text(&ctl.out), NULL, name);
    return number;
}

void expect_offsets(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    for (uint64_t offset = first; offset <= last; offset++) {
        (void) expect_offset(consumer, offset);
    }
}
