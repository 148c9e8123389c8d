/* kafka_topic: how a topic of Kafka is kept in streams. Partition 0 of "orders" is the stream
 * "orders", and partition 2 is "orders._p2". The first stream has their number.
 * A name that no stream may have is mapped: "a..b" becomes "a._.b._t" and a hash of the name.
 * Kafka's offsets are ours minus 1. */
#ifndef COMMON_GATEWAYS_KAFKA_TOPIC_H
#define COMMON_GATEWAYS_KAFKA_TOPIC_H

#include "common/base/buf.h"
#include "common/base/name.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/settings.h"

enum { KAFKA_PARTITIONS_MAX = SPEC_STREAM_PARTITIONS_LIMIT, KAFKA_NAME_SIZE_MAX = 249 };

/* This stream has no records. Its settings are those of a namespace's brokers. */
#define KAFKA_BROKER_STREAM "__broker_settings"

/* Notes are stored like settings, but clients can neither see nor give them. */
#define KAFKA_NOTE "railgun."
/* In each partition: */
#define KAFKA_NOTE_NAME    KAFKA_NOTE "name"    /* of the topic, if the stream's name is mapped */
#define KAFKA_NOTE_FACTOR  KAFKA_NOTE "factor"  /* the replication factor that a client gave */
#define KAFKA_NOTE_BROKERS KAFKA_NOTE "brokers" /* those that a client assigned: "3,1" */
/* The topic came from Kafka, with this segment.bytes. Its limits remove nothing sooner. */
#define KAFKA_NOTE_SEGMENT KAFKA_NOTE "segment"
/* Its retention.bytes there. Until that setting changes, the limit is higher by a segment. */
#define KAFKA_NOTE_BYTES KAFKA_NOTE "bytes"
/* For so many ms, Kafka would not have compacted its newest records. */
#define KAFKA_NOTE_DIRTY KAFKA_NOTE "dirty.ms"
/* In the first partition: */
#define KAFKA_NOTE_INHERITED KAFKA_NOTE "inherited" /* the settings that came from the brokers */
/* The first message.timestamp.type, once that setting has changed. This note never changes. */
#define KAFKA_NOTE_TIME_TYPE KAFKA_NOTE "first.timestamp.type"

/* The name of a partition's stream: `topic` itself, or a text in `room`. */
struct span kafka_partition_name(struct span topic, int64_t partition, char room[NAME_SIZE_MAX]);
/* The reverse, by the name alone: returns the partition, which is 0 for most names. A mapped name
 * stays mapped. */
int64_t kafka_partition_of(struct span stream, struct span *ret_topic);
/* The same for all names. *ret_topic points into `stream` or `spec`. */
int64_t kafka_partition_in(struct span stream, struct span spec, struct span *ret_topic);
bool kafka_is_mapped(struct span topic, int64_t partition);
/* Returns NULL if a topic may have this name, else the reason. */
const char *kafka_topic_problem(struct span topic);
/* Does Kafka keep its own data in a topic of this name? Such a topic is never created: a monitor
 * would read it, and conclude that there are no groups. */
bool kafka_is_internal(struct span topic);

/* A topic's settings are lines of the form name=value. Three are limits of the streams. The others
 * are in the first stream's `gateway`, and some of them decide about compaction. */
void kafka_settings_of(struct span stream_spec, struct buf *out);
/* Only the lines that are in `gateway`. */
void kafka_lines_of(struct span stream_spec, struct buf *out);
/* A bit for each word of a cleanup.policy: 1 compact, 2 delete, 4 any other. */
unsigned kafka_policy_bits(struct span list);
unsigned kafka_policy_of(struct span settings);
/* Append the fields of a StreamSpec that all partitions get. */
void kafka_settings_to_limits(struct span settings, struct buf *spec);
/* The same for a compacted topic. `per_key` is the stream's value so far. */
void kafka_settings_to_compaction(struct span settings, uint64_t per_key, struct buf *spec);
/* Append the fields that only the first stream gets. */
void kafka_settings_to_first(struct span settings, struct span old_spec, int64_t count,
                             struct buf *spec);
/* Add the notes of a new partition to the lines. `factor` may be 0, and `brokers` empty. */
void kafka_notes_add(struct buf *lines, struct span topic, int64_t partition, int64_t factor,
                     struct span brokers);
/* Append KAFKA_NOTE_SEGMENT and the two notes after it, for a topic with these settings. */
void kafka_segment_note(struct span settings, struct buf *lines);
/* The value of the first; 0: the stream did not come from Kafka. */
uint64_t kafka_segment_bytes(struct span stream_spec);
/* Append the field `gateway`, with these lines in place of Kafka's old ones. */
void kafka_lines_to_spec(struct span lines, struct span old_spec, struct buf *spec);

#endif
