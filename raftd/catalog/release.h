/* catalog_release: keeps raftd's journal small. When its older files are larger than the catalogue,
 * the catalogue is written to DATA_DIR/catalogue-copy, and these files are released. The database
 * does not count for this: it may be lost. @thread loop */
#ifndef RAFTD_CATALOG_RELEASE_H
#define RAFTD_CATALOG_RELEASE_H

#include <stdint.h>

struct recovery;
struct saver;

/* A zeroed struct has done nothing yet. */
struct catalog_release {
    uint64_t next_ms;
    uint64_t copy_bytes; /* of the last copy */
    uint64_t position;   /* of the last entry in that copy; 0: the files before it are released */
    struct saver *saver; /* writes that copy, so that a slow disk delays no heartbeat; NULL: done */
};

/* Call it in each turn, before the log is submitted. */
void catalog_release_turn(struct catalog_release *self, const struct recovery *parts,
                          uint64_t now_ms);
/* Wait for a copy that is being written, and release nothing because of it. Call it before anything
 * else writes that file, and at the end. */
void catalog_release_cancel(struct catalog_release *self);

#endif
