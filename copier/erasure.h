/* erasure: repeats a Railgun source's erasures at this site (docs/internals/erasure.md).
 *
 * A state names the source's newest erasure. When the copy has lost that erasure's records, the
 * copier begins an erasure of the copy, and stores both numbers in the CopyInfo. When this site has
 * finished, the next request for a state confirms the source's number. */
#ifndef COPIER_ERASURE_H
#define COPIER_ERASURE_H

#include <stdatomic.h>

#include "common/wire/client.view.h"

struct copy;

/* What the copies of a mirror know about this site's erasures. @thread any */
struct site_erasures {
    _Atomic uint64_t done; /* as in ErasuresOk */
    _Atomic uint64_t asked_us;
};

/* A part of `struct attempt`. */
struct erasure {
    uint64_t seen;      /* the last SourceState.erasure, */
    uint64_t end;       /* and the end of the first state that has named it */
    uint64_t confirmed; /* Copier.erased in the last request for a state */
    bool is_refused;    /* this site's level is too low */
};

/* Call it before each turn. When this site has finished its erasure, a state becomes due. */
void erasure_poll(struct copy *self);
/* Returns ReadState.copier, and notes which erasure that confirms. */
struct copier_view erasure_name_copier(struct copy *self);
/* JOB_CONFIRM: a promoted copy reads no states, so it confirms its last erasure with a request of
 * its own. Then it forgets that erasure. */
int erasure_confirm_promoted(struct copy *self);
/* Call it when attempt.state is stored, and the copy has lost all records below `removed_below`
 * that the state lacks. Begins the copy's erasure if that includes all erased records. */
int erasure_begin(struct copy *self, uint64_t removed_below);
/* Does attempt.state name an erasure that this site can begin, but has not begun? */
bool erasure_is_due(const struct copy *self);
/* Add a remark if this site cannot erase. */
void erasure_remark(const struct copy *self, struct buf *remarks);

#endif
