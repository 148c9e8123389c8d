/* holds: how raftd puts its cluster on hold (common/wire/hold.h). */
#ifndef RAFTD_BASE_HOLDS_H
#define RAFTD_BASE_HOLDS_H

#include "common/wire/catalog.pb-c.h"
#include "common/wire/mode.h"

struct raftd;

/* The change that begins the hold now. */
Railgun__CatalogModeChange holds_change(enum hold_cause cause);
/* Propose it, if that changes anything. Returns false if it has to be tried again. Below level 7,
 * only the old copy of a lone node begins a hold this way. */
bool holds_begin(struct raftd *raftd, enum hold_cause cause);

#endif
