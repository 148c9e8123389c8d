/* A publish with `after` is stored only behind its predecessor, and only once. */
#include "tests/lib/test.h"
#include "tests/lib/pb_find.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/raw.h"

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

static void post(struct raw *raw, uint64_t after, uint64_t number, uint64_t oldest)
{
    Railgun__Publish publish = RAILGUN__PUBLISH__INIT;
    Railgun__RecordBatch batch = RAILGUN__RECORD_BATCH__INIT;
    Railgun__Record record = RAILGUN__RECORD__INIT;
    Railgun__Record *records[] = {&record};
    char stream[] = "log";
    batch.n_records = 1;
    batch.records = records;
    publish.stream = stream;
    publish.batch = &batch;
    publish.has_producer = publish.has_number = publish.has_oldest = publish.has_after = true;
    publish.producer = 77;
    publish.number = number;
    publish.oldest = oldest;
    publish.after = after;
    ck_assert(raw_send(raw, 0, 1000 + number, RAW_PUBLISH, &publish.base));
}

/* The offset of the next answer, or its error. */
static int64_t outcome(struct raw *raw)
{
    struct raw_frame frame;
    do {
        ck_assert(raw_receive(raw, 60, &frame) == RAW_FRAME);
    } while (frame.corr == 0);
    return frame.field == RAW_PUBLISH_OK
               ? (int64_t) pb_find_varint(frame.body, PUBLISH_OK__BASE_OFFSET)
               : -raw_code_of(&frame);
}

/* Like a producer, it tries again while nobody leads. */
static int64_t publish_after(struct raw *raw, uint64_t after, uint64_t number)
{
    int64_t result;
    do {
        post(raw, after, number, number);
        result = outcome(raw);
    } while (result == ERR_NO_QUORUM || result == ERR_TIMEOUT || result == ERR_NOT_LEADER);
    return result;
}

static const uint64_t WRAP = UINT64_C(1) << 31;

/* Store the offsets 1 to 8, with the numbers WRAP - 1, WRAP, and 1 to 6. */
static void begin(struct raw *raw)
{
    post(raw, WRAP - 1, WRAP, WRAP - 1); /* an unknown producer begins with its oldest one */
    ck_assert_int_eq(outcome(raw), ERR_WRONG_OFFSET);
    post(raw, WRAP - 2, WRAP - 1, WRAP - 1);
    post(raw, WRAP - 1, WRAP, WRAP - 1);
    post(raw, WRAP, 1, WRAP - 1);
    for (int64_t offset = 1; offset <= 3; offset++) {
        ck_assert_int_eq(outcome(raw), offset);
    }
    ck_assert_int_eq(publish_after(raw, 2, 3), ERR_WRONG_OFFSET);
    ck_assert_int_eq(publish_after(raw, WRAP - 1, WRAP), 2);
    for (uint64_t number = 2; number <= 6; number++) {
        ck_assert_int_eq(publish_after(raw, number - 1, number), (int64_t) number + 2);
    }
}

static void go_on(struct raw *raw)
{
    ck_assert_int_eq(publish_after(raw, 7, 8), ERR_WRONG_OFFSET);
    for (uint64_t number = 2; number <= 8; number++) { /* five repeats, then two new ones */
        ck_assert_int_eq(publish_after(raw, number - 1, number), (int64_t) number + 2);
    }
    ck_assert_int_eq(publish_after(raw, WRAP, 1), ERR_WRONG_OFFSET);
}

TEST(after_holds_over_a_restart)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    raw_ensure(raw, "log", NULL, 0);
    begin(raw);
    node_restart(node, NODE_LOGD);
    go_on(raw);
}

TEST_WITHIN(after_and_a_floor_hold_when_the_leader_is_lost, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_healthy(&cluster, 3);
    struct node *node CLOSED_BY(node_destroy) = cluster_node(&cluster, 0);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    raw_ensure(raw, "log", NULL, 0);
    begin(raw);
    Railgun__DescribeOk *ok = raw_describe(raw, "log", NULL);
    int leader = (int) ok->stream->leader - 1;
    SCAN_FREE(&ok);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "group", "floor", "log", "g", "4", "--note", "n"), 0);
    cluster_crash(&cluster, leader);

    struct node *other CLOSED_BY(node_destroy) = cluster_node(&cluster, (leader + 1) % 3);
    struct raw *again CLOSED_BY(raw_close) = raw_open(other);
    go_on(again);
    ok = raw_describe(again, "log", "g");
    ck_assert_uint_eq(ok->group->floor, 4);
    ck_assert_uint_eq(ok->group->note.len, 1);
    SCAN_FREE(&ok);
}
