/* private: what the files of this room share. */
#ifndef FRONTD_KAFKA_ADMIN_PRIVATE_H
#define FRONTD_KAFKA_ADMIN_PRIVATE_H

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/kafka/topics.h"
#include "frontd/kafka_admin/handover.h"
#include "frontd/kafka_admin/txn_table.h"

enum {
    ADMIN_REPLY_BYTES = 32 << 20, /* further items of a larger reply get an error */
    OPERATIONS_NOT_ASKED = INT32_MIN,
    TXN_ID_SIZE_MAX = 1024,
};

/* --- kafka_admin.c --- */

/* The coordinator of the client's namespace. Valid during this turn. */
struct coordinator *admin_coordinator(const struct kafka_call *call);
struct handover *admin_handover(const struct kafka_call *call);
struct txn_tables *admin_txn_tables(const struct kafka_call *call);
/* The client's address without its port. */
struct span admin_client_host(const struct kafka_call *call);
/* False for a client that had to log in and did not. */
bool admin_has_rights(const struct kafka_call *call);
bool admin_may(const struct kafka_call *call, enum access_verb verb, struct span stream,
               struct span group);
/* Like admin_may, and a refusal is written to the audit log. */
bool admin_allows(const struct kafka_call *call, enum access_verb verb, struct span stream,
                  struct span group);
/* Send a Describe or Delete about a stream, or about its group if `group` is not empty. */
void admin_ask_about(struct kafka_call *call, uint32_t type, struct span stream, struct span group,
                     kafka_answer_fn *answer, void *ud);

/* --- partitions.c: the lists of partitions in requests and replies, freed with the call --- */

struct partition {
    struct partition *next;
    struct span topic;
    int64_t index;
    struct span stream; /* empty if `error` was set from the start */
    struct uuid id;     /* of that stream */
    struct span group;  /* the native name */
    int64_t number;     /* an offset or a size */
    int64_t epoch;      /* the leader epoch of a committed offset; 0 or less: none */
    struct span note;
    int error;
    int tries; /* of a commit */
};
struct partitions {
    struct partition *first;
    struct partition *last;
};
typedef void partition_read_fn(struct kafka_in *in, struct partition *partition);
typedef void partition_write_fn(struct kafka_out *out, const struct partition *partition);

/* Sets `error` if the user cannot see such a partition. */
struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index);
/* Read an array of topics with their partitions. `read` takes what follows a partition's index, and
 * may be NULL. Returns false if the array is null. */
bool partitions_read(struct kafka_call *call, struct partitions *self, partition_read_fn *read);
/* Write such an array. `write` adds what follows the index, without the tags. */
void partitions_write(struct kafka_out *out, const struct partitions *self,
                      partition_write_fn *write);
partition_write_fn partition_write_error;

/* --- groups.c --- */

/* A group that has members here, or positions in streams. */
struct known_group {
    struct span name;                  /* the native one */
    const struct kafka_group *members; /* NULL: it has none */
    struct partitions positions;       /* those that the user may use */
    bool is_usable;                    /* by this user, and it is not taken yet */
};
/* The groups that one step of a request has looked up. Destroy the table in that step; its values
 * are freed with the call. */
struct known_groups {
    struct hash *by_native;
    size_t looks;            /* at streams, for the user's rights */
    bool needs_one_position; /* and not all */
};
/* Call it after groups_check. Returns NULL if the user may use no such group, or if it was taken
 * before: a short request could name a large group again and again. */
const struct known_group *groups_take(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native);
/* Does FindCoordinator name this broker for the group or transactional ID? */
bool groups_is_coordinator(struct kafka_call *call, struct span key);
/* Can this broker answer about the group? Returns an error, or 0 and the native name. */
int groups_check(struct kafka_call *call, struct span group, struct span *ret_native);
/* Call `next`, now or later, when this broker can tell whether the caller is a member. */
void groups_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next);
/* Like groups_check, for the `next` of groups_await. */
int groups_check_caller(struct kafka_call *call, const struct group_caller *who,
                        struct span *ret_native);
/* The same, and the user must be allowed to consume some stream in this group. */
int groups_check_member(struct kafka_call *call, const struct group_caller *who);
/* Like kafka_error_of, with the codes that clients expect from a coordinator. */
int groups_error_of(int error);

/* --- transactions.c --- */

/* The first member of call->state, for the requests of a transactional producer. */
struct txn_request {
    struct txn_change change;
    int64_t producer;
    int64_t epoch;
    struct partitions list;
    int64_t timeout_ms; /* InitProducerId */
    int64_t commits;    /* EndTxn */
    bool knows_fenced;  /* the version has PRODUCER_FENCED */
};

/* The table of the client's namespace, or NULL. */
const struct catalog_stream *txn_find_table(const struct kafka_call *call);
/* Returns an error unless the user has one of these verbs for some streams. */
int txn_check_rights(const struct kafka_call *call, uint32_t verbs);
/* Add the partitions of a TxnOffsetCommit to the row, unless change.error is set. */
void txn_add_positions(struct kafka_call *call, kafka_step_fn *next);
struct transaction_view txn_for_stream(const struct txn_change *change);

/* --- consumers.c --- */

/* The state of a group with the new protocol, as Kafka names it. */
const char *consumers_state(const struct kafka_group *group);
/* Write a group of ConsumerGroupDescribe, up to its operations. `group` may be NULL. */
void consumers_describe(struct kafka_call *call, struct span name, const struct kafka_group *group,
                        int error);

/* --- settings.c --- */

/* Change a line; `operation` is that of IncrementalAlterConfigs. Returns NULL, or what is wrong. */
const char *settings_change(const struct frontd *frontd, struct buf *settings, struct span name,
                            int64_t operation, struct span value);
/* Append the fields of a StreamSpec for compaction. `first` is the topic's first stream, and
 * `stream` the partition's. Both may be NULL. */
void settings_to_compaction(const struct frontd *frontd, struct span settings,
                            const struct catalog_stream *first, const struct catalog_stream *stream,
                            struct buf *spec);
/* Write the array of settings in the reply to CreateTopics. `first` may be NULL. */
void settings_write_created(struct kafka_call *call, const struct catalog_stream *first,
                            struct span settings);

/* --- the handlers --- */

kafka_step_fn admin_find_coordinator, admin_list_groups, admin_describe_groups, admin_delete_groups;
kafka_step_fn admin_join_group, admin_sync_group, admin_heartbeat, admin_leave_group;
kafka_step_fn admin_consumer_heartbeat, admin_describe_consumers;
kafka_step_fn admin_offset_commit, admin_offset_fetch, admin_offset_delete;
kafka_step_fn admin_create_topics, admin_create_partitions, admin_delete_topics;
kafka_step_fn admin_alter_configs, admin_change_configs, admin_describe_configs;
kafka_step_fn admin_delete_records, admin_describe_log_dirs;
kafka_step_fn admin_init_producer_id, admin_add_partitions, admin_add_offsets, admin_end_txn;
kafka_step_fn admin_txn_offset_commit, admin_describe_transactions, admin_list_transactions;
kafka_step_fn admin_describe_producers;
/* See kafka_part.create. */
void admin_create_wanted(struct kafka_call *call, struct kafka_wanted *topics, int64_t count,
                         kafka_step_fn *next);

#endif
