/* kafka_txn: see the header. */
#include "common/gateways/kafka_txn.h"

#include "common/wire/batch.h"
#include "common/wire/client.view.h"

bool kafka_txn_is_urgent(struct span stream, struct span expect, struct span batch)
{
    struct batch_record record;
    if (!span_is(stream, KAFKA_TXN_TABLE) || batch_next(&batch, &record) != 1) {
        return false;
    }
    uint64_t replaced = expect_view(expect).key_offset;
    struct kafka_txn_view row = kafka_txn_view(record.payload);
    return replaced != 0 && row.number <= replaced &&
           (row.state != KAFKA_TXN(EMPTY) || row.streams.size != 0);
}
