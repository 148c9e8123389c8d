/* exclusions: topics that a member of a group may not get, in the form in which its frontd tells
 * routerds. An exclusion is a matcher, or the bytes with which topics begin. Each is stored as a
 * byte for its kind, a byte for its size, and its text. No I/O. */
#ifndef COMMON_BASE_EXCLUSIONS_H
#define COMMON_BASE_EXCLUSIONS_H

#include "common/base/buf.h"

enum { EXCLUSIONS_SIZE_MAX = UINT16_MAX };

/* Adds nothing if the matcher is not valid, or there is no room. */
void exclusions_add(struct buf *self, struct span text, bool is_prefix);
/* Check bytes from another process. */
bool exclusions_are_sound(struct span self);
/* Are all messages with this topic excluded? An inbox, and a topic of 16 words, may stand for
 * longer subjects. So a matcher covers these only if it ends with `#`. */
bool exclusions_cover(struct span self, struct span topic);

#endif
