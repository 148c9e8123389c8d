/* no_effect: finds settings that would be stored, but would not do what they say. Only the leader
 * asks, before a request goes into the log: earlier releases have stored such settings, and their
 * objects must go on working. */
#ifndef RAFTD_SPEC_NO_EFFECT_H
#define RAFTD_SPEC_NO_EFFECT_H

#include "raftd/spec/spec.h"

/* Check the settings that `wanted` changes. `stored` is NULL for a new object. Returns 0, or
 * ERR_BAD_CONFIG with the setting and the remedy in `problem`. */
int spec_check_effect(const struct spec *stored, const struct spec *wanted, struct buf *problem);

#endif
