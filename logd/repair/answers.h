/* answers: a reader for common/chunk/saved_objects.h that never blocks. If it lacks an answer of
 * the store, it asks for it and returns ERR_AGAIN. After `done`, the same call finds the answer.
 * @thread loop */
#ifndef LOGD_REPAIR_ANSWERS_H
#define LOGD_REPAIR_ANSWERS_H

#include "common/chunk/saved_objects.h"

struct answers;
struct store;

/* `done` is never called inside a call of the reader. */
struct answers *answers_new(struct store *store, void (*done)(void *ud, int error), void *ud);
/* Not while a request is open, unless the bus is closed. Accepts NULL. */
void answers_destroy(struct answers **self);

struct saved_reader answers_reader(struct answers *self);
/* From now on, no object is read: each has a problem. */
void answers_only_list(struct answers *self);
/* Free what was read of objects. Lists stay. */
void answers_forget(struct answers *self);

#endif
