/* parts: see the header. Owns copies of records and of the streams' keys. A part must have all
 * records up to the end of its state. */
#include "logd/ship/parts.h"

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/chunk/key.h"
#include "common/chunk/recent.h"
#include "logd/chunk/task.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/body.h"

enum { PAGE_RECORDS = 65536, PAGE_BYTES = 256 << 10 };

struct item {
    struct list link;
    struct recent_part part;
    uint8_t key[CHUNK_KEY_BYTES];
    struct buf bytes; /* the records, then the state */
    size_t records_bytes;
};

struct parts {
    struct list items;
    size_t count;
    uint64_t bytes;
    struct task task;
    struct buf object;
};

struct parts *parts_new(void)
{
    struct parts *self = MEM_NEW(struct parts);
    list_init(&self->items);
    return self;
}

static void item_free(struct item *item)
{
    OPENSSL_cleanse(item->key, sizeof(item->key));
    buf_release(&item->bytes);
    mem_free(item);
}

void parts_destroy(struct parts **self)
{
    struct list *node;
    if (*self == NULL) {
        return;
    }
    (void) task_end(&(*self)->task); /* nobody needs the object */
    while ((node = list_pop_front(&(*self)->items)) != NULL) {
        item_free(LIST_ENTRY(node, struct item, link));
    }
    buf_release(&(*self)->object);
    MEM_FREE(*self);
}

/* --- copying --- */

static int copy_page(const struct stream_page *page, struct buf *out)
{
    struct span rest = page->batch.bytes;
    for (uint32_t i = 0; i < page->time_count; i++) {
        uint32_t end = i + 1 < page->time_count ? page->times[i + 1].after : page->count;
        uint32_t count = 0;
        struct span batch;
        if (batch_slice(rest, 0, end - page->times[i].after, UINT64_MAX, &batch, &count) != 0) {
            return ERR_CORRUPT;
        }
        recent_put_batch(out, page->times[i].ts_us, count, batch);
        rest = span_make(rest.data + batch.size, rest.size - batch.size);
    }
    return 0;
}

static int copy_records(struct stream *stream, uint64_t offset, struct buf *out)
{
    int error = 0;
    while (error == 0 && offset < stream->next_offset) {
        struct stream_page page;
        uint64_t last = 0;
        error = stream_read(stream, offset, PAGE_RECORDS, PAGE_BYTES, &page, &last);
        if (error == 0) {
            error = out->size + page.batch.bytes.size > PARTS_RECORDS_BYTES ? ERR_TOO_LARGE
                                                                            : copy_page(&page, out);
            offset += page.count;
            stream_page_release(&page);
        }
    }
    return error;
}

static int copy_state(struct stream *stream, struct item *item)
{
    struct snapshot snapshot = {0};
    snapshot_make(&snapshot, stream);
    snapshot_add_unused_groups(&snapshot);
    int error = snapshot.content.size > RECENT_CONTENT_BYTES_MAX / 2
                    ? ERR_TOO_LARGE
                    : recent_state_read(buf_span(&snapshot.content), &item->part.state);
    if (error == 0) {
        buf_append(&item->bytes, buf_span(&snapshot.content));
    }
    snapshot_drop(&snapshot);
    return error;
}

int parts_add(struct parts *self, struct stream *stream, uint64_t series, uint64_t first,
              struct span masters)
{
    struct item *item = MEM_NEW(struct item);
    item->part = (struct recent_part){.stream = stream->id, .series = series};
    int error = chunk_key_unwrap(masters, &stream->shipped.key_id,
                                 span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), item->key);
    error = error == 0 ? copy_records(stream, first, &item->bytes) : error;
    item->records_bytes = item->bytes.size;
    error = error == 0 ? copy_state(stream, item) : error;
    if (error != 0) {
        item_free(item);
        return error;
    }
    item->part.state.first = first;
    list_init(&item->link);
    list_push_back(&self->items, &item->link);
    self->count++;
    self->bytes += item->bytes.size;
    return 0;
}

size_t parts_count(const struct parts *self)
{
    return self->count;
}

uint64_t parts_bytes(const struct parts *self)
{
    return self->bytes;
}

/* --- the object --- */

static int make_object(void *ud)
{
    struct parts *self = ud;
    struct list *node;
    int error = 0;
    while (error == 0 && (node = list_pop_front(&self->items)) != NULL) {
        struct item *item = LIST_ENTRY(node, struct item, link);
        struct span records = span_make(item->bytes.data, item->records_bytes);
        struct span state = span_make(records.data + records.size, item->bytes.size - records.size);
        error = recent_put_part(&self->object, &item->part, item->key, state, records);
        item_free(item);
    }
    recent_put_end(&self->object, self->count);
    return error;
}

static void on_done(void *ud)
{
    loop_wake(ud);
}

int parts_start(struct parts *self, struct loop *loop)
{
    self->task.work = make_object;
    self->task.work_ud = self;
    self->task.done = on_done;
    self->task.done_ud = loop;
    return task_start(&self->task);
}

bool parts_is_done(const struct parts *self)
{
    return task_is_done(&self->task);
}

int parts_take(struct parts *self, struct buf *out)
{
    int error = task_end(&self->task);
    if (error == 0) {
        *out = self->object;
        self->object = (struct buf){0};
    }
    return error;
}
