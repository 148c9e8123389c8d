/* private: what the files of this room share. */
#ifndef FRONTD_KAFKA_ADMIN_PRIVATE_H
#define FRONTD_KAFKA_ADMIN_PRIVATE_H

#include "frontd/kafka/core/partition_list.h"

#define ADMIN_LOG_DIR "/railgun" /* what clients call the disk of a node */

/* --- settings.c --- */

enum { RESOURCE_TOPIC = 2, RESOURCE_BROKER = 4 };

struct setting_wish {
    struct span stored; /* all lines before the request */
    struct span name;
    struct span value;
    int64_t operation; /* that of IncrementalAlterConfigs */
    bool is_of_broker;
    bool is_of_group;
};

/* Change a line. If that is refused, returns false with the reason in the empty buffer `why`. */
bool settings_change(struct buf *settings, const struct setting_wish *wish, struct buf *why);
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
void settings_in_effect(const struct catalog_stream *first, struct buf *out);
/* Append the fields of a StreamSpec for compaction. `first` is the topic's first stream, and
 * `stream` the partition's. Both may be NULL. */
void settings_to_compaction(struct span settings, const struct catalog_stream *first,
                            const struct catalog_stream *stream, struct buf *spec);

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

kafka_step_fn admin_create_topics, admin_create_partitions, admin_delete_topics;
kafka_step_fn admin_alter_configs, admin_change_configs, admin_describe_configs;
kafka_step_fn admin_delete_records, admin_describe_log_dirs, admin_list_config_resources;
kafka_step_fn admin_reassign, admin_list_reassignments, admin_elect_leaders;
kafka_step_fn admin_describe_cluster, admin_describe_quotas;
/* See kafka_part.create. */
void admin_create_wanted(struct kafka_call *call, struct kafka_wanted *topics, int64_t count,
                         kafka_step_fn *next);

#endif
