/* private: the files and lists that the parts of chunks.h share. */
#ifndef LOGD_CHUNK_PRIVATE_H
#define LOGD_CHUNK_PRIVATE_H

#include "common/base/chore.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/run/workers.h"
#include "common/store/objects.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/index.h"

struct chunk_file {
    char name[CHUNKS_NAME_BYTES]; /* a number and a random part; later files have higher numbers */
    struct chunks *chunks;
    struct list leftovers; /* see disown.c */
    struct list of_unneeded;
    uint64_t bytes;
    uint64_t heads_bytes;
    uint64_t all_raw_bytes; /* of all records, before compression */
    /* What `kept` and `rest` are compared with: all_raw_bytes, until chunks_find_rests has visited
     * some records. From then on, the `rest` of that time. */
    uint64_t baseline_bytes;
    uint64_t kept;     /* raw bytes of its places, without their waste; see places_set_kept */
    uint64_t rest;     /* used by chunks_find_rests: how many of these bytes are needed */
    uint32_t places;   /* how many places of streams are in this file; it is deleted at 0 */
    uint32_t stored;   /* used by chunks_find_stored: how many of the places were uploaded */
    bool is_joined;    /* used by chunks_find_rests: its needed records are visited */
    bool had_waste;    /* in one of its places */
    bool is_chosen;    /* used by chunks_find_stored */
    bool is_damaged;   /* a head cannot be read: never delete the file */
    bool is_evicted;   /* it has only heads; before you read it, ask places_is_evicted */
    bool is_checked;   /* is_evicted agrees with the size of the file */
    bool is_kept;      /* see chunks_keep */
    bool is_stale;     /* see stale.h */
    bool is_tried;     /* waste_find_stale has visited its records */
    bool has_disowned; /* chunks that are in no list of leftovers any more */
};

struct place_list { /* the places with records of one stream, in the order of their offsets */
    struct uuid stream;
    struct chunk_place *places;
    size_t count;
    size_t capacity;
    size_t unused;        /* so many removed places lie before `places`, in the same allocation */
    uint64_t offsets;     /* of all places */
    uint64_t local_bytes; /* see chunks_local_bytes */
    size_t changes;       /* of places, since local_bytes was counted */
    uint64_t bytes;       /* of all places, before compression */
    uint64_t removed;     /* how many of them belong to removed records of the first place */
    uint64_t measured;    /* used by waste_measure to skip a stream; 0: it has changed */
};

struct chunks {
    struct objects objects;
    struct chunk_index *index;
    struct hash *place_lists; /* by stream */
    struct hash *leftovers;   /* likewise */
    uint64_t disown_until_us; /* the end of its slice of time */
    bool has_deleted;         /* files that a power failure may bring back */
    bool has_strays;          /* files that are in no list: damaged, or their deletion has failed */
    size_t stale_files;
    uint64_t last_number;
    uint64_t reserve; /* bytes that stay free on the disk */
    uint64_t files;
    uint64_t bytes;
    uint64_t removed;        /* bytes of removed records since chunks_find_rests */
    bool is_above;           /* see chunks_set_crowded */
    bool has_waste;          /* waste_find may find something */
    struct workers *workers; /* for jobs */
    /* For job_hurry. A thread cannot raise its priority again, so these are other threads. */
    struct workers *urgent_workers;
    unsigned worker_count;
    /* Files without places, in the order in which they are deleted. They count in `files`, but not
     * in `bytes`. To a start, they are like files whose deletion was not synced. */
    struct list unneeded;
    struct chores *chores; /* NULL: files are deleted at once */
    struct chore deleting;
    uint64_t deleted_work; /* since that chore has last ended */
    struct job *spare;     /* has the buffers of the last job, for the next one */
};

/* --- stale.c --- */

void stale_mark(struct chunk_file *file); /* unless it has only heads */
void stale_unmark(struct chunk_file *file);

/* --- places.c --- */

/* `bytes` times `part`, divided by `whole`; 0 if that is 0. */
uint64_t places_share(uint64_t bytes, uint64_t part, uint64_t whole);
void places_forget_file(struct chunks *self, struct chunk_file *file, bool is_deleted);
/* One place of this file is no longer needed. If none is left, the file is deleted soon. */
void places_leave_file(struct chunks *self, struct chunk_file *file);
/* The step of `deleting`: delete one unneeded file. Returns false if there was none. */
bool places_delete_file(void *chunks);
/* The first call looks at the file, because the index may have missed its eviction. */
bool places_is_evicted(struct chunk_file *file);
void places_note_evicted(struct chunk_file *file);
uint64_t places_kept(const struct chunk_place *place);
/* Is about half of the file waste? */
bool places_is_wasteful(const struct chunk_file *file);
/* places_kept of one of its places has changed. Sets has_waste if that is due. */
void places_set_kept(struct chunk_file *file, uint64_t before, uint64_t after);
void places_free(struct place_list *self);
/* The trimmed bytes of the first place, if they are most of what the stream has in chunks; else 0.
 * A long stream does not need them freed: it soon loses the whole place. */
uint64_t places_pinned(const struct place_list *self);
/* The number of the first chunk that ends at or after `offset`. */
size_t places_find(const struct place_list *self, uint64_t offset);
void places_remove(struct chunks *chunks, struct place_list *self, size_t from, size_t to);
/* Files are added from the oldest on, and the newest one counts: if a file was damaged, a later one
 * has its records again. */
void places_add(struct chunks *chunks, struct place_list *self, const struct chunk_place *place);
struct place_list *places_of(struct chunks *self, const struct uuid *stream);
struct place_list *places_get(const struct chunks *self, const struct uuid *stream);

/* --- disown.c --- */

/* The end of this place, or all of it, leaves the stream's list. */
void leftovers_add(const struct uuid *stream, const struct chunk_place *place);
void leftovers_leave_file(struct chunk_file *file, bool is_deleted);
void leftovers_destroy(struct chunks *chunks);

#endif
