/* shipped: see the header. Owns the list of marks, in the order of their offsets. Must never accept
 * an object whose records might not be the stream's. */
#include "logd/chunk/shipped.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

void shipped_release(struct shipped *self)
{
    mem_free(self->marks);
    *self = (struct shipped){0};
}

static void add_mark(struct shipped *self, const struct shipped_mark *mark)
{
    self->marks = mem_resize(self->marks, self->count + 1, sizeof(*self->marks));
    self->marks[self->count++] = *mark;
}

/* --- the stream's key --- */

static void put_key(struct buf *out, uint32_t field, const struct uuid *id, const uint8_t *key)
{
    size_t begin = pb_begin(out, field);
    VIEW_WRITE(out, stream_key, WITH(id, uuid_span(id)),
               WITH(wrapped, span_make(key, CHUNK_WRAPPED_BYTES)));
    pb_end(out, begin);
}

static int read_key(struct span message, struct uuid *ret_id, uint8_t *ret_key)
{
    struct stream_key_view key;
    if (stream_key_view_read(message, &key) != 0 || key.wrapped.size != CHUNK_WRAPPED_BYTES ||
        uuid_from_bytes(key.id, ret_id) != 0) {
        return ERR_BAD_FORMAT;
    }
    memcpy(ret_key, key.wrapped.data, CHUNK_WRAPPED_BYTES);
    return 0;
}

/* --- entries --- */

void shipped_put_entry(const struct shipped_upload *upload, struct buf *out)
{
    VIEW_WRITE(out, entry_shipped, WITH(from, upload->from), WITH(end, upload->end),
               WITH(mark, upload->mark));
    if (upload->key_id != NULL) {
        put_key(out, ENTRY_SHIPPED__KEY, upload->key_id, upload->key);
    }
    if (upload->stream != NULL) {
        VIEW_WRITE(out, entry_shipped, WITH(stream_id, uuid_span(upload->stream)),
                   WITH(head, upload->head));
    }
}

int shipped_apply(struct shipped *self, const struct uuid *stream, struct span entry)
{
    struct uuid key_id = {0};
    struct uuid owner = *stream;
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    struct entry_shipped_view told;
    if (entry_shipped_view_read(entry, &told) != 0 || told.end < told.from ||
        (told.has_key && read_key(told.key, &key_id, wrapped) != 0) ||
        (told.has_stream_id && uuid_from_bytes(told.stream_id, &owner) != 0)) {
        return ERR_BAD_FORMAT;
    }
    if (told.from != self->end && (!told.has_stream_id || told.from < self->end)) {
        return 0;
    }
    if (told.end != told.from &&
        (self->count == 0 || self->marks[self->count - 1].mark != told.mark)) {
        add_mark(self, &(struct shipped_mark){told.from, told.mark, owner});
    }
    self->end = told.end;
    /* The key never changes, because objects need it. It may be wrapped again. */
    if (told.has_key && (uuid_is_nil(&self->key_id) || uuid_equal(&self->key_id, &key_id))) {
        self->key_id = key_id;
        memcpy(self->key, wrapped, sizeof(wrapped));
    }
    return 0;
}

/* --- marks --- */

const struct shipped_mark *shipped_find(const struct shipped *self, uint64_t offset)
{
    size_t i = offset < self->end ? self->count : 0;
    while (i > 0 && self->marks[i - 1].from > offset) {
        i--;
    }
    return i > 0 && self->marks[i - 1].mark != 0 ? &self->marks[i - 1] : NULL;
}

struct range shipped_lacks(const struct shipped *self, uint64_t from)
{
    struct range lacks = {.first = from, .last = INT64_MAX};
    for (size_t i = 0; i < self->count; i++) {
        uint64_t end = i + 1 < self->count ? self->marks[i + 1].from : self->end;
        if (end > from && self->marks[i].mark != 0) {
            if (i != 0 && self->marks[i].from > lacks.first) { /* after lost records */
                lacks.last = self->marks[i].from - 1;
                break;
            }
            lacks.first = end;
        }
    }
    return lacks;
}

void shipped_trim(struct shipped *self, uint64_t first_offset)
{
    size_t kept = 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct shipped_mark *next = &self->marks[i + 1]; /* not valid after the last mark */
        if (i + 1 == self->count || next->from > first_offset ||
            !uuid_equal(&self->marks[i].stream, &next->stream)) {
            self->marks[kept++] = self->marks[i];
        }
    }
    self->count = kept;
}

/* --- the state as a message --- */

void shipped_write(const struct shipped *self, struct buf *out)
{
    if (self->end == 0 && uuid_is_nil(&self->key_id)) {
        return;
    }
    size_t begin = pb_begin(out, STREAM_STATE__SHIPPED);
    pb_append_varint(out, SHIPPED__END, self->end);
    for (size_t i = 0; i < self->count; i++) {
        VIEW_WRITE(out, shipped,
                   WITH_MESSAGE(marks, shipped_mark, WITH(from, self->marks[i].from),
                                WITH(mark, self->marks[i].mark),
                                WITH(stream_id, uuid_span(&self->marks[i].stream))));
    }
    if (!uuid_is_nil(&self->key_id)) {
        put_key(out, SHIPPED__KEY, &self->key_id, self->key);
    }
    pb_end(out, begin);
}

static int read_mark(struct shipped *self, struct span message)
{
    struct shipped_mark_view view;
    int error = shipped_mark_view_read(message, &view);
    struct shipped_mark mark = {.from = view.from, .mark = view.mark};
    if (error != 0 || uuid_from_bytes(view.stream_id, &mark.stream) != 0 ||
        (self->count != 0 && mark.from <= self->marks[self->count - 1].from)) {
        return ERR_BAD_FORMAT;
    }
    add_mark(self, &mark);
    return 0;
}

int shipped_read(struct shipped *self, struct span message)
{
    struct shipped_view view;
    int error = shipped_view_read(message, &view);
    shipped_release(self);
    self->end = view.end;
    for (struct span mark; error == 0 && view_next_bytes(&view.marks, &mark);) {
        error = read_mark(self, mark);
    }
    if (error != 0 || (view.has_key && read_key(view.key, &self->key_id, self->key) != 0) ||
        (self->count != 0 && self->marks[self->count - 1].from >= self->end)) {
        shipped_release(self);
        return ERR_BAD_FORMAT;
    }
    return 0;
}
