/* errand: a job (frontd/stream/partitions/job.h) for an administrative request. The client's
 * rights and the audit log apply to each of its frames, and the client gets one answer.
 *
 * An errand works in steps. A step asks, and names the next step, which runs when all answers are
 * there. The last step answers the client. */
#ifndef FRONTD_RGP_ERRAND_H
#define FRONTD_RGP_ERRAND_H

#include "frontd/session/session.h"

struct errand;
typedef void errand_step_fn(struct errand *self);

struct errand_answer {
    size_t tag;    /* as in errand_ask */
    uint32_t type; /* its field of Frame.body */
    int error;     /* 0, or the code of an Error, such as ERR_NOT_FOUND */
    struct buf body;
    struct buf batch; /* the records of a ReadOk */
};

/* The first member of its user's struct. */
struct errand {
    struct session *session;
    struct errand_answer *answers; /* to the previous step, in the order of its questions */
    size_t answer_count;
    struct errand_job *job; /* private */
};

/* Open the request in `view`. `self` is zeroed, and from mem_new. Returns like session_query. After
 * 0, `first` has run. The errand frees itself at its end, after a call of `release`. */
int errand_begin(struct errand *self, struct session *session, const struct frame_view *view,
                 errand_step_fn *first, errand_step_fn *release);

/* The rest is for steps. Each ends with errand_then, errand_reply or errand_fail. */
void errand_ask(struct errand *self, size_t tag, uint32_t type, struct span body);
/* The same, for a request that needs none of the client's rights. */
void errand_ask_as_server(struct errand *self, size_t tag, uint32_t type, struct span body);
/* `next` also runs if nothing was asked. */
void errand_then(struct errand *self, errand_step_fn *next);
/* The client's request. */
struct request *errand_request(const struct errand *self);
/* `type` may be that of Error. */
void errand_reply(struct errand *self, uint32_t type, struct span body);
void errand_fail(struct errand *self, int error, const char *detail);

#endif
