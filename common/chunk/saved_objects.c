/* saved_objects: see the header. Owns the list of a stream's objects, and its key.
 *
 * Each leader uploads under a *mark* of its own. The stream's state says which mark is valid from
 * which offset on. Objects with another mark are ignored at these offsets.
 *
 * Objects with the same mark may overlap: a joined or rewritten object lies beside its originals
 * for a day, and a damaged object beside its replacement. Of those that have the wanted offset, the
 * object that ends first wins, if its head can be read. Otherwise the next one is tried. An object
 * that the store does not give now wins only if no other one can be read.
 *
 * An example: a mark has A with the offsets 1-100, B with 101-200, and C with 1-200. Offset 50 is
 * read from A, and 150 from B. If A is damaged, C gives the piece 50-200. If the store refuses A
 * and C is damaged, the piece is 50-100 of A, with the state SAVED_UNAVAILABLE. */
#include "common/chunk/saved_objects.h"

#include <stdlib.h>

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/chunk/key.h"
#include "common/chunk/writer.h"
#include "common/packed/packed.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"

enum {
    LISTS_AGAIN_MAX = 3,
    COPIED_BYTES = 4 << 20,       /* of the newest records, if they have message IDs */
    COPIED_BLOCK_BYTES = 1 << 20, /* a larger one might be refused */
};

struct listed {
    struct chunk_object object;
    uint64_t lowest; /* first offset of this one and the following ones with its mark */
    uint64_t bytes;  /* before compression; 0 if it was joined from others that are still there */
};

struct saved_objects {
    struct saved_reader reader;
    const struct saved_uploads *uploads;
    uint8_t key[CHUNK_KEY_BYTES];
    struct hash64 *marks; /* those of the stream */
    struct buf list;      /* of struct listed, in the order of mark and last offset */
    struct listed *items;
    size_t count;
    struct chunk_object unmarked; /* the last one that is newer than the state; mark 0: none */
    bool has_missed;              /* a listed object could not be opened */
    unsigned lists_again;
};

/* --- the state --- */

int saved_uploads_read(struct saved_uploads *self, struct span content, const char *head)
{
    struct state_content_view whole = state_content_view(content);
    struct stream_state_view state = stream_state_view(whole.stream);
    struct entry_config_view config = entry_config_view(state.config);
    struct shipped_view shipped = shipped_view(state.shipped);
    uint64_t first = max_u64(state.first_offset, 1);
    *self = (struct saved_uploads){
        .first_offset = first,
        .end = max_u64(shipped.end, first),
        .next_offset = state.next_offset,
        .last_ts_us = state.last_ts_us,
        .saved_us =
            whole.has_saved_us ? whole.saved_us : strtoull(strrchr(head, '/') + 1, NULL, 16),
        .is_repaired = config.repairs != 0,
        .has_ids = state.has_ids_forgotten,
        .marks = MEM_NEW_ARRAY((size_t) shipped.marks.count + 1, struct saved_mark)};
    (void) uuid_from_bytes(config.stream_id, &self->stream); /* else it stays nil */
    for (struct span item; view_next_bytes(&shipped.marks, &item);) {
        struct shipped_mark_view mark;
        struct uuid id;
        if (shipped_mark_view_read(item, &mark) != 0 || uuid_from_bytes(mark.stream_id, &id) != 0) {
            return ERR_BAD_FORMAT;
        }
        self->marks[self->mark_count++] = (struct saved_mark){mark.from, mark.mark, id};
    }
    return 0;
}

void saved_uploads_release(struct saved_uploads *self)
{
    mem_free(self->marks);
    *self = (struct saved_uploads){0};
}

/* --- the list --- */

/* Is this object newer than the state, which lacks its mark? The next state had it, but is lost, or
 * was never stored. The object must end with the state's last record, or with one that came after
 * the state: others may be of a history that the stream has given up. */
static bool is_after_state(const struct saved_uploads *uploads, const struct chunk_object *object)
{
    uint64_t end = max_u64(uploads->end, uploads->next_offset);
    return uuid_equal(&object->stream, &uploads->stream) &&
           (object->last + 1 == end
                ? object->last_ts_us == uploads->last_ts_us
                : object->last >= end && object->last_ts_us > uploads->saved_us);
}

static bool add_name(void *ud, const char *name)
{
    struct saved_objects *self = ud;
    struct listed item = {0};
    if (chunk_object_parse(span_of(name), &item.object) != 0 || item.object.mark == 0) {
        return true;
    }
    if (hash64_get(self->marks, item.object.mark) != NULL) {
        buf_append(&self->list, span_make(&item, sizeof(item)));
    } else if (is_after_state(self->uploads, &item.object)) {
        self->unmarked = item.object;
    }
    return true;
}

static int order(const struct chunk_object *object, uint64_t mark, uint64_t last)
{
    return object->mark != mark ? (object->mark > mark) - (object->mark < mark)
                                : (object->last > last) - (object->last < last);
}

static int compare(const void *a, const void *b)
{
    const struct chunk_object *other = &((const struct listed *) b)->object;
    return order(&((const struct listed *) a)->object, other->mark, other->last);
}

/* Sort the list, and compute `bytes` and `lowest` of its items. */
static void sort(struct saved_objects *self)
{
    self->items = (struct listed *) (void *) self->list.data;
    self->count = self->list.size / sizeof(struct listed);
    sort_items(self->items, self->count, sizeof(struct listed), compare);
    uint64_t before = 0; /* the next lower last offset with this mark */
    for (size_t i = 0; i < self->count; i++) {
        struct listed *item = &self->items[i];
        if (i != 0 && compare(&item[-1], item) != 0) {
            before = item[-1].object.mark == item->object.mark ? item[-1].object.last : 0;
        }
        item->bytes = item->object.first > before ? item->object.raw_bytes : 0;
    }
    for (size_t i = self->count; i-- > 0;) {
        struct listed *item = &self->items[i];
        bool has_next = i + 1 < self->count && item[1].object.mark == item->object.mark;
        item->lowest =
            has_next && item[1].lowest < item->object.first ? item[1].lowest : item->object.first;
    }
}

/* Extend uploads->end over objects of the last mark that were stored after the state. In a repaired
 * stream, such objects may be of a history that was given up, so is_after_state decides. */
static void add_newer(const struct saved_objects *self, struct saved_uploads *uploads)
{
    const struct saved_mark *mark = &uploads->marks[uploads->mark_count - 1];
    bool is_own = uuid_equal(&mark->stream, &uploads->stream);
    for (size_t i = 0; is_own && i < self->count; i++) {
        const struct chunk_object *object = &self->items[i].object;
        if (object->mark == mark->mark && object->last >= uploads->end &&
            (!uploads->is_repaired || is_after_state(uploads, object))) {
            uploads->end = object->last + 1;
        }
    }
}

/* List the folders of all marks, and the stream's own. */
static int list_folders(struct saved_objects *self)
{
    const struct saved_uploads *uploads = self->uploads;
    struct hash *folders = hash_new();
    int result = 0;
    buf_reset(&self->list);
    for (size_t i = 0; i < uploads->mark_count; i++) {
        (void) hash64_put(self->marks, uploads->marks[i].mark, self); /* a mark may come again */
    }
    for (size_t i = 0; result == 0 && uploads->saved_us != 0 && i <= uploads->mark_count; i++) {
        const struct uuid *id =
            i < uploads->mark_count ? &uploads->marks[i].stream : &uploads->stream;
        char folder[CHUNK_OBJECT_NAME_BYTES];
        char after[CHUNK_OBJECT_NAME_BYTES];
        chunk_object_folder(id, folder);
        chunk_object_before(id, uploads->first_offset, after);
        if (hash_put(folders, uuid_span(id), self) == NULL) {
            result = self->reader.list(self->reader.ud, folder, after, add_name, self);
        }
    }
    hash_destroy(&folders);
    sort(self);
    return result;
}

static int list_all(struct saved_objects *self, struct saved_uploads *uploads)
{
    int result = list_folders(self);
    if (result == 0 && uploads->mark_count != 0) {
        add_newer(self, uploads);
    }
    return result;
}

int saved_objects_open(struct saved_reader reader, struct saved_uploads *uploads,
                       struct saved_objects **ret_objects)
{
    struct saved_objects *self = MEM_NEW(struct saved_objects);
    *self = (struct saved_objects){.reader = reader, .uploads = uploads, .marks = hash64_new()};
    *ret_objects = self;
    int result = list_all(self, uploads);
    if (result == 0 && self->unmarked.mark != 0 && self->unmarked.last >= uploads->end) {
        uploads->marks =
            mem_resize(uploads->marks, uploads->mark_count + 1, sizeof(*uploads->marks));
        uploads->marks[uploads->mark_count++] =
            (struct saved_mark){uploads->end, self->unmarked.mark, uploads->stream};
        result = list_all(self, uploads);
    }
    return result;
}

void saved_objects_unlock(struct saved_objects *self, struct span masters,
                          const struct uuid *key_id, const uint8_t *wrapped)
{
    (void) chunk_key_unwrap(masters, key_id, span_make(wrapped, CHUNK_WRAPPED_BYTES),
                            self->key); /* it has opened the state, if there is one */
}

void saved_objects_close(struct saved_objects **self)
{
    if (*self == NULL) {
        return;
    }
    OPENSSL_cleanse((*self)->key, sizeof((*self)->key));
    hash64_destroy(&(*self)->marks);
    buf_release(&(*self)->list);
    MEM_FREE(*self);
}

/* --- one object --- */

void saved_piece_close(struct saved_piece *self)
{
    chunk_close(&self->chunk);
    mem_free(self->problem);
    *self = (struct saved_piece){0};
}

/* Read the head of the piece's object, and set the piece's state. An object that is damaged or cut
 * off counts as missing. */
static int open_object(const struct saved_objects *self, struct saved_piece *piece)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_BUF(head);
    size_t size = 0;
    chunk_object_name(&piece->object, name);
    int result =
        self->reader.read(self->reader.ud, name, 0, CHUNK_HEADER_BYTES, &head, &piece->problem);
    if (result == 0 && piece->problem == NULL && chunk_heads_bytes(buf_span(&head), &size) == 0) {
        result = self->reader.read(self->reader.ud, name, 0, size, &head, &piece->problem);
        if (result == 0 && piece->problem == NULL) {
            (void) chunk_open(&piece->chunk, buf_span(&head), self->key); /* or it stays closed */
        }
    }
    if (piece->chunk.first != piece->object.first || piece->chunk.last != piece->object.last) {
        chunk_close(&piece->chunk); /* it has the content of another object */
    }
    uint64_t end = (uint64_t) piece->chunk.data + piece->chunk.bytes;
    if (piece->chunk.blocks != 0 && head.size < end) {
        buf_reset(&head);
        result = self->reader.read(self->reader.ud, name, end - 1, 1, &head, &piece->problem);
        if (head.size == 0) {
            chunk_close(&piece->chunk);
        }
    }
    if (piece->chunk.blocks != 0) {
        piece->state = SAVED_OPEN;
    } else if (piece->problem != NULL) {
        piece->state = SAVED_UNAVAILABLE;
    }
    return result;
}

/* The index of the first object with this mark that ends at this offset, or after it. */
static size_t index_of(const struct saved_objects *self, uint64_t mark, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, order(&self->items[at].object, mark, offset) < 0);
    return at;
}

/* Find the object with this mark that wins at `offset` (see the top of the file). If there is none,
 * *ret_piece stays closed, and *ret_next is the offset at which the mark's next object begins. */
static int find_marked(struct saved_objects *self, const struct saved_mark *mark, uint64_t offset,
                       struct saved_piece *ret_piece, uint64_t *ret_next)
{
    INVARIANT(ret_piece->state == SAVED_MISSING && offset >= mark->from);
    int result = 0;
    *ret_next = UINT64_MAX;
    for (size_t i = index_of(self, mark->mark, offset);
         result == 0 && ret_piece->state != SAVED_OPEN && i < self->count &&
         self->items[i].object.mark == mark->mark;
         i++) {
        const struct listed *item = &self->items[i];
        struct saved_piece piece = {
            .object = item->object, .from = offset, .end = item->object.last + 1};
        if (item->lowest > offset) {
            *ret_next = item->lowest < *ret_next ? item->lowest : *ret_next;
            break;
        }
        if (item->object.first > offset) {
            *ret_next = item->object.first < *ret_next ? item->object.first : *ret_next;
            continue;
        }
        result = open_object(self, &piece);
        if (piece.state == SAVED_OPEN ||
            (piece.state == SAVED_UNAVAILABLE && ret_piece->state == SAVED_MISSING)) {
            saved_piece_close(ret_piece);
            *ret_piece = piece;
        } else {
            self->has_missed = true;
            saved_piece_close(&piece);
        }
    }
    return result;
}

/* The index of the last mark that begins at this offset or before it; 0 if there is none. */
static size_t mark_of(const struct saved_uploads *uploads, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, uploads->mark_count, uploads->marks[at].from <= offset);
    return at != 0 ? at - 1 : 0;
}

/* Like saved_find, with the objects that are listed now. */
static int find_listed(struct saved_objects *self, uint64_t offset, struct saved_piece *ret_piece)
{
    const struct saved_uploads *uploads = self->uploads;
    *ret_piece = (struct saved_piece){0};
    for (size_t i = mark_of(uploads, offset); i < uploads->mark_count; i++) {
        const struct saved_mark *mark = &uploads->marks[i];
        uint64_t end = i + 1 == uploads->mark_count ? uploads->end : mark[1].from;
        uint64_t next = 0;
        for (uint64_t at = offset > mark->from ? offset : mark->from; at < end; at = next) {
            int result = find_marked(self, mark, at, ret_piece, &next);
            if (result != 0) {
                saved_piece_close(ret_piece);
                return result;
            }
            if (ret_piece->state != SAVED_MISSING) {
                ret_piece->end = min_u64(ret_piece->end, end);
                INVARIANT(offset <= ret_piece->from && ret_piece->from < ret_piece->end);
                return 0;
            }
            INVARIANT(next > at);
        }
    }
    return 0;
}

/* A cluster that still runs may have replaced an object since the list was made. */
int saved_find(struct saved_objects *self, uint64_t offset, struct saved_piece *ret_piece)
{
    self->has_missed = false;
    int result = find_listed(self, offset, ret_piece);
    bool has_gap = ret_piece->from != offset;
    if (result != 0 || !has_gap || !self->has_missed || self->lists_again++ >= LISTS_AGAIN_MAX) {
        return result;
    }
    saved_piece_close(ret_piece);
    result = list_folders(self);
    return result == 0 ? find_listed(self, offset, ret_piece) : result;
}

struct saved_piece saved_gap(const struct saved_uploads *uploads, uint64_t first, uint64_t end)
{
    INVARIANT(uploads->mark_count != 0);
    size_t at = mark_of(uploads, first);
    const struct saved_mark *mark = &uploads->marks[at];
    end = at + 1 < uploads->mark_count ? min_u64(end, mark[1].from) : end;
    struct chunk_object object = {
        .stream = mark->stream, .first = first, .last = end - 1, .mark = max_u64(mark->mark, 1)};
    return (struct saved_piece){
        .object = object, .from = first, .end = end, .state = SAVED_MISSING};
}

int saved_piece_head(const struct saved_piece *self, const struct uuid *id, struct buf *out)
{
    return self->state != SAVED_OPEN ? chunk_guess_head(&self->object, id, self->end, out)
                                     : chunk_copy_head(&self->chunk, id, self->end, out);
}

/* --- the newest records --- */

void saved_batches_add(struct saved_batches *self, const struct chunk_batch *batch)
{
    MEM_GROW(self->items, self->count, self->capacity, 4);
    struct saved_batch *own = &self->items[self->count++];
    *own = (struct saved_batch){batch->base, batch->count, batch->ts_us, {0}};
    buf_append(&own->records, batch->batch);
}

struct chunk_batch saved_batches_at(const struct saved_batches *self, size_t index)
{
    const struct saved_batch *own = &self->items[index];
    return (struct chunk_batch){own->base, own->count, own->ts_us, buf_span(&own->records)};
}

void saved_batches_release(struct saved_batches *self)
{
    for (size_t i = 0; i < self->count; i++) {
        buf_release(&self->items[i].records);
    }
    mem_free(self->items);
    *self = (struct saved_batches){0};
}

/* The bytes of the objects from this offset on, before compression; at least COPIED_BYTES of them.
 * An object and the one that replaces it are both there for a day. Only one counts. */
static uint64_t bytes_from(const struct saved_objects *self, uint64_t offset)
{
    const struct saved_uploads *uploads = self->uploads;
    uint64_t bytes = 0;
    for (size_t i = mark_of(uploads, offset); i < uploads->mark_count && bytes <= COPIED_BYTES;
         i++) {
        const struct saved_mark *mark = &uploads->marks[i];
        size_t after =
            index_of(self, mark->mark, i + 1 < uploads->mark_count ? mark[1].from : uploads->end);
        for (size_t at = index_of(self, mark->mark, max_u64(offset, mark->from));
             at < after && bytes <= COPIED_BYTES; at++) {
            bytes += self->items[at].bytes;
        }
    }
    return bytes;
}

/* Find the first block to copy: of the last COPIED_BYTES if the stream remembers message IDs, else
 * the last one. Returns false if the object has none of these. */
static bool find_copied(const struct saved_objects *self, const struct saved_piece *piece,
                        uint64_t from, struct chunk_block *ret_block)
{
    const struct chunk *chunk = &piece->chunk;
    bool has_end = chunk->last + 1 == self->uploads->end;
    uint64_t left = self->uploads->has_ids ? bytes_from(self, piece->end) + piece->object.raw_bytes
                                           : UINT64_MAX;
    *ret_block = (struct chunk_block){0};
    while (chunk_block_next(chunk, ret_block) && ret_block->first < piece->end) {
        if (ret_block->first + ret_block->records > from &&
            (left <= COPIED_BYTES || (has_end && ret_block->number == chunk->blocks))) {
            return true;
        }
        left -= min_u64(left, ret_block->raw_bytes);
    }
    return false;
}

/* Append so many of the object's bytes from this block on, as far as the store gives them. */
static int read_blocks(const struct saved_objects *self, const struct saved_piece *piece,
                       const struct chunk_block *block, size_t size, struct buf *out)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    char *problem = NULL;
    chunk_object_name(&piece->object, name);
    int result = self->reader.read(self->reader.ud, name, block->position, size, out, &problem);
    mem_free(problem);
    return result;
}

/* The block begins at `at` in `stored`. Returns false if it is cut off or damaged. */
static bool open_block(const struct chunk *chunk, const struct chunk_block *block,
                       const struct buf *stored, size_t at, struct buf *content,
                       struct chunk_records *ret_records)
{
    return stored->size >= at + block->bytes &&
           chunk_read_stored(chunk, block, span_make(stored->data + at, block->bytes), content,
                             ret_records) == 0;
}

int saved_block_read(struct saved_objects *self, uint64_t offset, struct saved_batches *out)
{
    struct saved_piece piece;
    struct chunk_block block;
    struct chunk_records records;
    LOCAL_BUF(stored);
    LOCAL_BUF(content);
    int result = saved_find(self, offset, &piece);
    bool is_found = piece.state == SAVED_OPEN && piece.from == offset &&
                    chunk_find_offset(&piece.chunk, offset, &block);
    result = is_found ? read_blocks(self, &piece, &block, block.bytes, &stored) : result;
    bool is_open =
        is_found && result == 0 && open_block(&piece.chunk, &block, &stored, 0, &content, &records);
    for (struct chunk_batch batch; is_open && chunk_batch_next(&records, &batch) == 1;) {
        saved_batches_add(out, &batch);
    }
    saved_piece_close(&piece);
    return result;
}

/* May the batch be copied into the stream's log? Not if it has a large record, which a packed batch
 * can hide in a small block. Nor if it is a blank for a kept record: that comes from a removal
 * which a repair has given up. */
static bool may_copy(const struct chunk_batch *batch, const struct offset_set *removed)
{
    struct batch_record record = {0};
    struct span rest = batch->batch;
    LOCAL_BUF(plain);
    if (rest.size == 0) {
        return offset_set_skip(removed, batch->base) >= batch->base + batch->count;
    }
    int error = packed_to_plain(&rest, &plain);
    while (error == 0 && record.raw.size <= COPIED_BLOCK_BYTES && batch_next(&rest, &record) == 1) {
    }
    return error == 0 && record.raw.size <= COPIED_BLOCK_BYTES;
}

static void subtract(struct chunk_sum *sum, const struct chunk_batch *batch)
{
    sum->size -= min_u64(sum->size, batch_measure(batch->batch).size);
    sum->records -= min_u64(sum->records, batch->batch.size != 0 ? batch->count : 0);
}

int saved_copy_read(const struct saved_objects *self, struct saved_piece *piece, uint64_t from,
                    const struct offset_set *removed, struct saved_copy *ret_copy)
{
    struct chunk *chunk = &piece->chunk;
    struct chunk_block block;
    *ret_copy = (struct saved_copy){0};
    if (piece->state != SAVED_OPEN || from >= piece->end) {
        return 0;
    }
    bool copies = find_copied(self, piece, from, &block);
    if (!copies && !chunk_find_offset(chunk, piece->end, &block)) {
        return 0;
    }
    LOCAL_BUF(stored);
    uint32_t begin = block.position;
    uint64_t next = copies ? max_u64(from, block.first) : piece->end;
    int result =
        read_blocks(self, piece, &block, (size_t) chunk->data + chunk->bytes - begin, &stored);
    ret_copy->before = *piece;
    ret_copy->before.end = block.first;
    ret_copy->before.object.last_ts_us = block.ts_us;
    do {
        LOCAL_BUF(content);
        LOCAL_BUF(plain);
        struct chunk_records records;
        if (result != 0 ||
            !open_block(chunk, &block, &stored, block.position - begin, &content, &records)) {
            next = max_u64(next, block.first);
            ret_copy->unreadable = next < piece->end ? next : 0;
            return result;
        }
        for (struct chunk_batch batch; chunk_batch_next(&records, &batch) == 1;) {
            subtract(&ret_copy->before.chunk.sum, &batch);
            if (batch.base >= piece->end) {
                subtract(&chunk->sum, &batch);
            } else if (block.raw_bytes <= COPIED_BLOCK_BYTES && batch.base <= next &&
                       chunk_batch_cut_any(&batch, next, piece->end, &plain) == 0 &&
                       batch.count != 0 && batch.batch.size <= COPIED_BLOCK_BYTES &&
                       may_copy(&batch, removed)) {
                saved_batches_add(&ret_copy->batches, &batch);
                next += batch.count;
            }
        }
    } while (chunk_block_next(chunk, &block));
    return 0;
}
