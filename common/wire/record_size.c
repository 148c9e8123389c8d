/* record_size: see the header. Owns nothing. The shares must never add up to more than the whole. */
#include "common/wire/record_size.h"

#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

enum { FRACTION_BITS = 24, ADDED_BYTES_MAX = 2 + 2 * PB_VARINT_SIZE_MAX };

struct record_shares record_shares_make(uint64_t size, uint64_t batch_bytes)
{
    uint64_t per_byte = (min_u64(size, batch_bytes) << FRACTION_BITS) / max_u64(batch_bytes, 1);
    return (struct record_shares){.per_byte = per_byte};
}

uint64_t record_shares_next(struct record_shares *self, uint64_t end)
{
    uint64_t share = (end * self->per_byte >> FRACTION_BITS) - self->given;
    self->given += share;
    return share;
}

void record_sizes_share(struct span batch, uint64_t size, struct buf *out)
{
    struct record_shares shares = record_shares_make(size, batch.size);
    struct span rest = batch;
    for (struct pb_field record; pb_next(&rest, &record) == 1;) {
        uint64_t share = record_shares_next(&shares, batch.size - rest.size);
        uint8_t *start = buf_reserve(out, record.bytes.size + ADDED_BYTES_MAX);
        uint8_t *at = pb_put_varint(pb_put_tag(start, RECORD_BATCH__RECORDS, PB_BYTES),
                                    record.bytes.size + 1 + pb_varint_size(share));
        memcpy(at, record.bytes.data, record.bytes.size);
        at = pb_put_varint(pb_put_tag(at + record.bytes.size, RECORD__SIZE, PB_VARINT), share);
        buf_advance(out, (size_t) (at - start));
    }
}

void record_sizes_drop(struct span batch, struct buf *out)
{
    for (struct pb_field record; pb_next(&batch, &record) == 1;) {
        size_t begin = pb_begin(out, RECORD_BATCH__RECORDS);
        struct span rest = record.bytes;
        struct pb_field field;
        for (struct span at = rest; pb_next(&rest, &field) == 1; at = rest) {
            if (field.number != RECORD__SIZE || field.type != PB_VARINT) {
                buf_append(out, span_make(at.data, at.size - rest.size));
            }
        }
        pb_end(out, begin);
    }
}
