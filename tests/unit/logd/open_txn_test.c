/* An open Kafka transaction in a whole logd: its journal is released, its records are uploaded, and
 * its database is lost. */
/* @rooms logd/txn */
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/mode.h"
#include "logd/ship/ship.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

static struct stream *stream_of(struct node *node)
{
    return node_stream(node, NODE_STREAM);
}

static void transact(struct node *node, uint32_t op)
{
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear);
    VIEW_WRITE(&meta, transact, .op = op,
               WITH_MESSAGE(transaction, transaction, .producer = 1, .number = 1));
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT, NODE_STREAM, buf_span(&meta), NULL,
             &answer);
    ck_assert_int_eq(answer.status, 0);
}

/* Publish 100 records in the transaction, and then a plain one. */
static void publish(struct node *node)
{
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch CLOSED_BY(slice_release) = batch_make("t", 1, 100, 500);
    VIEW_WRITE(&meta, log_publish, .producer = 1, .number = stream_of(node)->next_offset,
               .transactional = true);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, buf_span(&meta), &batch,
             &answer);
    ck_assert_int_eq(answer.status, 0);
    (void) node_publish(node, NODE_STREAM, 1, 1, 10);
}

static void lose_database(struct node *node)
{
    node_stop(node);
    node_remove_db(node);
    node_start(node);
}

static bool has_released(void *ud)
{
    const struct node *node = ud;
    struct journal_stats stats = journal_stats_read(node->logd->journal);
    return stats.first_seq > 1;
}

TEST(an_open_transaction_outlives_its_journal_and_the_database)
{
    struct node node;
    uint64_t rounds = 0;
    node_init(&node);
    node_seal_early(&node.options);
    node_start(&node);
    transact(&node, RAILGUN__TRANSACT__OP__OPEN);
    for (; node_last_file(&node) < 5; rounds++) {
        publish(&node);
        if (rounds == 3) {
            lose_database(&node);
        }
    }
    node_run_until(&node, has_released, &node);
    lose_database(&node);
    ck_assert_uint_eq(stream_stable_offset(stream_of(&node)), 1);
    transact(&node, RAILGUN__TRANSACT__OP__ABORT);
    lose_database(&node);
    ck_assert_uint_eq(removal_kept(stream_of(&node), 0, stream_stable_offset(stream_of(&node))),
                      rounds);
    node_end(&node);
}

static bool has_head(void *ud)
{
    const struct stream *stream = ud;
    return !stream->ship.wants_head;
}

static bool has_uploaded_more(void *ud)
{
    const struct stream *stream = ud;
    return stream->shipped.end > 2;
}

TEST(an_open_transaction_is_in_a_head_before_its_records_are_uploaded)
{
    struct shipping self;
    shipping_begin(&self);
    struct stream *stream = stream_of(&self.node);
    (void) node_publish(&self.node, NODE_STREAM, 1, 1, 10);
    shipper_take_request(self.node.logd->shipper, stream, true, 0);
    node_run_until(&self.node, has_head, stream);
    transact(&self.node, RAILGUN__TRANSACT__OP__OPEN);
    publish(&self.node);
    shipper_take_request(self.node.logd->shipper, stream, true, 0);
    node_run_until(&self.node, has_uploaded_more, stream);
    ck_assert_uint_ge(stream->ship.head_index, stream->txns.first_index);
    shipping_end(&self);
}
