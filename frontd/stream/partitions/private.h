/* private: what the files of this room share. */
#ifndef FRONTD_STREAM_PARTITIONS_PRIVATE_H
#define FRONTD_STREAM_PARTITIONS_PRIVATE_H

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/topic.h"
#include "frontd/stream/partitions/job.h"
#include "frontd/stream/partitions/partitions.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

static inline uint64_t position_partition(uint64_t position)
{
    return position >> POSITION_OFFSET_BITS;
}

static inline uint64_t position_offset(uint64_t position)
{
    return position & POSITION_OFFSET_MAX;
}

/* Append an item of a packed field. */
static inline void append_number(struct buf *list, uint64_t number)
{
    uint8_t *at = buf_reserve(list, PB_VARINT_SIZE_MAX);
    buf_advance(list, (size_t) (pb_put_varint(at, number) - at));
}

/* --- fanout.c: passes frames to the session, and takes their answers away from the client --- */

/* A session gets one with its first job. */
struct fanout {
    struct session_tap tap; /* first */
    struct session *session;
    session_handler_fn *handle;
    struct list queue;    /* frames that the session has not taken yet */
    struct hash64 *asked; /* by corr */
    struct list jobs;
    uint64_t job_count;
    uint64_t last_corr;
    struct list consumers;
    struct hash64 *members; /* by channel */
    uint32_t last_channel;
    bool is_sending;      /* to the client */
    bool holds_publishes; /* until moved.c has placed an earlier one */
    bool must_follow;     /* a topic of its consumers has grown */
    struct wheel_timer timer;
};

/* Pass the queued frames. Returns false if some must wait. Never call it from an answer. */
bool fanout_flush(struct fanout *self);
/* Let the timer pass them. */
void fanout_wake(struct fanout *self, uint64_t in_ms);
/* Queue a frame that gets no answer. */
void fanout_tell(struct fanout *self, uint32_t channel, uint32_t type, struct span body);
/* Send a frame to the client. `batch` may be NULL. */
void fanout_send(struct fanout *self, const struct frame_view *frame, const struct slice *batch);
/* Call `handle` with a copy of the frame's body, which it may keep. */
int fanout_pass_copy(struct session *session, session_handler_fn *handle, struct frame_view view);

/* --- partitions.c --- */

/* A client's frame that names a topic with several partitions. */
struct whole {
    struct session *session;
    const struct frame_view *view;
    struct payload *owner;
    session_handler_fn *handle;
    struct topic topic;
};
/* Handle such a frame. Returns a frame result. */
typedef MUST_USE int whole_fn(const struct whole *self);
/* Treat the frame as one about partition 0. */
whole_fn whole_pass;
/* Refuse the frame, because `what` needs one partition. */
MUST_USE int whole_refuse(const struct whole *self, const char *what);
const char *topic_explain(const struct session *session, const struct topic *topic,
                          const char *what, struct buf *out);
/* Check that the client's stream_id is empty, or that of partition 0. Returns a frame result. */
MUST_USE int whole_check_pin(const struct whole *self, struct span pin);
/* Does the client always mean the stream of a name, because it handles partitions itself? */
bool session_names_streams(const struct session *session);
/* Is the client refused if it names a topic without asking for the whole? adminctl is not: it goes
 * through the partitions itself, and version 0.5.0 calls partition 0 by the topic's name. */
bool session_must_name_partition(const struct session *session);
/* Return the topic whose partition 0 has this log group. Its count is 0 if the topic is gone. */
struct topic session_topic(const struct session *session, uint64_t log_group);
/* Begin a job for the frame, like job_new. job_topic returns the frame's topic as it is now. */
void *whole_job_new(const struct whole *self, const struct job_kind *kind);
struct topic job_topic(const struct job *job);

/* --- elsewhere.c --- */

/* Its requests have one of these bits in their tags. */
#define TAG_OF_KEYS (UINT32_C(1) << 31)
#define TAG_OF_KEY  (UINT32_C(1) << 30)

/* Zeroed: it has no keys. */
struct elsewhere {
    struct sought {
        struct span key;
        uint32_t partition; /* this one is not searched */
        uint64_t number;    /* for the caller */
    } * *keys;
    size_t count;
    size_t capacity;
    struct hash *by_key;
    uint32_t partitions;
    size_t next; /* question */
};

/* The newest record of a sought key in one partition. */
struct found {
    const struct sought *sought;
    uint32_t partition;
    uint64_t offset;
    uint64_t ts_us;
    bool is_null;
};

/* `key` must stay valid. If it was added before, nothing happens. */
void elsewhere_add(struct elsewhere *self, struct span key, uint32_t partition, uint64_t number);
void elsewhere_ask(struct elsewhere *self, struct job *job, const struct topic *topic);
/* Take a ReadOk with one of the tags above. Returns true if it has set *ret_found. */
bool elsewhere_take(struct elsewhere *self, struct job *job, const struct topic *topic,
                    uint32_t tag, const struct frame_view *answer, const struct slice *batch,
                    struct found *ret_found);
void elsewhere_release(struct elsewhere *self);

/* --- newest.c --- */

/* Of two records with the same time, that of the lower partition counts as the newer one. */
static inline bool is_newer_record(uint64_t ts_us, uint32_t partition, uint64_t than_us,
                                   uint32_t than_partition)
{
    return ts_us != than_us ? ts_us > than_us : partition < than_partition;
}

static inline uint64_t page_first_time(const struct read_ok_view *page)
{
    struct view_list times = page->times;
    struct span mark = {0};
    (void) view_next_bytes(&times, &mark); /* a record has a time */
    return time_mark_view(mark).ts_us;
}

/* Zeroed: it has no page. */
struct newest {
    struct elsewhere elsewhere;
    struct page_record *records;
    uint32_t count;
    uint32_t partition;
    bool has_outdated;
};

/* Look for the keys of this ReadOk in the other partitions. `batch` must stay valid. */
void newest_begin(struct newest *self, struct job *job, const struct topic *topic,
                  uint32_t partition, struct span meta, struct span batch);
/* Returns whether the found record is newer than the page's. */
bool newest_outdates(struct newest *self, const struct found *found);
/* Take the outdated records out of the page. Returns false if there is no memory. */
bool newest_rewrite(const struct newest *self, struct buf *meta, struct slice *batch);
void newest_release(struct newest *self);

/* --- the other files --- */

whole_fn whole_publish;
whole_fn whole_timers;
whole_fn whole_erase;
struct batch_record;
/* The partition whose table gets this record, which sets or cancels a timer. */
uint32_t partition_of_timer(const struct session *session, const struct topic *topic,
                            const struct batch_record *record);
whole_fn whole_read;
whole_fn whole_settle;
whole_fn whole_consume;

/* Send `body` instead of the client's Publish, and pass its answer on. */
int publish_pass(struct fanout *fanout, const struct frame_view *view, struct span body);
/* The partition for a record's key. As in Kafka, an empty key is a key, unlike an absent one. */
uint32_t partition_of_key(struct span key, uint32_t count);

/* What the records of a batch mean for its partitions. */
struct placing {
    uint32_t partition; /* of the first record */
    uint64_t records;
    bool is_spread;
    bool has_keys;
    bool has_ids; /* these two: among the records with keys */
    bool has_tombstones;
};
/* Publish each record in its partition, and answer the client's `view`. `places` has the
 * partitions; NULL: those of the keys. */
void publish_spread(struct fanout *fanout, const struct frame_view *view, const struct topic *topic,
                    struct publish_view publish, const uint32_t *places);
/* Take the client's Publish if other partitions than those of its keys have to be asked first. */
bool moved_takes(const struct whole *whole, const struct placing *placing);

/* Handle a Txn that is not on the channel of a whole topic. */
int commit_frame(struct session *session, const struct frame_view *view, struct payload *owner,
                 session_handler_fn *handle);
/* Send `inputs`, a Txn without outputs, on this channel, with the outputs of the client's Txn. */
int commit_send(struct fanout *fanout, const struct frame_view *view, uint32_t channel,
                struct span inputs);
#define COMMIT_SPANS_PARTITIONS                                                                    \
    "a transaction takes the messages of one partition: commit each partition's messages apart"

/* A frame of the client on the channel of a member. */
struct member;
int consumer_frame(struct member *member, const struct frame_view *view);
/* A frame without a corr that the session sends on such a channel. */
void member_take(struct member *self, const struct frame_view *frame, const struct slice *batch);
/* Join new partitions. Returns false if that must be tried again. */
bool consumers_follow(struct fanout *fanout);
void consumers_free(struct fanout *fanout);

#endif
