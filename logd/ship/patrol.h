/* patrol: finds out whether objects with recent changes (common/chunk/recent.h) are missing or
 * damaged. It changes nothing in the store. */
#ifndef LOGD_SHIP_PATROL_H
#define LOGD_SHIP_PATROL_H

#include "logd/ship/store.h"

/* Each one includes those before it. */
enum patrol_reach {
    PATROL_SOME, /* list this node's objects, and read a few of them, in rotation */
    PATROL_OWN,  /* read all of them */
    PATROL_ALL,  /* also those of other nodes */
};

struct patrol_result {
    int error;          /* not everything was looked at */
    bool has_lost;      /* an object that this process wrote is newly found missing or damaged */
    uint64_t own_bytes; /* of this node's objects */
    uint64_t oldest_us; /* UINT64_MAX: it has none */
};

struct patrol;

typedef void patrol_done_fn(void *ud, const struct patrol_result *result);
struct patrol *patrol_new(struct logd *logd, struct store *store, patrol_done_fn *done, void *ud);

/* `done` is called once, perhaps at once. Until then, delete no object. */
void patrol_begin(struct patrol *self, enum patrol_reach reach);
/* The name of the next damaged object, or NULL. *cursor begins at 0. */
const char *patrol_next_damaged(const struct patrol *self, size_t *cursor);
/* Has this process written the object? */
bool patrol_is_own(const struct patrol *self, const char *name);

/* This node has written an object and read it back, or is about to delete one. */
void patrol_note_written(struct patrol *self, const char *name, uint64_t bytes);
void patrol_note_deleted(struct patrol *self, const char *name);

#endif
