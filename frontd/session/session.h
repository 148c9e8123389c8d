/* session: one client on a connection: its open requests, consumers and subscriptions, and the
 * answers it gets. */
#ifndef FRONTD_SESSION_SESSION_H
#define FRONTD_SESSION_SESSION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/access/rules.h"
#include "common/access/token.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/run/address.h"
#include "common/wire/frame.h"

#include "frontd/catalog/barrier.h"
#include "frontd/catalog/catalog.h"
#include "frontd/conn/conn.h"
#include "frontd/base/frontd.h"
#include "frontd/conn/limits.h"
#include "frontd/base/request.h"
#include "frontd/session/outlet.h"
#include "frontd/session/patience.h"
#include "frontd/session/read_budget.h"

/* Who the client is, as decided when it sent Hello. */
struct identity {
    char *user;          /* owned; NULL: a program on this machine, without a token */
    uint32_t verbs;      /* what the client may do (common/access/roles.h) */
    struct rules *rules; /* owned; NULL: only the roles count */
    char token_id[TOKEN_ID_SIZE + 1];
    uint64_t expires_us; /* 0: never */
    /* After a login with a proof (proof.h). All are owned, and may be NULL. */
    char *binding;           /* "KIND:NAME", instead of token_id */
    char *holder;            /* a second name, such as the subject behind a claim */
    char *person;            /* whom an issuer's token names; it is only shown */
    char *issuer;            /* that the binding had */
    struct buf verifier;     /* of the password */
    struct rules *narrowing; /* `rules` includes them: see rules_narrow */
};

/* Bits of a corr, which count only with `has_marked_corrs`. OWN: the frame is the server's own
 * work, and needs none of the user's rights. NO_ECHO: the session's subscriptions do not get it. */
#define SESSION_CORR_OWN     (UINT64_C(1) << 62)
#define SESSION_CORR_NO_ECHO (UINT64_C(1) << 61)

/* While the Ensures of an EnsureAll are checked. */
struct session_plan {
    struct buf *refusal; /* takes the Error instead of the client */
    /* What the earlier Ensures add to the catalogue: */
    struct hash *streams; /* their names */
    struct hash *limited; /* the names of streams with max_bytes or max_records */
    size_t mirrors;
};

/* Sees each frame for the client first, and returns true to keep the frame from the client. */
struct session_tap {
    bool (*take)(struct session_tap *self, const struct frame_view *frame,
                 const struct slice *batch);
};

/* Why the first ephemeral message or reply was refused whose frame had no corr for an Error. */
struct session_refusal {
    int error; /* 0: none was refused */
    char detail[188];
};

struct session {
    struct frontd *frontd;
    struct conn *conn;
    const struct outlet *outlet; /* the functions of the client's protocol */
    void *outlet_ud;             /* for these functions */
    struct session_tap *tap;     /* belongs to frontd/stream/partitions; usually NULL */
    struct limits_address address;
    struct limits_use use;                /* of an HTTP request or a WebSocket */
    char address_text[ADDRESS_TEXT_SIZE]; /* "127.0.0.1:40312"; behind a proxy, of its client */
    bool is_proxy;                        /* `address` is in listen.trusted_proxies */
    bool is_owner;                        /* connected through the node's Unix socket */
    char *mirror;                         /* owned; the client is this mirror's copier */
    uint64_t mirror_version;              /* that the mirror had at the copier's first request */
    struct list_marks *marks;             /* owned; the client is a copier of another site */
    struct identity who;
    struct proof *proof;     /* owned; see proof.h. Usually NULL */
    char client[48];         /* the beginning of Hello.client */
    uint64_t greeted_ms;     /* when its first Hello was accepted; 0: not yet */
    uint64_t leaves_by_ms;   /* it was sent away, and is closed at this time; 0: it was not */
    uint64_t last_log_group; /* the stream of its last request (shares.c) */
    bool uses_several_streams;
    char *refused_stream;     /* owned; a stream for which it was refused lately; NULL: none */
    uint64_t cut_off_told_ms; /* when it was last told of streams that this node cannot reach */
    uint32_t output_at_fault; /* 1 + the output of a Txn that an Error would be about; 0: none */
    bool drops_copies;        /* see Hello */
    struct quota *quota;      /* NULL: its namespace's quota does not limit it */
    uint64_t held_since_ms;   /* when its publishes began to wait for the quota; 0: they do not */
    uint64_t publish_window;  /* as the client was told */
    uint64_t publish_limit;   /* the rate of the namespace when the client was told its share */
    uint64_t unlimited_bytes; /* it may publish so much before the quota limits it */
    struct list requests;     /* open requests, linked by of_session */
    uint64_t request_count;
    struct hash64 *by_corr;  /* open requests that want an answer; NULL until needed */
    uint64_t deferred_bytes; /* see stream/deferred.h */
    uint64_t publish_bytes;  /* bytes of Publish frames without an outcome */
    int64_t move_balance;    /* see stream/moves.h; negative: it has spent from the advance */
    uint64_t held_jobs;      /* the sum over its consumers */
    uint64_t held_job_bytes; /* their size */
    struct read_budget reads;
    uint64_t page_bytes;  /* of the last records for it (crowd.h); 0: there were none */
    struct list channels; /* struct channel */
    uint64_t channel_count;
    struct hash64 *by_number;  /* channels by number; NULL until needed */
    struct session_plan *plan; /* usually NULL */
    bool is_on_errand;         /* while a frame of an errand is handled */
    bool is_own_frame; /* while a frame is handled that counts as marked with SESSION_CORR_OWN */
    /* ephemeral messages */
    struct span namespace_;            /* the namespace in the client's Hello */
    char *namespace_text;              /* owns the text of namespace_; NULL if it is the default */
    struct inlet *inlet;               /* frames that wait for routes; NULL until needed */
    struct session_refusal unreported; /* for the next Ping that flushes */
    struct list subscriptions;         /* struct subscription */
    uint64_t subscription_count;
    struct returnable *returnable; /* see switch/returnable.h; NULL until needed */
    struct hash64 *subscription_by_number;
    uint64_t slow_since_ms; /* these three: see switch/slow_subscriber.c */
    uint64_t slowed_bytes;
    uint64_t allowed_lag_bytes; /* with less output, it is not slow, whatever es.outbound says */
    uint64_t pinged_ms;         /* see switch/health.c */
    /* used by responses: */
    struct list asked; /* this client's requests that were sent and have no result */
    /* requests that wait in the inlet, in order. If a request ends while it waits, it stays here
     * until its frame is handled */
    struct list unsent;
    struct list awaiting;         /* requests that this client received and may still answer */
    uint64_t publisher;           /* the session's number, unique in this frontd */
    struct patience patience;     /* of the frame that is being handled */
    uint64_t ensured_ms;          /* the end of its last Ensure; UINT64_MAX: that is open */
    struct barrier_wait wait;     /* of the frame that is being handled: see session_swap_wait */
    struct barrier_waiter waiter; /* wakes the connection */
    bool has_marked_corrs;        /* only if a gateway chooses all corrs, never the client */
    bool changes_own_login;       /* then the session stays open for the answer */
    bool refuses_echo;            /* while a frame with SESSION_CORR_NO_ECHO is published */
    bool is_dead;                 /* the connection is closed; the session is freed in this turn */
};

static inline bool session_is_marked(const struct session *self, uint64_t corr, uint64_t mark)
{
    return (self->has_marked_corrs && (corr & mark) != 0) ||
           (self->is_own_frame && mark == SESSION_CORR_OWN);
}

/* The text of a string field, which is NULL if the field is absent. */
static inline struct span span_of_field(const char *text)
{
    return span_of(text != NULL ? text : "");
}

/* Each function that may answer a frame returns a *frame result*:
 *
 *     0               The caller goes on. From a handler: the frame was carried out or passed on.
 *     FRAME_ANSWERED  The frame has its answer, usually an Error. The caller must stop.
 *     ERR_AGAIN       The frame must wait, and is handled again later.
 *     other errors    The connection is closed.
 *
 * So a caller returns each result other than 0. A function that returns `bool` sends nothing. */
enum { FRAME_ANSWERED = 1 };
#define MUST_USE __attribute__((warn_unused_result))

/* Handle a frame, whose bytes belong to `owner`. Returns a frame result. */
typedef MUST_USE int session_handler_fn(struct session *self, const struct frame_view *view,
                                        struct payload *owner);

/* `name` must be valid. If it is NULL or empty, the namespace stays as it is. */
void session_set_namespace(struct session *self, const char *name);
/* Tell the client the addresses of the other nodes, and these further fields of Peers. */
void session_tell_peers(struct session *self, struct span more);
/* Send GoAway; the client cannot open consumers any more. */
void session_go_away(struct session *self, uint64_t deadline_ms, const char *reason);
/* Like session_go_away, because this frontd ends. */
void session_drain(struct session *self, uint64_t deadline_ms);
/* True if there are no open requests and no consumers. */
bool session_is_idle(const struct session *self);

/* --- answers --- */

/* Send a message of client.proto: `field` is its number in Frame.body. */
void session_send(struct session *self, uint32_t channel, uint64_t corr, uint32_t field,
                  struct span body);
/* Send a message with the fields `meta` and then field 15 with the slice's bytes, which are not
 * copied. An empty slice is left out. */
void session_send_batch(struct session *self, uint32_t channel, uint64_t corr, uint32_t field,
                        struct span meta, const struct slice *batch);
/* Why the client cannot get this record, which was stored under other limits; NULL: it can. */
const char *session_frame_problem(const struct session *self, struct span meta, struct span record);
/* Answer a request with an Error, unless corr is 0. `detail` may be NULL. */
void session_send_error(struct session *self, uint32_t channel, uint64_t corr, int error,
                        const char *detail);
/* Refuse the frame with an Error, and return FRAME_ANSWERED. `detail` may be NULL. An error that
 * calls something absent (NOT_FOUND, ENSURE_FIRST, STREAM_DELETED) first needs frame_await_leader,
 * whose result is returned. So the handler looks again, in a copy that is known to be current. */
MUST_USE int frame_refuse(struct session *self, const struct frame_view *view, int error,
                          const char *detail);
/* Send exactly this Error for the frame. It is for code that has no caller to stop, such as a
 * timeout. If an ephemeral message has no corr, the next Ping that flushes gets the Error. */
void session_send_refusal(struct session *self, const struct frame_view *view, int error,
                          const char *detail);

/* The frame needs the catalogue, which has not arrived. Returns ERR_AGAIN while frontd is starting,
 * and later refuses the frame with NO_QUORUM. */
MUST_USE static inline int frame_await_catalog(struct session *self, const struct frame_view *view)
{
    if (frontd_is_starting(self->frontd)) {
        return ERR_AGAIN;
    }
    return frame_refuse(self, view, ERR_NO_QUORUM, "raftd is not reachable");
}

/* Answer the frame, unless its corr is 0. Returns FRAME_ANSWERED. */
MUST_USE int session_reply(struct session *self, const struct frame_view *view, uint32_t field,
                           struct span body);
/* Send an Error that has further fields, unless corr is 0. */
void session_send_error_body(struct session *self, uint32_t channel, uint64_t corr,
                             struct span body);
/* Answer a request whose client is still there. */
void session_answer(const struct request *request, uint32_t field, struct span body);
/* The request has failed: tell its client, if that is still there. */
void session_fail_request(struct request *request, int error, const char *detail);

/* Answer the client, if it is still there, with the outcome of a request. If the reply is a
 * success, the client gets its meta as the message `field`. If the reply is an Error, the client
 * gets this Error. Without a reply, the client gets the Error TIMEOUT if the outcome is unknown, or
 * NO_QUORUM if nothing was done or the request only reads. */
void session_pass_reply(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply, uint32_t field);
/* session_pass_reply as the message request->answer. */
request_done_fn session_pass_answer;

/* --- requests --- */

/* Open a request for the frame. Returns a frame result: ERR_AGAIN if too many requests are open.
 * Pass the request to an upstream, or release it with frontd_request_end. */
MUST_USE int session_request(struct session *self, const struct frame_view *view,
                             request_done_fn *done, struct request **ret_request);
/* Like session_request, for requests that only ask for something: refused if corr is 0, because
 * nobody would get the answer. */
MUST_USE int session_query(struct session *self, const struct frame_view *view,
                           request_done_fn *done, struct request **ret_request);
/* Is the correlation number in use by an open request? 0 never is. */
bool session_corr_is_open(const struct session *self, uint64_t corr);
/* Mark the correlation number as used, or as free again. */
void session_corr_open(struct session *self, uint64_t corr);
void session_corr_close(struct session *self, uint64_t corr);
/* Remove a finished request from the session. */
void session_request_end(struct session *self, struct request *request);

/* --- the read barrier (frontd/catalog/barrier.h) --- */

/* Like barrier_check, and the connection is woken. The only frontd of a lone node passes at once:
 * it has seen every change that a client can know of. */
enum barrier_state session_check_barrier(struct session *self, struct barrier_wait *wait,
                                         uint64_t patience_ms);
/* Wait until the catalogue here has all changes from before the frame's arrival. Returns a frame
 * result. If the catalogue's leader stays silent, the frame is refused with NO_QUORUM. */
MUST_USE int frame_await_leader(struct session *self, const struct frame_view *view);
/* The same for a frame that has to work without the leader. Returns 0 or ERR_AGAIN. After a wait in
 * vain, self->wait.has_failed is set, and the answer must not claim that something is absent. */
MUST_USE int frame_await_leader_briefly(struct session *self);

/* Whoever keeps a frame aside from the connection's input also keeps the frame's wait. Call this
 * function before and after the frame's handler. */
static inline void session_swap_wait(struct session *self, struct barrier_wait *wait)
{
    struct barrier_wait other = self->wait;
    self->wait = *wait;
    *wait = other;
}

/* --- names --- */

/* Find a stream. `pin` is the stream_id that the client expects, or empty. Returns a frame
 * result. If there is no such stream, the frame is refused with `unknown_error`. */
MUST_USE int session_find_stream(struct session *self, const struct frame_view *view,
                                 struct span name, struct span pin, int unknown_error,
                                 const struct catalog_stream **ret_stream);
/* Find a group in the catalogue. Returns a frame result. If there is no such group, the frame is
 * refused with NOT_FOUND. */
MUST_USE int session_find_group(struct session *self, const struct frame_view *view,
                                const struct catalog_stream *stream, struct span name,
                                const struct catalog_group **ret_group);
/* The same for a group that may be in logd's memory only: then *ret_group is NULL. Returns 0 or
 * ERR_AGAIN. If the catalogue here may be old, logd's NOT_FOUND becomes NO_QUORUM. */
MUST_USE int session_find_any_group(struct session *self, const struct catalog_stream *stream,
                                    struct span name, const struct catalog_group **ret_group);
/* Returns NULL if the name is valid, else the text for the Error, such as "stream: empty word". The
 * text is written to `out`. */
const char *session_name_problem(const char *what, struct span name, char *out, size_t capacity);

/* The stream of this name in the session's namespace, or NULL. */
static inline const struct catalog_stream *session_stream(const struct session *self,
                                                          struct span name)
{
    return catalog_find_stream(self->frontd->catalog, self->namespace_, name);
}

#endif
