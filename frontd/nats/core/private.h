/* private: a NATS connection, shared by client.c (commands, login, errors), publish.c,
 * subscribe.c, permissions.c, answers.c, isolated.c, socket.c and figures.c. */
#ifndef FRONTD_NATS_CORE_PRIVATE_H
#define FRONTD_NATS_CORE_PRIVATE_H

#include "common/wire/client.pb-c.h"

#include "frontd/nats/wire/nats_wire.h"
#include "frontd/nats/jetstream/jetstream.h"
#include "frontd/login/nkey_proof.h"
#include "frontd/nats/core/figures.h"
#include "frontd/nats/core/nats.h"

/* What all connections share. */
struct nats {
    struct frontd *frontd;
    struct jetstream *jetstream;
    char id[UUID_TEXT_SIZE];
    uint64_t payload_max;
    struct buf out;     /* these three are empty between uses */
    struct buf block;   /* headers on their way out */
    struct buf headers; /* headers on their way in */
    struct list clients;
    uint64_t connections;
    struct nats_history *history;
    struct wheel_timer isolation_timer;
    uint64_t outdated_ms;      /* since when other nodes are known to be better; 0: they are not */
    uint64_t cut_off_ms;       /* since when most nodes are out of reach; 0: they are not */
    struct hash64 *departures; /* when each client and host was sent away; NULL: none is */
    uint64_t *received;
    uint64_t *sent;
    uint64_t *refused;
};

struct nats_client {
    struct gateway_client gateway;
    struct list link;
    struct nats *nats;
    struct jet *jet;             /* NULL before the login */
    struct nats_options options; /* without its texts */
    size_t needed; /* bytes of the incomplete command, at least; 0: it is whole, and waits */
    char nonce[NKEY_NONCE_SIZE + 1]; /* empty: INFO has none */
    bool has_connected;
    bool is_logged_in;
    bool is_ended;          /* the peer sends no more */
    bool is_done;           /* and all that it has sent was passed on */
    bool is_leaving;        /* it was told to use another server */
    bool has_had_turn;      /* this isolated node has sent it away, or lets it stay */
    bool has_missed;        /* it has needed a stream that this isolated node does not reach */
    bool is_denied;         /* the current command gets no +OK */
    bool hides_stored;      /* see overlap_with_deny */
    bool has_subject_rules; /* as subject_rights_stand_alone was before a change of rights */
    uint64_t warn_ms;       /* no warning about the isolation before this time */
    unsigned pings;         /* sent since the last command */
    struct wheel_timer timer;
    uint32_t last_number; /* corrs and channels come from one sequence */

    struct nats_socket *socket; /* NULL: it uses no WebSocket */
    bool needs_token;           /* because of its web page or proxy */
    struct nats_figures figures;
    struct list of_account;

    uint64_t payload_max;             /* the gateway's, unless its login has a lower one */
    uint64_t told_payload_max;        /* by the last INFO */
    struct creds_responses responses; /* of its login */
    struct nats_answers *answers;     /* NULL: it has no special right to answer */

    struct batch *batch; /* NULL: none is open */
    struct list batches; /* sent, and not answered yet */

    struct hash *by_sid;
    struct hash *by_subject; /* a subscription for each key */
    struct hash64 *by_channel;
    uint64_t wild_sizes; /* a bit for each size of a key before a wildcard, modulo 64 */
    struct list ended;   /* subscriptions whose channel is still open */
    uint64_t unconfirmed;
    uint64_t unconfirmed_inboxes;
    uint64_t unconfirmed_watchers; /* of subjects below `$JS.`; all messages wait for them */
};

/* --- client.c --- */

/* Takes `socket`, which may be NULL. */
void nats_client_begin(struct session *session, struct nats_socket *socket, bool needs_token);
/* As on_input of struct conn_protocol, for the bytes of commands. */
void nats_take_input(struct nats_client *self, struct span *input);
bool nats_needs_tls(const struct session *session);
uint32_t nats_next_number(struct nats_client *self);
/* Report a refusal in the only form after which clients stay connected. `what` is "Publish" or
 * "Subscription". */
void nats_refuse(struct nats_client *self, const char *what, struct span subject,
                 struct span reason);

/* --- socket.c --- */

/* Like conn_send. All output takes this way. */
void nats_write(struct nats_client *self, struct span first, struct span second,
                const struct slice *tail);
void nats_socket_input(struct nats_client *self, struct span *input);
/* Send the last frame. */
void nats_socket_close(struct nats_client *self);
void nats_socket_destroy(struct nats_socket **self);

/* --- figures.c --- */

struct nats_history *nats_history_new(struct owner *owner);
/* At CONNECT, after the login, and when the connection has closed. */
void nats_figures_name(struct nats_client *self, const struct nats_options *options);
void nats_figures_begin(struct nats_client *self);
void nats_figures_end(struct nats_client *self);

/* --- isolated.c --- */

/* May the catalogue here lack streams, for longer than a moment? */
bool nats_is_isolated(const struct nats *self);
/* Must all input wait? frontd_retry follows, unless the connections are closed. */
bool nats_holds_input(struct nats *self);
/* Must this new connection try the other nodes? */
bool nats_is_turned_away(const struct nats_client *self);
/* Call it for a plain publish that no stream has taken. */
void nats_warn_if_isolated(struct nats_client *self, struct span subject);
/* The function of `isolation_timer`. */
void nats_isolation_look(struct wheel_timer *timer, void *ud);
void nats_departures_free(void *nats);

/* --- permissions.c --- */

/* Tell the client that it may not publish or subscribe. `sid` is that of an ended subscription. */
void nats_deny(struct nats_client *self, const struct rules_wish *wish, struct span sid);
/* Returns false after a refusal. */
bool nats_permits_publish(struct nats_client *self, struct span subject);
/* What `subject:` rules leave of a subscription. RULES_NONE is logged. */
enum rules_reach nats_reach(const struct nats_client *self, const struct rules_wish *wish);

/* --- answers.c --- */

/* Call it after the login, and when the rights have changed. */
void nats_answers_follow_rules(struct nats_client *self);
void nats_answers_free(struct nats_client *self);
/* These need `answers`. The client gets a reply subject, asks to publish, and has published. */
void nats_answers_await(struct nats_client *self, struct span subject);
bool nats_answers_allow(const struct nats_client *self, struct span subject);
void nats_answers_count(struct nats_client *self, struct span subject);

/* --- publish.c --- */

extern const struct jet_host nats_jet_host;
/* Returns false if the message must wait. */
bool nats_publish(struct nats_client *self, const struct nats_message *message);
/* Send the open batch. */
void nats_flush(struct nats_client *self);
/* Handle an answer on channel 0. */
void nats_published(struct nats_client *self, const struct gateway_answer *frame);
void nats_batches_free(struct nats_client *self);

/* --- subscribe.c --- */

void nats_subscribe(struct nats_client *self, const struct nats_command *command);
void nats_unsubscribe(struct nats_client *self, const struct nats_command *command);
/* The subject of a subscription; empty: there is none. */
struct span nats_subject_of(const struct nats_client *self, struct span sid);
/* As in struct outlet. */
struct span nats_key_start(const struct session *session, uint32_t channel);
struct span nats_channel_subject(const struct session *session, uint32_t channel);
/* As in struct jet_host. */
bool nats_is_bound(struct gateway_client *client, struct span subject, struct span queue);
/* Handle a frame on a subscription's channel. */
void nats_channel_frame(struct nats_client *self, const struct gateway_answer *frame);
/* Write a message for this connection's subscriptions that match `to`. Returns false if there is
 * none. If `message` is NULL, it only looks. */
bool nats_send_here(struct nats_client *self, struct span to, const struct nats_message *message);
/* End the subscriptions that the rights no longer allow. */
void nats_subscriptions_check(struct nats_client *self);
/* Close the channels of ended subscriptions. */
void nats_subscriptions_sweep(struct nats_client *self);
void nats_subscriptions_free(struct nats_client *self);

#endif
