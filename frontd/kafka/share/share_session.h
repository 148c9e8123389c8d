/* share_session: a share session belongs to its connection, and has an on-demand consumer for each
 * partition. Only logd knows which records a consumer holds. */
#ifndef FRONTD_KAFKA_SHARE_SHARE_SESSION_H
#define FRONTD_KAFKA_SHARE_SHARE_SESSION_H

#include "common/run/log.h"

#include "frontd/gateway/consumer.h"
#include "frontd/kafka/share/share.h"

struct share_key {
    struct uuid topic;
    int64_t index;
};

struct share_consumer {
    struct gateway_consumer inner; /* the first member */
    struct list link;              /* the first one has the next turn */
    struct share_key key;
    struct uuid stream;
    bool is_wanted;          /* otherwise it only stays for acknowledgements */
    uint64_t locked_ms;      /* when a lock was last begun or renewed */
    struct share_part *part; /* in the present request, or NULL */
};

struct share_session {
    struct kafka_consumers base;
    struct buf name; /* of the group */
    struct buf member;
    int64_t epoch; /* of the next request; 0: there is no session */
    struct list consumers;
    struct hash *by_key;
    struct gateway_consumers channels;
    struct log_limit log;
    bool wants_one;                /* the next record may be on its last attempt */
    bool is_leaving;               /* the gateway stops */
    struct share_request *request; /* the one that takes deliveries, or NULL */
};

/* A partition in a request or its reply. */
struct share_part {
    struct share_part *next;
    struct share_part *of_topic; /* the next one in the reply */
    struct uuid topic;
    int64_t index;
    struct share_consumer *consumer; /* NULL: the session has none */
    struct share_native native;
    struct verdicts verdicts; /* of the request, until they are sent */
    bool is_named;            /* by the request */
    int error;
    int ack_error;
    uint32_t max_failed; /* of the native group */
    uint64_t credit;     /* of its open Pull */
    bool has_more;       /* its last Pull has used all credit */
    struct buf taken;    /* see share_pull.c */
};

struct share_request {
    struct kafka_call *call;
    struct share_session *session;
    struct span name;
    struct span group; /* the native name */
    struct span member;
    int64_t epoch;
    int64_t wait_ms;
    int64_t bytes_min;
    int64_t bytes_max;
    int64_t records_max; /* 0: it fetches nothing */
    int64_t renews;
    bool is_fetch;
    uint64_t lock_ms;
    struct share_part *parts;
    struct share_part **end;
    /* for share_pull.c */
    struct buf records; /* in the order of their arrival */
    int64_t count;
    int64_t count_before; /* this round */
    uint64_t until_ms;
    struct wheel_timer timer;
    kafka_step_fn *next;
    bool has_asked_all;
    bool is_resting;
};

/* --- share_session.c --- */

/* The session of the call's connection, which may not have begun. */
struct share_session *share_session_of(struct kafka_call *call);
/* Begin without partitions. The same member keeps its locks. */
void share_session_begin(struct share_session *self, struct span name, struct span member);
bool share_session_is_of(const struct share_session *self, struct span name, struct span member);
struct share_consumer *share_session_find(const struct share_session *self,
                                          const struct uuid *topic, int64_t index);
/* Returns NULL if the session is full. */
struct share_consumer *share_session_add(struct share_session *self, const struct uuid *topic,
                                         int64_t index);
void share_session_remove(struct share_session *self, struct share_consumer *consumer);

/* Its records go back to the group, and have not failed. */
void share_consumer_close(struct share_consumer *consumer);
/* The code for a partition's error. Clients end on most others. */
int share_error_of(int error);

/* --- share_pull.c --- */

/* Gather records from the open consumers that are wanted and have no error. Then call `next`. */
void share_pull(struct share_request *self, kafka_step_fn *next);
/* Take the records of a Deliver that fit into the reply, and return the others to the group. */
void share_pull_deliver(struct share_request *self, struct share_part *part,
                        const struct gateway_answer *frame);
/* Write a partition's records, and the ranges that are acquired. */
void share_pull_write(struct share_request *self, struct share_part *part);

#endif
