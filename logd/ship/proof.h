/* proof: makes sure that the store in use has the records of a stream, before files are deleted on
 * this disk, or a new replica gets no copy. The state of a stream says what was uploaded, but not
 * to which store: an operator may have set another one before all objects were copied there, and a
 * rule of a bucket may delete some. So once after each change of the store, the names of a stream's
 * objects must cover all its records. */
#ifndef LOGD_SHIP_PROOF_H
#define LOGD_SHIP_PROOF_H

#include <stdint.h>

#include "common/base/uuid.h"
#include "logd/ship/store.h"

struct proof;

struct proof *proof_new(struct logd *logd, struct store *store);
void proof_destroy(struct proof **self); /* accepts NULL */

/* The store or its state has changed. */
void proof_forget(struct proof *self);

/* A chunks_stored_fn, with the proof as `ud`. Returns the same as trim_stored_below; but 0 as long
 * as the store was not seen to have the records. */
uint64_t proof_stored_below(void *ud, const struct uuid *stream);

#endif
