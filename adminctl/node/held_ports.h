/* held_ports: free ports of 127.0.0.1, held until this process ends. The system gives them to
 * nobody who asks for a free port, but a daemon that names one can listen there, also again after a
 * restart. Both functions return 0 if there is none. */
#ifndef ADMINCTL_NODE_HELD_PORTS_H
#define ADMINCTL_NODE_HELD_PORTS_H

#include <stdint.h>

uint16_t held_ports_take(void);
/* Returns a value for cluster.port, and holds the ports that these daemons derive from it. */
uint16_t held_ports_take_cluster(unsigned frontds, unsigned routerds);

#endif
