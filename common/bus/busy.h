/* busy: for the daemons through which the records pass, logd and frontd.
 *
 * @thread the loop's own */
#ifndef COMMON_BUS_BUSY_H
#define COMMON_BUS_BUSY_H

#include <stdint.h>

struct bus;

/* Give the connections larger buffers, and more threads. `workers` is the value of the key: so many
 * threads encrypt, each for some of the connections to other nodes. 0: as workers_count says, but
 * one thread on up to two cores. Call it before bus_set_identity. */
void bus_expect_records(struct bus *self, uint64_t workers);

#endif
