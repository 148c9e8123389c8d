/* job: makes one chunk file in a thread of its own, because compressing and syncing take too long
 * for the loop. The caller copies the records into the job, starts it, and takes the file when it
 * is done. */
#ifndef LOGD_CHUNK_JOB_H
#define LOGD_CHUNK_JOB_H

#include "common/base/uuid.h"

struct chunks;
struct job;

/* `reserve`: leave so many bytes free on the disk. */
struct job *job_new(struct chunks *chunks, uint64_t reserve);
void job_set_reserve(struct job *self, uint64_t reserve);
/* Waits for the thread. A file that was not taken is found at the next start. Accepts NULL. */
void job_destroy(struct job **self);

/* The next batches are from this stream. `is_for_gets`: as in struct chunk_options. */
void job_begin_stream(struct job *self, const struct uuid *stream, bool is_for_gets);
/* Forget the batches of the last stream. */
void job_drop_stream(struct job *self);
/* Add the next batch, as in chunk_writer_add. */
void job_add(struct job *self, uint64_t base, uint32_t count, uint64_t ts_us, struct span batch);
/* The size of all batches; a blank counts a few bytes. */
uint64_t job_bytes(const struct job *self);

/* Store the records in a file. `done` is called in the thread at its end. Returns 0; or
 * ERR_NO_MEMORY: no thread can be started now. */
int job_start(struct job *self, void (*done)(void *ud), void *ud);
bool job_is_done(const struct job *self);
/* Add the file to the chunks. After 0, the records are on stable storage, and can be read from
 * there. Returns an error of chunk_writer_add or chunks_add. */
int job_take(struct job *self);

#endif
