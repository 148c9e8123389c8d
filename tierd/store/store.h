/* store: the place where objects are kept: a folder, or a bucket that speaks S3. An object is there
 * completely or not at all, and never changes. A call may take until its deadline; it repeats what
 * may succeed later.
 *
 * A store belongs to one thread. Open one for each thread that transfers objects. */
#ifndef TIERD_STORE_STORE_H
#define TIERD_STORE_STORE_H

#include <stdatomic.h>

#include "common/run/credentials.h"

enum {
    STORE_NAME_SIZE = 1025,      /* of a name with its NUL */
    STORE_OBJECT_MAX = 64 << 20, /* largest object, and largest part that is read at once */
    STORE_LIST_MAX = 1000,
};

struct store;

struct store_options {
    /* dir:/PATH or s3://BUCKET/PREFIX?endpoint=URL&region=NAME&ca_file=PATH */
    const char *address;
    const struct credentials *credentials; /* NULL: by credentials_find, or else of the role */
    const atomic_bool *is_stopping;        /* ends a call early; may be NULL */
};

/* Returns 0, or ERR_BAD_CONFIG if the address is wrong; then `problem` says why. Does not use the
 * store yet. */
int store_open(const struct store_options *options, struct buf *problem, struct store **ret_store);
void store_close(struct store **self); /* accepts NULL */

/* Calls give up at this time of the monotonic clock. */
void store_set_deadline(struct store *self, uint64_t monotonic_ms);

/* The functions return 0 or one of these errors. store_problem then says why, for the operator.
 * - ERR_NOT_FOUND: there is no such object (only store_get).
 * - ERR_BAD_REQUEST: the name is not valid.
 * - ERR_TOO_LARGE: the object or part has more than STORE_OBJECT_MAX bytes.
 * - ERR_TIER_UNAVAILABLE: everything else. */
const char *store_problem(struct store *self);

/* When it returns 0, the object is on stable storage. After an error it may be there or not, also
 * later: use another name for the next try. */
int store_put(struct store *self, const char *name, struct span content);
/* Append `size` bytes from `position` on to `out`, or fewer at the end of the object. Size 0: all
 * that follow. After an error `out` is unchanged. The size of the object may be 0 if nothing is
 * left at this position. */
int store_get(struct store *self, const char *name, uint64_t position, uint64_t size,
              struct buf *out, uint64_t *ret_object_size);
/* Deleting a missing object succeeds. */
int store_delete(struct store *self, const char *name);

typedef void store_visit_fn(void *ud, const char *name, uint64_t size);
/* What a listing deletes in a folder, besides empty folders. */
enum store_cleaning {
    STORE_CLEANS_NOTHING,
    STORE_CLEANS_OLD, /* what interrupted uploads left 5 minutes ago */
    STORE_CLEANS_ALL, /* the files of all unfinished uploads in the listed folders */
};

struct store_query {
    const char *prefix; /* "" or a valid name that ends with `/` */
    const char *after;  /* only names after this one, in the order of their bytes */
    size_t limit;       /* at most STORE_LIST_MAX */
    store_visit_fn *visit;
    void *ud;
    enum store_cleaning cleans;
};
/* Visit names in order. *ret_more: there are more after the last one. After an error some names may
 * have been visited. An object that was just stored or deleted may be listed wrongly. */
int store_list(struct store *self, const struct store_query *query, bool *ret_more);

/* A name has one to eight parts of up to 200 letters, digits and `.`, `_` or `-`, with `/` in
 * between. A part does not begin with `.` or end with `.tmp`. */
bool store_name_is_valid(const char *name);
/* Is it "", or a valid name followed by `/`? */
bool store_prefix_is_valid(const char *prefix);

#endif
