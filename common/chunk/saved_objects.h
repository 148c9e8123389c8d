/* saved_objects: finds the records of a stream in the object store, for a restore or a repair.
 * Each folder is listed once, and again if an object is gone.
 *
 * Functions return 0 or the result of the reader. After such a result, the same call can be made
 * again. So a daemon's reader may say that it has to wait. */
#ifndef COMMON_CHUNK_SAVED_OBJECTS_H
#define COMMON_CHUNK_SAVED_OBJECTS_H

#include "common/chunk/chunk.h"
#include "common/chunk/object.h"
#include "common/wire/offset_set.h"

typedef bool saved_name_fn(void *ud, const char *name);
struct saved_reader {
    /* Visit the names in a folder after this one. */
    int (*list)(void *ud, const char *folder, const char *after, saved_name_fn *visit,
                void *visit_ud);
    /* Append bytes of an object from `begin` + out->size on, until there are at least `size`, or to
     * its end. Appends nothing if it is missing. If the store does not give it now, *ret_problem
     * says why, and is to be freed. */
    int (*read)(void *ud, const char *name, uint64_t begin, size_t size, struct buf *out,
                char **ret_problem);
    void *ud;
};

struct saved_mark { /* these records are in objects with this mark of this stream */
    uint64_t from;
    uint64_t mark;
    struct uuid stream;
};

/* What a stream's newest state says about its objects. Zeroed: there is no state. */
struct saved_uploads {
    struct uuid stream;
    uint64_t first_offset;
    uint64_t end;         /* objects were made for the records below this offset */
    uint64_t next_offset; /* of the state */
    uint64_t last_ts_us;  /* time of the last record that the state knows */
    uint64_t saved_us;
    bool is_repaired;
    bool has_ids;
    struct saved_mark *marks;
    size_t mark_count;
};
/* `content` is a StateContent, and `head` the name of the head that had it or its key. Returns 0 or
 * ERR_BAD_FORMAT. */
int saved_uploads_read(struct saved_uploads *self, struct span content, const char *head);
void saved_uploads_release(struct saved_uploads *self);

/* Objects are stored before the state that has their records, so this lets the uploads end with the
 * last one. They are borrowed. Close *ret_objects in any case. */
struct saved_objects;
int saved_objects_open(struct saved_reader reader, struct saved_uploads *uploads,
                       struct saved_objects **ret_objects);
/* Give it the stream's key, before anything is read. */
void saved_objects_unlock(struct saved_objects *self, struct span masters,
                          const struct uuid *key_id, const uint8_t *wrapped);
void saved_objects_close(struct saved_objects **self); /* accepts NULL */

enum saved_state {
    SAVED_MISSING,     /* the store has no intact object with these records */
    SAVED_UNAVAILABLE, /* the store lists the object, but does not give it now: see `problem` */
    SAVED_OPEN,        /* `chunk` has the object's head */
};

/* Consecutive records in one object. Zeroed is closed. */
struct saved_piece {
    struct chunk_object object; /* may begin earlier and end later */
    uint64_t from;
    uint64_t end;
    enum saved_state state;
    struct chunk chunk; /* closed unless the state is SAVED_OPEN */
    char *problem;      /* the store's reason for SAVED_UNAVAILABLE; else NULL */
};
void saved_piece_close(struct saved_piece *self);

/* Find a whole object with this record, or else with the next one that the store has, and open its
 * head. The piece ends at 0 if there is no such record. */
int saved_find(struct saved_objects *self, uint64_t offset, struct saved_piece *ret_piece);
/* A piece for the records from `first` on and before `end`, which have no object. It may end
 * earlier. There must be a mark. */
struct saved_piece saved_gap(const struct saved_uploads *uploads, uint64_t first, uint64_t end);
/* Append the head with which the stream `id` reads the piece from the store. Returns 0 or
 * ERR_OUT_OF_RANGE. */
int saved_piece_head(const struct saved_piece *self, const struct uuid *id, struct buf *out);

struct saved_batch {
    uint64_t base;
    uint32_t count;
    uint64_t ts_us;
    struct buf records; /* perhaps packed; empty: a blank */
};
/* Zeroed is empty. */
struct saved_batches {
    struct saved_batch *items;
    size_t count;
    size_t capacity;
};
void saved_batches_add(struct saved_batches *self, const struct chunk_batch *batch);
struct chunk_batch saved_batches_at(const struct saved_batches *self, size_t index);
void saved_batches_release(struct saved_batches *self);
/* Add the batches of the block with this record, if it can be read. */
int saved_block_read(struct saved_objects *self, uint64_t offset, struct saved_batches *out);

/* The newest records of a stream are copied into its log. So it knows their message IDs, and also
 * the one of the last record, which publishers may ask for. Zeroed is empty. */
struct saved_copy {
    /* The records before them; it borrows the head. Its sum leaves out the later records, so that
     * the stream knows its size without reading the store. */
    struct saved_piece before;
    struct saved_batches batches; /* consecutive; they may end before the piece */
    uint64_t unreadable;          /* they end at this offset because of that; 0: no */
};
/* Read those of a piece, from `from` on. Release the batches in any case. If the object ends
 * after the piece, this also takes its further records out of the piece's sum. */
int saved_copy_read(const struct saved_objects *self, struct saved_piece *piece, uint64_t from,
                    const struct offset_set *removed, struct saved_copy *ret_copy);

#endif
