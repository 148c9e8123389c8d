/* plain: the functions of chunk.h that unpack packed batches. Owns nothing. Must never let a block
 * grow beyond CHUNK_BLOCK_BYTES_MAX. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/chunk/chunk.h"
#include "common/packed/packed.h"

/* The size of the records without packing. Returns 0 or ERR_CORRUPT. */
static int measure_plain(struct chunk_records records, uint64_t *ret_bytes)
{
    struct chunk_batch batch;
    int more;
    *ret_bytes = 0;
    while ((more = chunk_batch_next(&records, &batch)) == 1) {
        *ret_bytes += batch_plain_bytes(batch.batch);
    }
    return *ret_bytes > CHUNK_BLOCK_BYTES_MAX ? ERR_CORRUPT : more;
}

static int append_plain(struct chunk_records records, struct buf *out)
{
    LOCAL_BUF(room);
    struct chunk_batch batch;
    int error = 0;
    while (error == 0 && chunk_batch_next(&records, &batch) == 1) {
        if (batch_is_packed(batch.batch)) {
            error = packed_unpack(batch.batch, &room, out);
        } else {
            buf_append(out, batch.batch);
        }
    }
    return error;
}

/* The new content has the times, the blanks and the records, one after the other. */
int chunk_unpack(struct buf *content, struct chunk_records *records)
{
    struct buf plain = {0};
    uint64_t bytes = 0;
    int error = records->has_packed ? measure_plain(*records, &bytes) : 0;
    if (error != 0 || bytes == 0) {
        return error;
    }
    size_t times = (size_t) (records->batch.data - records->times.data);
    size_t before = times + records->blanks.size;
    if (buf_try_reserve(&plain, before + bytes) == NULL) {
        return ERR_NO_MEMORY;
    }
    buf_append(&plain, span_make(records->times.data, times));
    buf_append(&plain, records->blanks);
    error = append_plain(*records, &plain);
    buf_release(content);
    *content = plain;
    records->times = span_make(plain.data, times);
    records->blanks = span_make(plain.data + times, before - times);
    records->batch = span_make(plain.data + before, plain.size - before);
    records->has_packed = false;
    return error;
}

int chunk_read(const struct chunk *self, const struct chunk_block *block, struct span stored,
               struct buf *content, struct chunk_records *ret_records)
{
    int error = chunk_read_stored(self, block, stored, content, ret_records);
    return error == 0 ? chunk_unpack(content, ret_records) : error;
}

int chunk_batch_take(struct chunk_batch *rest, uint64_t from, uint64_t end, struct buf *plain,
                     struct chunk_batch *ret_part)
{
    from = max_u64(from, rest->base);
    end = min_u64(end, rest->base + rest->count);
    if (from >= end) {
        *ret_part = *rest;
        return chunk_batch_cut(ret_part, from, end);
    }
    int error = end - from < rest->count ? packed_to_plain(&rest->batch, plain) : 0;
    error = error == 0 ? chunk_batch_cut(rest, from, UINT64_MAX) : error;
    *ret_part = *rest;
    return error == 0 ? chunk_batch_cut(ret_part, from, end) : error;
}

int chunk_batch_cut_any(struct chunk_batch *self, uint64_t from, uint64_t end, struct buf *plain)
{
    struct chunk_batch rest = *self;
    return chunk_batch_take(&rest, from, end, plain, self);
}
