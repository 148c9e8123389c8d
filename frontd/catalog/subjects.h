/* subjects: finds the stream that stores a subject. It is a part of the catalogue. */
#ifndef FRONTD_CATALOG_SUBJECTS_H
#define FRONTD_CATALOG_SUBJECTS_H

#include "common/gateways/jet_config.h"

#include "frontd/catalog/catalog.h"

/* Valid until the catalogue changes. */
struct subject_stream {
    struct span name;
    struct jet_traits traits;
};

struct subjects;
struct subjects *subjects_new(struct catalog *catalog); /* it has no streams yet */
void subjects_destroy(struct subjects **self);          /* after all streams are removed */
struct subjects *catalog_subjects(const struct catalog *self);

/* These return NULL if there is no such stream. *ret_problem: why an invalid subject is not stored
 * although it begins like those of a stream, or NULL. `ret_problem` may be NULL. */
const struct subject_stream *subjects_find(struct subjects *self, struct span namespace_,
                                           struct span subject, const char **ret_problem);
/* The stream that stores all subjects of a valid matcher. */
const struct subject_stream *subjects_find_all(struct subjects *self, struct span namespace_,
                                               struct span matcher);
/* Has a stream with a subject below `$JS.` come or changed since the last call? */
bool subjects_have_new_advisories(struct subjects *self);

#endif
