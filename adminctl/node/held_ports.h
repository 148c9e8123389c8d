/* held_ports: free ports of 127.0.0.1, held until this process ends. The system does not hand them
 * out as free ports. But a daemon can listen on one by its number, also again after a restart.
 * Both functions return 0 if there is none. */
#ifndef ADMINCTL_NODE_HELD_PORTS_H
#define ADMINCTL_NODE_HELD_PORTS_H

#include <stdint.h>

uint16_t held_ports_take(void);
/* Returns a value for cluster.port, and holds the ports that these daemons derive from it. */
uint16_t held_ports_take_cluster(unsigned frontds, unsigned routerds);

#endif
