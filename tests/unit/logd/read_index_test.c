/* A leader says where its stream ends only after a majority has confirmed that it still leads. */
#include "tests/unit/logd/cluster_lib.h"

#include "common/base/err.h"
#include "common/replica/private.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"

enum { GROUP = 55, CONSUMER = 9, RECORDS = 10 };

enum question {
    READ_TO_THE_END,
    READ_AT_THE_END,
    READ_AND_WAIT,
    READ_AFTER_THE_END,
    READ_THE_LAST_ONES,
    STREAM_INFO,
    GROUP_INFO,
    MESSAGE_ID,
    ATTACH,
    EMPTY_SYNC_ACK,
    WRONG_OFFSET,
    DUPLICATE,
    PURGE_AFTER_THE_END,
    QUESTIONS,
    COUNTS,
    READ_THE_FIRST_ONE,
};

static const int ANSWERS[QUESTIONS] = {[READ_AFTER_THE_END] = ERR_OUT_OF_RANGE,
                                       [WRONG_OFFSET] = ERR_WRONG_OFFSET,
                                       [PURGE_AFTER_THE_END] = ERR_OUT_OF_RANGE};

static uint16_t put_read(struct buf *meta, Railgun__Start__At at, uint64_t offset, uint64_t most)
{
    size_t start = pb_begin(meta, READ__START);
    pb_append_varint(meta, START__AT, (uint64_t) at);
    pb_append_varint(meta, START__OFFSET, offset);
    pb_end(meta, start);
    pb_append_varint(meta, READ__MAX_RECORDS, most);
    return RAILGUN__BUS_TYPE__BUS_LOG_READ;
}

static uint16_t put_attach(struct buf *meta, uint64_t consumer)
{
    pb_append_varint(meta, LOG_ATTACH__CONSUMER, consumer);
    pb_append_varint(meta, LOG_ATTACH__GROUP_ID, GROUP);
    pb_append_bytes(meta, LOG_ATTACH__GROUP, span_of("g"));
    pb_append_bytes(meta, LOG_ATTACH__SPEC, span_make("", 0));
    return RAILGUN__BUS_TYPE__BUS_LOG_ATTACH;
}

static uint16_t put_question(enum question question, struct buf *meta)
{
    size_t inner;
    switch (question) {
    case READ_TO_THE_END:
        return put_read(meta, RAILGUN__START__AT__AT_OFFSET, RECORDS, 0);
    case READ_AND_WAIT:
        pb_append_varint(meta, READ__WAIT_MS, 1);
        return put_read(meta, RAILGUN__START__AT__AT_LATEST, 0, 0);
    case READ_AT_THE_END:
        return put_read(meta, RAILGUN__START__AT__AT_LATEST, 0, 0);
    case READ_AFTER_THE_END:
        return put_read(meta, RAILGUN__START__AT__AT_OFFSET, RECORDS + 2, 0);
    case READ_THE_LAST_ONES:
        return put_read(meta, RAILGUN__START__AT__AT_LAST_N, 3, 1);
    case READ_THE_FIRST_ONE:
        return put_read(meta, RAILGUN__START__AT__AT_FIRST, 0, 1);
    case STREAM_INFO:
        return RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO;
    case GROUP_INFO:
        pb_append_varint(meta, LOG_GROUP_REF__GROUP_ID, GROUP);
        return RAILGUN__BUS_TYPE__BUS_LOG_GROUP_INFO;
    case MESSAGE_ID:
        pb_append_bytes(meta, DEDUP__ID, span_of("other"));
        return RAILGUN__BUS_TYPE__BUS_LOG_DEDUP;
    case ATTACH:
        return put_attach(meta, CONSUMER + 1);
    case EMPTY_SYNC_ACK:
        pb_append_varint(meta, ACK__SYNC, 1);
        return RAILGUN__BUS_TYPE__BUS_LOG_ACK;
    case WRONG_OFFSET:
        inner = pb_begin(meta, LOG_PUBLISH__EXPECT);
        pb_append_varint(meta, EXPECT__NEXT_OFFSET, RECORDS + 2);
        pb_end(meta, inner);
        return RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
    case DUPLICATE:
        return RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
    case PURGE_AFTER_THE_END:
        pb_append_varint(meta, PURGE__BEFORE, RECORDS + 2);
        return RAILGUN__BUS_TYPE__BUS_LOG_PURGE;
    case COUNTS:
    case QUESTIONS:
        break;
    }
    inner = pb_begin(meta, LOG_COUNTS__ITEMS);
    pb_append_varint(meta, LOG_COUNT__LOG_GROUP, TRIO_STREAM);
    pb_end(meta, inner);
    return RAILGUN__BUS_TYPE__BUS_LOG_COUNTS;
}

static struct slice batch_with_id(const char *id)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    size_t record = pb_begin(&batch, RECORD_BATCH__RECORDS);
    pb_append_bytes(&batch, RECORD__PAYLOAD, span_of("x"));
    pb_append_bytes(&batch, RECORD__ID, span_of(id));
    pb_end(&batch, record);
    struct payload *copy = payload_copy(buf_span(&batch));
    return (struct slice){copy, payload_span(copy)};
}

static void ask(struct node *node, enum question question, struct answer *answer)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct slice batch CLOSED_BY(slice_release) =
        batch_with_id(question == DUPLICATE ? "known" : "new");
    uint16_t type = put_question(question, &meta);
    node_send(node, type, question == EMPTY_SYNC_ACK ? CONSUMER : TRIO_STREAM, buf_span(&meta),
              type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH ? &batch : NULL, answer);
}

static const struct core *core_at(struct node *node)
{
    return node_stream(node, TRIO_STREAM)->replica->core;
}

static bool sleeps(void *ud)
{
    return core_at(ud)->deadline == UINT64_MAX;
}

/* Start a trio whose stream has records and a consumer, and sleeps. Returns the leader. */
static struct node *prepare(struct trio *trio)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer;
    trio_init(trio);
    trio->has_ids = true;
    trio_open(trio);
    (void) trio_publish(trio, 1, RECORDS - 1);
    struct node *node = &trio->nodes[trio_leader(trio)].node;
    ask(node, DUPLICATE, &answer);
    node_wait(node, &answer);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET), RECORDS);
    answer_clear(&answer);
    uint16_t type = put_attach(&meta, CONSUMER);
    node_ask(node, type, TRIO_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    answer_clear(&answer);
    trio_run_until(trio, sleeps, node);
    return node;
}

static uint64_t counted(const struct answer *answer)
{
    ck_assert_int_eq(answer->status, 0);
    return meta_number(meta_bytes(buf_span(&answer->meta), LIST_OK__ITEMS), LIST_ITEM__RECORDS);
}

static void let_others_run(struct trio *trio, const struct node *node, bool runs)
{
    for (unsigned i = 0; i < TRIO; i++) {
        trio->nodes[i].runs = runs || &trio->nodes[i].node == node;
    }
}

TEST(a_leader_that_is_cut_off_returns_records_but_does_not_say_where_they_end)
{
    struct trio trio CLOSED_BY(trio_end);
    struct answer answers[QUESTIONS];
    struct answer counts CLOSED_BY(answer_clear);
    struct answer first CLOSED_BY(answer_clear);
    struct node *node = prepare(&trio);
    let_others_run(&trio, node, false);
    ask(node, READ_THE_FIRST_ONE, &first);
    ask(node, COUNTS, &counts);
    for (enum question i = 0; i < QUESTIONS; i++) {
        ask(node, i, &answers[i]);
    }
    for (enum question i = 0; i < QUESTIONS; i++) {
        node_wait(node, &answers[i]);
        ck_assert_msg(answers[i].status == ERR_NOT_LEADER, "question %d: %s", i,
                      err_name(answers[i].status));
        answer_clear(&answers[i]);
    }
    node_wait(node, &counts);
    ck_assert_uint_eq(counted(&counts), 0);
    ck_assert(first.done);
    ck_assert_uint_eq(meta_number(buf_span(&first.meta), READ_OK__COUNT), 1);
    let_others_run(&trio, node, true);
}

TEST(a_sleeping_leader_wakes_and_confirms_many_answers_together)
{
    struct trio trio CLOSED_BY(trio_end);
    struct answer answers[QUESTIONS];
    struct answer one;
    struct node *node = prepare(&trio);
    uint64_t round = core_at(node)->round;
    ask(node, READ_THE_FIRST_ONE, &one);
    node_wait(node, &one);
    answer_clear(&one);
    ck_assert_uint_eq(core_at(node)->round, round);

    let_others_run(&trio, node, false);
    for (enum question i = 0; i < QUESTIONS; i++) {
        ask(node, i, &answers[i]);
    }
    ask(node, READ_THE_FIRST_ONE, &one); /* when it is answered, all others have arrived */
    node_wait(node, &one);
    answer_clear(&one);
    let_others_run(&trio, node, true);
    for (enum question i = 0; i < QUESTIONS; i++) {
        node_wait(node, &answers[i]);
        ck_assert_msg(answers[i].status == ANSWERS[i], "question %d: %s", i,
                      err_name(answers[i].status));
        answer_clear(&answers[i]);
    }
    ck_assert_uint_le(core_at(node)->round, round + 3); /* the read that waits may need the third */
    ask(node, COUNTS, &one);
    node_wait(node, &one);
    ck_assert_uint_eq(counted(&one), RECORDS);
    answer_clear(&one);
}

TEST(unconfirmed_counts_let_a_leader_sleep)
{
    struct trio trio CLOSED_BY(trio_end);
    struct answer answer CLOSED_BY(answer_clear);
    struct node *node = prepare(&trio);
    uint64_t round = core_at(node)->round;
    LOCAL_BUF(meta);
    uint16_t type = put_question(COUNTS, &meta);
    pb_append_varint(&meta, LOG_COUNTS__UNCONFIRMED, 1);
    node_ask(node, type, TRIO_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_uint_eq(counted(&answer), RECORDS);
    ck_assert_uint_eq(core_at(node)->round, round);
}
