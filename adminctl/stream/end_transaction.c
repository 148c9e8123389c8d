/* stream end-transaction: does for a Kafka transaction what its coordinator does at the timeout.
 * Must never abort in one stream what the table of transactions may commit in others. */
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/gateways/kafka_txn.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

static bool given_commit, given_abort;
static const struct option_spec end_specs[] = {
    {"commit-if-lost", 0, OPTION_FLAG, &given_commit, NULL, "commit if the outcome is lost"},
    {"abort-if-lost", 0, OPTION_FLAG, &given_abort, NULL, "abort if the outcome is lost"},
};

/* If a row of the table is about this transaction, let it abort unless it is decided,
 * and append the row to `out`. Returns 0 or an rg_err. */
static int decide(struct ctl *ctl, const Railgun__Transaction *open, struct buf *out)
{
    struct rg_stream_info table;
    struct rg_record *record = NULL;
    struct rg_bytes key = {open->id.data, open->id.len};
    int error = rg_stream_describe(ctl->client, KAFKA_TXN_TABLE, &table);
    error = error == 0 ? rg_get(ctl->client, KAFKA_TXN_TABLE, key, &record) : error;
    if (record == NULL) {
        return error == RG_ERR_NOT_FOUND ? 0 : error;
    }
    struct kafka_txn_view row =
        kafka_txn_view(span_make(record->payload.data, record->payload.size));
    bool is_named = span_equal(row.table_id, span_make(table.stream_id, sizeof(table.stream_id))) &&
                    row.producer == open->producer && row.number == open->number &&
                    (row.state != KAFKA_TXN(EMPTY) || row.streams.size != 0);
    if (is_named && row.state == KAFKA_TXN(OPEN)) {
        kafka_txn_fence(&row);
        struct span value = kafka_txn_view_write(out, &row);
        error = rg_put(ctl->client, KAFKA_TXN_TABLE,
                       &(struct rg_message){.key = key, .payload = {value.data, value.size}},
                       &(struct rg_put_options){.if_offset = record->offset}, NULL);
    } else if (is_named) {
        buf_append(out, row.encoded);
    }
    rg_record_free(&record);
    return error;
}

/* The row keeps its streams, so a coordinator ends the transaction in those that fail here. */
static int end(struct ctl *ctl, Railgun__Transaction *open, struct span stream_id)
{
    LOCAL_BUF(bytes);
    int error = RG_ERR_WRONG_OFFSET;
    for (unsigned tries = 0; error == RG_ERR_WRONG_OFFSET && tries < 10; tries++) {
        buf_reset(&bytes);
        error = decide(ctl, open, &bytes);
    }
    if (error != 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot use the table '%s'", KAFKA_TXN_TABLE);
    }
    struct kafka_txn_view row = kafka_txn_view(buf_span(&bytes));
    struct span streams = row.streams.size != 0 ? row.streams : stream_id;
    bool commits = bytes.size != 0 ? row.state == KAFKA_TXN(COMMIT) : given_commit;
    if (bytes.size == 0 && given_commit == given_abort) {
        return ctl_usage("the outcome is lost: give either --commit-if-lost or --abort-if-lost");
    }
    int result = 0;
    open->has_epoch = true;
    open->epoch = row.epoch;
    for (size_t at = 0; at + sizeof(struct uuid) <= streams.size; at += sizeof(struct uuid)) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        Railgun__Transact request = {
            MESSAGE(transact), .transaction = open, .has_stream_id = true,
            .stream_id = {sizeof(struct uuid), (uint8_t *) (uintptr_t) (streams.data + at)},
            WITH(op, commits ? RAILGUN__TRANSACT__OP__COMMIT : RAILGUN__TRANSACT__OP__ABORT)};
        error = ASK_QUIETLY(ctl, &request, NULL, &refusal);
        if (error != 0 && error != RG_ERR_NOT_FOUND) { /* else the stream is deleted */
            result = ask_explain(ctl, error, refusal, "end the transaction in one of its streams");
        }
    }
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "transaction", bytes_of(open->id));
    output_text(out, "result", span_of(commits ? "committed" : "aborted"));
    output_number(out, "streams", streams.size / sizeof(struct uuid));
    return report_end(&out);
}

static int end_transaction(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    int result = ask_describe(ctl, ctl->arguments[0], NULL, "describe the stream", &ok);
    for (size_t i = 0; result == 0 && i < ok->stream->n_transactions; i++) {
        if (span_is(bytes_of(ok->stream->transactions[i]->id), ctl->arguments[1])) {
            return end(ctl, ok->stream->transactions[i], bytes_of(ok->stream->stream_id));
        }
    }
    return result != 0 ? result
                       : ctl_refuse(ERR_NOT_FOUND, "`%s` shows no transaction '%s'",
                                    HINT("stream info %s", ctl->arguments[0]), ctl->arguments[1]);
}

const struct command end_transaction_commands[] = {
    {.usage = "adminctl stream end-transaction NAME ID [--commit-if-lost] [--abort-if-lost]",
     .summary = "end a Kafka transaction that holds readers back",
     .help = "End an open Kafka transaction in all its streams, as its timeout would. It is "
             "aborted, unless its producer has asked for the commit.\nID is the transactional.id, "
             "which `stream info` shows. Needs the role operator.",
     OPTIONS(end_specs),
     PARTITIONS(.question = "End transaction '$2' in", .may_lack = true),
     .run = end_transaction},
    {0},
};
