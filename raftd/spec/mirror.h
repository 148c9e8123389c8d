/* spec_mirror: the rules for mirrors, their copies, and frozen streams. A copy and its copied
 * groups have the versions of the source, so a promotion or a freeze takes no new version. */
#ifndef RAFTD_SPEC_MIRROR_H
#define RAFTD_SPEC_MIRROR_H

#include "raftd/spec/ensure.h"

#define SPEC_FROZEN_PROBLEM "the stream is frozen: see `adminctl stream freeze --undo`"

/* These accept any kind of specification. */
bool spec_is_mirror(const struct spec *self);
bool spec_is_copied(const struct spec *self); /* a copy, or a copied group */
bool spec_is_frozen(const struct spec *self);

/* Returns 0, or ERR_BAD_CONFIG with path and reason in `problem`. */
int spec_mirror_check(const struct ensure_request *request, struct buf *problem);

/* ensure_decide for a stream, or for one of its groups. `stream` NULL: it does not exist. */
void spec_mirror_decide(const struct ensure_request *request, const struct spec *stream,
                        const struct spec *current, uint64_t version, uint64_t locked,
                        struct ensure_decision *ret_decision);

/* ensure_decide_bindings with the rules for mirrors, copies and frozen streams. */
void spec_mirror_decide_bindings(const struct ensure_request *request, const struct spec *current,
                                 uint64_t version, struct ensure_decision *ret_decision);

/* Raise `epochs_above` if a copy's or a frozen stream's settings change. So logd can tell which of
 * two configurations with the same version is newer. It becomes `least` or more. */
void spec_mirror_count_switch(const struct spec *old, uint64_t least, struct spec *changed);

#endif
