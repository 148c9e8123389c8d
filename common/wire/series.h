/* series: the files of a vhost's queues are made one after the other, while messages move between
 * the queues. So the first backup begins a *series*: for a while, the relay and the queues keep what
 * they move (logd/stream/keep.h), and each later file repeats those messages. The series ends when
 * its first stream is backed up again.
 *
 * A backup asks with a head_only ReadState, whose Copier.end is one of these values. */
#ifndef COMMON_WIRE_SERIES_H
#define COMMON_WIRE_SERIES_H

#include <stdint.h>

/* Copier.id stands for the stream that is being backed up. If this begins a series, the answer has
 * `keep_from`. */
#define SERIES_JOIN UINT64_MAX
/* The answer's `removed` has offsets that were moved during the series, from `runs_from` on. */
#define SERIES_LIST (UINT64_MAX - 1)

enum { SERIES_MS = 30 * 60 * 1000 };

#endif
