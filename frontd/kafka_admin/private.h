/* private: what the files of this room share. */
#ifndef FRONTD_KAFKA_ADMIN_PRIVATE_H
#define FRONTD_KAFKA_ADMIN_PRIVATE_H

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/kafka/topics.h"
#include "frontd/kafka_admin/empty.h"
#include "frontd/kafka_admin/handover.h"
#include "frontd/kafka_admin/txn_table.h"

enum {
    ADMIN_REPLY_BYTES = 32 << 20, /* further items of a larger reply get an error */
    OPERATIONS_NOT_ASKED = INT32_MIN,
};

#define ADMIN_LOG_DIR "/railgun" /* what clients call the disk of a node */

/* --- kafka_admin.c --- */

/* The coordinator of the client's namespace. Valid during this turn. */
struct coordinator *admin_coordinator(const struct kafka_call *call);
struct handover *admin_handover(const struct kafka_call *call);
struct txn_tables *admin_txn_tables(const struct kafka_call *call);
/* The client's address without its port. */
struct span admin_client_host(const struct kafka_call *call);
/* False for a client that had to log in and did not. */
bool admin_has_rights(const struct kafka_call *call);
/* Send a Describe or Delete about a stream, or about its group if `group` is not empty. The
 * caller has checked the user's rights. */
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
    int64_t epoch;      /* the leader epoch of a committed offset; -1: none */
    int64_t lag;        /* of a share group */
    struct span note;
    int error;
    int tries; /* of a commit */
};
struct partitions {
    struct partition *first;
    struct partition *last;
    bool sees_all; /* an ACL for the cluster stands in for the rights to the topics */
};
typedef void partition_read_fn(struct kafka_in *in, struct partition *partition);
typedef void partition_write_fn(struct kafka_out *out, const struct partition *partition);

/* Sets `error` if the user cannot see such a partition. */
struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index);
/* Add the partition of this stream, whatever the user may see. */
void partitions_add_stream(struct kafka_call *call, struct partitions *self,
                           const struct catalog_stream *stream);
/* Add all that the user may see. */
void partitions_add_all(struct kafka_call *call, struct partitions *self);
/* Read an array of topics with their partitions. `read` takes what follows a partition's index, and
 * may be NULL. Returns false if the array is null. */
bool partitions_read(struct kafka_call *call, struct partitions *self, partition_read_fn *read);
/* Give an error to those for which the user lacks this right. `group` may be empty. */
void partitions_check(const struct kafka_call *call, struct partitions *self, enum kafka_need need,
                      struct span group);
/* Write such an array. `write` adds what follows the index, without the tags. */
void partitions_write(struct kafka_out *out, const struct partitions *self,
                      partition_write_fn *write);
partition_write_fn partition_write_error;

/* --- groups.c --- */

/* A group that has members here or positions in streams, or had some a short time ago. */
struct known_group {
    struct span name;                  /* the native one */
    struct span foreign;               /* Kafka's name */
    struct empty_group past;           /* counts while it has no members */
    const struct kafka_group *members; /* NULL: it has none */
    struct partitions positions;       /* those that the user may use */
    bool is_share;
    bool is_usable; /* by this user, and it is not taken yet */
};
/* The groups that one step of a request has looked up. Destroy the table in that step; its values
 * are freed with the call. */
struct known_groups {
    struct hash *by_native;
    bool needs_one_position; /* and not all */
    bool sees_all;           /* also the groups and positions that the user has no right to */
};
/* Call it after groups_check. Returns NULL if the user may use no such group, or if it was taken
 * before: a short request could name a large group again and again. */
const struct known_group *groups_take(struct kafka_call *call, struct known_groups *known,
                                      struct span name, struct span native);
/* These two take NULL. The second returns the message for an error in describing the group. */
bool groups_is_incremental(const struct known_group *group);
struct span groups_problem(struct kafka_call *call, struct span name,
                           const struct known_group *group, int error);
/* A bit for each of Kafka's operations that the client may do with a group that it sees. */
int64_t groups_operations(struct kafka_call *call, struct span native);
/* The host in a group_join, as Java prints an address. Valid until the end of the block. */
#define GROUPS_HOST(join)                                                                          \
    span_of(STR_FORMAT(80, "/%.*s", (int) (join)->host.size, (const char *) (join)->host.data))
/* Does FindCoordinator name this broker for the group or transactional ID? */
bool groups_is_coordinator(struct kafka_call *call, struct span key);
/* Can this broker answer about the group? Returns an error, or 0 and the native name. */
int groups_check(struct kafka_call *call, struct span group, struct span *ret_native);
/* The same, and the user must have this right for the group. Each request begins with that. */
int groups_check_for(struct kafka_call *call, enum kafka_need need, struct span group,
                     struct span *ret_native);
/* Call `next`, now or later, when this broker can tell whether the caller is a member. */
void groups_await(struct kafka_call *call, const struct group_caller *who, kafka_step_fn *next);
/* For a request that finds the group with groups_take, which hides what the user may not see. */
int groups_check_look(struct kafka_call *call, struct span group, struct span *ret_native);
/* Like groups_check_for with NEED_CONSUME, for the `next` of groups_await. */
int groups_check_caller(struct kafka_call *call, const struct group_caller *who,
                        struct span *ret_native);
/* The same, and the group must have a name. */
int groups_check_member(struct kafka_call *call, const struct group_caller *who);
/* It is freed with the call. */
struct span groups_native_name(struct kafka_call *call, struct span group);
/* Like kafka_error_of, with the codes that clients expect from a coordinator. */
int groups_error_of(int error);

/* --- transactions.c --- */

#define PRODUCER_BIT (UINT64_C(1) << 63) /* makes our producer from Kafka's producer ID */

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
/* Add the partitions of a TxnOffsetCommit to the row, unless change.error is set. */
void txn_add_positions(struct kafka_call *call, kafka_step_fn *next);
/* The IDs of the streams to which the row's transaction may write records. */
struct span txn_written(struct kafka_call *call, const struct kafka_txn_view *row);
struct transaction_view txn_for_stream(const struct txn_change *change);

/* --- consumers.c --- */

/* The state of a group with the new protocol, as Kafka names it. */
const char *consumers_state(const struct kafka_group *group);
/* Write a group of ConsumerGroupDescribe, up to its operations. `known` may be NULL. */
void consumers_describe(struct kafka_call *call, struct span name, const struct known_group *known,
                        int error);

/* --- settings.c --- */

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4 };
#define NEEDS_NOTES "this needs `adminctl cluster upgrade` to level 5"

struct setting_wish {
    struct span stored; /* all lines before the request */
    struct span name;
    struct span value;
    int64_t operation; /* that of IncrementalAlterConfigs */
    bool is_of_broker;
    bool is_of_group;
};

/* Does the level allow notes (kafka_topic.h), and settings of brokers? */
bool settings_have_notes(const struct frontd *frontd);
/* Change a line. If that is refused, returns false with the reason in the empty buffer `why`. */
bool settings_change(const struct frontd *frontd, struct buf *settings,
                     const struct setting_wish *wish, struct buf *why);
/* Returns NULL if the lines fit together, else the reason. What `stored` has already may stay. */
const char *settings_conflict(struct span stored, struct span settings, bool is_of_broker);
/* A broker is named by its number. The empty name stands for all. */
bool settings_is_broker(struct span name);
/* NULL: nothing was ever set. */
const struct catalog_stream *settings_broker_stream(const struct kafka_call *call);
void settings_of_broker(const struct kafka_call *call, struct span broker, struct buf *out);
/* Append the fields of that stream's StreamSpec, with these settings in place of the broker's. */
void settings_to_broker(const struct kafka_call *call, struct span broker, struct span settings,
                        struct buf *spec);
/* Append the lines that clients have given to the topic itself. */
void settings_own(struct span settings, struct buf *out);
/* The reverse: add inherited settings and notes. `old` is NULL for a new topic. */
void settings_complete(const struct kafka_call *call, const struct span *old, struct buf *settings);
/* Like kafka_settings_of, without the promises that only an earlier release or a mirror took. */
void settings_in_effect(const struct frontd *frontd, const struct catalog_stream *first,
                        struct buf *out);
/* Append the fields of a StreamSpec for compaction. `first` is the topic's first stream, and
 * `stream` the partition's. Both may be NULL. */
void settings_to_compaction(const struct frontd *frontd, struct span settings,
                            const struct catalog_stream *first, const struct catalog_stream *stream,
                            struct buf *spec);

/* --- configs.c --- */

/* Write the array of settings in the reply to CreateTopics. */
void configs_write_created(struct kafka_call *call, struct span settings, int64_t factor);

/* --- factor.c: `stream` is NULL for a new one --- */

int64_t factor_shown(const struct frontd *frontd, const struct catalog_stream *stream);
/* How many of so many replicas can the cluster keep? */
int64_t factor_kept(const struct frontd *frontd, int64_t factor);
/* Append StreamSpec.replicas if the stream needs more. */
void factor_to_spec(const struct frontd *frontd, const struct catalog_stream *stream,
                    int64_t factor, struct buf *spec);
/* Read the brokers of a partition and its tags. Returns NULL, or what is wrong. Sets both results
 * in any case; the factor of a null array is -1. */
const char *factor_read_brokers(struct kafka_call *call, bool must_exist, int64_t *ret_factor,
                                struct span *ret_brokers);

/* --- changes.c --- */

/* Kafka's error for the answer to an Ensure that changes a stream. Its message may be null. */
int changes_outcome(struct kafka_call *call, const struct gateway_answer *answer,
                    struct span *ret_message);

/* --- the handlers --- */

kafka_step_fn admin_find_coordinator, admin_list_groups, admin_describe_groups, admin_delete_groups;
kafka_step_fn admin_join_group, admin_sync_group, admin_heartbeat, admin_leave_group;
kafka_step_fn admin_consumer_heartbeat, admin_describe_consumers;
kafka_step_fn admin_offset_commit, admin_offset_fetch, admin_offset_delete;
kafka_step_fn admin_create_topics, admin_create_partitions, admin_delete_topics;
kafka_step_fn admin_alter_configs, admin_change_configs, admin_describe_configs;
kafka_step_fn admin_delete_records, admin_describe_log_dirs, admin_list_config_resources;
kafka_step_fn admin_reassign, admin_list_reassignments, admin_elect_leaders;
kafka_step_fn admin_describe_cluster, admin_describe_quotas;
kafka_step_fn admin_init_producer_id, admin_add_partitions, admin_add_offsets, admin_end_txn;
kafka_step_fn admin_txn_offset_commit, admin_describe_transactions, admin_list_transactions;
kafka_step_fn admin_describe_producers, admin_write_txn_markers;
/* See kafka_part.create. */
void admin_create_wanted(struct kafka_call *call, struct kafka_wanted *topics, int64_t count,
                         kafka_step_fn *next);

#endif
