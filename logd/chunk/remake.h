/* remake: merges objects of the object store into one new object. Removed records become *blanks*:
 * offsets without content. Touches nothing but its struct, so a worker thread can run it. */
#ifndef LOGD_CHUNK_REMAKE_H
#define LOGD_CHUNK_REMAKE_H

#include "common/base/payload.h"
#include "common/chunk/chunk.h"
#include "common/chunk/object.h"
#include "common/wire/offset_set.h"

/* So few that a reader finds the new object in the same page of a list as each of the old ones. */
enum { REMAKE_SOURCES_MAX = 24 };

struct remake {
    /* The sources have the same folder and mark. Their first and last offsets both rise. */
    struct chunk_object sources[REMAKE_SOURCES_MAX];
    struct slice contents[REMAKE_SOURCES_MAX];
    size_t count;
    const struct offset_set *gone;
    uint8_t key[CHUNK_KEY_BYTES];
    struct uuid key_id;
    bool only_checks; /* read every record, but make no object */
    /* the result: */
    struct chunk_object object; /* the caller fills in its random number */
    struct buf content;
    size_t failed; /* after an error: the source that was being read */
};

/* Make the new object. Returns 0; ERR_CORRUPT: a source is damaged, or not what its name says;
 * ERR_INCOMPLETE: the sources lack a record that is not gone; ERR_TOO_LARGE; or ERR_NO_MEMORY. */
int remake_run(struct remake *self);
/* Free the contents and erase the key. The struct is then zeroed. */
void remake_release(struct remake *self);

enum remake_gain {
    REMAKE_LITTLE,
    REMAKE_PERHAPS, /* only if the records that are gone are the large ones */
    REMAKE_HALF,    /* at least, of its bytes or of its records */
};
/* Estimate how much smaller the object with this head would be without the records in `gone`. */
enum remake_gain remake_estimate(const struct chunk *head, const struct offset_set *gone);

#endif
