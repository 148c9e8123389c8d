/* reader: lists and reads objects of the object store, through a cluster. Functions return 0, or
 * an exit code after printing the error. */
#ifndef ADMINCTL_STORE_READER_H
#define ADMINCTL_STORE_READER_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/chunk/recents.h"
#include "common/chunk/saved_objects.h"
#include "common/wire/client.pb-c.h"

struct ctl;

/* The names in a folder after this one, at most 1,000. */
int lost_list(struct ctl *ctl, const char *folder, const char *after,
              Railgun__ClusterOk **ret_answer);
/* The functions of a saved_reader. The walk ends when `visit` returns false. */
int lost_walk(void *ctl, const char *folder, const char *after, saved_name_fn *visit, void *ud);
int lost_read(void *ctl, const char *name, uint64_t begin, size_t size, struct buf *out,
              char **ret_problem);

struct lost_object {
    struct buf content;
    bool is_missing;
    char *problem; /* why the store does not give it now; else NULL */
};
/* Release the object in any case. */
int lost_read_whole(struct ctl *ctl, const char *name, struct lost_object *ret_object);
void lost_object_release(struct lost_object *self);

/* Read all objects with recent changes (common/chunk/recents.h) for a restore. Owns nothing between
 * calls. Destroy the result in any case. Returns 0, or an exit code after printing the error. */
int recents_read(struct ctl *ctl, struct recents **ret_recents);

#endif
