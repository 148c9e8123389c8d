/* partitions: Produce, Fetch and ListOffsets have a list of topics, each with a list of partitions,
 * and so have their replies. */
#ifndef FRONTD_KAFKA_CORE_PARTITIONS_H
#define FRONTD_KAFKA_CORE_PARTITIONS_H

#include "common/wire/client.pb-c.h"

#include "frontd/kafka/core/call.h"
#include "frontd/kafka/core/producers.h"
#include "frontd/kafka/core/records.h"
#include "frontd/stream/ends.h"

/* The offsets of a partition in the reply to a Fetch. */
struct kafka_shown {
    int64_t first;
    int64_t stable;
    int64_t end;
};

struct kafka_partition {
    struct span topic; /* its name, or its ID */
    int64_t index;
    int64_t offset;
    int64_t time_ms;
    int64_t bytes_max;
    struct span records;
    enum kafka_error error;
    struct span problem;    /* for people */
    struct span settings;   /* the topic's `gateway`; valid in the turn of kafka_partition_begin */
    bool has_append_time;   /* records without Record.shows_stored_time are of that type */
    bool gives_append_time; /* new records are */
    bool has_mixed_times;   /* the topic's type was changed */
    bool is_compacted;
    bool is_left_out;     /* of the reply */
    bool is_committed;    /* read_committed: the partition ends at its stable offset */
    int64_t epoch;        /* see kafka_epoch */
    int64_t client_epoch; /* the one in the request */
    /* Produce */
    struct span bad_records; /* their array in the reply; empty: none */
    struct kafka_sequences sequences;
    /* ListOffsets */
    int64_t wanted_ms;
    int64_t offsets_max; /* in version 0 */
    /* OffsetForLeaderEpoch */
    int64_t wanted_epoch;
    /* Fetch */
    int64_t client_offset; /* `offset` is ahead of it while the Fetch only counts records */
    int64_t first_offset;
    int64_t end_offset;
    int64_t removed_end;   /* all records from `offset` to before it are removed; 0: none */
    struct fetched *known; /* NULL: the connection has not fetched it yet */
    struct buf page;       /* its records for the reply */
    int64_t page_end;
    struct kafka_written written;
    struct kafka_shown shown;
    struct end_waiter waiter;
};

struct kafka_partitions {
    struct kafka_partition *all;
    size_t count;
    size_t capacity;
    bool has_ids;         /* the topics are named by their IDs */
    bool has_error_first; /* in the reply, a partition's error comes before its index */
};

/* Reads or writes the fields of a partition, between its index and its tags. */
typedef void kafka_partition_fn(struct kafka_call *call, struct kafka_partition *partition);

/* The caller frees self->all. */
void kafka_partitions_read(struct kafka_partitions *self, struct kafka_call *call,
                           kafka_partition_fn *read);
/* The same for a request that needs no other state: the list becomes call->state, and is freed with
 * the call. */
struct kafka_partitions *kafka_partitions_for(struct kafka_call *call, kafka_partition_fn *read);
void kafka_partitions_write(const struct kafka_partitions *self, struct kafka_call *call,
                            kafka_partition_fn *write);

/* Find the partition's stream, and begin the body of a Read for it in the scratch buffer.
 * Returns NULL, with partition->error set, if there is none. */
const struct catalog_stream *kafka_partition_begin(const struct kafka_partitions *self,
                                                   struct kafka_call *call,
                                                   struct kafka_partition *partition);

#define AT(name) RAILGUN__START__AT__AT_##name
/* Complete the Read that kafka_partition_begin has begun. `from` is an offset, a count or a
 * time. */
struct span kafka_partition_read(struct kafka_call *call, const struct kafka_partition *partition,
                                 unsigned at, uint64_t from, uint64_t bytes_max);
/* The same, and send it. */
void kafka_partition_ask(struct kafka_call *call, struct kafka_partition *partition, unsigned at,
                         uint64_t from, uint64_t bytes_max, kafka_answer_fn *answer);
/* The same for only the first offset and the end. Whoever sees a stream may know these. */
void kafka_partition_ask_ends(struct kafka_call *call, struct kafka_partition *partition,
                              kafka_answer_fn *answer);
/* One of our offsets in a ReadOk, as Kafka's; -1 after an error. */
int64_t kafka_offset_in(const struct gateway_answer *answer, uint64_t offset);

/* A number for its topic and index. */
uint64_t kafka_partition_key(const struct kafka_partition *partition);
/* Is a partition named twice? Then a short request could cause many large Reads. */
bool kafka_partitions_repeat(const struct kafka_partitions *self);

#endif
