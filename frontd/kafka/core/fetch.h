/* fetch: the request Fetch. Its Reads do not wait, so all offsets come from the
 * leader. It reads in rounds, and each round asks only for what is likely to fit into the reply.
 * A partition without records waits with ends.h, and needs no Read until its end moves:
 *
 *   unprobed --Read of its offsets only--> unread
 *
 *   unread --Read--> has records, or an error
 *    ^  |
 *    |  '--at its end--> waits --the end moves--> woken --.
 *    '------------- while the reply has no records -------'
 *
 * The Fetch as a whole has one state, which also says what its one timer means.
 */
#ifndef FRONTD_KAFKA_CORE_FETCH_H
#define FRONTD_KAFKA_CORE_FETCH_H

#include "common/base/sm.h"

#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/core/private.h"

enum {
    PAGE_BYTES_MIN = 16 << 10, /* if many partitions share the size of a reply */
    SMALL_BYTES = 64 << 10,    /* a Fetch that expects less does not wait for the budget */
    MANY_PARTITIONS = 8,
    WIDE_PARTITIONS =
        256, /* from so many on, a client spends more on a Fetch than on its records */
    ROUND_READS = 256,
    MARKERS_SINCE = 11, /* some clients of older versions show a marker as a record */
    RETRY_MS = 100,     /* after the waiting has failed, or a large page has found no room */
    COUNT_MS = 5,       /* between the rounds of a Fetch that only counts records */
    FRESH_MS = 500, /* so long, a partition that is left out is reported with its earlier offsets */
    FRESH_EACH_MS = 4, /* or so long for each partition of the Fetch, which limits such Reads */
    FRESH_MS_MAX = 5000,
    SLOW_MS = 250, /* a round that takes longer is the last one, and gives its budget to others */
};

/* What a connection knows about a partition from its earlier Fetches. */
struct fetched {
    uint64_t log_group;
    uint64_t seen_key; /* in the connection's `seen` */
    uint64_t revision; /* of the catalogue, when the client was last allowed to read it */
    int64_t epoch;
    int64_t first_offset;
    int64_t end_offset; /* by the isolation level, one of the next two; -1: not known */
    int64_t stable_offset;
    int64_t true_end;
    struct page_sizes sizes; /* of its last page */
    uint64_t read_ms;        /* when the offsets were read */
    uint64_t page_number;    /* of its last page, among those of the connection */
    struct ahead *ahead;     /* its next page; or NULL */
    bool is_queue;           /* the retention is `acked` or `interest` */
    int64_t read_end;        /* where its last Read from an offset has ended; -1: there was none */
};

/* All that decides how a client gets the records of a partition. */
struct page_form {
    int16_t version;
    uint32_t codecs;
    int64_t epoch;
    int64_t bytes_max;
    bool has_append_time;
    uint64_t reply_bytes_max;
};

struct fetch_page {
    size_t read_bytes; /* as logd has sent it */
    struct page_sizes sizes;
    struct buf bytes; /* as the client gets it */
    struct kafka_written written;
};

/* A Fetch leaves FETCH_PLANS within the same step, and returns there from each of the next four. */
enum fetch_state {
    FETCH_PLANS,          /* it chooses the Reads of a round, or decides to wait or reply */
    FETCH_READS,          /* a round is open; the timer says that the round is slow */
    FETCH_AWAITS_BUDGET,  /* in the queue of fetch_budget.h, which starts the timer */
    FETCH_AWAITS_RECORDS, /* the timer says that an end has moved, or that the wait is over */
    FETCH_AWAITS_MEMORY,  /* a large page has found no room; the timer ends a pause */
    FETCH_REPLIED,
};

struct fetch {
    struct sm sm; /* enum fetch_state */
    struct kafka_partitions partitions;
    struct list unprobed; /* partitions, by the links of their waiters */
    struct list unread;
    struct list woken;
    size_t unread_count;    /* when they were sorted; 0: not yet */
    uint64_t bytes;         /* of all pages */
    uint64_t counted_bytes; /* of the pages that it has dropped to wait for more */
    uint64_t bytes_min;
    uint64_t bytes_max;
    uint64_t until_ms;
    uint64_t wake_ms; /* when to read the woken partitions, or to reply */
    int64_t isolation;
    int64_t session_id; /* 0: none */
    uint32_t codecs;    /* as Read.packed_codecs */
    bool skips_idle;    /* it may rely on ends.h, whose news take a moment */
    bool takes_turns;   /* the gateway chooses the order of the partitions */
    bool is_admitted;   /* by the budget */
    bool has_dropped;   /* a page, which it reads again when it is admitted */
    bool is_slow;
    bool is_full;
    bool has_news; /* an error, or offsets that the client should get now */
    bool lacks_room;
    struct fetch_claim claim;
};

/* Has the client jumped in a queue? Then logd needs a Read, even at the end: it tells from the
 * Reads what a commit acknowledges. */
static inline bool fetch_has_jumped(const struct kafka_partition *partition)
{
    return partition->known->is_queue && partition->offset != partition->known->read_end;
}

/* --- fetch.c --- */
void fetch_sort_unread(struct fetch *self);

/* --- fetch_invariant.c --- */
/* Abort unless the state, the pages and the budget fit together. Call it between two steps, through
 * INVARIANT_SLOW. Returns true. */
bool fetch_invariant(const struct fetch *self);

/* --- fetch_ahead.c --- */
/* Read ahead if the client is quick and behind. Call it when the reply is written, before the state
 * changes. It reuses the Fetch's partitions and lists. */
void fetch_ahead_begin(struct kafka_call *call);
/* Name the partition's page, if one fits, in the Read that was begun. Returns false if the page is
 * still on its way: then send no Read until `again` is called. */
bool fetch_ahead_offer(struct kafka_call *call, struct kafka_partition *partition,
                       kafka_answer_fn *again);
/* Borrow the page. After fetch_ahead_take, the caller owns its bytes. */
struct fetch_page fetch_ahead_peek(const struct fetched *known);
void fetch_ahead_take(struct fetched *known);
/* There need be no page. */
void fetch_ahead_drop(struct fetched *known);

/* --- fetch_known.c --- */
/* Has the client all kept records that it may get? */
bool fetch_is_at_end(const struct kafka_partition *partition);
/* If so, and if the end has not moved, begin to wait. */
bool fetch_waits_at_end(const struct kafka_call *call, struct kafka_partition *partition);
void fetch_wake(struct end_waiter *waiter, bool has_moved);
/* Use the offsets of an earlier Read, if the partition is idle, or if its records must wait for the
 * next Fetch anyway. */
bool fetch_needs_no_read(struct kafka_call *call, struct kafka_partition *partition);
/* Like kafka_partition_begin, and check the client's position. Returns false after an error. */
bool fetch_begin_read(struct kafka_call *call, struct kafka_partition *partition);
void fetch_note_offsets(struct kafka_call *call, struct kafka_partition *partition,
                        const struct gateway_answer *answer);

/* --- fetch_session.c --- */
/* Begin, continue or end a session, after the request's partitions were read. If these were only
 * the changes, all partitions replace them. */
enum kafka_error fetch_session_read(struct kafka_call *call, int64_t id, int64_t epoch);
/* Must the reply have this partition? Notes that the client then knows its offsets. */
bool fetch_session_shows(const struct kafka_call *call, const struct kafka_partition *partition);

/* --- fetch_minimum.c --- */
bool fetch_has_enough(const struct fetch *self);
/* Count and drop all pages. Later ones go to fetch_count_page. */
void fetch_begin_counting(struct kafka_call *call);
void fetch_count_page(struct kafka_call *call, struct kafka_partition *partition);
/* Wake the partitions whose pages were dropped, at the client's offsets. */
void fetch_end_counting(struct fetch *self);

/* --- fetch_page.c --- */
struct page_form fetch_page_form(const struct kafka_call *call,
                                 const struct kafka_partition *partition);
/* The sizes of an answer with records. fetch_page_write adds the rest. */
struct fetch_page fetch_page_measure(const struct gateway_answer *answer);
void fetch_page_write(struct fetch_page *self, const struct page_form *form,
                      const struct gateway_answer *answer);
/* Returns the likely size of the partition's page; *ret_most is the size to ask for. */
uint64_t fetch_plan_page(const struct kafka_call *call, const struct kafka_partition *partition,
                         uint64_t *ret_most);
/* Without the offsets, nothing says whether its page will be empty or large. */
bool fetch_needs_probe(const struct kafka_call *call, const struct kafka_partition *partition);
/* Ask for the partition's records, or only for its offsets. `expected`: the size of the reply after
 * this round. Returns false if the partition must wait for the next round, or for the budget. */
bool fetch_ask_partition(struct kafka_call *call, struct kafka_partition *partition,
                         uint64_t *expected);

#endif
