/* client_address: what a node's address for clients (host:port) says about where it listens. */
#ifndef COMMON_WIRE_CLIENT_ADDRESS_H
#define COMMON_WIRE_CLIENT_ADDRESS_H

#include <stdbool.h>
#include <string.h>

/* Can only programs on the node's own machine connect? */
static inline bool client_address_is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strncmp(address, "[::1]", 5) == 0 ||
           strncmp(address, "localhost:", 10) == 0;
}

/* A node that listens on all addresses goes by its name, others by their numeric address. */
static inline bool client_address_is_name(const char *address)
{
    return address[0] != '[' && strspn(address, "0123456789.") < strcspn(address, ":") &&
           !client_address_is_loopback(address);
}

#endif
