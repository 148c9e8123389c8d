/* starts: the start list of a data directory, and the lists that it keeps of the directories of
 * other nodes. They show whether a directory is an *old copy*: one that was put back from a
 * snapshot or backup, and lacks what it has told other nodes since. Plain values; no I/O.
 *
 * A list names the last starts of a directory's daemon, and how far the journal got in each. A
 * directory only ever continues its list, whatever power failures it has. An old copy does not. */
#ifndef COMMON_DAEMON_STARTS_H
#define COMMON_DAEMON_STARTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"

enum {
    STARTS_MAX = 100,
    STARTS_DISKS_MAX = 8, /* lists that are kept of one node: those that were started last */
};

struct start {
    uint64_t number;  /* 1, 2, ... */
    uint64_t id;      /* random: a copy uses the same numbers again */
    uint64_t reached; /* position in the journal */
};

struct starts {
    uint32_t node; /* 0 in a directory's own list */
    struct uuid disk;
    uint64_t began_us;    /* wall clock of the last start; only decides which lists are kept */
    bool is_contradicted; /* another list of this disk had a different history */
    size_t count;
    struct start items[STARTS_MAX]; /* oldest first */
};

/* Add a start. `recovered`: the end of the recovered journal, which the previous start reached. */
void starts_begin(struct starts *self, uint64_t id, uint64_t recovered, uint64_t now_us);
/* The last start has reached this position. Returns false if that was known. */
bool starts_reach(struct starts *self, uint64_t position);
/* The ID of the last start; 0: there is none. */
uint64_t starts_last_id(const struct starts *self);
/* Is the directory with the list `own` an old copy, according to a peer's list of its disk? */
bool starts_is_old(const struct starts *own, const struct starts *told);

/* As a protobuf message. Reading returns 0 or ERR_BAD_FORMAT. */
void starts_write(const struct starts *self, struct buf *out);
int starts_read(struct span message, struct starts *ret_starts);

/* --- the lists of other directories. Zeroed memory has none. --- */

struct starts_seen {
    struct starts *items;
    size_t count;
};

enum starts_news {
    STARTS_KNOWN,    /* nothing has changed */
    STARTS_FURTHER,  /* the last start has reached more */
    STARTS_BEGUN,    /* a new start or disk: pass the list on */
    STARTS_OLD,      /* the directory is an old copy; nothing has changed */
    STARTS_CONFLICT, /* the disk has had two histories: the kept list is contradicted now */
};

/* A directory shows its own list. Never returns STARTS_CONFLICT. */
enum starts_news starts_meet(struct starts_seen *self, const struct starts *own);
/* A peer passes on its list of a third directory. Never returns STARTS_OLD, and STARTS_CONFLICT only
 * once for a disk. */
enum starts_news starts_hear(struct starts_seen *self, const struct starts *told);
/* Returns NULL if there is no such list. Valid until a list is added or removed. */
struct starts *starts_find(const struct starts_seen *self, uint32_t node, const struct uuid *disk);
/* Remove one of the lists. The last one takes its place. */
void starts_forget(struct starts_seen *self, struct starts *list);
void starts_release(struct starts_seen *self);

/* A file with lists: a version, the lists, a checksum. Reading returns 0 or ERR_BAD_FORMAT. */
void starts_write_file(const struct starts *lists, size_t count, struct buf *out);
int starts_read_file(struct span content, struct starts_seen *ret_lists);

#endif
