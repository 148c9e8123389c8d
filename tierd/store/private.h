/* private: what the two kinds of stores have in common. Only for this folder. */
#ifndef TIERD_STORE_PRIVATE_H
#define TIERD_STORE_PRIVATE_H

#include "common/base/err.h"
#include "common/base/mem.h"
#include "tierd/store/store.h"

/* What every store has, as its first member. */
struct store {
    const struct store_kind *kind;
    uint64_t deadline_ms;
    const atomic_bool *is_stopping; /* may be NULL */
    struct buf problem;
};

/* One kind of store. The functions get valid arguments, and otherwise are those of store.h. */
struct store_kind {
    void (*close)(struct store *self);
    int (*put)(struct store *self, const char *name, struct span content);
    int (*get)(struct store *self, const char *name, uint64_t position, uint64_t size,
               struct buf *out, uint64_t *ret_object_size);
    int (*remove)(struct store *self, const char *name);
    int (*list)(struct store *self, const struct store_query *query, bool *ret_more);
};

/* Each returns 0 or ERR_BAD_CONFIG. */
int store_open_folder(const char *path, struct buf *problem, struct store **ret_store);
int store_open_s3(const struct store_options *options, struct buf *problem,
                  struct store **ret_store);
extern const struct store_kind store_folder;
extern const struct store_kind store_s3;

/* May this call go on? */
bool store_has_time(const struct store *self);
uint64_t store_time_left_ms(const struct store *self);

#endif
