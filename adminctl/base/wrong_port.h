/* wrong_port: finds out whether an address belongs to another protocol. */
#ifndef ADMINCTL_BASE_WRONG_PORT_H
#define ADMINCTL_BASE_WRONG_PORT_H

/* Call it after a connection has failed. `server` is what rg_connect got. Returns "a NATS", "a
 * Kafka", "an AMQP", "an HTTP" or NULL. */
const char *wrong_port_of(const char *server);

#endif
