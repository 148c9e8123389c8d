/* scan_job: reads extents of the journal and blocks of chunks, and copies the records that a trace
 * looks for (common/gateways/sought.h). The loop adds the pieces, and any thread runs the job.
 *
 * A job knows no stream. So it also finds removed records, and it cannot tell damage from a file
 * that was deleted or reused meanwhile: it just ends before a record that it cannot read. */
#ifndef LOGD_READERS_SCAN_JOB_H
#define LOGD_READERS_SCAN_JOB_H

#include "common/store/journal.h"
#include "logd/chunk/chunks.h"

struct scan_job;

/* A matching record, or a blank (common/chunk/chunk.h). */
struct scan_find {
    uint64_t offset;
    uint64_t ts_us;
    uint32_t size;   /* of the record's bytes */
    uint32_t blanks; /* not 0: so many offsets from `offset` on have no records */
};

struct scan_result {
    uint64_t next;      /* the pieces were searched up to before this offset; 0: not at all */
    uint64_t bytes;     /* of the pieces that were read */
    bool is_too_new;    /* the records from `next` on are later than Sought.before_us */
    struct buf finds;   /* struct scan_find, in the order of their offsets */
    struct buf records; /* the bytes of the matches, one after the other */
};
void scan_result_release(struct scan_result *self);

/* Copies `sought`, a valid encoded Sought. Destroy the job before the journal is closed. */
struct scan_job *scan_job_new(struct journal *journal, const struct chunks *chunks,
                              struct span sought);
void scan_job_destroy(struct scan_job **self); /* accepts NULL */

/* Add a piece: the records from `first` to before `end`, which are in this extent or block. Pieces
 * come in the order of their offsets. Returns false if the job cannot take the piece. */
bool scan_job_add_extent(struct scan_job *self, const struct extent *extent, uint64_t first,
                         uint64_t end);
bool scan_job_add_block(struct scan_job *self, const struct chunk_place *place,
                        const struct chunk *chunk, const struct chunk_block *block, uint64_t first,
                        uint64_t end);

/* Search the pieces, until `matches_max` records match, the job's buffers are full, or some
 * milliseconds have passed. @thread any */
void scan_job_run(struct scan_job *self, uint64_t matches_max);
/* Returns an owned copy of what the job has found. */
struct scan_result scan_job_result(const struct scan_job *self);

#endif
