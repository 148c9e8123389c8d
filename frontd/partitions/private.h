/* private: what the files of this room share. */
#ifndef FRONTD_PARTITIONS_PRIVATE_H
#define FRONTD_PARTITIONS_PRIVATE_H

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/topic.h"
#include "frontd/partitions/partitions.h"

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

/* A session gets one with its first frame about a whole topic. */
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
    bool is_sending;  /* to the client */
    bool must_follow; /* a topic of its consumers has grown */
    struct wheel_timer timer;
};

struct fanout *fanout_of(struct session *session, session_handler_fn *handle);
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

/* A job is one request of the client, with the requests that it needs. Its callbacks run inside
 * the session's handlers, so they must only queue frames. */
struct job;
struct job_kind {
    size_t size; /* of the struct that begins with the job */
    /* One request has its answer, which may be an Error. `batch` is never NULL. Optional. */
    void (*on_answer)(struct job *job, uint32_t partition, const struct frame_view *answer,
                      const struct slice *batch);
    /* All have their answers. Ask more, or wait, or end the job. */
    void (*on_done)(struct job *job);
    void (*on_end)(struct job *job); /* optional */
};

struct job {
    const struct job_kind *kind;
    struct fanout *fanout;
    struct list of_fanout;
    uint32_t channel; /* these two: of the client's frame */
    uint64_t corr;
    uint64_t marks;   /* for the corrs of its requests */
    uint32_t open;    /* requests without an answer */
    struct buf error; /* the first Error that a request got */
};

void *job_new(struct fanout *fanout, const struct frame_view *view, const struct job_kind *kind);
/* Queue a request. Of the client's publish window, it takes only `window_bytes`. */
void job_ask(struct job *self, uint32_t partition, uint32_t channel, uint32_t type,
             struct span body, uint64_t window_bytes);
/* Call it after the first requests, which may be none. The job may end. */
void job_start(struct job *self);
/* End the job: without an answer, with one, or with an Error. No request may be open. */
void job_end(struct job *self);
void job_answer(struct job *self, uint32_t type, struct span body);
void job_fail(struct job *self, int error, const char *detail);
/* If a request has failed, end the job with its Error, and return true. */
bool job_has_failed(struct job *self);

/* --- partitions.c --- */

/* A client's frame that names a topic with several partitions. */
struct whole {
    struct session *session;
    const struct frame_view *view;
    struct payload *owner;
    session_handler_fn *handle;
    struct topic topic;
};
/* Each returns like a session_handler_fn. */
typedef int whole_fn(const struct whole *self);
/* Treat the frame as one about partition 0. */
whole_fn whole_pass;
/* Refuse the frame, because `what` needs one partition. */
int whole_refuse(const struct whole *self, const char *what);
const char *topic_explain(const struct session *session, const struct topic *topic,
                          const char *what, struct buf *out);
/* Check the client's stream_id. Returns 0 if it is empty, or that of partition 0. */
int whole_check_pin(const struct whole *self, struct span pin);
/* Does the client always mean the stream of a name, because it handles partitions itself? */
bool session_names_streams(const struct session *session);
/* Is such a client refused if it names a topic without asking for the whole? */
bool session_must_name_partition(const struct session *session);
/* The topic that a job has begun with; its count is 0 if it is gone. */
struct topic session_topic(const struct session *session, uint64_t log_group);

/* --- the other files --- */

whole_fn whole_publish;
whole_fn whole_timers;
whole_fn whole_read;
whole_fn whole_settle;
whole_fn whole_consume;

/* Send `body` instead of the client's Publish, and pass its answer on. */
int publish_pass(struct fanout *fanout, const struct frame_view *view, struct span body);
/* The partition for a record with this key. */
uint32_t topic_partition_of_key(const struct topic *topic, struct span key);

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
