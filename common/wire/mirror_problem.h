/* mirror_problem: how adminctl tells a mirror's problem with one stream from one with the whole
 * source. These words are stored, so they must never change. */
#ifndef COMMON_WIRE_MIRROR_PROBLEM_H
#define COMMON_WIRE_MIRROR_PROBLEM_H

#include "common/base/buf.h"

#define MIRROR_PROBLEM_OF_STREAM "stream '"

/* A restored mirror has this in the place of its secret, so that a drill leaves the source alone. */
#define MIRROR_SECRET_LOST "(lost in a restore)"
#define MIRROR_IS_RESTORED                                                                         \
    "the mirror was restored, and does not connect to its source until you run `adminctl mirror "  \
    "ensure`, with --secret-file if the source needs a login"

static inline void mirror_problem_blame(struct buf *problem, const char *stream, const char *reason)
{
    buf_printf(problem, MIRROR_PROBLEM_OF_STREAM "%s': %s", stream, reason);
}

static inline bool mirror_problem_is_of_stream(struct span problem)
{
    return span_begins_with(problem, span_of(MIRROR_PROBLEM_OF_STREAM));
}

#endif
