/* budget: shares the memory for input (inbound_total_bytes_max) among the connections of a
 * gateway. If the memory is short, a client with a large message waits unread.
 *
 * Input is *unfinished* if only more input can free its memory, such as half of a message.
 *
 * 1. While half of the memory is free, all connections read on. An announced size costs nothing.
 * 2. Beyond that, a connection must reserve the rest of its unfinished input. If the rest does not
 *    fit, the connection waits, in order of arrival. Small messages never wait.
 * 3. The waiting connections may fill the memory themselves, or a message may be larger than the
 *    memory. So one connection at a time may *overdraw*, until it has freed what it took.
 * 4. If the line stands still because of senders that have stalled, they are disconnected.
 * 5. A connection is *blocked* if its messages cannot be stored now, which may last. Others
 *    overdraw as if its memory were free, and go before it in the line.
 *
 * The connections of other protocols cannot wait. They have the same amount of memory for
 * themselves (read.c). */
#ifndef FRONTD_CONN_BUDGET_H
#define FRONTD_CONN_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct conn;

/* The protocol keeps `arrived` bytes of unfinished input, which is finished at `size` bytes.
 * Returns false if it must leave further input untaken; on_input is called when that changes. Call
 * it before taking input, and before on_input returns. The protocol must limit `size`, and must
 * count the bytes with conn_keep_input, too. */
bool budget_ask(struct conn *conn, uint64_t arrived, uint64_t size);
/* Say whether the connection is blocked, or would be by its unfinished input. */
void budget_set_blocked(struct conn *conn, bool is_blocked);
/* Since when the connection waits for memory; UINT64_MAX if it does not wait. */
uint64_t budget_waits_since_ms(const struct conn *conn);

#endif
