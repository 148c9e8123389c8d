/* journal_private: shared by the journal's own files. Nobody else includes it.
 *
 *   owner thread            writer thread               preparer thread
 *   journal.c               journal_writer.c            journal_prepare.c
 *   append, submit ----->   submitted blocks
 *                           write, sync
 *   poll      <----------   done blocks
 *                           takes the next file <-----  prepares it ahead
 *                           finished file's index --->  writes its .idx
 *   release_before ------------------------------->     recycles the file
 *
 * All arrows are lists and fields under one lock, which is held only to move list entries. A
 * further thread only syncs the note (journal_note.c). */
#ifndef COMMON_STORE_JOURNAL_PRIVATE_H
#define COMMON_STORE_JOURNAL_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/store/journal.h"
#include "common/store/journal_format.h"

enum {
    JOURNAL_BLOCK_ENTRIES = 64,
    /* a block of this size gets no more entries: all entries of a block are completed together */
    JOURNAL_BLOCK_BYTES = 512 << 10,
    JOURNAL_FREE_BLOCKS_MAX = 256,
    JOURNAL_ARENA_BYTES = 256 << 10, /* frame headers, padding and small payloads of one write */
    JOURNAL_PARTS_MAX = 1024,        /* IOV_MAX */
    /* payloads up to this size are copied, which is faster than writing them from their own
     * memory */
    JOURNAL_COPY_MAX = 512,
    JOURNAL_IDLE_MARK_MS = 5,
    JOURNAL_SPARES_MAX = 4,
    JOURNAL_LENT_BYTES_MAX = 64 << 10, /* largest round that the owner's thread may write itself */
    JOURNAL_SLOW_SYNC_US = 2000,       /* a sync that takes longer is slow */
    /* After a slow sync, one round for each 250 us of it goes to the writer thread, at most 1,000.
     * Quick disks have a slow sync now and then, too. */
    JOURNAL_SLOW_ROUND_US = 250,
    JOURNAL_SLOW_ROUNDS = 1000,
    /* bytes of each file that entries may not use, so that the writer can always add marks */
    JOURNAL_ROOM_SLACK = 4096,
    JOURNAL_READERS_MAX = 64,
    JOURNAL_NAME_BYTES = 32,
    /* the largest first file after opening, because the owner waits while it is filled */
    JOURNAL_QUICK_BYTES = 8 << 20,
};

/* --- journal_file.c: files and their names --- */

struct journal_file {
    struct journal_file_header header;
    int fd;
};

#define JOURNAL_TMP_NAME     "prepare.tmp"
#define JOURNAL_RESERVE_NAME "reserve"
#define JOURNAL_TRASH_NAME   "trash"
#define JOURNAL_RESERVE_MIN  (4 << 20) /* after journal_give_room */

const char *journal_file_name(uint64_t seq, char name[JOURNAL_NAME_BYTES]);
const char *journal_index_name(uint64_t seq, char name[JOURNAL_NAME_BYTES]);
const char *journal_spare_name(unsigned slot, char name[JOURNAL_NAME_BYTES]);
/* The same names, in memory that lives until the block ends. */
#define JOURNAL_FILE_NAME(seq)   journal_file_name((seq), (char[JOURNAL_NAME_BYTES]){0})
#define JOURNAL_INDEX_NAME(seq)  journal_index_name((seq), (char[JOURNAL_NAME_BYTES]){0})
#define JOURNAL_SPARE_NAME(slot) journal_spare_name((slot), (char[JOURNAL_NAME_BYTES]){0})
/* The number in "0000000001.jnl"; false for any other name. */
bool journal_name_seq(const char *name, const char *suffix, uint64_t *ret_seq);

/* Create the file `name` and allocate its disk space. It has `bytes` bytes, all zero. Returns a
 * descriptor for reading and writing. After an error there is no such file. */
int journal_file_allocate(const struct fs_ops *ops, int dir_fd, const char *name, uint64_t bytes);
/* Write zeros over a range and sync them, so that overwriting needs no metadata commit. */
int journal_file_fill(const struct fs_ops *ops, int fd, uint64_t from, uint64_t bytes);
/* Begin to use a file: write a header with a new salt, sync, rename to the final name, sync the
 * directory. The caller keeps the descriptor. */
int journal_file_adopt(const struct fs_ops *ops, int dir_fd, const char *name, int fd,
                       struct journal_file_header *header);

/* --- journal_note.c: the file <seq>.begun --- */

struct journal_note {
    const struct fs_ops *ops;
    atomic_int fd; /* < 0: none */
    atomic_bool is_unsynced;
    atomic_bool is_renamed; /* since the directory was synced */
    bool is_stopping;       /* under the journal's lock */
    pthread_cond_t wake;
    pthread_t thread;
};

/* The note names the newest file that may have frames. Without it, a journal that has lost this
 * file would look complete. Call this before the first frame is written. */
void journal_note_begin(struct journal *journal, uint64_t seq);
/* It also has the end of the last synced round. Without that, a file whose last frames were
 * replaced by zeros would look complete. journal_note_read returns 0 if it is unknown. */
void journal_note_write(struct journal *journal, uint64_t position);
uint64_t journal_note_read(const struct journal *journal);
void *journal_note_main(void *arg);

/* --- journal_index.c: what a file holds --- */

struct journal_control {
    uint64_t position;
    struct journal_entry entry; /* without its payload: see payload_at */
    size_t payload_at;
    uint32_t payload_size;
};

struct journal_index {
    struct extent *extents; /* extents in order of position */
    size_t extent_count, extent_capacity;
    struct journal_control *controls; /* control entries in order of position */
    size_t control_count, control_capacity;
    struct buf payloads;
    struct hash64 *open; /* group -> number + 1 of its last extent, which may still grow */
    uint64_t last_group; /* the group of the last call, to avoid a hash lookup */
    size_t last_number;  /* number + 1 of that group's last extent; 0: none */
};

void journal_index_init(struct journal_index *self);
void journal_index_release(struct journal_index *self);
/* Add an intact frame. `payload` is only used for hard states and truncations. Returns 0 or
 * ERR_NO_MEMORY. */
int journal_index_add(struct journal_index *self, const struct journal_entry *entry,
                      struct span payload, uint64_t position, uint32_t frame_bytes);
/* Frames added after this call start new extents. */
void journal_index_break(struct journal_index *self);
/* Remove everything that begins at or after this position. */
void journal_index_cut(struct journal_index *self, uint64_t position);
/* Report everything that begins in [from, upto), in order of position. */
void journal_index_visit(const struct journal_index *self, const struct journal_visitor *visitor,
                         uint64_t from, uint64_t upto);
void journal_index_encode(const struct journal_index *self, uint64_t seq, uint64_t salt,
                          uint32_t end, struct buf *out);
/* Read an .idx into `self`, which is empty. Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int journal_index_decode(struct journal_index *self, struct span bytes, uint64_t seq,
                         uint64_t *ret_salt, uint32_t *ret_end);

/* --- journal_scan.c: reading a file without an index --- */

struct journal_bad {
    uint64_t position;
    uint64_t bytes;
    bool is_known; /* the header is intact, the payload is not */
    /* The disk cannot read it. Frames there may have been acknowledged, also above durable_upto,
     * because the frames that would show it cannot be read either. */
    bool is_unreadable;
    struct journal_entry known;
};

struct journal_scan {
    struct journal_index index;
    struct journal_bad *bad; /* damaged ranges in order of position */
    size_t bad_count, bad_capacity;
    uint64_t durable_upto; /* the highest durable_upto in any intact header */
    uint32_t end;          /* position after the last valid frame */
    uint32_t entries_end;  /* the same without marks; 0: it has only marks */
    /* if > end: from `end` to here there are parts of an unfinished write, or frames after the end
     * mark */
    uint32_t dirty_end;
    bool has_end_mark;
    bool is_unreadable; /* the disk cannot read some of the file, perhaps after `end` */
    uint64_t frames, bytes;
};

void journal_scan_init(struct journal_scan *self);
void journal_scan_release(struct journal_scan *self);
void journal_scan_add_bad(struct journal_scan *self, const struct journal_bad *bad);
/* Returns 0, ERR_IO or ERR_NO_MEMORY. */
int journal_scan_file(struct journal_scan *self, const struct fs_ops *ops, int fd,
                      const struct journal_file_header *header);
/* Find the salt of a file without an intact header: the salt that most of its frames have. Returns
 * 0; ERR_NOT_FOUND if there is no frame; ERR_CORRUPT if there may be some that the disk cannot
 * read; or an error of reading. */
int journal_scan_salt(const struct fs_ops *ops, int fd, const struct journal_file_header *header,
                      uint64_t *ret_salt);

/* --- the journal --- */

/* An appended entry that is not completed yet. */
struct journal_slot {
    struct journal_entry entry;
    uint64_t wseq;
    uint64_t position;
    uint32_t frame_bytes;
    int error;
};

/* The unit that passes between the threads. Belongs to the thread whose list it is in. */
struct journal_block {
    struct list node;
    unsigned count;
    uint64_t bytes;
    struct journal_slot slots[JOURNAL_BLOCK_ENTRIES];
};

/* A finished file whose .idx waits to be written. */
struct journal_finished {
    struct list node;
    struct journal_file_header header;
    uint32_t end;
    struct journal_index index;
};

/* A file that is no longer needed. */
struct journal_released {
    struct list node;
    struct journal_file_header header;
};

enum journal_next { JOURNAL_NEXT_NONE, JOURNAL_NEXT_READY };

/* Descriptor cache of journal_read. */
struct journal_reader {
    int fd; /* -1: empty */
    struct journal_file_header header;
};

struct journal_writer {
    struct journal_file file; /* the file that is being written */
    uint32_t end;             /* position of the next frame */
    bool is_ended;            /* the end mark of the file is written */
    bool mark_due;            /* frames were written since the last mark */
    bool next_asked;
    uint64_t placed_wseq;       /* the last entry that has got a position */
    struct journal_index index; /* index of the file that is being written */
    uint8_t arena[JOURNAL_ARENA_BYTES];
    size_t arena_used;
    struct iovec parts[JOURNAL_PARTS_MAX];
    int part_count;
    uint64_t gathered; /* size of `parts`, which `end` already includes */
    struct list work;  /* entries that were taken from the queue but not written yet */
    pthread_t thread;
};

struct journal_preparer {
    uint64_t next_seq;
    bool spares[JOURNAL_SPARES_MAX]; /* which spare files exist */
    bool is_room_ok;                 /* result of the last check of the free space */
    uint64_t seen_bytes; /* of the statistics, when the size of the rounds was last checked */
    uint64_t seen_rounds;
    uint64_t wake_bytes; /* under the lock: the writer wakes it when the statistics reach this */
    pthread_t thread;
};

/* See journal_wipe.c. These fields change only under the journal's lock. */
struct journal_wipe {
    atomic_bool is_on;
    bool is_clean;        /* no file has old bytes any more */
    _Atomic uint64_t seq; /* the wipe's file; 0: the writer has not begun it yet */
    uint64_t last_wseq;   /* the last entry from before the wipe */
};

struct journal {
    /* these fields do not change after opening: */
    int dir_fd;
    const struct fs_ops *ops;
    bool read_only;
    bool is_running; /* the threads were started */
    uint64_t file_bytes, queue_bytes_max, round_bytes_max, reserve_bytes, disk_free_min;
    uint64_t working_bytes;
    _Atomic uint64_t kept_free;    /* see journal_keep_free */
    _Atomic uint64_t kept_checked; /* its value at the last check of the free space */
    uint64_t reserve_wanted_bytes; /* larger while the disk has no room for a whole reserve */
    uint64_t frame_bytes_max;
    int event_fd;

    /* used only by the owner's thread: */
    struct list pending; /* blocks not yet submitted; the last one is being filled */
    struct list free_blocks;
    unsigned free_count;
    uint64_t wseq_next;
    uint64_t queued_bytes;
    struct journal_reader *readers;
    bool skips_unreadable;

    /* the lock, and the fields that it protects: */
    pthread_mutex_t lock;
    pthread_cond_t writer_wake;
    pthread_cond_t preparer_wake;
    pthread_cond_t next_change; /* the writer waits here for a file */
    struct list submitted;
    struct list done;
    struct list finished;
    struct list released;
    bool writer_rests;      /* the writer waits, and has no unfinished work */
    bool writer_rests_long; /* the writer waits without a time limit, because no mark is due */
    bool writer_lent;       /* the owner's thread writes a round while the writer waits */
    uint64_t returned_us;   /* when it was last given back */
    bool is_stopping_writer, is_stopping_preparer;
    struct journal_file_header *files; /* all files that can be read, oldest first */
    size_t file_count, file_capacity;
    enum journal_next next_state;
    struct journal_file next;
    bool next_wanted;    /* the preparer should prepare a file */
    bool next_urgent;    /* the writer waits for the file: do not fill it with zeros */
    bool next_failed;    /* the last attempt to make the next file found no disk space */
    bool reserve_wanted; /* turn the reserve into the next file */
    bool reserve_ready;
    struct journal_stats stats;
    struct journal_wipe wipe;

    /* any thread may read these: */
    atomic_bool is_full;
    atomic_bool is_lending; /* see journal_lend */
    atomic_bool is_poisoned;
    atomic_uint version;     /* of new files; read it with journal_version */
    atomic_int system_errno; /* errno of the write or sync that failed */
    uint64_t recovered_upto; /* the end of what recovery has found */
    uint64_t opened_upto;    /* durable_upto before the first write */
    atomic_uint_fast64_t durable_upto;
    atomic_uint slow_rounds; /* > 0: recent syncs were slow */
    /* bytes that are left for frames in the current file; see journal_promise in journal.c */
    atomic_uint_fast64_t room;

    /* used by the writer thread, or by the owner's thread while writer_lent is set */
    struct journal_writer writer;
    uint64_t begun_seq; /* see journal_note_begin; 0: none. Used by the writer thread */
    struct journal_preparer preparer; /* used by the preparer thread */
    struct journal_note note;
};

/* Poison the journal after a failure: nothing more is written or acknowledged. @thread any */
void journal_poison(struct journal *self);
void journal_poison_locked(struct journal *self);
/* Wait for the condition, with the lock held. Returns false when the time is over. @thread any */
bool journal_wait_locked(struct journal *self, pthread_cond_t *cond, int timeout_ms);
/* Make journal_fd readable. @thread writer, preparer */
void journal_notify(struct journal *self);
/* Write one round: take blocks from the work list, write and sync them, and move them to `done`.
 * @thread writer; owner while the writer is lent */
void journal_writer_round(struct journal *journal);
/* Tell the owner how much space is left in the current file. @thread writer, or before the threads
 * start */
void journal_writer_show_room(struct journal *self);
/* Add a file to those that can be read. @thread any, under the lock or before the threads start */
void journal_files_add(struct journal *self, const struct journal_file_header *header);

/* In journal_recover.c: prepare self->writer (file, end, index), files, spares and reserve for
 * appending. */
int journal_recover(struct journal *self, const struct journal_visitor *visitor,
                    struct journal_recovery *ret_recovery);

/* journal_writer.c. @thread owner: init, release; writer: the others */
void journal_writer_init(struct journal_writer *self);
void journal_writer_release(struct journal_writer *self);
void *journal_writer_main(void *journal);

/* journal_prepare.c */
void *journal_preparer_main(void *journal);
/* Make a file of at most `bytes`: reuse a spare one, or create it. Fill it with zeros as long as
 * `keep_filling` returns true. May return ERR_STORAGE_FULL. @thread preparer, or before the threads
 * start */
int journal_prepare_file(struct journal *self, uint64_t bytes,
                         bool (*keep_filling)(struct journal *), struct journal_file *ret_file);
/* Turn the reserve into a file. */
int journal_prepare_from_reserve(struct journal *self, struct journal_file *ret_file);
/* Create the reserve if it is missing. Sets reserve_ready. A full disk is not an error. */
int journal_prepare_reserve(struct journal *self);
/* Make a file a spare, or remove it. */
int journal_prepare_recycle(struct journal *self, const struct journal_file_header *header);
/* Find the spare files, and remove files of interrupted steps. */
int journal_prepare_look(struct journal *self);
/* Is disk_free_min still free after taking `bytes` more? */
bool journal_prepare_has_room(struct journal *self, uint64_t bytes);

bool journal_prepare_has_spare(const struct journal *self);
/* Delete one spare file, if there is any. After an error, the file stays but is never used. */
void journal_prepare_delete_spare(struct journal *self);
/* Make the next file although the writer has not asked for it. Returns false if that file exists
 * already, or if the disk has no room to spare. Drops the lock meanwhile. */
bool journal_prepare_early_locked(struct journal *self);

/* journal_wipe.c */
/* Does a wipe wait for the writer to begin a fresh file? @thread any */
bool journal_wipe_needs_file(const struct journal *self);
/* Should the writer continue in the next file now? @thread writer; owner while the writer rests */
bool journal_wipe_ends_file_locked(const struct journal *self);
/* The writer has begun a file. @thread writer */
void journal_wipe_note_file_locked(struct journal *self);
/* Take one step, when no released file waits. Returns false if no step is possible now. Drops the
 * lock meanwhile. @thread preparer */
bool journal_wipe_work_locked(struct journal *self);

/* In journal_version.c: give the file that is being written the journal's version, if it was
 * prepared with an older one. *ret_seq is its number. Returns 0 or an error of the file system. */
int journal_raise_last(struct journal *self, uint64_t *ret_seq);

/* journal_read.c */
void journal_readers_init(struct journal *self);
void journal_readers_release(struct journal *self);
void journal_readers_forget(struct journal *self, uint64_t seq);
/* Read bytes of a file, as journal_skip_unreadable says. */
int journal_load(const struct journal *self, int fd, uint8_t *data, size_t size, uint64_t at);

#endif
