/* groups: what is known about Kafka's groups. groups.c scans them, shares.c adds the positions of
 * share groups, and positions.c sorts the result by stream. All of it is under `lock`. */
#ifndef COPIER_KAFKA_GROUPS_H
#define COPIER_KAFKA_GROUPS_H

#include "copier/kafka/private.h"

struct group {
    char *name;
    bool is_consumer; /* it is in the last list of consumer groups */
    bool is_listed;   /* it is in the last list of all groups */
    bool is_modern;   /* Kafka assigns its partitions, so it can have settings */
    bool is_share;
    bool is_denied;
    bool is_empty;    /* the list says that it has no members, */
    bool is_active;   /* or that it has some */
    bool is_relevant; /* it uses a wanted topic */
    bool has_holes;   /* a share group has finished records above its position */
    uint64_t asked_us;
    rd_kafka_topic_partition_list_t *positions; /* never NULL */
    rd_kafka_topic_partition_list_t *assigned;  /* the same */
    struct buf members;                         /* as a text */
    struct buf protocol;                        /* unless it is modern */
    struct buf settings;                        /* remarks */
};

struct groups {
    pthread_mutex_t lock;
    struct source *source;
    rd_kafka_conf_t *conf;
    rd_kafka_t *client;
    uint64_t brokers_sum;
    struct hash *all;  /* struct group, by name */
    struct buf rights; /* remarks */
    bool has_acls;

    rd_kafka_resp_err_t error; /* of the last scan */
    uint64_t scan_us;
    uint64_t wide_us;       /* the last scan that has listed groups of all types */
    uint64_t full_us;       /* the last one that has also asked for all positions */
    uint64_t rest_until_us; /* a slow full scan is not repeated at once */
    const struct source_list *_Atomic waiter; /* waits for a scan */

    struct hash *share_states;
    rd_kafka_topic_partition_list_t *share_next; /* how far they were read */
    const char *share_problem;                   /* why they cannot be read, or NULL */
    bool awaits_shares;                          /* that will pass, so a promotion waits */

    struct hash *streams; /* belongs to positions.c */
    struct buf unread;    /* as in source_state */
};

static inline void groups_beat(const struct groups *self)
{
    const struct source_list *waiter = self->waiter;
    if (waiter != NULL) {
        source_list_beat(waiter);
    }
}

static inline void partitions_reset(rd_kafka_topic_partition_list_t **list)
{
    rd_kafka_topic_partition_list_destroy(*list);
    *list = rd_kafka_topic_partition_list_new(0);
}

/* groups.c: bring `all` up to date. A full scan leaves out no group. */
rd_kafka_resp_err_t groups_scan(struct groups *self, bool is_full);
/* All groups in an order of qsort, then NULL. Free the array with mem_free. */
struct group **groups_sorted(const struct groups *self, int (*order)(const void *, const void *));

/* shares.c: a failure only sets share_problem and awaits_shares. */
void shares_read(struct groups *self);

#endif
