/* job: one request of a client that frontd carries out with requests of its own. These go through
 * the client's session in order, and their answers are kept from the client. A job's callbacks run
 * inside the session's handlers, so they must only queue frames. The code is in fanout.c. */
#ifndef FRONTD_STREAM_PARTITIONS_JOB_H
#define FRONTD_STREAM_PARTITIONS_JOB_H

#include "frontd/session/session.h"

/* Returns what holds the session's jobs, after making it if needed. `handle` gets their frames. */
struct fanout *fanout_of(struct session *session, session_handler_fn *handle);

struct job;
struct job_kind {
    size_t size; /* of the struct that begins with the job */
    /* One request has its answer, which may be an Error. `batch` is never NULL. Optional. */
    void (*on_answer)(struct job *job, uint32_t tag, const struct frame_view *answer,
                      const struct slice *batch);
    /* All have their answers. Ask more, or wait, or end the job. */
    void (*on_done)(struct job *job);
    void (*on_end)(struct job *job); /* optional */
};

/* With whose rights a job's requests are handled, and what the names in them mean. */
enum job_sender {
    JOB_OF_CLIENT,
    JOB_OF_ERRAND, /* the client's rights; session.is_on_errand is set */
    JOB_OF_SERVER, /* the same, but no rights are needed */
};

struct job {
    const struct job_kind *kind;
    struct fanout *fanout;
    enum job_sender sender; /* of the next requests */
    struct list of_fanout;
    uint32_t channel; /* these two: of the client's frame */
    uint64_t corr;
    struct patience patience; /* shared by its requests */
    uint64_t marks;           /* for the corrs of its requests */
    uint32_t open;            /* requests without an answer */
    struct buf error;         /* the first Error that a request got */
    struct buf frame;         /* for the job's copy of the client's frame; may stay empty */
    uint64_t log_group;       /* of partition 0, if the job is about a whole topic */
};

void *job_new(struct fanout *fanout, const struct frame_view *view, const struct job_kind *kind);
/* Queue a request. Its answer comes with `tag`, which is usually its partition. Of the client's
 * publish window, it takes only `window_bytes`. */
void job_ask(struct job *self, uint32_t tag, uint32_t channel, uint32_t type, struct span body,
             uint64_t window_bytes);
/* Call it after the first requests, which may be none. The job may end. */
void job_start(struct job *self);
/* End the job: without an answer, with one, or with an Error. No request may be open. */
void job_end(struct job *self);
void job_answer(struct job *self, uint32_t type, struct span body);
void job_fail(struct job *self, int error, const char *detail);
/* If a request has failed, end the job with its Error, and return true. */
bool job_has_failed(struct job *self);

#endif
