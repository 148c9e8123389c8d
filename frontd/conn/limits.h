/* limits: the maximum number of connections, in total and per address. A connection from
 * another machine counts for its address only until it has logged in.
 *
 * A *viewer* is an HTTP connection that waits for messages. Viewers may take three quarters of all
 * connections, and those of an address are counted apart from its other connections. A trusted
 * proxy has no limit of its own: each of its requests counts for the address of its client. */
#ifndef FRONTD_CONN_LIMITS_H
#define FRONTD_CONN_LIMITS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/run/accounts.h"

struct limits;

/* An address without its port. IPv4 is stored as IPv4-mapped IPv6. */
struct limits_address {
    uint8_t bytes[16];
    int refusal;  /* not 0: the connection is a surplus one, and limits_enter has returned this */
    bool is_free; /* the connection no longer counts for its address */
    struct peer_account account; /* who has connected over TCP */
};
struct limits_address limits_address_of(const struct sockaddr *address);
bool limits_address_is_loopback(const struct limits_address *address);

struct limits *limits_new(uint64_t total_max, uint64_t address_max, uint64_t loopback_max);
void limits_destroy(struct limits **self);
/* Set new limits; existing connections stay. */
void limits_change(struct limits *self, uint64_t total_max, uint64_t address_max,
                   uint64_t loopback_max);

/* Count one more connection from this address. Returns 0, ERR_OVERLOADED (too many connections in
 * total) or ERR_QUOTA (too many from this address). Connections of the node's Unix socket do not
 * count: clients must neither lock out pushd and the operator, nor lose room to them. */
int limits_enter(struct limits *self, const struct limits_address *address);
void limits_leave(struct limits *self, const struct limits_address *address);
uint64_t limits_count(const struct limits *self);

/* Keep a connection that limits_enter has refused, until it shows in which protocol it must be
 * told. Returns false if too many are kept. Otherwise call limits_leave as usual. */
bool limits_enter_surplus(struct limits *self, struct limits_address *address, int refusal);
/* Count a surplus connection if there is room now. Returns as limits_enter; 0 for others. */
int limits_admit(struct limits *self, struct limits_address *address);

/* `proxies` is borrowed; see common/run/networks.h. Call it before the first connection. */
void limits_trust(struct limits *self, const char *proxies);
bool limits_is_proxy(const struct limits *self, const struct limits_address *address);

/* How the current request of a connection is counted. All zero: not at all. */
struct limits_use {
    struct limits_address client;
    bool is_forwarded; /* the connection is that of a proxy */
    bool is_viewer;
};
/* Count a request. Returns as limits_enter, and sets *ret_use only on success. */
int limits_begin_use(struct limits *self, struct limits_use wanted, struct limits_use *ret_use);
void limits_end_use(struct limits *self, struct limits_use *use);

/* The connection has logged in, during this request. */
void limits_log_in(struct limits *self, struct limits_address *address, struct limits_use *use);

#endif
