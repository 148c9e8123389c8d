/* unmatched: finds the matchers of a command that choose no stream, and may be mistyped. */
#ifndef ADMINCTL_STREAM_UNMATCHED_H
#define ADMINCTL_STREAM_UNMATCHED_H

#include "common/base/buf.h"

/* Add a stream to a list of names. */
void unmatched_add(struct buf *names, struct span stream);
/* Warn of each valid matcher that chooses none of the names. Returns false if one without wildcards
 * was among them. `noun` says what the names are. */
bool unmatched_warn(struct span matchers, struct span names, const char *noun);

#endif
