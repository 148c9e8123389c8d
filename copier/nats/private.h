/* private: what the files of the copier for JetStream share. A sequence is an offset. Errors are as
 * in source.h. */
#ifndef COPIER_NATS_PRIVATE_H
#define COPIER_NATS_PRIVATE_H

#include <inttypes.h>
#include <nats/nats.h>

#include "client/base/client.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/json_reader.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/jet_message.h"
#include "copier/page.h"

#define OWN_CONSUMER "railgun-copier-" /* their names begin so */

struct credentials {
    struct buf secret;
    const char *user, *password, *token, *jwt, *seed; /* in `secret`, or NULL */
    struct buf trusted;                               /* certificates, in PEM */
    struct buf own; /* the private key, and the certificates after it */
    bool needs_tls;
    bool is_handshake_first;
};

struct source {
    struct credentials login;
    natsConnection *connection;
    /* only for streams.c */
    struct hash *streams;
    uint64_t names_us, names_due_us;
    uint64_t losses;
    unsigned names_failures; /* in a row: STREAM.NAMES has failed, and STREAM.LIST has not */
};

/* Only keys.c changes it. */
struct keys {
    struct key_item *items; /* by offset; some may be gone */
    size_t count, capacity;
    uint64_t end; /* each message below it has an item */
};

struct reader {
    natsConnection *connection;
    struct buf name; /* as at the source */
    /* from the last stream_ask */
    struct buf spec;
    struct buf remarks;
    struct jet_traits traits;
    bool takes_consumer; /* one more changes nothing for the stream's users */
    bool keeps_created;  /* as api_keeps_created */
    bool has_no_consumers;
    uint64_t created_us, first, end, messages, subjects, bytes;
    bool is_fresh; /* nothing was read or described since then */

    struct buf consumer; /* "STREAM.NAME" of our own one; empty: none */
    uint64_t consumer_next;
    uint64_t delivered; /* by that consumer */
    uint64_t window;    /* how many messages to get at once without it */

    struct offset_set removed; /* as far as it is known */
    uint64_t searched_end;     /* the stream's end at the last full search for them */
    struct keys keys;
    uint64_t state_end;
    uint64_t search_due_us; /* for removed messages, while the stream is busy */
    uint64_t clients_end;   /* of the last state that had new messages from clients */
    uint64_t motion;        /* of the last state */
    uint64_t held_until_us; /* so long, the stream seems to end at `state_end` */
    struct hash *consumers; /* only for consumers.c */
};

/* --- login.c --- */
/* Returns NULL, or what is wrong with the secret. The options then refer to `self`. */
const char *login_apply(struct credentials *self, const char *secret, natsOptions *options);
void credentials_release(struct credentials *self);

/* --- relay.c; only the first call starts it --- */
/* Returns the address that leads to one of these servers, or NULL. */
const char *relay_start(const char *hosts, struct credentials *login);
/* Why the last connection has reached no server, or NULL. */
const char *relay_problem(void);
/* Learn the others from the INFO of one server, and change it so that it asks for no handshake. */
void relay_info_take(struct buf *line, struct addresses *servers, size_t index);

/* --- connect.c: `connect` and `connection` of source.h --- */
int connection_open(const char *from, const char *secret, struct source **ret_source,
                    struct buf *why);
uint64_t connection_losses(natsConnection *connection);

/* --- api.c --- */
int api_fail(natsConnection *connection, natsStatus status, struct buf *why);
struct span api_payload(const natsMsg *message);
/* For many requests at once. Each has a number, which its answer repeats. */
struct requests {
    natsConnection *connection;
    natsSubscription *answers;
    uint64_t id;
};
natsStatus requests_open(struct requests *self, natsConnection *connection);
natsStatus requests_send(const struct requests *self, const char *what, const char *name,
                         uint64_t number, const char *body);
/* UINT64_MAX if it has none. */
uint64_t requests_number(const natsMsg *reply);
/* Also after requests_open has failed. */
void requests_close(struct requests *self, bool may_get_more);
/* "No message found" is an answer, not an error. */
int api_read(const natsMsg *message, struct jet_object *ret_answer, struct buf *why);
/* Send a request to $JS.API.`what``name`. */
int api_ask(natsConnection *connection, const char *what, const char *name, const char *body,
            struct jet_object *ret_answer, struct buf *why);
/* Get all pages of a list of streams, or of the consumers of one, as api_items does. `missing` gets
 * the names of those whose servers have not answered, each with a NUL. */
int api_list(natsConnection *connection, const char *what, const char *stream, struct buf *items,
             struct buf *missing, struct buf *why);
/* Append each item of a JSON array, and a NUL after it. */
void api_items(struct span array, struct buf *items);
/* A number in the object `part`. */
uint64_t api_number(const struct jet_object *object, const char *part, const char *name);
/* Append the object "config" or "metadata" without what only nats-server needs. */
void api_config(const struct jet_object *outer, const char *part, struct buf *out);
/* Is this stream or consumer in a cluster, but without a leader? Then its state means nothing. */
bool api_lacks_leader(const struct jet_object *info);
/* Before nats-server 2.15.1, restarts may move `created` of a stream and its consumers ahead. */
bool api_keeps_created(const struct jet_object *info);
/* Update what the reader knows of its stream. */
int stream_ask(struct reader *self, bool lists_removed, struct buf *why);
/* How many messages it has from `first` to before `end`, if the reader knows of all removals. */
uint64_t stream_kept(const struct reader *self, uint64_t first, uint64_t end);

/* --- keys.c --- */
bool keys_are_kept(const struct reader *reader);
/* A page that begins beyond keys.end is ignored. */
void keys_note(struct reader *reader, const struct page *page);
/* Add the messages that those from `from` to before reader.end have probably displaced. */
void keys_find_displaced(const struct reader *reader, uint64_t from, struct offset_set *displaced);
void keys_release(struct keys *self);

/* --- fetch.c: `read` and `peek` of source.h --- */
int fetch_page(struct reader *self, size_t bytes_max, struct page *page, struct buf *why);
int fetch_one(struct reader *self, uint64_t below, struct page *page, struct buf *why);
/* Ask for each of these messages, and add the missing ones to `removed`. */
int fetch_check(struct reader *self, const struct offset_set *offsets, struct buf *why);
/* Delete the reader's consumer. */
void fetch_end(struct reader *self);

/* --- removed.c --- */
/* Did the last stream_ask count fewer messages than `removed` leaves? */
bool removed_are_unknown(const struct reader *self);
int removed_search(struct reader *self, struct buf *why);

/* --- events.c: advisories and markers, which the server writes by itself --- */
bool events_have_subject(struct span subject);
bool events_are_stored(const struct reader *self);
/* `find_client` of source.h */
int events_find_client(struct reader *self, uint64_t from, uint64_t end, bool *ret_is_found,
                       struct buf *why);

/* --- streams.c: `list` of source.h --- */
int streams_list(struct source *self, struct source_list *list, struct buf *why);

/* --- position.c --- */
/* What was searched for a consumer. It stays true for as long as the consumer exists. */
struct origin {
    uint64_t created_us;
    uint64_t start; /* 0: not searched yet */
    uint64_t until;
    bool is_start_early; /* `start` may be before the true one */
};
struct position_found {
    uint64_t next;    /* it has finished all messages below this one */
    uint64_t resumes; /* where nats-server would: `next`, or later */
    uint64_t until;   /* JET_SETTING_UNTIL; 0: none */
    bool may_start_early, may_get_replaced, may_have_given_up;
};
struct consumer_facts {
    const struct jet_object *info, *config;
    struct span filter; /* as in GroupSpec */
    bool is_alone;      /* the stream has no other consumer */
};
int position_find(struct reader *self, const struct consumer_facts *facts, struct origin *origin,
                  struct position_found *ret_found, struct buf *why);

/* What an earlier filter of a consumer has left. NATS tells only the current one. */
struct leftovers {
    bool has_passed_jobs;  /* they match now, but lie below its floor */
    bool may_have_outside; /* unacknowledged messages that no longer match */
    bool has_outside;      /* that is certain */
};
/* It reads messages, so keep the result for as long as the consumer stands still. */
int position_find_leftovers(struct reader *self, const struct consumer_facts *facts,
                            const struct position_found *found, struct leftovers *ret_left,
                            struct buf *why);

/* --- consumers.c --- */
/* Add the groups, remarks, problem and motion for the results of api_list. */
int consumers_add(struct reader *self, struct span items, struct span missing,
                  struct source_state *state, struct buf *why);
void consumers_release(struct hash **all);

#endif
