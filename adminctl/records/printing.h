/* printing: writes the records of a reader to standard output. */
#ifndef ADMINCTL_RECORDS_PRINTING_H
#define ADMINCTL_RECORDS_PRINTING_H

#include <stdbool.h>
#include <stdint.h>

#include "adminctl/base/ctl.h"
#include "common/base/buf.h"

struct printing {
    const char *format;      /* as in format.h; not used with `json` */
    const char *null_format; /* for records without a payload; NULL: `format` */
    bool json;
    bool has_all_fields; /* with `json`: see format_exported */
    bool has_partition;
    uint32_t partition;
    const char *topic; /* not NULL: the reader has all its partitions, and sets `partition` */
    uint64_t count;    /* at most so many more records */
    uint64_t to;       /* stop before this offset; 0: at the end of the stream */
    bool follow;       /* never stop at the end */
    bool is_selective; /* the reader leaves records out */
    bool (*wants)(const struct rg_record *record); /* NULL: all */

    /* The first offset that was not written, after errors, too; 0: unknown. */
    uint64_t next;

    struct buf out; /* collected, but not written yet */
    bool is_over;   /* standard output has failed, or its reader has closed it */
};

/* Print until the end, an error, or a request to stop (message_catch_stop). Damaged records are
 * reported and left out. If the disk is full, a file does not end with a part of a record. Returns
 * an exit code after printing errors. */
int printing_run(struct printing *self, struct ctl *ctl, struct rg_reader *reader);
/* Write what is in `out`, in the same way. `next`: the offset that follows. */
void printing_flush(struct printing *self, uint64_t next);

#endif
