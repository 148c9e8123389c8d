/* scale: how many frontds and routerds a node in one folder runs, and on which port.
 * DIR/etc/scale.conf has the wanted numbers and may be edited by people. DIR/state has what the
 * supervisor runs, and only the supervisor writes it. Both files are replaced as a whole. */
#ifndef ADMINCTL_BASE_SCALE_H
#define ADMINCTL_BASE_SCALE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buf.h"
#include "common/wire/cluster.h"

enum { SCALE_MAX = 16, SCALE_TEXT_MAX = 2048, SCALE_PORT_SIZE = 8, SCALE_ADDRESS_SIZE = 64 };

/* The ports of the gateway. Those named after a protocol need that protocol. */
enum {
    SCALE_NATS,
    SCALE_KAFKA,
    SCALE_NATS_MONITOR,
    SCALE_NATS_WEBSOCKET,
    SCALE_AMQP,
    SCALE_AMQP_TLS,
    SCALE_AMQP_MONITOR,
    SCALE_PROTOCOLS
};
/* Their names in options, and in settings and files. */
extern const char *const scale_options[SCALE_PROTOCOLS];
extern const char *const scale_protocols[SCALE_PROTOCOLS];

struct scale {
    unsigned frontd; /* 1..SCALE_MAX */
    unsigned routerd;
    char port[SCALE_PORT_SIZE]; /* port given with the last `up --port`; "": never given */
    /* the value of listen.port in frontd.conf when `port` was stored; "": it was not set */
    char replaced_port[SCALE_PORT_SIZE];
    /* port given with the last `up --cluster-port`; "": never given */
    char cluster_port[SCALE_PORT_SIZE];
    char
        listen[SCALE_ADDRESS_SIZE]; /* address given with the last `up --listen`; "": never given */
    char zone[SCALE_ADDRESS_SIZE];  /* given with the last `up --zone`; "": none */
    char machine[CLUSTER_MACHINE_SIZE]; /* "": none */
    /* for each of scale_protocols: "": off; "on": on, at the configured port; else the port.
     * AMQP's further ports are on by default, so for them only "off" means off. */
    char gateway[SCALE_PROTOCOLS][SCALE_PORT_SIZE];
    char nats_domain[SCALE_ADDRESS_SIZE]; /* given with the last `up --nats-domain`; "": none */
};

static inline bool scale_has_gateway(const struct scale *self)
{
    return self->gateway[SCALE_NATS][0] != '\0' || self->gateway[SCALE_KAFKA][0] != '\0' ||
           self->gateway[SCALE_AMQP][0] != '\0';
}

/* Read the wanted numbers; one of each if there is no file. Returns 0, ERR_IO, or ERR_BAD_FORMAT
 * with the reason in `problem`. */
int scale_read(const char *dir, struct scale *ret_scale, struct buf *problem);
int scale_write(const char *dir, const struct scale *scale);

struct scale_state {
    pid_t pid;                    /* pid of the supervisor */
    struct scale wish;            /* how many daemons the supervisor tries to run */
    bool is_settled;              /* all wanted daemons are ready, and no others run */
    char failing[SCALE_TEXT_MAX]; /* daemons that never become ready, and why; or "" */
};

/* `daemons`: a line for each daemon, for people. */
int scale_state_write(const char *dir, const struct scale_state *state, const char *daemons);
/* Returns 0, ERR_NOT_FOUND or ERR_BAD_FORMAT. */
int scale_state_read(const char *dir, struct scale_state *ret_state);
void scale_state_remove(const char *dir);

#endif
