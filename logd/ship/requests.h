/* requests: work in the object store that takes several requests: listing a whole folder, and
 * writing an object that is read back. The caller owns the structs, and keeps them until `done` is
 * called. That happens exactly once, perhaps at once, unless the bus is closed first. */
#ifndef LOGD_SHIP_REQUESTS_H
#define LOGD_SHIP_REQUESTS_H

#include "common/chunk/object.h"
#include "logd/ship/store.h"

/* Set the first four fields. */
struct listing {
    struct store *store;
    void (*visit)(void *ud, struct span name, uint64_t bytes);
    void (*done)(void *ud, int error); /* after an error, names may be missing */
    void *ud;
    bool is_erasing; /* see store_list_to_erase */
    char prefix[CHUNK_OBJECT_NAME_BYTES];
    struct buf after;
};
/* List the names that begin with `prefix`, which is a folder or longer. */
void listing_start(struct listing *self, const char *prefix);
void listing_release(struct listing *self);

/* Set the first three fields. */
struct writing {
    struct store *store;
    void (*done)(void *ud, int error); /* 0: the store has given the same bytes back */
    void *ud;
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct slice content;
    uint64_t bytes; /* of the content, also afterwards */
};
/* Write the object `name`, if the store is usable. Takes the content, and leaves `content`
 * empty. */
void writing_start(struct writing *self, struct buf *content);
void writing_release(struct writing *self);

/* The error of an answer of tierd. */
int request_error(enum bus_outcome outcome, const struct bus_message *reply);

#endif
