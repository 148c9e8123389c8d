/* subject_index: the subjects of all streams. It finds an overlap without comparing a subject with
 * all others. All texts must have passed subjects_check. */
#ifndef RAFTD_SPEC_SUBJECT_INDEX_H
#define RAFTD_SPEC_SUBJECT_INDEX_H

#include <stdbool.h>

#include "common/base/span.h"

struct subject_index;

struct subject_index *subject_index_new(void);
void subject_index_destroy(struct subject_index **self);

/* Replace the subjects of an owner by a copy of these. Without any, the owner is forgotten. */
void subject_index_set(struct subject_index *self, const void *owner, struct span namespace_,
                       struct span subjects);
/* Does a topic match both these subjects and those of another owner? `$` is not special. */
bool subject_index_overlaps(struct subject_index *self, const void *owner, struct span namespace_,
                            struct span subjects);
/* How many places all searches have visited. */
uint64_t subject_index_visits(const struct subject_index *self);

#endif
