/* job: makes one chunk file in the chunks' workers, because reading, compressing and syncing take too
 * long for the loop. The caller lists the records, starts the job, and takes the file when it is
 * done. The workers take parts of the list side by side, and the last one stores the file. */
#ifndef LOGD_CHUNK_JOB_H
#define LOGD_CHUNK_JOB_H

#include "common/base/uuid.h"

struct chunk_place;
struct chunks;
struct extent;
struct job;
struct journal;

/* `reserve`: leave so many bytes free on the disk. */
struct job *job_new(struct chunks *chunks, uint64_t reserve);
void job_set_reserve(struct job *self, uint64_t reserve);
/* A job gives way to all other threads, unless this is called before job_start. */
void job_hurry(struct job *self);
/* Waits for the workers. A file that was not taken is found at the next start. Accepts NULL. */
void job_destroy(struct job **self);
/* job_destroy keeps the buffers of a job for the next one, until job_free_spare. */
bool job_has_spare(const struct chunks *chunks);
void job_free_spare(struct chunks *chunks);

/* The next batches are from this stream. `is_for_gets`: as in struct chunk_options. */
void job_begin_stream(struct job *self, const struct uuid *stream, bool is_for_gets);
/* Forget the batches of the last stream. */
void job_drop_stream(struct job *self);
/* Add a copy of the next batch, as in chunk_writer_add. */
void job_add(struct job *self, uint64_t base, uint32_t count, uint64_t ts_us, struct span batch);
/* Add the records of an extent from `first` to before `end`. A worker reads them. Destroy the job
 * before the journal is closed. */
void job_add_extent(struct job *self, struct journal *journal, const struct extent *extent,
                    uint64_t first, uint64_t end);
/* Add a place that is a whole chunk. A worker copies its blocks. */
void job_add_chunk(struct job *self, const struct chunk_place *place);
/* About the size of all records; a blank counts a few bytes. */
uint64_t job_bytes(const struct job *self);

/* Store the records in a file. When that is done, the loop makes a turn. */
void job_start(struct job *self);
bool job_is_done(const struct job *self);
/* Add the file to the chunks. After 0, the records are on stable storage, and can be read from
 * there. Returns an error of chunk_writer_add or chunks_add; or ERR_AGAIN: an extent or a chunk
 * could not be read, and nothing was stored. */
int job_take(struct job *self);

#endif
