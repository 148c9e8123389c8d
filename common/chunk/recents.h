/* recents: all objects with recent changes (recent.h), for a restore or a repair. They may have a
 * newer state of a stream than its heads, and the records that follow those in its own objects.
 *
 * The caller reads each object once, and does so before it reads the heads: a cluster that still
 * runs deletes an object only after it has written heads. The parts are kept in a temporary file,
 * still encrypted. */
#ifndef COMMON_CHUNK_RECENTS_H
#define COMMON_CHUNK_RECENTS_H

#include "common/chunk/recent.h"
#include "common/chunk/saved_set.h"

/* If an object was deleted after it was listed, its parts may be in a new one: list them again. */
enum { RECENTS_LISTS_MAX = 5 };

struct recents;

struct recents *recents_new(const char *folder); /* for the temporary file */
void recents_destroy(struct recents **self);     /* accepts NULL */

/* Is this the name of such an object, and was it not added yet, or only damaged? */
bool recents_lack(const struct recents *self, struct span name);
/* An empty object is damaged. Returns 0, or an error of the temporary file. */
int recents_add(struct recents *self, const char *name, struct span object);
void recents_add_problem(struct recents *self, const char *name, const char *problem);
/* Lines with the objects that are damaged, or that the store does not give now; "": none. */
const char *recents_problems(struct recents *self);
bool recents_have_damage(const struct recents *self);
/* May one of the unreadable objects be intact, and come from a newer release? */
bool recents_have_newer_format(const struct recents *self);

/* The newest part of this stream; NULL: it has none. */
const struct recent_state *recents_newest(const struct recents *self, const struct uuid *id);

/* `state` is the StateContent of this head of the stream `id`, or of a relative, which has the same
 * key. Replace it if a part has a newer one of `id`. The stream's key in it may then need an older
 * master key: use the one in the head. Returns true if the head was saved later than that part, so
 * that the two may be of different histories. */
bool recents_take_state(struct recents *self, const struct uuid *id, struct span masters,
                        struct span head, struct buf *state);

/* The rest is for a stream after recents_take_state. */

/* Offer the state of the newest part whose set counts, if there is one. */
void recents_offer(struct recents *self, const struct uuid *id, struct saved_set *set);

/* Visit the StateContents of the stream's parts, the newest first, until `visit` returns true.
 * After that, a walk also has the parts that the head replaces. */
typedef bool recents_state_fn(void *ud, struct span state);
void recents_look_back(struct recents *self, const struct uuid *id, recents_state_fn *visit,
                       void *ud);

struct recents_walk {
    uint64_t next;  /* the first offset to visit; afterwards, the first one that was not visited */
    uint64_t ts_us; /* the time of the record before it; 0: it is not known */
    bool (*visit)(void *ud, const struct chunk_batch *batch); /* perhaps packed; false: stop */
    void *ud;
};
/* Visit consecutive records and blanks, as far as there are any. */
void recents_walk(struct recents *self, const struct uuid *id, struct recents_walk *walk);
/* The first offset after this one at which a part has records; UINT64_MAX: there is none. */
uint64_t recents_next(const struct recents *self, const struct uuid *lost, uint64_t offset);
/* The offset up to which this stream was uploaded in parts; 0: it needs none. */
uint64_t recents_end(const struct recents *self, const struct uuid *lost);

#endif
