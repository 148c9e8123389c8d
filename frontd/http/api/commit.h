/* commit: the body of a request that acknowledges messages and publishes outputs in one step. */
#ifndef FRONTD_HTTP_API_COMMIT_H
#define FRONTD_HTTP_API_COMMIT_H

#include "common/base/buf.h"

struct commit_counts {
    size_t receipts;
    size_t outputs;
    size_t records;
};

/* It may change the batch of an output for this stream, before the batch is appended. */
struct commit_editor {
    void (*edit)(void *ud, struct span stream, struct buf *batch);
    void *ud;
};

/* Read {"receipts": [...], "outputs": [{"stream": S, "records": [...]}, ...]}, and append its parts
 * to `txn` as the fields of a Txn. An output may have "timers" instead of "records". Returns NULL,
 * or what is wrong; that text may be in `why`, which must be empty. */
const char *commit_read(struct span body, struct commit_editor editor, struct buf *txn,
                        struct buf *why, struct commit_counts *ret_counts);

#endif
