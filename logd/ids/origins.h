/* origins: the stored publishes of each producer of a stream. If a producer sends one again after a
 * change of leader, it is answered and not stored twice. All replicas remember the same. A producer
 * is forgotten after ORIGINS_SILENT_US without an entry, but never while it has an open
 * transaction. The newest of Kafka's producers first *rest* until ORIGINS_REST_US have passed,
 * because tools ask for them. @thread loop */
#ifndef LOGD_IDS_ORIGINS_H
#define LOGD_IDS_ORIGINS_H

#include "logd/base/origin.h"

#define ORIGINS_SILENT_US UINT64_C(3600000000)
#define ORIGINS_REST_US   (24 * ORIGINS_SILENT_US)

struct origins;
struct origins *origins_new(void);
void origins_destroy(struct origins **self); /* accepts NULL */

struct origins_stored {
    uint64_t number;
    uint64_t base;
    uint64_t ts_us;
    uint32_t count;
};

/* A publish was committed. The producer that was silent for longest is forgotten if its last
 * publish was stored before `silent_us`. Stored times jump when a clock is set, so the caller knows
 * which one was ORIGINS_SILENT_US ago. */
void origins_apply(struct origins *self, const struct origin *origin,
                   const struct origins_stored *stored, uint64_t silent_us);

/* The same for another entry of the producer. */
void origins_touch(struct origins *self, uint64_t id, uint64_t ts_us, uint64_t silent_us);

bool origins_has_resting(const struct origins *self);
/* Forget the oldest resting producer if there are too many, or if its last entry was stored before
 * `silent_us`, the time ORIGINS_REST_US ago. */
void origins_end_a_rest(struct origins *self, uint64_t silent_us);

/* What is known about a producer's transactions (stream/producer_txns.h). */
struct origins_txn {
    struct producer_txn *open; /* borrowed, and not saved; NULL: none */
    uint64_t ended;            /* the highest number that has ended */
    uint32_t epoch;            /* the highest one */
};
/* Zeroed if the producer is unknown. Accepts NULL. */
struct origins_txn origins_txn(const struct origins *self, uint64_t id);
struct origins_txn *origins_edit_txn(struct origins *self, uint64_t id);

struct origins_writer {
    uint64_t id;
    uint64_t newest; /* the number of its last publish */
    uint64_t ts_us;
    struct origins_txn txn;
};
/* Append such a struct for each of Kafka's producers above `after` that has written records, in no
 * order. Accepts NULL. */
void origins_list_writers(const struct origins *self, uint64_t after, struct buf *out);

enum origins_state {
    ORIGINS_NEW,
    ORIGINS_STORED,  /* *ret_stored is set */
    ORIGINS_PENDING, /* perhaps the publish is proposed, but not committed */
    ORIGINS_PAST,    /* a later publish is stored, and this one is not: it was refused */
};
enum origins_state origins_find(const struct origins *self, const struct origin *origin,
                                struct origins_stored *ret_stored);

/* A publish with `after` (client.proto), as its producer has numbered it. */
struct origins_chained {
    bool is_set;
    uint64_t number; /* with the epoch */
    uint32_t after;
    uint32_t oldest;
    bool is_kafka;
    /* Set by the stream: from this offset on, a repair or a promotion may have lost publishes, or
     * kept their records without their numbers. */
    uint64_t lost_from;
};
/* Such numbers may wrap. Set the number and `oldest` of `origin` to ones that rise, which have the
 * same epoch and lower 32 bits. Returns 0; ERR_FENCED if the producer has a higher epoch; or
 * ERR_WRONG_OFFSET if the publish neither follows the producer's newest one, nor can be a repeat.
 * `count` is the number of its records; 0: it is not known. */
int origins_unwrap(const struct origins *self, const struct origins_chained *chained,
                   uint32_t count, struct origin *origin);

/* Only the leader calls these: when it proposes a publish, and when it begins to lead. */
void origins_propose(struct origins *self, const struct origin *origin);
void origins_lead(struct origins *self);

/* origins_write appends each producer as field `number` (a Producer). origins_read reads one, and
 * returns 0 or ERR_BAD_FORMAT. */
void origins_write(const struct origins *self, uint32_t number, struct buf *out);
int origins_read(struct origins *self, struct span producer);

#endif
