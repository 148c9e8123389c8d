/* saved: lets the caller of groups_save keep a state, which may have many megabytes, without
 * copying it. */
#ifndef LOGD_CONSUMERS_SAVED_H
#define LOGD_CONSUMERS_SAVED_H

#include "common/base/buf.h"

struct groups;

/* The buffer with the state that is being visited. The visitor may take its memory. */
struct buf *groups_saved_state(struct groups *self);

#endif
