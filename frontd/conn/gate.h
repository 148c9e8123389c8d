/* gate: lets the input of all connections wait, whatever their protocol. */
#ifndef FRONTD_CONN_GATE_H
#define FRONTD_CONN_GATE_H

#include <stdbool.h>

struct conn_set;

/* Called after input was read, and before it is passed on. If it returns true, the input waits
 * until conn_set_retry. */
typedef bool conn_gate_fn(void *ud);
void conn_set_use_gate(struct conn_set *self, conn_gate_fn *is_shut, void *ud);

#endif
