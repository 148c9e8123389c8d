/* buf: owned bytes that grow at the end. */
#include "common/base/buf.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { BUF_CAPACITY_MIN = 64 };

static inline bool has_room(const struct buf *self, size_t more)
{
    return self->capacity - self->size >= more && self->data != NULL;
}

uint8_t *buf_try_reserve(struct buf *self, size_t more)
{
    if (has_room(self, more)) {
        return self->data + self->size;
    }
    if (more > SIZE_MAX / 2 - self->size) {
        return NULL;
    }
    size_t wanted = self->size + more;
    size_t capacity = self->capacity + self->capacity / 2;
    capacity = max_u64(capacity, BUF_CAPACITY_MIN);
    capacity = max_u64(capacity, wanted);
    uint8_t *data =
        self->data != NULL ? mem_try_resize(self->data, capacity, 1) : mem_try_new(capacity);
    if (data == NULL) {
        return NULL;
    }
    self->data = data;
    self->capacity = capacity;
    return self->data + self->size;
}

/* With -fPIC, the compiler inlines no public function. */
static inline uint8_t *reserve(struct buf *self, size_t more)
{
    uint8_t *at = has_room(self, more) ? self->data + self->size : buf_try_reserve(self, more);
    INVARIANT(at != NULL);
    return at;
}

uint8_t *buf_reserve(struct buf *self, size_t more)
{
    return reserve(self, more);
}

void buf_advance(struct buf *self, size_t written)
{
    INVARIANT(written <= self->capacity - self->size);
    self->size += written;
}

void buf_append(struct buf *self, struct span bytes)
{
    if (bytes.size != 0) {
        memcpy(reserve(self, bytes.size), bytes.data, bytes.size);
        self->size += bytes.size;
    }
}

void buf_set(struct buf *self, struct span bytes)
{
    self->size = 0;
    buf_append(self, bytes);
}

void buf_append_text(struct buf *self, const char *text)
{
    buf_append(self, span_of(text));
}

void buf_append_byte(struct buf *self, uint8_t byte)
{
    *reserve(self, 1) = byte;
    self->size++;
}

void buf_printf(struct buf *self, const char *format, ...)
{
    va_list arguments;
    va_list again;

    INVARIANT(format != NULL); /* otherwise gcc prints a warning in builds with sanitizers */
    va_start(arguments, format);
    va_copy(again, arguments);
    uint8_t *at = buf_reserve(self, 1);
    size_t room = self->capacity - self->size;
    int length = vsnprintf((char *) at, room, format, arguments);
    va_end(arguments);
    INVARIANT(length >= 0);
    if ((size_t) length >= room) { /* it was cut off: write it again, with enough room */
        at = buf_reserve(self, (size_t) length + 1);
        (void) vsnprintf((char *) at, (size_t) length + 1, format, again);
    }
    va_end(again);
    self->size += (size_t) length;
}

void buf_consume(struct buf *self, size_t count)
{
    INVARIANT(count <= self->size);
    self->size -= count;
    if (self->size != 0 && count != 0) {
        memmove(self->data, self->data + count, self->size);
    }
}

const char *buf_text(struct buf *self)
{
    *buf_reserve(self, 1) = 0;
    return (const char *) self->data;
}

void buf_reset(struct buf *self)
{
    self->size = 0;
}

uint8_t *buf_detach(struct buf *self, size_t *ret_size)
{
    uint8_t *data = self->data;
    *ret_size = self->size;
    *self = (struct buf){0};
    return data;
}

void buf_release(struct buf *self)
{
    if (self->data != NULL) {
        mem_free(self->data);
    }
    *self = (struct buf){0};
}

void buf_erase(struct buf *self)
{
    if (self->size != 0) {
        explicit_bzero(self->data, self->size);
    }
    buf_release(self);
}
