/* saved_objects: see the header. Owns the list of a stream's objects, and its key. Objects with the
 * same mark may overlap, and a damaged one may be beside the one that replaces it. */
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_objects.h"

#include <stdlib.h>

#include <openssl/crypto.h>

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/chunk/key.h"

enum { LISTS_AGAIN_MAX = 3 };

struct listed {
    struct chunk_object object;
    uint64_t lowest; /* first offset of this one and the following ones with its mark */
    uint64_t bytes;  /* before compression; 0 if it was joined from others that are still there */
};

struct lost_objects {
    struct ctl *ctl;
    const struct lost_stream *stream;
    uint8_t key[CHUNK_KEY_BYTES];
    struct hash64 *marks; /* those of the stream */
    struct buf list;      /* of struct listed, in the order of mark and last offset */
    struct listed *items;
    size_t count;
    struct chunk_object unmarked; /* the last one that is newer than the state; mark 0: none */
    bool has_missed;              /* a listed object could not be opened */
    unsigned lists_again;
};

/* --- the list --- */

/* Is this object newer than the state, which lacks its mark? The next state had it, but is lost, or
 * was never stored. The object must end with the state's last record, or with one that came after
 * the state: others may be of a history that the stream has given up. */
static bool is_after_state(const struct lost_stream *stream, const struct chunk_object *object)
{
    uint64_t end = stream->backup.next_offset + stream->missing;
    return uuid_equal(&object->stream, &stream->backup.stream_id) &&
           (object->last + 1 == end ? object->last_ts_us == stream->last_ts_us
                                    : object->last >= end && object->last_ts_us > stream->time_us);
}

static bool add_name(void *ud, const char *name)
{
    struct lost_objects *self = ud;
    struct listed item = {0};
    if (chunk_object_parse(span_of(name), &item.object) != 0 || item.object.mark == 0) {
        return true;
    }
    if (hash64_get(self->marks, item.object.mark) != NULL) {
        buf_append(&self->list, span_make(&item, sizeof(item)));
    } else if (is_after_state(self->stream, &item.object)) {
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

static void sort(struct lost_objects *self)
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

static void add_newer(const struct lost_objects *self, struct lost_stream *stream)
{
    const struct lost_mark *mark = &stream->marks[stream->mark_count - 1];
    uint64_t *next = &stream->backup.next_offset;
    uint64_t end = *next + stream->missing;
    bool is_own = uuid_equal(&mark->stream, &stream->backup.stream_id);
    for (size_t i = 0; is_own && i < self->count; i++) {
        const struct chunk_object *object = &self->items[i].object;
        *next = object->mark == mark->mark && object->last >= *next ? object->last + 1 : *next;
    }
    stream->missing = end > *next ? end - *next : 0;
}

/* List the folders of all marks, and the stream's own. */
static int list_folders(struct lost_objects *self)
{
    const struct lost_stream *stream = self->stream;
    struct hash *folders = hash_new();
    int result = 0;
    buf_reset(&self->list);
    for (size_t i = 0; i < stream->mark_count; i++) {
        (void) hash64_put(self->marks, stream->marks[i].mark, self); /* a mark may come again */
    }
    for (size_t i = 0; result == 0 && stream->time_us != 0 && i <= stream->mark_count; i++) {
        const struct uuid *id =
            i < stream->mark_count ? &stream->marks[i].stream : &stream->backup.stream_id;
        char folder[CHUNK_OBJECT_NAME_BYTES];
        char after[CHUNK_OBJECT_NAME_BYTES];
        chunk_object_folder(id, folder);
        chunk_object_before(id, stream->backup.first_offset, after);
        if (hash_put(folders, uuid_span(id), self) == NULL) {
            result = lost_walk(self->ctl, folder, after, add_name, self);
        }
    }
    hash_destroy(&folders);
    sort(self);
    return result;
}

static int list_all(struct lost_objects *self, struct lost_stream *stream)
{
    int result = list_folders(self);
    if (stream->mark_count != 0) {
        add_newer(self, stream);
    }
    return result;
}

int lost_objects_open(struct ctl *ctl, struct span masters, struct lost_stream *stream,
                      struct lost_objects **ret_objects)
{
    struct lost_objects *self = MEM_NEW(struct lost_objects);
    *self = (struct lost_objects){.ctl = ctl, .stream = stream, .marks = hash64_new()};
    *ret_objects = self;
    int result = list_all(self, stream);
    if (result == 0 && self->unmarked.mark != 0 &&
        self->unmarked.last >= stream->backup.next_offset) {
        stream->marks = mem_resize(stream->marks, stream->mark_count + 1, sizeof(*stream->marks));
        stream->marks[stream->mark_count++] = (struct lost_mark){
            stream->backup.next_offset, self->unmarked.mark, stream->backup.stream_id};
        result = list_all(self, stream);
    }
    if (stream->mark_count != 0) {
        (void) chunk_key_unwrap(masters, &stream->key_id,
                                span_make(stream->wrapped_key, sizeof(stream->wrapped_key)),
                                self->key); /* it has opened the state */
    }
    return result;
}

void lost_objects_close(struct lost_objects **self)
{
    OPENSSL_cleanse((*self)->key, sizeof((*self)->key));
    hash64_destroy(&(*self)->marks);
    buf_release(&(*self)->list);
    MEM_FREE(*self);
}

uint64_t lost_objects_bytes(const struct lost_objects *self, uint64_t offset)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < self->count; i++) {
        bytes += self->items[i].object.last >= offset ? self->items[i].bytes : 0;
    }
    return bytes;
}

/* --- one object --- */

void lost_close(struct lost_piece *self)
{
    chunk_close(&self->chunk);
    mem_free(self->problem);
    *self = (struct lost_piece){0};
}

/* The piece stays closed if the object is damaged, cut off or missing, and gets a problem if the
 * store does not give it now. */
static int open_object(const struct lost_objects *self, struct lost_piece *piece)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_BUF(head);
    size_t size = 0;
    chunk_object_name(&piece->object, name);
    int result = lost_read(self->ctl, name, 0, CHUNK_HEADER_BYTES, &head, &piece->problem);
    if (result == 0 && piece->problem == NULL && chunk_heads_bytes(buf_span(&head), &size) == 0) {
        result = lost_read(self->ctl, name, 0, size, &head, &piece->problem);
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
        result = lost_read(self->ctl, name, end - 1, 1, &head, &piece->problem);
        if (head.size == 0) {
            chunk_close(&piece->chunk);
        }
    }
    return result;
}

/* The index of the first object with this mark that ends at this offset, or after it. */
static size_t index_of(const struct lost_objects *self, uint64_t mark, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, order(&self->items[at].object, mark, offset) < 0);
    return at;
}

uint64_t lost_objects_bytes_within(const struct lost_objects *self, uint64_t mark, uint64_t first,
                                   uint64_t end)
{
    uint64_t bytes = 0;
    size_t after = index_of(self, mark, end);
    for (size_t i = index_of(self, mark, first); i < after; i++) {
        bytes += self->items[i].bytes;
    }
    return bytes;
}

/* Look among the objects with this mark for one with this record. One that the store does not give
 * now is only found if no other one has it. If there is none, *ret_next is where the next one
 * begins. */
static int find_marked(struct lost_objects *self, const struct lost_mark *mark, uint64_t offset,
                       struct lost_piece *ret_piece, uint64_t *ret_next)
{
    int result = 0;
    *ret_next = UINT64_MAX;
    for (size_t i = index_of(self, mark->mark, offset);
         result == 0 && ret_piece->chunk.blocks == 0 && i < self->count &&
         self->items[i].object.mark == mark->mark;
         i++) {
        const struct listed *item = &self->items[i];
        struct lost_piece piece = {.mark = mark, .object = item->object};
        if (item->lowest > offset) {
            *ret_next = item->lowest < *ret_next ? item->lowest : *ret_next;
            break;
        }
        if (item->object.first > offset) {
            *ret_next = item->object.first < *ret_next ? item->object.first : *ret_next;
            continue;
        }
        result = open_object(self, &piece);
        if (piece.chunk.blocks != 0 || (piece.problem != NULL && ret_piece->mark == NULL)) {
            lost_close(ret_piece);
            *ret_piece = piece;
        } else {
            self->has_missed = true;
            lost_close(&piece);
        }
    }
    return result;
}

/* The index of the last mark that begins at this offset or before it; 0 if there is none. */
static size_t mark_of(const struct lost_stream *stream, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, stream->mark_count, stream->marks[at].from <= offset);
    return at != 0 ? at - 1 : 0;
}

static int find_listed(struct lost_objects *self, uint64_t *offset, struct lost_piece *ret_piece)
{
    const struct lost_stream *stream = self->stream;
    *ret_piece = (struct lost_piece){0};
    for (size_t i = mark_of(stream, *offset); i < stream->mark_count; i++) {
        const struct lost_mark *mark = &stream->marks[i];
        uint64_t end = i + 1 == stream->mark_count ? stream->backup.next_offset : mark[1].from;
        uint64_t next = 0;
        for (uint64_t at = *offset > mark->from ? *offset : mark->from; at < end; at = next) {
            int result = find_marked(self, mark, at, ret_piece, &next);
            if (result != 0) {
                lost_close(ret_piece);
                return result;
            }
            if (ret_piece->mark != NULL) {
                *offset = at;
                return 0;
            }
        }
    }
    return 0;
}

/* A cluster that still runs may have replaced an object since the list was made. */
int lost_find(struct lost_objects *self, uint64_t *offset, struct lost_piece *ret_piece)
{
    uint64_t wanted = *offset;
    self->has_missed = false;
    int result = find_listed(self, offset, ret_piece);
    bool has_gap = ret_piece->mark == NULL || *offset != wanted;
    if (result != 0 || !has_gap || !self->has_missed || self->lists_again++ >= LISTS_AGAIN_MAX) {
        return result;
    }
    lost_close(ret_piece);
    *offset = wanted;
    result = list_folders(self);
    return result == 0 ? find_listed(self, offset, ret_piece) : result;
}

struct lost_piece lost_deleted(const struct lost_stream *stream, uint64_t first, uint64_t end)
{
    size_t at = mark_of(stream, first);
    const struct lost_mark *mark = &stream->marks[at];
    end = at + 1 < stream->mark_count ? min_u64(end, mark[1].from) : end;
    return (struct lost_piece){
        .mark = mark, .object = {.first = first, .last = end - 1, .mark = max_u64(mark->mark, 1)}};
}

bool lost_read_block(struct ctl *ctl, const struct lost_piece *piece,
                     const struct chunk_block *block, struct buf *content,
                     struct chunk_records *ret_records)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    char *problem = NULL;
    LOCAL_BUF(stored);
    chunk_object_name(&piece->object, name);
    bool is_read = lost_read(ctl, name, block->position, block->bytes, &stored, &problem) == 0 &&
                   stored.size >= block->bytes &&
                   chunk_read(&piece->chunk, block, span_make(stored.data, block->bytes), content,
                              ret_records) == 0;
    mem_free(problem);
    return is_read;
}
