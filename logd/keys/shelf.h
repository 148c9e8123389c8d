/* shelf: keeps the summaries of a logd in the folder `keys`, and the pages that were used last in
 * memory. Files are not synced: a lost or damaged one is made again from the records. */
#ifndef LOGD_KEYS_SHELF_H
#define LOGD_KEYS_SHELF_H

#include "common/base/list.h"
#include "logd/keys/summary.h"

struct logd;

struct shelf {
    struct logd *logd;
    uint64_t numbers;       /* the last one that was given out */
    uint64_t unsaved_bytes; /* memory of drafts, and of summaries without a file */
    uint64_t disk_bytes;
    struct hash64 *pages;
    struct list used; /* the same pages, the least recently used one first */
};

struct shelved {
    struct summary summary;
    struct shelf *shelf;
    uint64_t number; /* never used again in this process */
    uint64_t log_group;
    uint64_t history;  /* differs if the offsets may have other records */
    uint64_t kept;     /* how many records its range had when it was made */
    uint32_t read_end; /* the page after those that were last read from the file */
    /* It leaves out records whose removal is not committed. Another leader may keep those. */
    bool is_tentative;
};

/* Calls `found` for each file, in any order. It takes the summary. */
void shelf_open(struct shelf *self, struct logd *logd, void (*found)(struct shelved *item));
void shelf_close(struct shelf *self);
/* Make the deletions so far durable. */
void shelf_sync(const struct shelf *self);
/* Do records need the room that the files take? */
bool shelf_is_in_the_way(const struct shelf *self);
/* Free the pages that were not used for a while. Returns true if some are left. */
bool shelf_age(struct shelf *self);
uint64_t shelf_memory(const struct shelf *self);

/* Takes the summary's content. */
struct shelved *shelved_new(struct shelf *shelf, struct shelved fields);
/* Move the content to a file. Returns false if the disk has no room for it, or fails. */
bool shelved_save(struct shelved *self);
/* Append a saved summary for another node. Returns false if its file cannot be read. */
bool shelved_pack(const struct shelved *self, struct buf *out);
/* Returns a summary in memory, or NULL if the bytes are damaged. */
struct shelved *shelved_unpack(struct shelf *shelf, struct span packed);
void shelved_free(struct shelved *self);
void shelved_delete(struct shelved *self); /* also its file */

#endif
