/* press: one thread's share of a job (job.h). It gets records from where they are, and makes small
 * chunks of them. It keeps its buffers from one call to the next. @thread any */
#ifndef LOGD_CHUNK_PRESS_H
#define LOGD_CHUNK_PRESS_H

#include "common/chunk/writer.h"
#include "common/store/extent.h"
#include "logd/chunk/chunks.h"

enum press_kind { PRESS_BATCH, PRESS_EXTENT, PRESS_CHUNK };

/* Consecutive records of a stream, or a blank. */
struct press_item {
    enum press_kind kind;
    uint32_t stream; /* number in `streams` */
    uint64_t first;
    uint32_t count;
    uint32_t bytes; /* exact only for a batch; 0: a blank */
    uint64_t ts_us; /* of a batch */
    size_t at;      /* where `sources` has the batch, a struct extent or a struct chunk_address */
};

/* Nobody changes it while presses run. */
struct press_input {
    const struct chunks *chunks;
    struct journal *journal;
    struct chunk_options *streams;
    struct press_item *items;
    struct buf sources;
};

struct press;
struct press *press_new(const struct press_input *input);
void press_destroy(struct press **self); /* accepts NULL */

/* Append chunks with the items from number `begin` to before `end`. Returns 0, an error of
 * chunk_writer_add, or ERR_AGAIN: an extent or a chunk could not be read. */
int press_run(struct press *self, size_t begin, size_t end, struct buf *out);
/* Close its files. Call it after the last press_run of a job. */
void press_close(struct press *self);

#endif
