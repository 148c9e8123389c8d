/* silence: how long the peer of a connection may say nothing (conn.c). */
#ifndef FRONTD_CONN_SILENCE_H
#define FRONTD_CONN_SILENCE_H

#include <stdint.h>

struct conn;

/* What the peer has announced; 0 if its machine does not answer. */
uint64_t conn_announced_silence_ms(const struct conn *self);
/* The same, plus the heartbeats that it may miss. */
uint64_t conn_silence_ms_max(const struct conn *self);

#endif
