/* refusals: what becomes of a publish that was refused, if the server has taken it from a client
 * that does not send it again. This is the only place that decides so. */
#ifndef COMMON_BASE_REFUSALS_H
#define COMMON_BASE_REFUSALS_H

#include "common/base/span.h"

enum refusal {
    REFUSAL_UNKNOWN,   /* the table has no row for the error; treat it like REFUSAL_FAILS */
    REFUSAL_WAITS,     /* a limit or fault of the server: repeat the publish until it is stored */
    REFUSAL_GONE,      /* the stream has ended: find out what takes its place */
    REFUSAL_OWN_LIMIT, /* the stream's settings ask for it: only this may drop a message */
    REFUSAL_FAILS,     /* repeating does not help: the publisher must be told */
};

/* `error` is negative, and `detail` is the text that came with it. */
enum refusal refusal_of(int error, struct span detail);

#endif
