/* buf: owned bytes that grow at the end. Zeroed memory is a valid empty buf. */
#ifndef COMMON_BASE_BUF_H
#define COMMON_BASE_BUF_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

struct buf {
    uint8_t *data;
    size_t size;
    size_t capacity;
};

/* Reserve room for `more` bytes at the end and return a pointer to it. Only buf_advance changes the
 * size. Ends the process if there is no memory, so use it only for sizes that we chose. */
uint8_t *buf_reserve(struct buf *self, size_t more);

/* Like buf_reserve, for a size that a peer chose. If there is no memory, returns NULL and changes
 * nothing. */
uint8_t *buf_try_reserve(struct buf *self, size_t more);

/* Add the next `written` reserved bytes to the content. */
void buf_advance(struct buf *self, size_t written);

/* Copy bytes to the end. */
void buf_append(struct buf *self, struct span bytes);
void buf_append_text(struct buf *self, const char *text);
void buf_append_byte(struct buf *self, uint8_t byte);
__attribute__((format(printf, 2, 3))) void buf_printf(struct buf *self, const char *format, ...);

/* Replace the content. `bytes` must not point into the buf. */
void buf_set(struct buf *self, struct span bytes);

/* Remove `count` bytes from the front. The rest moves to the front. */
void buf_consume(struct buf *self, size_t count);

/* The content as a NUL-terminated string; the NUL is not counted. Valid until the next change. */
const char *buf_text(struct buf *self);

/* Borrow the content. */
static inline struct span buf_span(const struct buf *self)
{
    return span_make(self->data, self->size);
}

/* Make the buffer empty, but keep its memory. */
void buf_reset(struct buf *self);

/* Give the memory to the caller, who frees it with mem_free. The buf is empty afterwards. */
uint8_t *buf_detach(struct buf *self, size_t *ret_size);

/* Free the memory; the buf is empty and usable afterwards. */
void buf_release(struct buf *self);
/* Declare an empty buf that is released when its block ends. Never copy it as a struct. */
#define LOCAL_BUF(name) __attribute__((cleanup(buf_release))) struct buf name = {0}
/* Like buf_release, for a secret: overwrite the content first. */
void buf_erase(struct buf *self);
#define LOCAL_SECRET(name) __attribute__((cleanup(buf_erase))) struct buf name = {0}

#endif
