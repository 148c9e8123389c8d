/* txn: see the header. Owns nothing. */
#include "common/wire/txn.h"

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"

static int refuse(int error, const char *problem, const char **ret_problem)
{
    *ret_problem = problem;
    return error;
}

/* Note that the next output is an append. A malformed record is left to the check of the batch. */
static int read_append(struct txn *self, struct span batch, const char **ret_problem)
{
    struct span first = {0};
    struct span key;
    if (self->append != 0) {
        return refuse(ERR_BAD_REQUEST, "outputs: only one may have a condition", ret_problem);
    }
    while (batch_next_key(&batch, &key) == 1) {
        first = first.size != 0 ? first : key;
        if (key.size == 0 || key.size > KEY_READ_SIZE_MAX || !span_equal(key, first)) {
            return refuse(ERR_BAD_REQUEST,
                          "all records of an append need the same key, of at "
                          "most 4,096 bytes",
                          ret_problem);
        }
    }
    self->append = self->output_count + 1;
    return 0;
}

/* `names` has the streams of the latest outputs. Only frontd makes more, each for another
 * stream. */
static int read_output(struct txn *self, struct span bytes, struct span names[TXN_OUTPUTS_MAX],
                       const char **ret_problem)
{
    struct output_view output;
    int error = output_view_read(bytes, &output);
    if (error != 0) {
        return error;
    }
    if (output.batch.size == 0) {
        return refuse(ERR_BAD_REQUEST, "outputs: each needs a record", ret_problem);
    }
    for (uint32_t i = 0; i < self->output_count && i < TXN_OUTPUTS_MAX; i++) {
        if (span_equal(names[i], output.stream)) {
            return refuse(ERR_BAD_REQUEST, "outputs: only one for each stream", ret_problem);
        }
    }
    error = output.has_key_offset ? read_append(self, output.batch, ret_problem) : 0;
    if (error != 0) {
        return error;
    }
    names[self->output_count++ % TXN_OUTPUTS_MAX] = output.stream;
    self->batch_bytes += output.batch.size;
    return 0;
}

/* *last is the end of the range before this one. */
static int read_range(uint32_t number, struct span bytes, uint64_t *last, const char **ret_problem)
{
    struct hot_range range;
    if (hot_range_read(bytes, &range) < 0) {
        return ERR_PROTOCOL;
    }
    if (range.first <= *last || range.last < range.first) {
        return refuse(ERR_BAD_REQUEST, "ranges: offsets from 1 on, in rising order", ret_problem);
    }
    *last = range.last;
    return number >= TXN_RANGES_MAX ? refuse(ERR_TOO_LARGE, "ranges: at most 65,536", ret_problem)
                                    : 0;
}

int txn_read(struct span body, struct txn *ret_txn, const char **ret_problem)
{
    struct txn *self = ret_txn;
    struct span item;
    struct span names[TXN_OUTPUTS_MAX] = {0};
    uint64_t last = 0;
    struct txn_view txn;
    int error = view_read_strictly(&txn_view_type, VIEW_STRICT_MESSAGES, body, &txn);
    *self = (struct txn){txn.epoch,
                         txn.stream,
                         txn.group,
                         .ranges = txn.ranges,
                         .receipts = txn.receipts,
                         .outputs = txn.outputs};
    for (uint32_t i = 0; error == 0 && view_next_bytes(&txn.ranges, &item); i++) {
        error = read_range(i, item, &last, ret_problem);
    }
    while (error == 0 && view_next_bytes(&txn.outputs, &item)) {
        error = read_output(self, item, names, ret_problem);
    }
    if (error == 0 && txn.receipts.count > TXN_RECEIPTS_MAX) {
        error = refuse(ERR_TOO_LARGE, "receipts: at most 1,000", ret_problem);
    }
    if (error == 0 && (txn.ranges.count == 0) == (txn.receipts.count == 0)) {
        error = refuse(ERR_BAD_REQUEST, "name the messages to acknowledge: ranges or receipts",
                       ret_problem);
    }
    return error;
}
