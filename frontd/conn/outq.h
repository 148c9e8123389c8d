/* outq: the output queue of one connection. Small pieces are copied into blocks, large ones are
 * slices that are never copied; writev writes them in order. An empty outq needs almost no memory.
 *
 * All outqs share a pool of spare blocks and one count of queued bytes, for the global limit. */
#ifndef FRONTD_CONN_OUTQ_H
#define FRONTD_CONN_OUTQ_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"

struct tls;
struct outq_pool;
struct outq_pool *outq_pool_new(void);
void outq_pool_destroy(struct outq_pool **self); /* all outqs must have been released */
uint64_t outq_pool_bytes(const struct outq_pool *self);

struct outq_piece;
struct outq_block;

struct outq {
    struct outq_pool *pool;
    struct outq_piece *pieces; /* ring; NULL until something was queued */
    size_t capacity;           /* a power of two */
    size_t first;
    size_t count;
    struct outq_block *block; /* where the next small piece is copied to */
    uint64_t bytes;
};

void outq_init(struct outq *self, struct outq_pool *pool);
void outq_release(struct outq *self);

bool outq_is_empty(const struct outq *self);

/* Queue a copy of these bytes. Returns 0 or ERR_NO_MEMORY. */
int outq_put(struct outq *self, struct span bytes);

/* Queue the slice's bytes. Takes a reference of its own, or copies them if that costs less. Returns
 * 0 or ERR_NO_MEMORY. */
int outq_put_slice(struct outq *self, const struct slice *slice);

/* Write until the queue is empty, the socket is full or about `bytes_max` bytes are written. Always
 * sets *ret_written. Returns 0 if the queue is empty or bytes_max is reached; ERR_AGAIN if the
 * socket is full; ERR_CLOSED; or ERR_IO. */
int outq_write(struct outq *self, int fd, size_t bytes_max, size_t *ret_written);
/* Like outq_write, but with TLS. Also returns ERR_AGAIN while encrypted bytes are left to write. */
int outq_write_encrypted(struct outq *self, struct tls *tls, size_t bytes_max, size_t *ret_written);

#endif
