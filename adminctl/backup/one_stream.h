/* one_stream: reads exactly one stream. For the library, the name of a Kafka topic's first stream
 * means all partitions. */
#ifndef ADMINCTL_BACKUP_ONE_STREAM_H
#define ADMINCTL_BACKUP_ONE_STREAM_H

#include "adminctl/base/ctl.h"

/* Like rg_reader_open, and rg_reader_open_with. */
int one_stream_open(struct ctl *ctl, const char *stream, struct rg_start start,
                    struct rg_reader **ret_reader);
int one_stream_open_with(struct ctl *ctl, const char *stream, struct rg_start start,
                         const struct rg_read_options *options, struct rg_reader **ret_reader);
/* Get its first and its next offset. Returns 0 or an rg_err. */
int one_stream_ends(struct ctl *ctl, const char *stream, uint64_t *ret_first, uint64_t *ret_next);

#endif
