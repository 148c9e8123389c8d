/* jobs: runs the user's command for the messages of a member, several at once. It takes a message
 * only when a place is free, kills a command at the time limit, and drains after a signal. The
 * caller gets each job when it has ended, and settles its message. */
#ifndef ADMINCTL_MESSAGES_JOBS_H
#define ADMINCTL_MESSAGES_JOBS_H

#include "adminctl/messages/member.h"
#include "adminctl/messages/tasks.h"

struct jobs_options {
    size_t output_max; /* 0: commands print to our standard output */
    bool (*skips)(const void *ud, const struct rg_record *record); /* may be NULL */
    const void *ud;
};

struct job {
    struct rg_record record; /* without its id */
    struct task task;        /* with the outcome and the output */
    bool is_stale;      /* the message was taken back: settling it could hit its next delivery */
    const char *reason; /* of TASK_FAILED */
};

struct jobs;

/* Call it when the member has joined its group. The rest of the program must then start no child
 * processes, because jobs_next reaps them all. */
struct jobs *jobs_new(struct member *member, struct jobs_options options);
/* Kills the commands that still run. */
void jobs_destroy(struct jobs **self);

/* Begin jobs until `wanted` run, and wait a short time for one to end. The job is valid until the
 * next call. Returns 0, RG_ERR_AGAIN, or the consumer's error when no job is left. */
int jobs_next(struct jobs *self, uint64_t wanted, const struct job **ret_job);
/* Is there a job that jobs_next has not returned yet? */
bool jobs_are_running(const struct jobs *self);
/* Begin no job for this long. The idle time begins again. */
void jobs_pause(struct jobs *self, uint64_t pause_ms);
/* Has the member had no job, and asked for one in vain, for its idle_ms? */
bool jobs_are_idle(const struct jobs *self);

#endif
