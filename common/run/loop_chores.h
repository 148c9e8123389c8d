/* loop_chores: the chores (common/base/chore.h) of an event loop. The loop does not sleep while it
 * has some. They get a millisecond of each turn, or a fifth of a long turn, so that a busy daemon
 * finishes them too. */
#ifndef COMMON_RUN_LOOP_CHORES_H
#define COMMON_RUN_LOOP_CHORES_H

#include "common/base/chore.h"

struct loop;

struct chores *loop_chores(struct loop *self);

#endif
