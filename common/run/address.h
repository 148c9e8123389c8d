/* address: IPv4 and IPv6 socket addresses as text. */
#ifndef COMMON_RUN_ADDRESS_H
#define COMMON_RUN_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

union address {
    struct sockaddr any;
    struct sockaddr_in in;
    struct sockaddr_in6 in6;
    struct sockaddr_storage storage;
};

/* Parse an IPv4 or IPv6 address, or "localhost". Returns 0 or ERR_BAD_CONFIG. */
int address_parse(const char *text, uint16_t port, union address *ret_address, socklen_t *ret_size);
/* Returns a TCP socket for listening at this address, or -1 with errno. With "::" it also takes
 * IPv4, whatever the system's default is. `flags` are those of socket(2). */
int address_socket(const union address *address, int flags);
uint16_t address_port(const union address *address);
bool address_is_loopback(const union address *address);
/* If the address means "all interfaces", change it to loopback, where programs on this host can
 * connect. */
void address_make_local(union address *address);
/* The name localhost stands for both 127.0.0.1 and ::1, and some clients try only one. Change an
 * address that takes only one of them to the other, with the same port. Returns its size; or 0 for
 * other addresses, which stay as they are. */
socklen_t address_make_twin(union address *address);
enum { ADDRESS_TEXT_SIZE = 64 }; /* holds "127.0.0.1:40312" or any other address, and its NUL */
/* Write "127.0.0.1:7470" or "[::1]:7470". */
void address_format(const union address *address, char *out, size_t capacity);

#endif
