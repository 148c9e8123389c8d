/* objects: does one task of an erasure in the object store, for one stream at a time. The stream's
 * objects include those of the streams that it was restored from (common/chunk/relatives.h). */
#ifndef LOGD_ERASE_OBJECTS_H
#define LOGD_ERASE_OBJECTS_H

#include "common/wire/offset_set.h"

struct erase_objects;
struct logd;
struct stream;

enum erase_task {
    ERASE_HEADS,   /* delete the heads before `head`, and all heads of other IDs */
    ERASE_RECORDS, /* replace or delete the objects that have records of `gone` */
    ERASE_CACHED,  /* drop the objects from the cache */
};

struct erase_objects *erase_objects_new(struct logd *logd);
/* Copies its arguments. Returns false if the last task still waits for an answer. */
bool erase_objects_begin(struct erase_objects *self, const struct stream *stream,
                         enum erase_task task, const char *head, const struct offset_set *gone);
/* 0: the task is done; ERR_AGAIN: it goes on; ERR_INCOMPLETE: an object lacks a record that is not
 * in `gone`; or another error, after which the task may be begun again. */
int erase_objects_error(const struct erase_objects *self);
/* Begin no further request for the task. */
void erase_objects_give_up(struct erase_objects *self);
/* Call it at the end of each turn. */
void erase_objects_turn(struct erase_objects *self);

#endif
