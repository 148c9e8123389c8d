/* mirror_problem: how adminctl tells a mirror's problem with one stream from one with the whole
 * source. Release 0.3.0 writes the same words, so they must never change. */
#ifndef COMMON_WIRE_MIRROR_PROBLEM_H
#define COMMON_WIRE_MIRROR_PROBLEM_H

#include "common/base/buf.h"

#define MIRROR_PROBLEM_OF_STREAM "stream '"

static inline void mirror_problem_blame(struct buf *problem, const char *stream, const char *reason)
{
    buf_printf(problem, MIRROR_PROBLEM_OF_STREAM "%s': %s", stream, reason);
}

static inline bool mirror_problem_is_of_stream(struct span problem)
{
    return span_begins_with(problem, span_of(MIRROR_PROBLEM_OF_STREAM));
}

#endif
