/* call: one request of a Kafka client. To add a kind of request, write a handler and list it in a
 * table of struct kafka_api.
 *
 * The handler reads call->in, writes call->out, and calls kafka_reply, at once or later. It gets
 * the request without its header. It need not read or write the tags at the very end. Before it
 * changes anything, it checks in.is_bad; the reply to such a request closes the connection.
 *
 * As in Kafka, a request begins when the earlier ones of its connection have their replies. Only
 * Produce requests overlap. The functions here only take notes, so they may be called anywhere:
 * in an answer, in a timer, or for a call of another connection. */
#ifndef FRONTD_KAFKA_CORE_CALL_H
#define FRONTD_KAFKA_CORE_CALL_H

#include "common/base/hash.h"
#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/core/errors.h"
#include "frontd/gateway/gateway.h"

struct kafka;
struct kafka_call;

typedef void kafka_step_fn(struct kafka_call *call);

struct kafka_api {
    int16_t key;
    int16_t version_min;
    int16_t version_max;
    int16_t flexible_since;
    kafka_step_fn *handle;
};

/* A topic that Metadata asks about. */
struct kafka_wanted {
    struct span name; /* null or empty if `is_by_id` */
    struct span id;
    enum kafka_error error; /* the reason if it does not exist; 0: no special one */
    bool is_by_id;
    bool is_to_create;
};

/* What the rooms above this one keep between requests. */
struct kafka_rooms {
    struct group_namespaces *groups;
    struct txn_tables *txn_tables;
    struct hash64 *share_starts;
};

/* Requests that those rooms handle. */
struct kafka_part {
    const struct kafka_api *apis;
    size_t api_count;
    struct kafka_rooms rooms;
    /* Create the topics that are to be created, with kafka.partitions. Then call `next`. */
    void (*create)(struct kafka_call *call, struct kafka_wanted *topics, int64_t count,
                   kafka_step_fn *next);
};

struct kafka_call {
    struct kafka *kafka;
    struct frontd *frontd;
    /* Has the user, the namespace and the client's address. A client that had to log in and did
     * not has no rights: auth_may refuses all, and kafka_ask is answered with DENIED. */
    struct session *session;
    uint64_t connection; /* a random number for it */
    const struct kafka_rooms *rooms;
    struct span client_id; /* like all spans of `in`, valid until the call ends */
    struct kafka_in in;
    struct kafka_out out;
    void *state;               /* for the handler */
    uint64_t kept_bytes;       /* memory that is freed with the call, without the request */
    size_t looks;              /* at streams, for kafka_may_group */
    bool is_catalog_confirmed; /* see kafka_confirm_catalog */
    bool is_catalog_in_doubt;  /* the call has waited in vain for the catalogue's leader */
    /* If set, it is called once before the call is freed: after the reply, or without a reply if
     * the connection has closed. Whoever keeps a pointer to the call forgets it here. */
    kafka_step_fn *on_end;
};

/* Returns the client's number for Read.fetcher and GroupControl.fetcher. */
static inline uint64_t kafka_fetcher(const struct kafka_call *call)
{
    uint64_t client = hash_bytes(call->client_id, 0) | 1; /* so the result is neither 0 nor 1 */
    return client << 32 | (uint32_t) call->connection;
}

/* An Error always has a detail here. */
typedef void kafka_answer_fn(struct kafka_call *call, void *ud,
                             const struct gateway_answer *answer);

/* Send a frame of client.proto as this connection's user. `type` is its number in Frame.body, and
 * `body` is copied. Frames are passed on in order. `answer` is called once, and never from inside
 * this function; it is not called after kafka_reply, or after the connection has closed. A Publish,
 * Read, Transact or GroupControl fails early if its stream has no leader: others wait behind it. */
void kafka_ask(struct kafka_call *call, uint32_t type, struct span body, kafka_answer_fn *answer,
               void *ud);
/* The same for the server's own work, which needs none of the user's rights. */
void kafka_ask_as_server(struct kafka_call *call, uint32_t type, struct span body,
                         kafka_answer_fn *answer, void *ud);
/* Read the request's timeout_ms. The call's changes then have that long to begin. */
void kafka_read_timeout(struct kafka_call *call);
/* Call `next` once, as soon as all frames of this call have their answers, also if there were none.
 * It may ask again. */
void kafka_then(struct kafka_call *call, kafka_step_fn *next);
/* Like kafka_then, but first wait for all changes that the catalogue's leader has now. If that
 * fails, call->is_catalog_confirmed is false: what this node does not know may exist. */
void kafka_confirm_catalog(struct kafka_call *call, kafka_step_fn *next);
/* The same for requests that plan a change from the catalogue. It also asks on a lone node, where
 * another frontd may have told the client of a change first. */
void kafka_prepare_change(struct kafka_call *call, kafka_step_fn *next);
/* Like kafka_prepare_change, with a brief wait, for requests that only show the catalogue. */
void kafka_refresh_catalog(struct kafka_call *call, kafka_step_fn *next);
/* Like kafka_then, but first wait for this gateway's calls that have taken one of these keys. The
 * call holds its keys until it ends, and borrows them. After timeouts.request, it goes on without
 * them. Use it only once for a call. */
void kafka_take_turn(struct kafka_call *call, const uint64_t *keys, size_t count,
                     kafka_step_fn *next);
/* call->out is complete. The call is freed later in this turn: do not keep it. */
void kafka_reply(struct kafka_call *call);

/* The owner of a connection's native consumers. */
struct kafka_consumers {
    /* Gets each frame that answers no call, such as a delivery. */
    void (*on_frame)(struct kafka_consumers *self, const struct gateway_answer *frame);
    /* The connection has closed, and its calls have ended. */
    void (*on_closed)(struct kafka_consumers *self);
};
/* Where the connection keeps it; NULL at first. */
struct kafka_consumers **kafka_consumers_of(const struct kafka_call *call);
/* For the functions in frontd/gateway. Pass their frame to kafka_await at once. */
struct gateway_call *kafka_inner(struct kafka_call *call);
/* Treat the frame like one of kafka_ask. It fails early if `stream` has no leader. */
void kafka_await(struct kafka_call *call, struct gateway_frame *frame, const struct uuid *stream,
                 kafka_answer_fn *answer, void *ud);

/* Zeroed memory that is freed with the call. A negative count is taken as 0. */
void *kafka_new_array(struct kafka_call *call, int64_t count, size_t size);
#define KAFKA_NEW(call, count, type) ((type *) kafka_new_array((call), (count), sizeof(type)))
/* A copy that is freed with the call. Null stays null. */
struct span kafka_keep(struct kafka_call *call, struct span bytes);

#endif
