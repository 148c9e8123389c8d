/* listener: accepts client connections on one port. Several frontds may share it (SO_REUSEPORT).
 * A port for loopback listens on both 127.0.0.1 and ::1. */
#ifndef FRONTD_CONN_LISTENER_H
#define FRONTD_CONN_LISTENER_H

#include <stdbool.h>
#include <stdint.h>

#include "frontd/base/frontd.h"
#include "frontd/conn/limits.h"

struct listener;
struct lobby;

/* Takes an accepted socket from a client whose address was counted by limits_enter. Returns false
 * on failure: then the socket is closed, and the listener stops counting the address. */
typedef bool listener_accepted_fn(struct frontd *frontd, int fd,
                                  const struct limits_address *address, const char *address_text);

/* Check listen.address. Returns 0, or ERR_BAD_CONFIG with `problem`. If the address is not
 * loopback, other hosts may connect, with TLS and a token (frontd/session/auth.c). */
int listener_check(const struct settings *settings, struct buf *problem);
/* Listen as the settings say (see listener_check), and write the port to RUN_DIR/<name>.port.
 * Returns 0; ERR_BAD_CONFIG if the port is in use; or ERR_IO. Errors are logged. */
int listener_open(struct frontd *frontd, listener_accepted_fn *on_accepted,
                  struct listener **ret_listener);
/* The port for another protocol. */
struct listener_gateway {
    const char *name;
    const struct gateway_settings *settings;
    const char *refusal; /* for clients beyond the limits; may be NULL */
    /* like listener_accepted_fn */
    bool (*on_accepted)(void *ud, int fd, const struct limits_address *address, const char *text);
    void *ud;
    /* NULL: clients beyond the limits are kept only to be refused; see limits_enter_surplus */
    struct lobby *lobby;
};
/* Like listener_open. The file is RUN_DIR/<name>.<protocol>.port. */
int listener_open_gateway(struct frontd *frontd, const struct listener_gateway *gateway,
                          struct listener **ret_listener);
/* Listen on the Unix socket RUN_DIR/clients-INSTANCE.sock. Its clients may do everything: whoever
 * can open it could also change the node's files. Return values: see listener_open. */
int listener_open_socket(struct frontd *frontd, listener_accepted_fn *on_accepted,
                         struct listener **ret_listener);
/* host:port for connection strings; empty while it does not listen. */
const char *listener_address(const struct listener *self);
/* The port in use; 0 while it does not listen. */
unsigned listener_port(const struct listener *self);
/* The path of the Unix socket; NULL if this listener has none. */
const char *listener_socket(const struct listener *self);
/* Close the port, or open it again. The files with its address stay, because they show that the
 * node runs. Returns false if the port cannot be opened, which is logged. `self` may be NULL. */
bool listener_set_closed(struct listener *self, bool is_closed);
/* Before shutdown: finish connections in progress, but ignore new ones. The client's system retries
 * after a second, and then reaches another frontd on this port if there is one. */
void listener_ignore_new(struct listener *self);
/* Accept all connections that wait in the system's queue; closing the socket would reset them. */
void listener_take_waiting(struct listener *self);
/* Stop listening and remove the port file. */
void listener_close(struct listener **self);

/* Does it listen on all addresses of this machine? */
bool listener_is_everywhere(const struct listener *self);
/* True if other hosts may connect, though nothing is encrypted or authenticated. */
bool listener_is_insecure(const struct settings *settings);

#endif
