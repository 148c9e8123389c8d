/* private: what the files of frontd/kafka/core share. */
#ifndef FRONTD_KAFKA_CORE_PRIVATE_H
#define FRONTD_KAFKA_CORE_PRIVATE_H

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/run/workers.h"

#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "frontd/kafka/core/fetch_budget.h"
#include "frontd/kafka/core/kafka.h"

enum kafka_key {
    KEY_PRODUCE = 0,
    KEY_FETCH = 1,
    KEY_LIST_OFFSETS = 2,
    KEY_METADATA = 3,
    KEY_SASL_HANDSHAKE = 17,
    KEY_API_VERSIONS = 18,
    KEY_OFFSET_FOR_LEADER_EPOCH = 23,
    KEY_ADD_PARTITIONS = 24,
    KEY_ADD_OFFSETS = 25,
    KEY_END_TXN = 26,
    KEY_TXN_OFFSET_COMMIT = 28,
    KEY_SASL_AUTHENTICATE = 36,
    KEY_DESCRIBE_PARTITIONS = 75,
};

enum { REWINDS_MAX = 4096 };

struct kafka {
    struct frontd *frontd;
    struct kafka_part parts[2];
    struct fetch_budget fetches;
    struct hash64 *missed;    /* by log group: since when; see kafka_misses_leader */
    struct hash64 *turns;     /* by key: the struct kafka_turn that holds it */
    struct buf scratch;       /* for the body of a frame */
    struct workers *workers;  /* NULL: the loop does their work */
    struct wheel_timer timer; /* runs while there are connections */
    uint64_t awake_ms;        /* when the process was last known to run */
    uint64_t pauses;
    uint64_t connections;
    uint64_t session_entries; /* partitions in all fetch sessions */
    uint64_t large_bytes;     /* of all calls */
    struct log_limit unknown_log;
    struct log_limit unacknowledged_log;
    uint64_t *requests;
    uint64_t *produced;
    uint64_t *fetched;
    uint64_t *fetched_packed;
    uint64_t *pages_ahead;
    uint64_t *pages_in_vain;
    uint64_t *refused;
    uint64_t rewinds[REWINDS_MAX]; /* see rewinds.h */
    uint64_t rewind_count;
};

enum login {
    LOGIN_NONE,
    LOGIN_EXPECTS_REQUEST, /* after SaslHandshake 1 */
    LOGIN_EXPECTS_BYTES,   /* after SaslHandshake 0: the password comes without a header */
    LOGIN_LACKING,         /* the client needs a token and has sent none: it has no rights */
    LOGIN_ASKED,           /* Hello is on its way, or was accepted */
    LOGIN_REFUSED,         /* the client may only confirm that; then it is closed */
};

/* Mean sizes in a page; 0: not known. */
struct page_sizes {
    uint64_t record_bytes;
    uint64_t piece_bytes; /* of what a Read does not divide: a record, or a packed batch */
};

struct kafka_client {
    struct gateway_client gateway; /* `partial` has the next request, with its length */
    struct kafka *kafka;
    struct kafka_consumers *consumers;
    enum login login;
    const struct sasl_mechanism *mechanism; /* of its last SaslHandshake; or NULL */
    bool logs_in_again;                     /* meanwhile, the earlier login holds */
    uint64_t connection;                    /* as in its calls */
    int64_t last_key;                       /* of its newest call */
    struct list calls;                      /* struct open_call, in the order of the requests */
    size_t call_count;
    struct hash64 *producers; /* see producers.h */
    struct hash64 *beyond;    /* log groups: see note_beyond */
    struct hash64 *seen;      /* see is_reused */
    struct hash64 *fetched;   /* struct fetched, by kafka_partition_key */
    struct fetch_session *fetch_session;
    struct page_sizes sizes; /* of the last page that was fetched */
    char library[64];        /* its name in ApiVersions */
    size_t batch_room_bytes; /* what its next batches may need without compression */
    uint64_t large_reply_ms; /* when a Fetch last brought many records */
    uint64_t ahead_from_ms;  /* until then, nothing is read ahead */
    uint64_t page_count;     /* of all Fetches */
    uint64_t pauses;         /* of the process, before this connection began */
    uint64_t kept_bytes;     /* of open calls and producers */
    uint64_t arrived_bytes;  /* since the timer was started */
    struct wheel_timer timer;
    bool fetched_committed; /* the isolation level for which `fetched` holds */
    bool repeats_end;       /* a modern client: it repeats EndTxn on a new connection */
    bool is_ended;          /* the peer sends no more */
    bool is_leaving;        /* close after the open calls */
};

enum reply { REPLY_NOT_YET, REPLY_READY, REPLY_NONE, REPLY_CLOSE };

/* Bytes of a reply that are sent without a copy. They follow the first `at` bytes of call->out. */
struct insert {
    struct list link;
    size_t at;
    struct slice bytes;
};

struct open_call {
    struct kafka_call call;
    struct kafka_client *client;
    struct list of_client;
    struct buf request;
    struct gateway_call inner;
    struct list inserts;
    size_t inserted_bytes;
    kafka_step_fn *next;
    struct barrier_wait wait;
    bool tells_doubt;     /* a wait in vain sets call.is_catalog_in_doubt */
    uint64_t patience_ms; /* how long `next` may wait at the read barrier; 0: it does not wait */
    const struct kafka_broker *brokers; /* NULL until needed */
    size_t broker_count;
    struct kafka_turn *turn;  /* see kafka_take_turn; or NULL */
    struct wheel_timer timer; /* runs while frames wait for leaders */
    size_t large_bytes;       /* see kafka_hold_large */
    enum reply reply;
    bool is_produce;
    bool lets_next_begin; /* a Produce that has sent all its frames */
};

/* Must the next step still wait at the read barrier? Then the client is woken later. */
bool kafka_awaits_leader(struct open_call *self);

static inline struct open_call *open_call_of(const struct kafka_call *call)
{
    return (struct open_call *) (uintptr_t) call;
}

/* --- call.c --- */

/* A new last call of the client, which takes the request that has arrived. */
struct open_call *kafka_call_new(struct kafka_client *client);
void kafka_call_free(struct open_call *self);
/* The call holds so much more memory until it ends. It counts in limits.inbound_total. */
void kafka_call_count(struct kafka_call *call, size_t bytes);
void kafka_call_uncount(struct kafka_call *call, size_t bytes);
/* A short request may unpack to, or fetch, 30 MiB. So calls take turns with such sizes. */
enum { KAFKA_LARGE_BYTES = 2 << 20 };
bool kafka_has_room_for_large(const struct kafka_call *call);
/* The call has so many bytes of records now. They count until it ends, if they are large. */
void kafka_hold_large(struct kafka_call *call, size_t bytes);
/* Like kafka_ask, but the answer comes from kafka_signal, with the number that is returned. */
uint64_t kafka_expect(struct kafka_call *call, kafka_answer_fn *answer, void *ud);
/* Does nothing if no call expects this number. */
void kafka_signal(struct kafka_client *client, uint64_t number);
/* Write a field of the kind BYTES. Takes the bytes. */
void kafka_write_owned(struct kafka_call *call, struct buf *bytes);
/* Like kafka_reply, but also for a call that has no reply, or that closes the connection. */
void kafka_call_end(struct kafka_call *call, enum reply reply);
/* Pass the first unsent frame to the session. Returns false if it must wait. */
bool kafka_pass_frame(struct kafka_client *client);

/* --- turns.c --- */

void kafka_end_turn(struct open_call *call);

/* --- kafka.c --- */

/* Read the header of call->in, and start the handler. */
void kafka_dispatch(struct kafka_call *call);
/* How often has the process stood still for longer than timeouts.request? A time without
 * connections may count, too. */
uint64_t kafka_count_pauses(struct kafka *self);

/* --- login.c --- */

/* Log in without a token, or set LOGIN_LACKING. */
void kafka_log_in_locally(struct kafka_client *client, struct span client_id);
/* How large a request may be before the login is complete. */
size_t kafka_stranger_bytes_max(const struct kafka_client *client);
void kafka_take_password(struct kafka_call *call, struct span message);

/* --- handlers --- */

void kafka_sasl_handshake(struct kafka_call *call);
void kafka_sasl_authenticate(struct kafka_call *call);
void kafka_metadata(struct kafka_call *call);
void kafka_describe_partitions(struct kafka_call *call);
void kafka_produce(struct kafka_call *call);
void kafka_fetch(struct kafka_call *call);
/* If the call is a Fetch that waits for records, let it reply soon. */
void kafka_fetch_end_wait(struct kafka_call *call);
void kafka_fetched_free(struct kafka_client *client);
void kafka_fetch_session_free(struct kafka_client *client);
void kafka_list_offsets(struct kafka_call *call);
void kafka_offset_for_epoch(struct kafka_call *call);

#endif
