/* websocket: the server's side of RFC 6455 after the handshake, without I/O. The binary messages of
 * a client form one stream of bytes, wherever they are split. */
#ifndef FRONTD_HTTP_API_WEBSOCKET_H
#define FRONTD_HTTP_API_WEBSOCKET_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

enum { WEBSOCKET_HEAD_SIZE_MAX = 10, WEBSOCKET_NORMAL = 1000 };

struct websocket;
/* `takes_text`: text messages count as binary ones. Otherwise they end the connection. */
struct websocket *websocket_new(bool takes_text);
void websocket_destroy(struct websocket **self);

/* Replace the *size received bytes by the data that they carry, and set *size. Appends a Pong to
 * `answers` if one is due. Returns 0, or the status with which to close the connection after that
 * data: WEBSOCKET_NORMAL if the client has asked for it. */
unsigned websocket_decode(struct websocket *self, uint8_t *bytes, size_t *size,
                          struct buf *answers);
/* Write what precedes a binary message of `size` bytes. Returns its length. */
size_t websocket_put_head(uint8_t out[WEBSOCKET_HEAD_SIZE_MAX], uint64_t size);
/* Append the Close frame, with the status that websocket_decode returned, if any. */
void websocket_append_close(const struct websocket *self, struct buf *out);

#endif
