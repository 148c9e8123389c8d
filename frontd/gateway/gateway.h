/* gateway: what the modules for other protocols (NATS, Kafka) share. A module is a client inside
 * the process: it turns its input into frames of client.proto, and translates the answers. This
 * room assembles the input, starts TLS, logs in, and passes frames to the session in order, but
 * never from inside the outlet. A connection's memory is valid until on_closed. */
#ifndef FRONTD_GATEWAY_GATEWAY_H
#define FRONTD_GATEWAY_GATEWAY_H

#include "frontd/base/foreign_name.h"
#include "frontd/rgp/inner.h"

struct gateway_client;

/* A frame from the session. All bytes are borrowed. */
struct gateway_frame {
    uint32_t channel;
    uint64_t corr;
    uint32_t type;     /* the message's number in Frame.body */
    struct span body;  /* EsDeliver: its messages */
    struct span batch; /* field 15 of Deliver, ReadOk and Result; it is not part of `body` */
};

#define GATEWAY_WAIT SIZE_MAX

/* Only on_input and on_turn are certain to run outside the outlet. */
struct gateway_events {
    /* Remove whole commands from the front of *input, which is never empty, and return 0. It is
     * called again when all frames have been passed. If the first command is incomplete, return
     * how many bytes it has at least, which must be within the module's limit. Return GATEWAY_WAIT
     * to get the same bytes again after gateway_wake. */
    size_t (*on_input)(struct gateway_client *client, struct span *input);
    /* The input at hand has been taken or waits, or gateway_wake was called. May be NULL. */
    void (*on_turn)(struct gateway_client *client);
    /* The outcome of gateway_login. After an error, the connection finishes when this returns. */
    void (*on_login)(struct gateway_client *client, int error, struct span detail);
    /* Every other frame, also GoAway, Peers and Credit on channel 0. */
    void (*on_frame)(struct gateway_client *client, const struct gateway_frame *frame);
    /* As in conn_protocol; each may be NULL. Without on_quiet, TCP keepalive finds dead peers. */
    void (*on_quiet)(struct gateway_client *client);
    void (*on_last)(struct gateway_client *client, int error, const char *detail);
    void (*on_room)(struct gateway_client *client);
    /* The last call: free the client. Open requests get no answer. */
    void (*on_closed)(struct gateway_client *client);
};

/* The first member of a module's struct for a connection. */
struct gateway_client {
    struct frontd *frontd;
    struct session *session;
    struct conn *conn; /* for conn_send, conn_fail and the like */
    bool is_logged_in;
    /* for this room: */
    const struct gateway_events *events;
    struct inner_outlet outlet;
    struct inner_queue frames;
    struct buf partial; /* the start of a command */
    size_t needed;
    bool has_begun; /* it is too late for TLS */
    bool is_working;
    bool is_woken;
    bool is_ended;
    bool is_done;
};

struct gateway_module {
    const char *name; /* "nats": in settings, files, metrics and lists of connections */
    /* Sent to a client beyond the limit of connections; may be NULL. */
    const char *refusal;
    /* Called if the protocol is enabled, before its port opens. Returns the module's state. */
    void *(*start)(struct frontd *frontd);
    void (*stop)(void *state); /* after all connections have closed */
    /* A client has connected: allocate its struct, and call gateway_begin. */
    void (*begin)(void *state, struct session *session);
};

/* `self` is zeroed. `protocol` is the module's name. */
void gateway_begin(struct gateway_client *self, struct session *session, const char *protocol,
                   const struct gateway_events *events);

/* Send Hello, once. An empty token is none. `program` is shown in lists of connections. Other
 * frames may be sent at once, but before Hello they end the connection. */
void gateway_login(struct gateway_client *self, struct span token, struct span program);
/* Would a login without a token be refused? */
bool gateway_needs_token(const struct gateway_client *self);
/* Would a token be refused unless it comes with TLS? */
bool gateway_needs_tls(const struct gateway_client *self);

/* Queue a frame whose message is `first` and then `second`; both are copied. Allowed everywhere.
 * The module chooses `corr` (0: no answer; never UINT64_MAX) and `channel`. */
void gateway_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span first, struct span second);
/* Call on_turn soon, and on_input if input waits. Allowed everywhere. */
void gateway_wake(struct gateway_client *self);

/* Append one line about an error, for clients that have no field for the detail. */
void gateway_error_text(struct buf *out, int error, struct span detail);

#endif
