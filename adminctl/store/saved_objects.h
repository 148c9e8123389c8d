/* saved_objects: finds the records of a lost stream in the object store. Each folder is listed
 * once, and again if an object is gone. Functions
 * return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_SAVED_OBJECTS_H
#define ADMINCTL_STORE_SAVED_OBJECTS_H

#include "adminctl/store/saved_streams.h"

/* Objects are stored before the state that has their records, so this lets the stream end with the
 * last one. The stream is borrowed. Close *ret_objects in any case. */
struct lost_objects;
int lost_objects_open(struct ctl *ctl, struct span masters, struct lost_stream *stream,
                      struct lost_objects **ret_objects);
void lost_objects_close(struct lost_objects **self);

/* How many bytes have the objects with records from this offset on, before compression? */
uint64_t lost_objects_bytes(const struct lost_objects *self, uint64_t offset);
/* The same for those with this mark that end from `first` on and before `end`. */
uint64_t lost_objects_bytes_within(const struct lost_objects *self, uint64_t mark, uint64_t first,
                                   uint64_t end);

struct lost_piece { /* an object in the store */
    const struct lost_mark *mark;
    struct chunk_object object;
    struct chunk chunk; /* its head; closed if the store does not give it now */
    char *problem;      /* why; else NULL */
};
void lost_close(struct lost_piece *self);
/* Find a whole object with this record, and open its head. If there is none, find the next record
 * that the store has, and change *offset to it. `mark` is NULL if there is no such record. */
int lost_find(struct lost_objects *self, uint64_t *offset, struct lost_piece *ret_piece);
/* A piece that stands for the deleted objects with the removed records from `first` on and before
 * `end`. It may end earlier. */
struct lost_piece lost_deleted(const struct lost_stream *stream, uint64_t first, uint64_t end);
/* Read a block of the object. The records point into `content`. Returns false if the store does not
 * give it, or if it is damaged. */
bool lost_read_block(struct ctl *ctl, const struct lost_piece *piece,
                     const struct chunk_block *block, struct buf *content,
                     struct chunk_records *ret_records);

#endif
