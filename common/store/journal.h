/* journal: one append-only log on disk for all groups of a daemon. Everything that is appended
 * while a sync runs forms the next round: one write, one fdatasync, then all completions. So
 * durability does not cost more with more groups.
 *
 * Threads: the owner (the daemon's loop thread) calls all functions. A writer thread writes and
 * syncs, a preparer thread prepares the next file, and a third one syncs the note of how far the
 * journal is durable. To get completions, poll journal_fd, then call journal_poll.
 *
 * Files: DIR/<seq, 10 digits>.jnl has `file_bytes` preallocated bytes. Two kinds of files may have
 * another size, which is in their header: the first file after opening, and a file made from the
 * reserve. DIR/<seq>.idx beside each full file lists its extents, so that a restart reads no data;
 * if it is missing or damaged, the file is scanned. A position is seq << 32 | byte in the file, and
 * only grows. docs/internals/disk-format.md describes formats, recovery and how to change them.
 *
 * A failed write or sync poisons the journal: every entry that is not durable, and every later one,
 * completes with ERR_POISONED. Nothing is repeated. The owner must stop acknowledging and end the
 * process.
 *
 * The journal keeps all data until journal_release_before releases whole files, the oldest
 * first. */
#ifndef COMMON_STORE_JOURNAL_H
#define COMMON_STORE_JOURNAL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/histogram.h"
#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/store/extent.h"
#include "common/store/fs.h"

struct journal;

/* The type of a frame. `kind` says what the payload means to the state machine; the journal only
 * stores it. */
enum journal_type {
    JOURNAL_ENTRY = 1,      /* a log entry: term, index, payload */
    JOURNAL_HARD_STATE = 2, /* term and vote of a group (payload), no index */
    JOURNAL_TRUNCATE = 3,   /* entries of the group from this index on are invalid */
    JOURNAL_MARK = 4,       /* no group: stores durable_upto when the journal is idle or closes */
};

/* These kinds mean something to the journal, too. */
enum {
    JOURNAL_KIND_DATA = 11,   /* has no records, but is refused like them when the disk is full */
    JOURNAL_KIND_MIXED = 12,  /* has records, but is also needed like a control entry */
    JOURNAL_KIND_BLANK = 14,  /* the same, with offsets that have no records */
    JOURNAL_KIND_URGENT = 22, /* has records, but may use the reserve like a control entry */
};
static inline bool journal_is_data(uint8_t kind, uint32_t count)
{
    return (count != 0 && kind != JOURNAL_KIND_URGENT) || kind == JOURNAL_KIND_DATA;
}

struct journal_entry {
    enum journal_type type;
    uint8_t kind;
    bool is_move;   /* it may use the working room of a full disk; not stored */
    uint64_t group; /* != 0 */
    uint64_t term;
    uint64_t index;
    uint64_t base;  /* offset of the first record, 0 when count is 0 */
    uint32_t count; /* number of records; 0 for control entries */
    uint64_t ts_us;
    struct slice payload; /* journal_append takes its own reference */
};

struct journal_done {
    uint64_t wseq;
    uint64_t group;
    uint64_t index;
    enum journal_type type;
    uint8_t kind;
    uint64_t position; /* position of the frame */
    uint32_t frame_bytes;
    int error; /* 0: durable; ERR_POISONED: the journal has failed */
};

struct journal_options {
    const char *dir;     /* created if missing */
    uint64_t file_bytes; /* 1 MiB to 1 GiB, default (0) 64 MiB; a frame takes at most half a file */
    /* size of all entries that are appended but not durable yet; default (0) 64 MiB */
    uint64_t queue_bytes_max;
    uint64_t round_bytes_max; /* bytes that share one sync; default (0) 4 MiB */
    /* disk space for control entries when the disk is full; default (0) 64 MiB */
    uint64_t reserve_bytes;
    /* data entries (count > 0) get ERR_STORAGE_FULL if less disk space than this is free */
    uint64_t disk_free_min;
    /* so much more must be free for data entries that are no moves (working_room.h) */
    uint64_t working_bytes;
    const struct fs_ops *ops;      /* NULL: the system */
    const struct fs_ops *note_ops; /* the same, for the syncs of <seq>.begun */
    bool read_only;                /* changes nothing on disk, for `adminctl inspect` */
};

/* What recovery found, for logs and `adminctl inspect`. */
struct journal_recovery {
    uint64_t files;
    uint64_t files_scanned; /* files that were scanned; the others were read from their .idx */
    uint64_t frames_scanned;
    /* bytes after the last durable frame, which were cut off and copied to trash/ */
    uint64_t torn_bytes;
    uint64_t corrupt_ranges; /* ranges below durable_upto that cannot be read */
    bool copies_on_write;    /* the files copy on write (fs.h): a full disk may stop the journal */
};

/* journal_open calls these functions for everything that the journal contains, in order of
 * position: every extent (extent.h), hard state, truncation and damaged range. */
struct journal_visitor {
    void (*on_extent)(void *ud, const struct extent *extent);
    /* TRUNCATE and HARD_STATE frames. Copy the bytes of `payload`: it has no owner, so slice_ref
     * does not work. */
    void (*on_control)(void *ud, const struct journal_entry *entry);
    /* Bytes [position, position + bytes) are damaged. If only the payload is damaged, `known` is
     * the frame. Otherwise `known` is NULL, and the group notices the gap in its indexes. */
    void (*on_corrupt)(void *ud, uint64_t position, uint64_t bytes,
                       const struct journal_entry *known);
    /* A file is damaged or missing in a way that is not reported as a range. */
    void (*on_flaw)(void *ud, const char *name, const char *problem, const char *remedy);
    void *ud;
};

/* Give space on a full disk to the database beside the journal: delete the spare files in this
 * directory, or else halve the reserve, and last delete it. Call it while the journal is closed.
 * Returns false if nothing can be given. */
bool journal_give_room(const char *dir);

/* Recover the journal in the directory and prepare it for appending. The owner holds the
 * directory's lock (lock.h). If it returns 0, everything reported to the visitor is on stable
 * storage. After an error it may be tried again, because recovery can be interrupted at any point:
 * - ERR_STORAGE_FULL: no space for the reserve of a new journal, or for a needed file. If an old
 *   journal has used up its reserve, it still opens, but is full;
 * - ERR_BAD_FORMAT: a newer version; ERR_USAGE: sizes out of range; ERR_IO; ERR_NO_MEMORY. */
int journal_open(const struct journal_options *options, const struct journal_visitor *visitor,
                 struct journal_recovery *ret_recovery, struct journal **ret_journal);

/* Write the queued entries and a JOURNAL_MARK, which says that they are durable. Then stop the
 * threads. Sets the pointer to NULL. Accepts NULL. */
void journal_close(struct journal **self);

/* Queue one entry. Entries become durable in the order of appending. Returns 0, and *ret_wseq is
 * the entry's number (1, 2, ...). After an error nothing was queued: ERR_AGAIN if the queue is full
 * or the next file is not ready (wait for completions), ERR_STORAGE_FULL for a data entry on a full
 * disk, ERR_TOO_LARGE, or ERR_POISONED. The disk space of an accepted entry is reserved, so a full
 * disk never leaves a gap in a group's indexes. */
int journal_append(struct journal *self, const struct journal_entry *entry, uint64_t *ret_wseq);
/* Like journal_append, for an entry that other replicas may have already, so that it is too late to
 * refuse it. On a full disk, data entries may still use the existing files and half the reserve. */
int journal_append_shared(struct journal *self, const struct journal_entry *entry,
                          uint64_t *ret_wseq);
/* Is the disk not full, or do this many bytes fit into the existing files, without the reserve? */
bool journal_has_room(struct journal *self, uint64_t bytes);
/* Is the disk not full, or does its working room take a move of this size? */
bool journal_takes_move(struct journal *self, uint64_t bytes);

/* Hand the entries appended since the last call to the writer thread. Call it once at the end of a
 * loop turn, so that they are written together. While the disk is busy, the entries of several
 * calls are gathered. */
void journal_submit(struct journal *self);

/* Like journal_submit, but this thread writes a few small entries itself if the writer is idle and
 * recent syncs were quick. That saves two hand-overs between threads, about a fifth of a quick
 * sync. The call blocks until the sync is done. After a slow sync, the writer thread does the next
 * rounds: the slower it was, the more. If the call returns true, call journal_poll now, because
 * journal_fd does not signal. */
bool journal_submit_now(struct journal *self);

/* Returns a descriptor that is readable when there are completions. */
int journal_fd(const struct journal *self);

typedef void journal_done_fn(void *ud, const struct journal_done *done);
/* Call `done` for each completion, in order of wseq. Returns how many. */
unsigned journal_poll(struct journal *self, journal_done_fn *done, void *ud);

/* Read the frames of one group in [position, position + bytes), a range inside one file such as an
 * extent. Blocks. `visit` is called for each intact frame, oldest first, until it returns non-zero.
 * Take a slice_ref to keep the payload.
 *
 * Returns 0 if all were visited or `visit` stopped; ERR_CORRUPT if the frame at *ret_corrupt_at is
 * damaged (those before it were visited); ERR_NOT_FOUND if the file was released; ERR_OUT_OF_RANGE;
 * ERR_IO; or ERR_NO_MEMORY. */
typedef int journal_visit_fn(void *ud, const struct journal_entry *entry, uint64_t position,
                             uint32_t frame_bytes);
int journal_read(struct journal *self, uint64_t group, uint64_t position, uint64_t bytes,
                 journal_visit_fn *visit, void *ud, uint64_t *ret_corrupt_at);

/* Read a part of a frame, without any check: the caller must know its checksum. Blocks. */
int journal_read_bytes(struct journal *self, uint64_t position, void *data, size_t size);

/* Let the next journal_read of these bytes read the disk, not a copy that the system keeps in
 * memory. */
void journal_forget_cached(struct journal *self, uint64_t position, uint64_t bytes);

/* Find the first frame of any group with an intact header in [position, position + bytes), to
 * continue after a damaged one. Blocks. Returns 0, ERR_NOT_FOUND, or an error of journal_read. */
int journal_find(struct journal *self, uint64_t position, uint64_t bytes, uint64_t *ret_position);

/* From now on, journal_read and journal_find take parts that the disk cannot read for damaged,
 * instead of returning ERR_IO. */
void journal_skip_unreadable(struct journal *self, bool skips);

/* Callbacks of journal_check_file, for the entries, hard states and truncations of all groups, and
 * for the damaged ranges between them, in order of position. */
struct journal_walker {
    /* Called for each intact frame, until it returns non-zero. */
    journal_visit_fn *on_frame;
    void (*on_corrupt)(void *ud, uint64_t position, uint64_t bytes,
                       const struct journal_entry *known);
    void *ud;
};

/* Check one file of a journal that may be open: visit its intact frames, and report all damage.
 * Bytes that the disk cannot read are damaged, too. Files without a usable .idx are visited, but
 * only journal_open reports their damage: it knows where they end. If the file is reused meanwhile,
 * everything in it seems to be damaged. Blocks. Returns 0, even if a callback stopped it;
 * ERR_IO; ERR_NO_MEMORY; ERR_NOT_FOUND; or ERR_BAD_FORMAT for a newer version. @thread any */
int journal_check_file(int dir_fd, const struct fs_ops *ops, uint64_t seq,
                       const struct journal_walker *walker);

/* Nothing before this position is needed any more. Files that end before it are reused. */
void journal_release_before(struct journal *self, uint64_t position);

/* Begin to remove all bytes that were appended so far from the journal's folder. Spare and released
 * files are deleted instead of reused, and writing continues in a file without old bytes. On a full
 * disk, the wipe waits for room. Another call starts over with a newer file. A restart ends the
 * wipe. journal_fd signals when one of the next two functions has a new result. */
void journal_wipe_begin(struct journal *self);
/* The start of that file, once journal_durable_upto has reached it. All entries from before
 * journal_wipe_begin lie before this position. Returns 0 until then, and after the wipe. */
uint64_t journal_wipe_position(const struct journal *self);
/* End the wipe if the owner has released all earlier files, and if those files, the spare files and
 * the trash are durably deleted. Returns false while the wipe goes on. */
bool journal_wipe_finish(struct journal *self);

/* From now on, the journal has a file of at least this version. Earlier releases refuse to open it,
 * and so never misread what only later ones write into entries. Blocks the first time. Returns 0
 * when that is on disk, ERR_READ_ONLY, or an error of the file system. */
int journal_raise_version(struct journal *self, uint32_t version);

/* The sequence number of the file that has this position. */
static inline uint64_t journal_file_of(uint64_t position)
{
    return position >> 32;
}

/* The first position that may not be durable. */
uint64_t journal_durable_upto(const struct journal *self);
/* The end of what is durable; no later start finds less. It differs from journal_durable_upto while
 * nothing was written to a file that recovery has begun. */
uint64_t journal_written_upto(const struct journal *self);
uint64_t journal_queued_bytes(const struct journal *self);
/* A full journal frees most of its reserve, so that the owner can copy the records that keep old
 * files. Until journal_end_loan it stays full, and takes no free space. Returns false if that would
 * free less than `bytes`, or is impossible now. */
bool journal_lend(struct journal *self, uint64_t bytes);
void journal_end_loan(struct journal *self);
/* Is half of the reserve left after so many more bytes? At least `used` bytes count as used. */
bool journal_spares(struct journal *self, uint64_t bytes, uint64_t used);
bool journal_is_full(const struct journal *self); /* true: data entries are refused */
/* The disk counts as full unless this many bytes are free in addition to disk_free_min. */
void journal_keep_free(struct journal *self, uint64_t bytes);
/* The highest version of its files. A new journal begins with the version of level 6. */
uint32_t journal_version(const struct journal *self);
/* May a payload of this size be appended? */
bool journal_takes(const struct journal *self, uint64_t payload_bytes);
bool journal_is_poisoned(const struct journal *self);
/* The system's message for the failed write or sync; "unknown" for other causes. */
const char *journal_failure(const struct journal *self);

struct journal_stats {
    uint64_t rounds, frames, bytes, sync_us_total, sync_us_max, write_us_total;
    uint64_t files, files_recycled;
    uint64_t first_seq;  /* number of the oldest file that is kept */
    uint64_t disk_bytes; /* size of the files that are kept */
    uint64_t released_bytes;
    struct histogram sync_times;
};
/* Size of the files from first_seq to last_seq, both included. */
uint64_t journal_file_bytes(const struct journal *self, uint64_t first_seq, uint64_t last_seq);
struct journal_stats journal_stats_read(const struct journal *self);

#endif
