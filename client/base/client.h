/* client: what the files of the library share. One mutex (rg_client.lock) guards everything
 * unless a field says otherwise. Only the I/O thread reads the socket (but see conn/direct_read.c),
 * handles a lost connection, ends requests and calls callbacks.
 *
 *     BACKOFF ──► RESOLVING ──► CONNECTING ──► GREETING ──► UP ──► DRAINING
 *        ▲             │             │             │         │         │
 *        └─────────────┴─────────────┴─────────────┴─────────┴─────────┘ */
#ifndef CLIENT_BASE_CLIENT_H
#define CLIENT_BASE_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/heap.h"
#include "common/base/list.h"
#include "common/base/name.h"
#include "common/base/payload.h"
#include "common/base/rand.h"
#include "common/base/span.h"
#include "common/base/thread.h"
#include "common/base/topic.h"
#include "common/base/uuid.h"
#include "common/tls/tls.h"
#include "common/wire/frame.h"

#include "client/base/addresses.h"
#include "client/railgun.h"
#include "common/base/invariant.h"

enum {
    CLIENT_DETAIL_SIZE = 512,
    CLIENT_ADDRESS_SIZE = 80,
    CLIENT_STATE_REPORTS_MAX = 4,
    CLIENT_IN_FLIGHT_MIN = 4, /* while fewer batches are in flight, new ones are sent at once */
};

enum client_state {
    CLIENT_BACKOFF,
    CLIENT_RESOLVING, /* waiting for a name server: lookup.c */
    CLIENT_CONNECTING,
    CLIENT_GREETING,
    CLIENT_UP,
    CLIENT_DRAINING, /* GoAway has come: wait for answers, send nothing new */
};

/* What must be undone if a thread is cancelled (pthread_cancel) while it waits. Called with the
 * lock held. */
struct on_cancel {
    void (*undo)(void *ud);
    void *ud;
};

/* A thread that waits for an answer. On the stack of a public function. */
struct waiter {
    pthread_cond_t cond;
    bool is_done;
    struct on_cancel on_cancel; /* if `undo` is NULL, the thread cannot be cancelled */
};

/* The thread that sends while the I/O thread is in a callback: io/second_sender.c. */
struct second_sender {
    pthread_t thread;
    pthread_cond_t changed;
    bool is_wanted; /* a consumer needs the thread: the I/O thread must start it */
    bool is_running;
    bool is_stopping;
    bool is_calling;     /* the I/O thread is in callbacks */
    bool is_hurried;     /* something must be sent before the callbacks return */
    bool is_watching;    /* the thread checks again soon, without being woken */
    uint64_t hurried_us; /* when is_hurried was set */
};

/* The object to which an answer with this correlation number belongs. */
struct pending {
    enum { PENDING_CALL, PENDING_PACK, PENDING_GHOST, PENDING_ASK } kind;
    uint64_t corr;
};

/* When a call or an ask ends without an answer (conn/deadlines.c). */
struct deadline;
typedef void deadline_fn(struct rg_client *client, struct deadline *due);
struct deadline {
    struct heap_node node; /* must be first */
    uint64_t at_us;
    deadline_fn *on_due;
};

/* A request other than Publish, and its answer. */
struct call;
typedef void call_done_fn(struct call *call);
struct call {
    struct pending pending;
    struct list of_calls;
    uint32_t channel;
    uint32_t field;
    struct buf body;
    struct deadline deadline;
    bool may_repeat;  /* the request may be sent again on the next connection */
    bool has_id;      /* it is a change that a message ID makes count once */
    bool is_paused;   /* see call_pause */
    bool is_sent;     /* the request was sent on this connection */
    bool may_be_done; /* it is a change, and the answer to an earlier attempt was lost */
    bool is_open;
    int result;
    uint32_t ret_field;
    struct slice ret_body;
    call_done_fn *on_done; /* called with the lock held; may be NULL */
    void *ud;
    struct waiter *waiter;
};

/* Received bytes that are not parsed yet. Owned by the I/O thread, or by the thread that leads
 * (conn/direct_read.c). */
struct inbox {
    struct payload *chunk;
    size_t start;
    size_t end;
    size_t chunk_bytes; /* size of the next chunk; grows with the frames */
    uint32_t frame_bytes_max;
};

/* The connection's socket, and what is to be sent. */
struct conn {
    int fd; /* -1: none */
    struct tls_context *tls_context;
    struct tls *tls; /* NULL: plaintext */
    uint32_t interest;
    struct inbox inbox;
    bool has_input; /* the inbox may contain complete frames */
    /* Nobody reads the socket, because the next publish is expected soon (conn/direct_read.c). The
     * I/O thread takes it back in its next turn, at the latest at `lent_until_us`. */
    bool is_lent;
    uint64_t lent_until_us;
    bool is_writing;    /* the I/O thread writes with the lock released */
    bool is_blocked;    /* the socket's buffer is full: wait for EPOLLOUT */
    struct buf control; /* frames to send before the next Publish frames */
    struct buf writing; /* the part of `control` that is being written */
    /* how many bytes are written: of `writing`, or of the first pack if `writing` is empty */
    size_t written;
    struct list sending;  /* struct pack */
    struct list mail;     /* struct parcel; sent after the packs in `sending` */
    uint64_t sent_us;     /* when bytes were last sent */
    uint64_t received_us; /* when bytes were last received */
};

/* Limits from HelloOk. */
struct server_limits {
    uint64_t publish_window; /* changes with the server's load */
    uint64_t publish_window_first;
    uint64_t publish_rate; /* bytes a second; UINT64_MAX: not limited */
    uint64_t record_bytes_max;
    uint64_t batch_bytes_max;
    uint32_t batch_records_max;
    uint32_t frame_bytes_max;
    bool takes_numbers; /* the server stores a numbered publish once, so it may be sent again */
    bool takes_appends; /* as in HelloOk */
};

struct lane;
struct pack;

/* Everything about publishing (publish.c). */
struct publishing {
    struct hash *lanes;
    struct hash *pins;   /* table of struct publish_pin by name */
    struct lane *recent; /* the last lane that was used */
    struct list idle;    /* lanes without open or unanswered batches, longest idle first */
    struct list ready;   /* lanes whose open batch is sent in the next turn */
    struct list held;    /* lanes whose open batch grows until an earlier one is answered */
    struct list linger;  /* lanes whose open batch waits for linger_us */
    size_t ready_count;
    size_t in_flight; /* sealed batches without an answer */

    struct list live;  /* all packs in use, in the order of creation */
    struct list queue; /* sealed packs that must be sent */
    struct list sent;  /* packs that wait for their answers */
    struct list done;  /* packs with a result that wait for their completion callback */
    struct list lost;  /* ghosts: reported as unknown, but the server still counts their bytes */
    struct list spare;
    size_t spare_count;
    uint64_t next_serial;
    uint64_t producer; /* random; together with a pack's serial, it identifies a publish */

    struct list limited;       /* lanes with packs that wait for their share (queue/share.c) */
    uint64_t unanswered_bytes; /* bytes of unanswered Publish frames on this connection */
    uint64_t unanswered_count;
    uint64_t window_bytes; /* how much of options.window_bytes is used */
    uint64_t window_records;
    size_t blocked; /* threads that wait for room in the window */
    pthread_cond_t room;
    size_t flushers;
    pthread_cond_t flushed;
    int first_error; /* first failure since the last rg_flush */
    /* For the acknowledgements that wait for background publishes (consume/ack.c): */
    _Atomic uint64_t open_below;  /* such packs with a lower serial may be open; 0: none is */
    atomic_bool has_waiting_acks; /* set without the lock */
    uint64_t failed_serial;       /* the oldest one that has failed since acks_follow_publishes */
    int failed_error;             /* why; 0: none has */
    struct buf scratch;
};

/* Transactions (consume/commit.h). They share the window and rg_flush with publishes. */
struct commit_life {
    struct list node;
    uint64_t serial; /* from publishing.next_serial */
};
struct committing {
    struct list live;    /* struct commit_life of all frames, in the order of creation */
    struct list senders; /* consumers with frames to send */
    struct list done;    /* frames that wait for their completion callbacks */
    struct buf scratch;
};

struct parcel;

/* Ephemeral messages, requests and replies to be sent, in order (outbox.c). */
struct outbox {
    struct list queue;   /* struct parcel */
    struct parcel *open; /* the last parcel, if more may be appended; NULL: none */
    struct list spare;
    size_t spare_count;
    uint64_t next_serial;
    uint64_t bytes;    /* bytes that wait or are being written */
    bool is_scheduled; /* something waits, to be written at `due_us` */
    uint64_t due_us;   /* when to write the queue; 0: at once */
    size_t blocked;    /* number of threads that wait for space */
    pthread_cond_t room;
    size_t flushers;
    pthread_cond_t flushed;
    /* conn/confirm.c: */
    uint64_t confirmed; /* the server has routed or refused the parcels below this serial */
    uint64_t asked_us;  /* when that was last asked */
    int refusal;        /* the first one that was not reported; 0: none */
    char refusal_detail[256];
    /* The EsPublish frame at the end of the open parcel: */
    bool is_publishing;
    size_t publish_start;
    size_t exchange_size;
    char exchange[NAME_SIZE_MAX];
    /* the last valid topic: */
    size_t topic_size;
    char topic[TOPIC_SIZE_MAX];
    struct buf scratch;
};

/* Requests, receipts and replies that wait for answers (topics/replies.c). */
struct asks {
    struct list open;
    size_t count;
};

/* Consumers, subscriptions and watches (channel.c). */
struct channels {
    struct hash64 *attached; /* table of struct channel by number */
    struct list all;
    uint32_t last_number;
    uint64_t retry_us; /* when to reattach the channels that are down; UINT64_MAX: never */
};

/* The request whose time to its reply is being measured (topics/triage.c). */
struct probe {
    struct rg_subscription *subscription; /* NULL: there is none */
    uint64_t reply_to_hash;
    uint64_t taken_us;
    uint64_t due_us;
};

/* Subscriptions, and what waits for their callbacks (subscription.c, arrival.c). */
struct subscriptions {
    /* number of subscriptions with a full queue: while there are any, nothing is read */
    size_t full;
    /* number of subscriptions that wait for the answer to Cancel: while there are any, the socket
     * must be read */
    size_t leaving;
    struct list arrivals; /* struct arrival */
    struct list spare;    /* struct arrival, to be used again */
    size_t spare_count;
    bool is_malformed; /* a delivery was malformed: the connection must be closed */
    struct probe probe;
};

/* What is known of the server's steady clock (conn/server_clock.c). */
struct server_clock {
    uint64_t sample_ms; /* 0: the server does not tell its clock */
    uint64_t sample_us; /* when the sample arrived */
    uint64_t checked_us;
    struct call ping;
};

/* Names of streams or hosts, which are owned. */
enum { NAMES_MAX = 32 };
struct names {
    char *items[NAMES_MAX];
    size_t count;
};

struct reach {
    uint64_t node;       /* 0: none has accepted the client */
    struct uuid cluster; /* nil: not known */
    size_t streams;      /* how many of those in Hello it reaches */
    bool has_refused;    /* a server has answered with an error */
};

/* The search for a node that reaches the client's streams (scout.c). */
struct scout {
    struct names missed;  /* streams that servers have reported as out of their reach */
    uint64_t reported_us; /* time of the last report; 0: none */
    uint64_t next_us;     /* no search begins before this time */
    uint64_t pause_us;
    bool is_searching;
    bool has_found;
    bool is_moving;     /* the connection ends for this reason */
    size_t found;       /* index of the address of the better node */
    size_t missed_now;  /* number of streams in the last report */
    struct names asked; /* for Hello; only in the clients that a search makes */
    struct reach reach; /* from HelloOk */
};

/* Whether the client's node still answers (silence.c). */
struct silence {
    uint64_t look_us;   /* when to look next */
    uint64_t pinged_us; /* when the quiet node was last pinged */
    bool has_other;     /* it does not answer a new connection either, but another node does */
    size_t other;       /* index of that node's address */
};

/* What a client needs to log in. All texts are owned. */
struct login {
    char *namespace_;
    char *token;        /* NULL: none */
    char *ca;           /* the pin of the cluster; NULL: none, so nothing is encrypted */
    struct names hosts; /* those that the program gave */
};

struct state_report {
    bool up;
    int reason;
};

/* The three things for which a part needs the whole library. client/client.c provides them. */
struct client_whole {
    /* The last reference is gone. */
    void (*destroy)(struct rg_client *client);
    /* A caller has read this frame instead of the I/O thread (conn/direct_read.c). */
    int (*take_frame)(struct rg_client *client, const struct frame_view *frame);
    /* Make a client for this address, only to ask how many of these streams its node reaches. */
    struct reach (*ask_reach)(const struct login *login, const struct address *address,
                              const struct names *streams, uint32_t timeout_ms);
};

struct rg_client {
    pthread_mutex_t lock;
    bool is_forked;         /* the client belongs to the parent of this process: fork.c */
    struct list of_process; /* list of all clients */
    unsigned references;    /* the caller's, and one for each consumer and reader */
    const struct client_whole *whole;
    struct rg_options options;
    char *name;
    char *mirror; /* for Hello; borrowed. NULL: the client is no copier */
    struct login login;
    char *login_file; /* path of a file with a connection string; NULL: none */

    pthread_t thread;
    struct second_sender second_sender;
    int epoll_fd;
    int wake_fd;
    bool is_sleeping; /* the I/O thread is in epoll_wait, or about to be */
    uint64_t sleep_until_us;
    /* The last time given to client_wake_by. The I/O thread sleeps no longer, even if the reason is
     * gone. So the next request, whose deadline is later, need not wake it. */
    uint64_t wanted_us;
    bool is_woken; /* the I/O thread has more to do, so it must not sleep */
    bool is_led;   /* a caller, not the I/O thread, reads the socket: conn/direct_read.c */
    bool never_waits_for_room; /* event_loop.h */
    bool is_closing;
    uint64_t close_deadline_us;
    struct call last_ping; /* its answer shows that the consumers have left their groups */

    enum client_state state;
    struct conn conn;
    struct server_limits limits;
    struct server_clock clock;
    uint64_t heartbeat_us;
    char address[CLIENT_ADDRESS_SIZE]; /* the server's address while the state is UP */
    uint64_t drain_deadline_us;

    /* used by reconnect.c */
    struct addresses addresses;
    struct address_targets targets; /* the targets of the current address */
    size_t address_index;
    size_t target_index;
    size_t tried; /* number of addresses tried in this round */
    uint64_t retry_at_us;
    uint64_t round_deadline_us;
    uint64_t attempt_deadline_us;
    uint64_t up_since_us;
    uint64_t greeting_us; /* how long it took to connect and to get HelloOk */
    uint64_t attempt_us;  /* when the last attempt began */
    uint32_t backoff_ms;
    struct prng prng;
    bool was_up;
    bool is_refused;    /* the server has refused the credential since the last connection */
    bool is_first_over; /* all addresses were tried once */
    int last_reason;
    char last_detail[CLIENT_DETAIL_SIZE];
    int refusal; /* the error with which a server has answered Hello in this round; 0: none */
    char refusal_detail[CLIENT_DETAIL_SIZE];
    uint32_t distrusting;  /* a bit for each given address with AUTH_FAILED in this round */
    bool is_token_refused; /* in this round, by a node with a valid certificate */
    pthread_cond_t first_over;
    struct scout scout;
    struct silence silence;

    struct hash64 *pending; /* requests by correlation number */
    uint64_t next_corr;
    struct list calls;
    struct heap deadlines;
    uint64_t deadlines_check_us; /* UINT64_MAX: never */

    struct hash *topics; /* the names of whole topics (place.h); NULL: none */
    struct publishing pub;
    struct committing committing;
    struct outbox outbox;
    struct asks asks;
    struct channels channels;
    struct subscriptions subs;
    bool has_away;    /* a consumer may be away (consume/away.h) */
    struct list busy; /* consumers with events, or with deliveries to push */
    struct list acks; /* consumers with acknowledgements to send */
    struct state_report reports[CLIENT_STATE_REPORTS_MAX];
    size_t report_count;
};

/* These two do not change whether the thread can be cancelled. So they may release the client's
 * lock for a moment. */
static inline void lock_take(pthread_mutex_t *lock)
{
    int result = pthread_mutex_lock(lock);
    INVARIANT(result == 0);
}

static inline void lock_give(pthread_mutex_t *lock)
{
    int result = pthread_mutex_unlock(lock);
    INVARIANT(result == 0);
}

/* --- client.c --- */

uint64_t client_now_us(void);
/* A thread that holds the lock cannot be cancelled, except in client_wait. */
void client_lock(struct rg_client *self);
void client_unlock(struct rg_client *self);
/* Wait until `cond` is signalled, at most until `until_us`. Returns false if that time has passed.
 * Releases the lock while waiting. If the thread is cancelled during the wait, `on_cancel` is
 * called and the lock is released. */
bool client_wait(struct rg_client *self, pthread_cond_t *cond, uint64_t until_us,
                 struct on_cancel on_cancel);
/* For `undo`: decrement a size_t that counts waiting threads. */
void count_down(void *count);
/* Between calls of these two functions, the thread cannot be cancelled. */
int cancel_disable(void);
void cancel_restore(int state);
void client_ref(struct rg_client *self);   /* lock held */
void client_unref(struct rg_client *self); /* lock not held; may free the client */
bool client_is_io_thread(const struct rg_client *self);
/* Make the I/O thread run another turn. Lock held. */
void client_wake(struct rg_client *self);
/* Something must be sent: if the I/O thread stays in a callback, the second sender sends it. */
void second_sender_hurry(struct rg_client *client);
/* Like client_wake, but only if the thread would sleep beyond this time. */
void client_wake_by(struct rg_client *self, uint64_t at_us);
uint64_t client_request_deadline(const struct rg_client *self, uint64_t now_us);
/* Every public function calls this first. Returns 0, or an error (noted for rg_last_error) if the
 * client is NULL or was created before a fork. */
int client_check(const struct rg_client *self, const char *function);
/* Like client_check, for functions that may block: also returns RG_ERR_USAGE on the I/O thread. */
int client_check_blocking(struct rg_client *self, const char *function);
/* Returns 0, or ERR_UNSUPPORTED, noted, if the server would ignore `what`. Lock held. */
int client_check_takes_appends(const struct rg_client *client, const char *what);
/* Is a queue full because its owner pulls too slowly? Then nothing more is read. */
bool subscriptions_are_full(const struct rg_client *client);
void waiter_init(struct waiter *self);
void waiter_release(struct waiter *self);
void cond_init(pthread_cond_t *cond);
/* Wait until `cond` is signalled. Returns false if `until_us` has passed. Lock held. */
bool cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until_us);

/* If the descriptor is 0, 1 or 2, replace it by a higher copy: a program that has closed its
 * standard output may still print to descriptor 1. Returns -1 on errors (see errno). */
int descriptor_lift(int fd);
/* Close the descriptors in this process. Copies in other processes stay open. */
void client_close_descriptors(struct rg_client *self);

/* rg_connect, for the copier of this mirror, or NULL. It is in client/client.c. */
int client_connect(const char *addresses, const struct rg_options *options, char *mirror,
                   struct rg_client **ret_client);

/* --- names.c; no lock is needed --- */

/* Names that do not fit are left out. */
void names_add(struct names *self, struct span name);
void names_add_all(struct names *self, const struct names *others);
void names_release(struct names *self);

/* --- login.c --- */

/* Take the server's address and the credential. Returns 0, or an error, noted for rg_last_error. */
int login_take(struct rg_client *client, const char *server);
/* If the credential comes from a file, read the file again. Lock held. */
void login_read_again(struct rg_client *client);
struct login login_copy(const struct login *login);
void login_release(struct login *login);

/* --- lookup.c; on the I/O thread, lock held --- */

/* Resolve the host of `address`. *ret_targets is empty if this is impossible. Returns 0; ERR_AGAIN:
 * a name server was asked, and its answer will wake the I/O thread; or another error. */
int lookup_take(struct rg_client *client, struct address *address,
                struct address_targets *ret_targets);

/* --- errors.c --- */

/* Is this an error after which the request certainly failed, but may succeed later? */
bool error_is_for_now(int code);

/* Returns the error for a code of the protocol, or 0. */
int error_of_wire(uint64_t code);

struct error_view;
/* Check and read an Error message. Returns its code, or 0 if it is malformed. */
int error_read(struct span body, struct error_view *ret_answer);
/* Set the text of rg_last_error for this thread. Returns `code`. */
__attribute__((format(printf, 2, 3))) int error_note(int code, const char *format, ...);
/* Like error_note, with the text from the server's Error (detail and differences), or the text of
 * the code. */
int error_note_body(int code, struct span body);
/* Check names that are not NULL. Returns 0, or an error, noted for rg_last_error. */
int error_check_names(const char *stream, const char *group);
/* Copy a text. The copy is valid until the same thread calls this function again. */
const char *error_keep_text(const char *text);

#endif
