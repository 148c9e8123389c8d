/* shipped: see the header. Owns the list of marks, in the order of their offsets. Must never accept
 * an object whose records might not be the stream's. */
#include "logd/chunk/shipped.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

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
    struct span id = {0};
    struct span wrapped = {0};
    int error = PB_READ(message, PB_TO(STREAM_KEY__ID, &id), PB_TO(STREAM_KEY__WRAPPED, &wrapped));
    if (error != 0 || wrapped.size != CHUNK_WRAPPED_BYTES || uuid_from_bytes(id, ret_id) != 0) {
        return ERR_BAD_FORMAT;
    }
    memcpy(ret_key, wrapped.data, CHUNK_WRAPPED_BYTES);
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
    uint64_t from = 0;
    uint64_t end = 0;
    uint64_t mark = 0;
    struct span key = {0};
    struct span other = {0};
    struct uuid key_id = {0};
    struct uuid owner = *stream;
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    int error = PB_READ(entry, PB_TO(ENTRY_SHIPPED__FROM, &from), PB_TO(ENTRY_SHIPPED__END, &end),
                        PB_TO(ENTRY_SHIPPED__MARK, &mark), PB_TO(ENTRY_SHIPPED__KEY, &key),
                        PB_TO(ENTRY_SHIPPED__STREAM_ID, &other));
    if (error != 0 || end < from || (key.data != NULL && read_key(key, &key_id, wrapped) != 0) ||
        (other.data != NULL && uuid_from_bytes(other, &owner) != 0)) {
        return ERR_BAD_FORMAT;
    }
    if (from != self->end && (other.data == NULL || from < self->end)) {
        return 0;
    }
    if (end != from && (self->count == 0 || self->marks[self->count - 1].mark != mark)) {
        add_mark(self, &(struct shipped_mark){from, mark, owner});
    }
    self->end = end;
    /* The key never changes, because objects need it. It may be wrapped again. */
    if (key.data != NULL && (uuid_is_nil(&self->key_id) || uuid_equal(&self->key_id, &key_id))) {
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
    struct shipped_mark mark = {0};
    struct span stream = {0};
    int error =
        PB_READ(message, PB_TO(SHIPPED_MARK__FROM, &mark.from),
                PB_TO(SHIPPED_MARK__MARK, &mark.mark), PB_TO(SHIPPED_MARK__STREAM_ID, &stream));
    if (error != 0 || uuid_from_bytes(stream, &mark.stream) != 0 ||
        (self->count != 0 && mark.from <= self->marks[self->count - 1].from)) {
        return ERR_BAD_FORMAT;
    }
    add_mark(self, &mark);
    return 0;
}

int shipped_read(struct shipped *self, struct span message)
{
    struct pb_field field;
    int error = 0;
    int more = 0;
    shipped_release(self);
    while (error == 0 && (more = pb_next(&message, &field)) == 1) {
        if (field.number == SHIPPED__END && field.type == PB_VARINT) {
            self->end = field.value;
        } else if (field.number == SHIPPED__MARKS && field.type == PB_BYTES) {
            error = read_mark(self, field.bytes);
        } else if (field.number == SHIPPED__KEY && field.type == PB_BYTES) {
            error = read_key(field.bytes, &self->key_id, self->key);
        }
    }
    if (error != 0 || more != 0 ||
        (self->count != 0 && self->marks[self->count - 1].from >= self->end)) {
        shipped_release(self);
        return ERR_BAD_FORMAT;
    }
    return 0;
}
