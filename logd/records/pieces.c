/* pieces: see the header. Owns the compressed bytes. Must never hold the only copy of a record. */
#include "logd/records/pieces.h"

#include <lz4.h>

#include "common/base/buf.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/batch.h"

enum { PLAIN_BYTES_MAX = 32 << 10 };

struct piece {
    struct list link;
    uint64_t base;
    uint32_t count;
    size_t plain_bytes;
    struct payload *compressed;
};

void pieces_init(struct pieces *self)
{
    list_init(&self->all);
    self->bytes = 0;
}

void pieces_release(struct pieces *self)
{
    pieces_trim(self, UINT64_MAX, 0);
    INVARIANT(list_is_empty(&self->all));
}

/* Returns NULL if there is no memory. */
static struct payload *compress_records(struct span records, struct buf *room)
{
    int size = LZ4_compressBound((int) records.size);
    char *to = (char *) buf_try_reserve(room, (size_t) size);
    if (to == NULL) {
        return NULL;
    }
    size = LZ4_compress_default((const char *) records.data, to, (int) records.size, size);
    INVARIANT(size > 0);
    return payload_copy(span_make(to, (size_t) size));
}

void pieces_cut(struct pieces *self, const struct stored *plain)
{
    INVARIANT(self->bytes == 0);
    LOCAL_BUF(room);
    uint64_t offset = plain->base;
    struct span rest = plain->batch.bytes;
    struct span records;
    uint32_t count;
    while (batch_slice(rest, 0, UINT32_MAX, PLAIN_BYTES_MAX, &records, &count) == 0) {
        struct payload *compressed = compress_records(records, &room);
        if (compressed == NULL) {
            return;
        }
        struct piece *piece = MEM_NEW(struct piece);
        *piece = (struct piece){
            .base = offset, .count = count, .plain_bytes = records.size, .compressed = compressed};
        list_push_back(&self->all, &piece->link);
        self->bytes += payload_size(compressed);
        rest = span_after(rest, records.size);
        offset += count;
    }
}

void pieces_trim(struct pieces *self, uint64_t offset, uint64_t bytes_max)
{
    uint64_t sum = 0;
    LIST_EACH (struct piece, piece, &self->all, link) {
        bool is_passed = piece->base + piece->count <= offset;
        sum += is_passed ? 0 : payload_size(piece->compressed);
        if (is_passed || (piece->base > offset && sum > bytes_max)) {
            self->bytes -= payload_size(piece->compressed);
            list_remove(&piece->link);
            payload_unref(&piece->compressed);
            mem_free(piece);
        }
    }
}

bool pieces_load(struct pieces *self, uint64_t offset, uint32_t records, uint64_t bytes,
                 struct stored *plain)
{
    const struct piece *first = NULL;
    size_t size = 0;
    uint32_t count = 0;
    LIST_EACH (struct piece, piece, &self->all, link) {
        first = offset - piece->base < piece->count ? piece : first;
        if (first != NULL) {
            size += piece->plain_bytes;
            count += piece->count;
            if (first->base + count >= offset + records || size - first->plain_bytes >= bytes) {
                break;
            }
        }
    }
    struct payload *to = first != NULL ? payload_new(size) : NULL;
    if (to == NULL) {
        return false;
    }
    struct list *node = first->link.previous;
    for (size_t at = 0; at < size;) {
        node = node->next;
        const struct piece *piece = LIST_ENTRY(node, struct piece, link);
        struct span from = payload_span(piece->compressed);
        int got = LZ4_decompress_safe((const char *) from.data, (char *) payload_data(to) + at,
                                      (int) from.size, (int) piece->plain_bytes);
        INVARIANT(got == (int) piece->plain_bytes);
        at += piece->plain_bytes;
    }
    *plain = (struct stored){first->base, count, plain->ts_us, {to, payload_span(to)}};
    return true;
}
