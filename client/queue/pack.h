/* pack: batches of records to be sent. A pack is one Publish frame; a lane is a stream that packs
 * are made for. client/publish fills and seals the packs, and the socket takes them from here.
 *
 *     OPEN ──► QUEUED ──► SENDING ──► SENT ──► DONE
 *                ▲───────────┴──────────┘ to be sent again
 *
 * The client's lock is held in all functions. */
#ifndef CLIENT_QUEUE_PACK_H
#define CLIENT_QUEUE_PACK_H

#include "client/base/client.h"
#include "client/base/event_loop.h"
#include "client/base/stream_pin.h"

enum pack_state {
    PACK_OPEN,    /* records are being added */
    PACK_QUEUED,  /* sealed */
    PACK_SENDING, /* the I/O thread is writing the pack */
    PACK_SENT,    /* completely passed to the system; waits for an answer */
    PACK_DONE,    /* the pack has its result */
};

enum pack_kind {
    PACK_RECORDS, /* the records come from many calls of rg_publish_async */
    PACK_BATCH,   /* the records come from one call of rg_publish_batch_async */
    PACK_WAITED,  /* a thread, or a task with `on_written`, waits for the result */
};

struct completion {
    rg_published_fn *done; /* may be NULL */
    void *ud;
};

/* The stream that a name stands for. `stream` is zeroed until the server has answered. */
struct publish_pin {
    struct span name;
    char *name_text;
    struct stream_pin stream;
    struct call ask;
};

struct pack {
    struct pending pending;
    enum pack_state state;
    enum pack_kind kind;
    struct list of_queue; /* member of queue, lane->waiting, sending, sent, done or spare */
    struct list of_live;
    struct list of_flight; /* member of lane->flight */
    struct lane *lane;     /* NULL for PACK_WAITED */
    struct lane *share;    /* the lane of its stream, also if `lane` is NULL; NULL: not known yet */
    uint64_t serial;
    struct buf fields;  /* fields of Publish other than the batch */
    struct buf head;    /* the part of the frame before the records */
    struct buf records; /* the records as a RecordBatch */
    uint32_t count;
    uint32_t with_id;         /* number of records with an ID */
    bool is_unsure;           /* the pack was sent before, and its outcome is unknown */
    bool is_large;            /* see Publish.large; alone, it may exceed the window */
    bool is_numbered;         /* the cluster stores the pack once, however often it is sent */
    struct publish_pin *pin;  /* NULL: the pack is never repeated, or has a stream ID itself */
    struct stream_pin stream; /* the stream to which it was first sent */
    uint64_t frame_bytes;
    uint64_t deadline_us;
    struct completion *completions;
    size_t completions_capacity;
    rg_batch_published_fn *batch_done;
    void *ud;
    struct waiter *waiter;
    struct on_written on_written; /* of PACK_WAITED without a waiter */
    /* the result */
    int result;
    struct rg_published published;
    struct slice answer; /* PublishOk with lists, or Error; otherwise empty */
};

enum lane_state {
    LANE_IDLE,    /* nothing is open or in flight */
    LANE_BUSY,    /* packs are in flight, none is open */
    LANE_READY,   /* the open batch is sent in the next turn */
    LANE_HELD,    /* the open batch grows until an earlier one is answered */
    LANE_LINGERS, /* the open batch waits for linger_us */
};

struct lane {
    struct span name;
    char *name_text;
    struct pack *open;    /* NULL: none */
    struct list flight;   /* sealed packs, in the order of their completions */
    struct list of_state; /* member of publishing.idle, ready, held or linger */
    enum lane_state state;
    uint64_t due_us; /* when to send the open batch; only in the state LANE_LINGERS */
    /* The stream's share (share.c): */
    size_t users;              /* packs and ghosts that point to it */
    struct list waiting;       /* queued packs that have stepped aside, in order */
    struct list of_limited;    /* member of publishing.limited */
    uint64_t unanswered_bytes; /* these four: its part of the same fields of struct publishing */
    uint64_t unanswered_count;
    uint64_t window_bytes;
    uint64_t window_records;
};

static inline struct pack *pack_of(struct list *node)
{
    return LIST_ENTRY(node, struct pack, of_queue);
}

static inline struct lane *lane_of(struct list *node)
{
    return LIST_ENTRY(node, struct lane, of_state);
}

void publish_init(struct rg_client *client);
void publish_release(struct rg_client *client);
/* The lane for a name. Returns 0, or RG_ERR_BAD_REQUEST, noted for rg_last_error. */
int lane_find(struct rg_client *client, struct span name, struct lane **ret_lane);
/* Put the lane into the list for this state. */
void lane_move(struct publishing *self, struct lane *lane, enum lane_state state);
struct pack *pack_take(struct rg_client *client, enum pack_kind kind);
void pack_give(struct rg_client *client, struct pack *pack);
/* The serial of the oldest background publish without a result; UINT64_MAX: there is none. */
uint64_t publish_oldest_open(const struct rg_client *client);
/* Count the pack, with the records that it has, in the share of this lane. */
void pack_share(struct pack *pack, struct lane *lane);
/* A frame begins or ends to count in the server's window. */
void share_count(struct rg_client *client, struct lane *lane, uint64_t frame_bytes);
void share_uncount(struct rg_client *client, struct lane *lane, uint64_t frame_bytes);
/* The pack is completely written. */
void publish_sent(struct rg_client *client, struct pack *pack);
/* The pack has its result. Its completion is called after those of all earlier packs in the
 * lane. */
void pack_finish(struct rg_client *client, struct pack *pack, int result);
/* End the pack if its deadline has passed and it is not being written. */
bool pack_expire(struct rg_client *client, struct pack *pack, uint64_t now_us);
/* An answer has come for a pack that was already reported as unknown. */
void publish_ghost_answered(struct rg_client *client, struct pending *pending);
/* The connection is lost, so the server counts no ghost any more. */
void ghosts_lost(struct rg_client *client);

/* --- share.c --- */

/* Move a queued pack to the waiting ones of its stream. */
void share_put_waiting(struct rg_client *client, struct pack *pack);
/* End the waiting packs whose deadline has passed; and when to do this next. */
void shares_expire(struct rg_client *client, uint64_t now_us);
uint64_t shares_next_us(const struct rg_client *client);
/* Put all waiting packs back at the front of the queue. */
void shares_requeue(struct rg_client *client);
/* The client's window is full. If an old pack has no answer, streams that hold little may use a
 * reserve of the same size. shares_reserve_us says from when on; UINT64_MAX: there is no pack. */
bool share_has_reserve(const struct rg_client *client, struct span stream);
uint64_t shares_reserve_us(const struct rg_client *client);
/* The most bytes that may wait for answers. */
uint64_t publish_window_bytes(const struct rg_client *client);
/* Is there a pack that fits into the server's window? */
bool publish_may_send(const struct rg_client *client);
/* Move packs to `sending` as far as the server's window allows. */
void publish_take(struct rg_client *client, struct list *sending);

#endif
