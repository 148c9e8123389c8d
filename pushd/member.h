/* member: pushd as a member of one push's group: its consumer, and all that it asks the server. */
#ifndef PUSHD_MEMBER_H
#define PUSHD_MEMBER_H

#include <stdatomic.h>

#include "pushd/answer.h"
#include "pushd/batch.h"
#include "pushd/clients.h"
#include "pushd/target.h"
#include "pushd/tasks.h"

enum { MEMBER_BATCH_RECORDS_MAX = 1000, MEMBER_BATCH_BYTES = 256 << 10 };

struct member {
    struct task *task; /* is woken by records and events */
    char *namespace_;
    char *stream;
    char *group;
    uint64_t group_id;
    char *filter;       /* of the group; NULL: none. Set it only between calls */
    uint64_t lost_seen; /* removed and damaged records that the group had counted */
    uint64_t lost_last; /* they are at or below this offset */
    struct rg_client *client;
    struct rg_consumer *consumer;   /* NULL: it has not joined */
    char problem[ANSWER_TEXT_SIZE]; /* why the last call has failed */

    /* set by the library's thread: */
    _Atomic uint64_t epoch; /* 0: it is not the active member */
    atomic_bool is_paused;
    atomic_bool is_closed;
    _Atomic uint64_t damaged_first; /* the last range that was skipped */
    _Atomic uint64_t damaged_last;
};

void member_init(struct member *self, const struct target *target, struct task *task);
/* Call it after member_leave, or after its client was closed. */
void member_release(struct member *self);
void member_set_filter(struct member *self, const struct target *target);

/* --- These block. They return 0 or an error of the library, and then set `problem`. --- */

/* Join, or join again. */
int member_join(struct member *self, struct clients *clients);
void member_leave(struct member *self, struct clients *clients);
/* Are all records from `first` to before `next` dead letters, or left out by the filter? For
 * records that cannot be read, the answer is no. */
int member_are_unwanted(struct member *self, uint64_t first, uint64_t next, bool *ret_are_unwanted);
/* The offset of the group's next record; 0 if the group is paused, or has unfinished ones. */
int member_find_end(struct member *self, uint64_t *ret_next);
/* Put the first record after `offset` that the group has not finished into a batch of the format
 * `single`. The batch stays empty if there is no such record. */
int member_read_ahead(struct member *self, uint64_t offset, struct batch *batch);
/* RG_ERR_OUT_OF_RANGE: the stream has no such record, or it is damaged. */
int member_seek(struct member *self, uint64_t offset);
/* Deliver at once what waits for a delay. */
int member_end_delay(struct member *self);
/* Store a report. */
int member_report(struct member *self, Railgun__PushReport *report);
/* Read `failing`, `agreed` and `foreign` of the stored report. RG_ERR_STREAM_CHANGED: the stream
 * has another ID by now. */
int member_recall(struct member *self, const struct uuid *stream_id, Railgun__PushReport *report);

#endif
