/* txn: see the header. Owns nothing. */
#include "common/wire/txn.h"

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"

static int refuse(int error, const char *problem, const char **ret_problem)
{
    *ret_problem = problem;
    return error;
}

static int read_output(struct txn *self, struct span bytes, const char **ret_problem)
{
    struct txn_output output = {0};
    int error =
        PB_READ(bytes, PB_TO(OUTPUT__STREAM, &output.stream),
                PB_TO(OUTPUT__STREAM_ID, &output.stream_id), PB_TO(OUTPUT__BATCH, &output.batch));
    if (error != 0) {
        return error;
    }
    if (self->output_count == TXN_OUTPUTS_MAX) {
        return refuse(ERR_TOO_LARGE, "outputs: at most 16 streams", ret_problem);
    }
    if (output.batch.size == 0) {
        return refuse(ERR_BAD_REQUEST, "outputs: each needs a record", ret_problem);
    }
    for (uint32_t i = 0; i < self->output_count; i++) {
        if (span_equal(self->outputs[i].stream, output.stream)) {
            return refuse(ERR_BAD_REQUEST, "outputs: only one for each stream", ret_problem);
        }
    }
    self->outputs[self->output_count++] = output;
    self->batch_bytes += output.batch.size;
    return 0;
}

/* *last is the end of the range before this one. */
static int read_range(struct txn *self, struct span bytes, uint64_t *last, const char **ret_problem)
{
    struct hot_range range;
    if (hot_range_read(bytes, &range) < 0) {
        return ERR_PROTOCOL;
    }
    if (range.first <= *last || range.last < range.first) {
        return refuse(ERR_BAD_REQUEST, "ranges: offsets from 1 on, in rising order", ret_problem);
    }
    *last = range.last;
    return ++self->ranges > TXN_RANGES_MAX
               ? refuse(ERR_TOO_LARGE, "ranges: at most 65,536", ret_problem)
               : 0;
}

int txn_read(struct span body, struct txn *ret_txn, const char **ret_problem)
{
    struct txn *self = ret_txn;
    struct pb_field field;
    uint64_t last = 0;
    *self = (struct txn){0};
    int error = PB_READ(body, PB_TO(TXN__EPOCH, &self->epoch), PB_TO(TXN__STREAM, &self->stream),
                        PB_TO(TXN__GROUP, &self->group));
    while (error == 0 && pb_next(&body, &field) == 1) {
        if (field.type != PB_BYTES) {
            bool is_ours = field.number == TXN__RANGES || field.number == TXN__OUTPUTS ||
                           field.number == TXN__RECEIPTS;
            error = is_ours ? ERR_PROTOCOL : 0;
        } else if (field.number == TXN__RANGES) {
            error = read_range(self, field.bytes, &last, ret_problem);
        } else if (field.number == TXN__OUTPUTS) {
            error = read_output(self, field.bytes, ret_problem);
        } else if (field.number == TXN__RECEIPTS && ++self->receipts > TXN_RECEIPTS_MAX) {
            error = refuse(ERR_TOO_LARGE, "receipts: at most 1,000", ret_problem);
        }
    }
    if (error == 0 && (self->ranges == 0) == (self->receipts == 0)) {
        error = refuse(ERR_BAD_REQUEST, "name the messages to acknowledge: ranges or receipts",
                       ret_problem);
    }
    return error;
}
