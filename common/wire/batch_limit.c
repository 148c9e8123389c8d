/* batch_limit: see the header. Must never name a number that is not the limit in force. */
#include "common/wire/batch_limit.h"

#include "common/base/key_filter.h"

static const char *record_limit_exceeded(const struct batch_record *record,
                                         const struct batch_limits *limits)
{
    const struct batch_limits usual = batch_limits_default();
    if (record->raw.size > limits->record_bytes_max) {
        return "the record is larger than limits.record, or than the stream's record_max_bytes";
    }
    if (record->id.size > limits->id_bytes_max) {
        return limits->id_bytes_max == usual.id_bytes_max
                   ? "the message ID is longer than 128 bytes"
                   : "the message ID is too long";
    }
    if (limits->key_bytes_max != 0 && record->key.size > limits->key_bytes_max) {
        return limits->key_bytes_max == KEY_READ_SIZE_MAX ? "the key is longer than 4,096 bytes"
                                                          : "the key is too long";
    }
    if (limits->headers_max != usual.headers_max ||
        limits->header_bytes_max != usual.header_bytes_max) {
        return "the headers are too many or too large";
    }
    return record->headers > limits->headers_max ? "more than 32 headers"
                                                 : "the headers are larger than 16 KiB";
}

const char *batch_limit_exceeded(struct span batch, const struct batch_limits *limits,
                                 uint32_t record)
{
    if (batch.size > limits->batch_bytes_max) {
        return "the batch is larger than limits.batch";
    }
    if (record >= limits->records_max) {
        return "the batch has more records than limits.batch_records";
    }
    struct batch_record found = {0};
    for (uint32_t i = 0; i <= record && batch_next(&batch, &found) == 1; i++) {
    }
    return record_limit_exceeded(&found, limits);
}
