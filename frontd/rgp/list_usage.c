/* list_usage: see the header. Owns nothing. Clients ask for the sums whenever they connect, so it
 * must decode nothing of a stream but its size. */
#include "frontd/rgp/list_usage.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/peers.h"
#include "frontd/catalog/sorted.h"
#include "frontd/session/auth.h"

enum { PAGE_STREAMS = 4096 };

/* A prepared page is a message with these fields. */
enum { PAGE_WEIGHTS = 1, PAGE_LAST, PAGE_MORE };
/* Each stream has one byte in PAGE_WEIGHTS: its number of replicas, and this bit. */
enum { CLAIMS_MEMORY = 0x80 };

bool list_usage_counts(const struct session *session, const struct catalog_stream *stream)
{
    return !stream->is_mirror && auth_sees(session, stream->name);
}

uint32_t list_usage_replicas(const struct frontd *frontd, const struct catalog_stream *stream)
{
    return (uint32_t) max_u64(1, min_u64(stream->replicas, frontd->peers->machine_count));
}

void list_usage_begin(const struct session *session, struct span after, struct buf *counts,
                      struct buf *page)
{
    struct catalog *catalog = session->frontd->catalog;
    struct catalog_places places = catalog_places(catalog, session->namespace_, after);
    size_t end = min_u64(places.end, places.first + PAGE_STREAMS);
    LOCAL_BUF(question);
    LOCAL_BUF(weights);
    for (size_t at = places.first; at < end; at++) {
        const struct catalog_stream *stream = catalog_stream_at(catalog, at);
        after = stream->name;
        buf_reset(&question); /* logd answers an empty question with an empty item */
        if (list_usage_counts(session, stream)) {
            pb_append_varint(&question, LOG_COUNT__LOG_GROUP, stream->log_group);
            pb_append_varint(&question, LOG_COUNT__OWN, 1);
        }
        pb_append_bytes(counts, LOG_COUNTS__ITEMS, buf_span(&question));
        buf_append_byte(&weights, (uint8_t) (list_usage_replicas(session->frontd, stream) |
                                             (stream->claims_memory ? CLAIMS_MEMORY : 0)));
    }
    pb_append_varint(counts, LOG_COUNTS__UNCONFIRMED, 1); /* so idle streams go on sleeping */
    pb_append_bytes(page, PAGE_WEIGHTS, buf_span(&weights));
    pb_append_bytes(page, PAGE_LAST, after);
    pb_append_varint(page, PAGE_MORE, end < places.end);
}

struct size {
    uint64_t bytes;
    uint64_t next_offset; /* only a leader tells it */
};

/* Take the sizes of the streams that one logd leads. A former leader may not know yet that it was
 * replaced, so the leader with more records counts. */
static void take_sizes(struct span answer, struct size *sizes, size_t count)
{
    struct pb_field item;
    for (size_t i = 0; i < count && pb_next(&answer, &item) == 1; i++) {
        struct size told = {0};
        for (struct pb_field field; pb_next(&item.bytes, &field) == 1;) {
            if (field.number == LIST_ITEM__BYTES) {
                told.bytes = field.value;
            } else if (field.number == LIST_ITEM__NEXT_OFFSET) {
                told.next_offset = field.value;
            }
        }
        sizes[i] = told.next_offset > sizes[i].next_offset ? told : sizes[i];
    }
}

void list_usage_join(struct span page, struct span answers, struct buf *out)
{
    struct pb_field fields[PAGE_MORE + 1] = {0};
    for (struct pb_field field; pb_next(&page, &field) == 1;) {
        fields[field.number] = field;
    }
    struct span weights = fields[PAGE_WEIGHTS].bytes;
    struct size *sizes = MEM_NEW_ARRAY(weights.size + 1, struct size);
    for (struct pb_field answer; pb_next(&answers, &answer) == 1;) {
        take_sizes(answer.bytes, sizes, weights.size);
    }
    uint64_t sums[2] = {0};
    for (size_t i = 0; i < weights.size; i++) {
        sizes[i].bytes *= weights.data[i] % CLAIMS_MEMORY;
        sums[weights.data[i] / CLAIMS_MEMORY] += sizes[i].bytes;
    }
    for (size_t i = 0; i < 2; i++) {
        VIEW_WRITE(
            out, list_ok,
            WITH_MESSAGE(items, list_item, .name = fields[PAGE_LAST].bytes, WITH(bytes, sums[i])));
    }
    for (size_t i = 0; i < weights.size; i++) {
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        pb_append_varint(out, LIST_ITEM__BYTES, sizes[i].bytes);
        pb_end(out, item);
    }
    mem_free(sizes);
    VIEW_WRITE(out, list_ok, .more = fields[PAGE_MORE].value != 0);
}
