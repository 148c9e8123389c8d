/* kafka_txn: see the header. */
#include "common/gateways/kafka_txn.h"

#include <openssl/sha.h>

#include "common/base/hex.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

enum { PLAIN_SIZE_MAX = 1024 };

struct span kafka_txn_key(struct span id, struct buf *room)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (id.size <= PLAIN_SIZE_MAX && !span_begins_with(id, span_of(KAFKA_TXN_SETTLED))) {
        return id;
    }
    buf_set(room, span_make(id.data, min_u64(id.size, PLAIN_SIZE_MAX)));
    hex_append(room, span_make(SHA256(id.data, id.size, hash), sizeof(hash)));
    return buf_span(room);
}

void kafka_txn_put_ensure(struct buf *out)
{
    VIEW_WRITE(out, ensure, .kind = RAILGUN__KIND__KIND_STREAM, .name = span_of(KAFKA_TXN_TABLE),
               .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
               WITH_MESSAGE(stream, stream_spec, .per_key = 1,
                            .description = span_of("The state of Kafka's transactions")));
}

uint64_t kafka_txn_version(const struct kafka_txn_view *row)
{
    return row->producer ^ (row->began_ms << 18 | (uint64_t) row->epoch << 2 | row->state);
}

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
