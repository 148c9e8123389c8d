/* bus_join: a machine that wants to join a cluster asks one of its nodes a question, and gets one
 * answer. Encrypted with CURVE: the asker knows the node's public key from its token. The node does
 * not know the asker, so nothing here may grow with what strangers send: messages have at most 4
 * KiB, and connections live about 5 s. */
#ifndef COMMON_BUS_JOIN_H
#define COMMON_BUS_JOIN_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/run/loop.h"

enum { JOIN_MESSAGE_MAX = 4096, JOIN_MS_MAX = 5000, JOIN_CONNECTIONS_MAX = 64 };

struct join_port;
/* A machine asks a question. Answer it now or later with join_port_answer, or never. */
typedef void join_ask_fn(void *ud, uint64_t asker, struct span question);

/* Listen on all addresses. Returns 0; ERR_LOCKED if another process has the port; or ERR_IO.
 * `is_local`: only at 127.0.0.1. */
int join_port_open(struct loop *loop, uint16_t port, bool is_local, const uint8_t secret_key[32],
                   join_ask_fn *ask, void *ud, struct join_port **ret_port);
/* Returns when the port can be opened again. Accepts NULL. */
void join_port_close(struct join_port **self);
/* Answer a question. Does nothing if the asker has disconnected. */
void join_port_answer(struct join_port *self, uint64_t asker, struct span answer);

/* Ask a node and wait for its answer, as a machine that wants to join. Returns 0; ERR_TIMEOUT if
 * there is no answer, perhaps because the node has another key; or ERR_IO. */
int join_ask(const char *host, uint16_t port, const uint8_t public_key[32], struct span question,
             uint64_t timeout_ms, struct buf *answer);

#endif
