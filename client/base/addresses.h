/* addresses: "host:port[,host:port...]" and the socket addresses that it stands for. */
#ifndef CLIENT_BASE_ADDRESSES_H
#define CLIENT_BASE_ADDRESSES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/base/span.h"

enum { ADDRESSES_MAX = 32, ADDRESS_TARGETS_MAX = 32, ADDRESS_PORT_DEFAULT = 7470 };

struct address_targets {
    struct sockaddr_storage items[ADDRESS_TARGETS_MAX];
    socklen_t sizes[ADDRESS_TARGETS_MAX];
    size_t count;
};

struct address {
    /* a name, an IPv4 or IPv6 address without brackets, or the path of a Unix socket */
    char *host;
    uint16_t port; /* 0: a Unix socket */
    uint32_t list; /* number of the last list from a server that contained it; 0: none */
    /* for lookup.c: */
    bool is_asked;                  /* a name server is being asked */
    struct address_targets *answer; /* last answer, not used yet; NULL: none */
    uint64_t answered_us;
};

struct addresses {
    struct address items[ADDRESSES_MAX];
    size_t count;
    size_t given;   /* the first ones, which are from the program; valid if there are lists */
    uint32_t lists; /* how many lists came from servers */
    bool is_listed; /* the program wants its addresses tried in their order */
};

/* `text`: "host:port[,host:port...][?order=listed]" or "unix:PATH". Returns 0, or ERR_USAGE if it
 * is malformed. */
int addresses_parse(struct addresses *self, const char *text);
/* Put the addresses in a random order, unless `is_listed`, so that clients spread over the nodes. */
void addresses_shuffle(struct addresses *self);
void addresses_release(struct addresses *self);
/* Add the addresses of other nodes that the server reported. They take the places of those that an
 * earlier report had and this one lacks, except the one with the index `in_use`. Malformed ones are
 * skipped, and those for which there is no room. */
void addresses_learn(struct addresses *self, char *const *texts, size_t count, size_t in_use);

/* The socket address of a numeric address. Returns 0, or ERR_CLOSED if it is a name. */
int address_read(const struct address *self, struct address_targets *ret_targets);
/* Resolve a name, which may take long. Returns 0, or ERR_CLOSED if that fails. */
int address_resolve(const struct address *self, struct address_targets *ret_targets);

/* Does the address belong to this machine? */
bool address_is_here(const struct sockaddr_storage *target);

/* Print as "127.0.0.1:7470" or "[::1]:7470". */
void address_print(const struct sockaddr_storage *target, char *out, size_t capacity);

#endif
