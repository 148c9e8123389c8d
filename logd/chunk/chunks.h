/* chunks: the chunk files of this node, and which records of which stream they have. A file has the
 * chunks of one or many streams, one after the other.
 *
 * The folder is the only list of the files; index.h merely saves reading their heads at the start.
 * So a complete file is always found, whatever else was lost. If two chunks have the same records,
 * those of the newer file are used: it was written because the older one is damaged or has removed
 * records, or because storing the older one seemed to have failed. */
#ifndef LOGD_CHUNK_CHUNKS_H
#define LOGD_CHUNK_CHUNKS_H

#include "common/base/uuid.h"
#include "common/chunk/chunk.h"
#include "common/store/fs.h"

struct chunks;
struct loop;

/* Open the folder, and delete what an interrupted chunks_add has left. Files that cannot be read
 * are left alone and logged. `ops` is for tests. Returns 0 or an error of the file system. */
int chunks_open(const char *folder, const struct fs_ops *ops, struct chunks **ret_chunks);
void chunks_close(struct chunks **self); /* accepts NULL */

/* Before the first job (job.h): how many threads make files. Returns 0 or ERR_NO_MEMORY. */
int chunks_set_workers(struct chunks *self, struct loop *loop, unsigned count);

/* Store a file with one or more chunks (chunk_join). After 0, the chunks are on stable storage, and
 * can be found. After an error, add them again. Leaves `reserve` bytes free on the disk. */
int chunks_add(struct chunks *self, struct span content, uint64_t reserve);
/* The same in three steps, so that another thread can do the second one. */
enum { CHUNKS_NAME_BYTES = 40 };
void chunks_next_name(struct chunks *self, char ret_name[CHUNKS_NAME_BYTES]);
/* @thread any */
int chunks_store(const struct chunks *self, const char *name, const struct span *parts,
                 size_t count, uint64_t reserve);
int chunks_take(struct chunks *self, const char *name);
/* What a file that can wait leaves free on the disk, for publishers. */
uint64_t chunks_reserve(const struct chunks *self);

/* What waste.h knows about a place. */
struct chunk_waste {
    uint64_t bytes;   /* the part of raw_bytes that belongs to removed records */
    uint64_t removed; /* how many offsets were removed when it was read */
    uint64_t next;    /* the offset to read next; 0: none */
    uint64_t read;    /* bytes of records */
    uint64_t found;   /* bytes of removed records */
    uint64_t largest; /* of the other records */
};

/* Where consecutive records of a stream are. */
struct chunk_place {
    uint64_t first; /* offset of the first record */
    uint64_t last;
    uint64_t last_ts_us; /* no record is later */
    uint64_t raw_bytes;  /* before compression */
    uint32_t position;   /* of the chunk's head in the file */
    uint32_t head_bytes;
    struct chunk_file *file; /* for chunks_read */
    bool has_blanks;         /* then last_ts_us may be lower than the times of earlier places */
    struct chunk_sum sum;    /* of the whole chunk */
    struct chunk_waste waste;
};

/* The place of the stream's first record at or after `offset`, or NULL. Valid until the next
 * change. */
const struct chunk_place *chunks_find(const struct chunks *self, const struct uuid *stream,
                                      uint64_t offset);
/* The first offset from `from` on whose record is not in chunks. */
uint64_t chunks_covered(const struct chunks *self, const struct uuid *stream, uint64_t from);
/* The offset after the stream's last record in chunks; 0: there is none. */
uint64_t chunks_end(const struct chunks *self, const struct uuid *stream);
/* Where to begin to look for the first record with this time or a later one; 0: all records in
 * chunks are older. */
uint64_t chunks_find_time(const struct chunks *self, const struct uuid *stream, uint64_t ts_us);

/* The time of the first record in the block with this offset; 0: no chunk has it. */
uint64_t chunks_ts_us(const struct chunks *self, const struct uuid *stream, uint64_t offset);

/* Append bytes of a chunk to `out`, or fewer at the end of its file. `position` counts from its
 * head on, as in struct chunk_block. Returns an error of objects_get. */
int chunks_read(const struct chunks *self, const struct chunk_place *place, uint64_t position,
                size_t size, struct buf *out);
/* Read the head of the place's chunk. Returns an error of objects_get or chunk_open. */
int chunks_open_head(const struct chunks *self, const struct chunk_place *place,
                     struct chunk *ret_chunk);
/* Read the block with this offset, which is in the place. The records point into `content`. Returns
 * an error of objects_get, chunk_open or chunk_read; or ERR_AGAIN: the block was evicted, see
 * chunks_evict. */
int chunks_read_block(const struct chunks *self, const struct chunk_place *place, uint64_t offset,
                      struct chunk_block *ret_block, struct buf *content,
                      struct chunk_records *ret_records);
/* The same, but packed batches stay packed. */
int chunks_read_stored(const struct chunks *self, const struct chunk_place *place, uint64_t offset,
                       struct chunk_block *ret_block, struct buf *content,
                       struct chunk_records *ret_records);

/* The size of the stream's records in chunks, before compression. */
uint64_t chunks_bytes(const struct chunks *self, const struct uuid *stream);
/* About how much of the disk they take. */
uint64_t chunks_local_bytes(const struct chunks *self, const struct uuid *stream);

/* The stream's records below this offset are no longer needed; UINT64_MAX: the stream was deleted.
 * Deletes files in which nothing is needed. */
void chunks_trim(struct chunks *self, const struct uuid *stream, uint64_t first_offset);
/* The stream's offsets from `from` on may get other records: drop its chunks there, so that no start
 * finds them again. Nobody may be storing such chunks. Returns 0 when that is on stable storage;
 * ERR_AGAIN: call it again soon; or an error of the file system, after which it may be repeated. */
int chunks_disown(struct chunks *self, const struct uuid *stream, uint64_t from);
/* The same as a deletion of each stream that is not known. */
void chunks_drop_unknown(struct chunks *self, bool (*is_known)(void *ud, const struct uuid *stream),
                         void *ud);

/* The object store does not have these records: do not evict the files that may have them. */
void chunks_keep(struct chunks *self, const struct uuid *stream, uint64_t first, uint64_t last);

/* Was the record at this offset evicted? Then only the object store has it. */
bool chunks_is_evicted(const struct chunks *self, const struct uuid *stream, uint64_t offset);
/* After a start, chunks_is_evicted may have to look at the file. Do that for at most `files_max`
 * files of the stream. Returns false if more are left. */
bool chunks_check_evicted(const struct chunks *self, const struct uuid *stream, size_t files_max);

/* Reading a place without the list of chunks. The file may be deleted meanwhile. */
const char *chunks_file_name(const struct chunk_place *place);
int chunks_read_file(const struct chunks *self, const char *name, uint64_t position, size_t size,
                     struct buf *out); /* @thread any */

/* Where a chunk is. */
struct chunk_address {
    char file[CHUNKS_NAME_BYTES];
    uint32_t position;
    uint32_t head_bytes;
};
struct chunk_address chunks_address(const struct chunk_place *place);
/* Read a block of that chunk with chunk_read_stored, which needs no chunk->head. @thread any */
int chunks_read_at(const struct chunks *self, const struct chunk_address *address,
                   const struct chunk *chunk, const struct chunk_block *block, struct buf *content,
                   struct chunk_records *ret_records);

/* The records of one stream in a file. */
struct chunk_part {
    char file[CHUNKS_NAME_BYTES];
    struct uuid stream;
    uint64_t first;
    uint64_t last;
};
/* Find the oldest files after the one named `after` that may be evicted, until they have `bytes`.
 * `stored_below` returns the first offset of a stream that was not uploaded. Returns the number of
 * their parts, sorted by file. Free them with mem_free; NULL: there are none. */
typedef uint64_t chunks_stored_fn(void *ud, const struct uuid *stream);
size_t chunks_find_stored(const struct chunks *self, chunks_stored_fn *stored_below, void *ud,
                          const char *after, uint64_t bytes, struct chunk_part **ret_parts);
/* Delete the blocks of the file that has these parts. The heads stay: they say which records there
 * are, and of which time. */
void chunks_evict(struct chunks *self, const struct chunk_part *parts, size_t count);
/* Does the disk need more room than evicting files has made? */
void chunks_set_crowded(struct chunks *self, bool is_crowded);

/* Find files of which less than half is needed. The other records were removed; or they are in the
 * object store, and the disk needs room. Visit the needed records: if the caller stores them again,
 * the old file is deleted, or can be evicted. If the caller fails, the file is found again when
 * half of these records are gone, or after a restart. Does nothing if little was removed since the
 * last call and the disk is not crowded. */
struct chunk_rest {
    uint64_t first;
    uint64_t end;
    uint64_t bytes; /* before compression */
};
typedef void chunks_rest_fn(void *ud, const struct uuid *stream, const struct chunk_rest *rest);
void chunks_find_rests(struct chunks *self, chunks_stored_fn *stored_below, chunks_rest_fn *visit,
                       void *ud);

uint64_t chunks_files(const struct chunks *self);
uint64_t chunks_disk_bytes(const struct chunks *self);

#endif
