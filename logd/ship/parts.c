/* parts: see the header. Owns copies of records and of the streams' keys. A part must have all
 * records up to the end of its state. */
#include "logd/ship/parts.h"

#include <openssl/crypto.h>

#include "common/chunk/recent.h"
#include "common/wire/packed_summary.h"
#include "logd/chunk/task.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/body.h"

enum {
    TURN_WORK = 256 << 10, /* copy so many bytes in one turn */
    RUN_WORK = 8 << 10,    /* a read from the disk counts like so many more */
    STATE_WORK = 4 << 10,  /* and so does a stream */
};

struct item {
    struct list link;
    struct recent_part part;
    uint8_t key[CHUNK_KEY_BYTES];
    struct buf bytes; /* the records, then the state */
    size_t records_bytes;
    uint64_t first;
    uint64_t offset; /* the next record to copy */
};

struct parts {
    struct list items;
    struct item *open; /* it is being copied; NULL: none */
    uint64_t work;     /* in this turn */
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

static void drop_open(struct parts *self)
{
    if (self->open != NULL) {
        item_free(self->open);
        self->open = NULL;
    }
}

void parts_destroy(struct parts **self)
{
    if (*self == NULL) {
        return;
    }
    (void) task_end(&(*self)->task); /* nobody needs the object */
    LIST_POP_EACH (struct item, item, &(*self)->items, link) {
        item_free(item);
    }
    drop_open(*self);
    buf_release(&(*self)->object);
    MEM_FREE(*self);
}

/* --- copying --- */

/* Copy the records of a batch from item->offset on, if it has this one. */
static int copy_batch(struct parts *self, struct item *item, const struct stored *stored)
{
    struct chunk_batch rest = {stored->base, stored->count, stored->ts_us, stored->batch.bytes};
    if (item->offset < stored->base || item->offset >= stored->base + stored->count) {
        return 0;
    }
    LOCAL_BUF(plain);
    if (chunk_batch_cut_any(&rest, item->offset, UINT64_MAX, &plain) != 0) {
        return ERR_CORRUPT;
    }
    if (item->bytes.size + batch_plain_bytes(rest.batch) > PARTS_RECORDS_BYTES) {
        return ERR_TOO_LARGE;
    }
    recent_put_batch(&item->bytes, rest.ts_us, rest.count, rest.batch);
    item->offset += rest.count;
    self->work += rest.batch.size;
    return 0;
}

/* Copy one batch from memory, or one run from the disk. */
static int copy_next(struct parts *self, struct item *item, struct stream *stream)
{
    const struct stored *stored = tail_find(&stream->tail, item->offset);
    uint64_t before = item->offset;
    uint64_t last = 0;
    struct cold_run run = {0};
    if (stored != NULL) {
        return copy_batch(self, item, stored);
    }
    int error = stream_is_corrupt(stream, before, &last) ? ERR_CORRUPT
                                                         : stream_read_run(stream, before, &run);
    for (size_t i = 0; error == 0 && i < run.count && item->offset < stream->next_offset; i++) {
        error = copy_batch(self, item, &run.items[i]);
    }
    self->work += RUN_WORK;
    return error == 0 && item->offset == before ? ERR_CORRUPT : error;
}

static int copy_state(struct stream *stream, struct item *item)
{
    struct snapshot snapshot = {0};
    snapshot_make_for_store(&snapshot, stream);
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
    struct item *item = self->open;
    int error = 0;
    if (item == NULL || item->part.series != series || item->offset < first) {
        drop_open(self);
        item = self->open = MEM_NEW(struct item);
        item->part = (struct recent_part){.stream = stream->id, .series = series};
        item->first = item->offset = first;
        error = chunk_key_unwrap(masters, &stream->shipped.key_id,
                                 span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), item->key);
    }
    while (error == 0 && item->offset < stream->next_offset && self->work < TURN_WORK) {
        error = copy_next(self, item, stream);
    }
    if (error == 0 && self->work >= TURN_WORK) {
        self->work = 0;
        return ERR_INCOMPLETE;
    }
    item->records_bytes = item->bytes.size;
    error = error == 0 ? copy_state(stream, item) : error;
    self->work += STATE_WORK + item->bytes.size - item->records_bytes;
    if (error != 0) {
        drop_open(self);
        return error == ERR_INCOMPLETE ? ERR_IO : error;
    }
    item->part.state.first = item->first;
    list_push_back(&self->items, &item->link);
    self->open = NULL;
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
