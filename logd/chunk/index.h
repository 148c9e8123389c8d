/* index: keeps a short entry for each chunk file, so that a start need not open a million files.
 *
 * It is only a cache. The folder says which files there are, and a file's heads change only after
 * chunk_index_outdate. So nothing else is synced, and errors are ignored: a file without an intact
 * entry is read. Only the note that a file was evicted can be outdated; places_is_evicted checks it
 * before it matters.
 *
 * The entries of 256 files with consecutive numbers share a *page*, a file in chunks/.index. */
#ifndef LOGD_CHUNK_INDEX_H
#define LOGD_CHUNK_INDEX_H

#include "common/base/span.h"

struct chunk_index;

/* `dir_fd` is the folder with the chunk files; it is borrowed. */
struct chunk_index *chunk_index_new(int dir_fd);
void chunk_index_destroy(struct chunk_index **self); /* accepts NULL */

struct chunk_index_entry {
    struct span summary; /* empty: there is no entry */
    bool is_evicted;
};

/* At the start, ask for each file, sorted by name. The result is valid until the next call. */
struct chunk_index_entry chunk_index_get(struct chunk_index *self, const char *name);
/* After that, delete the pages that no file uses. */
void chunk_index_clean(struct chunk_index *self);

void chunk_index_put(struct chunk_index *self, const char *name, struct chunk_index_entry entry);
void chunk_index_evict(struct chunk_index *self, const char *name);
void chunk_index_remove(struct chunk_index *self, const char *name);
/* Let the next start read this file. Returns 0 or an error of the file system. */
int chunk_index_outdate(const struct chunk_index *self, const char *name);

#endif
