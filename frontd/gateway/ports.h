/* ports: starts the modules that the settings enable, and listens for their clients. A frontd with
 * such a module is a gateway: it has no port for native clients. */
#ifndef FRONTD_GATEWAY_PORTS_H
#define FRONTD_GATEWAY_PORTS_H

#include "frontd/gateway/gateway.h"

struct gateway_module {
    const char *name; /* "nats": in settings, files, metrics and lists of connections */
    /* Sent to a client beyond the limit of connections; may be NULL. */
    const char *refusal;
    bool is_http; /* such a client is kept instead, and its request gets the refusal */
    /* Called if the protocol is enabled, before its port opens. Returns the module's state. The
     * owner ends after all connections have closed. May be NULL. */
    void *(*start)(struct frontd *frontd, struct owner *owner);
    /* A client has connected: allocate its struct, and call gateway_begin. */
    void (*begin)(void *state, struct session *session);
    /* Append its problems to a DaemonReport. May be NULL. */
    void (*report)(const void *state, struct buf *out);
};

/* Check the settings of AMQP's ports. Returns 0, or ERR_BAD_CONFIG with `problem`. */
int ports_check(const struct settings *settings, struct buf *problem);
/* Sets frontd->ports. `modules` ends with NULL. Return values: see listener_open. */
int ports_open(struct frontd *frontd, const struct gateway_module *const *modules);
/* These three accept NULL. The first two: see listener_ignore_new and listener_take_waiting. */
void ports_ignore_new(struct ports *self);
void ports_close(struct ports *self, bool takes_waiting);
void ports_destroy(struct ports **self); /* after all connections have closed */

void ports_report(const struct ports *self, struct buf *out); /* accepts NULL */

/* The listener of the module with this name, for listener_address and listener_port; NULL if the
 * module is off or this frontd drains. */
const struct listener *ports_listener(const struct frontd *frontd, const char *name);

/* Does a port with this number take clients? */
bool ports_have(const struct frontd *frontd, uint64_t number);
/* Let the AMQP gateway, which must be on, serve a new session that has come through no port. */
void ports_begin_amqp(struct session *session);
/* The state of that module. */
void *ports_amqp_state(const struct frontd *frontd);

/* Is this the number of Kafka's second port? */
bool ports_is_published(const struct frontd *frontd, uint16_t number);

#endif
