/* reading: prints the records of the chosen partitions, one partition after the other. */
#ifndef ADMINCTL_MESSAGES_READING_H
#define ADMINCTL_MESSAGES_READING_H

#include "adminctl/records/printing.h"

struct reading {
    struct rg_start from;
    struct rg_start to;       /* stop before it; zeroed: at the end */
    const uint8_t *stream_id; /* NULL: any */
    struct rg_read_options options;
    struct printing printing; /* its count is for all partitions together */
};

/* Returns an exit code after printing errors. Connect first. */
int reading_run(struct reading *self, struct ctl *ctl);

#endif
