/* advertise: parses listen.advertise, the address at which clients reach this node. */
#ifndef COMMON_RUN_ADVERTISE_H
#define COMMON_RUN_ADVERTISE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { ADVERTISE_HOST_SIZE = 254, ADVERTISE_TEXT_SIZE = ADVERTISE_HOST_SIZE + 8 };

/* In the run folder. `adminctl node announce` writes it; it replaces kafka_published.advertise. */
#define ADVERTISE_FILE "announced"

struct advertised {
    char host[ADVERTISE_HOST_SIZE]; /* without brackets; "": not set */
    uint16_t port;                  /* 0: the port on which frontd listens */
};

/* `text` is empty, HOST, HOST:PORT, an IPv6 address, or [IPv6]:PORT. Returns NULL, or what is wrong
 * with it. */
const char *advertise_parse(const char *text, struct advertised *ret_advertised);
/* Write host:port for connection strings. */
void advertise_format(const struct advertised *self, uint16_t own_port, char *out, size_t capacity);
/* Does a node that is open to other machines advertise a loopback address? Then the ports of its
 * cluster are forwarded to the clients' machine, as those of containers are. */
bool advertise_is_forwarded(const char *text, const char *listen_address);

#endif
