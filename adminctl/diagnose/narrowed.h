/* narrowed: finds the users who may do less than under version 0.3.0, whichever version runs. */
#ifndef ADMINCTL_DIAGNOSE_NARROWED_H
#define ADMINCTL_DIAGNOSE_NARROWED_H

#include "common/base/buf.h"

#include "adminctl/base/ctl.h"

#define NARROWED_REMEDY "if its programs need that, change the rules with `adminctl user set`"

/* Append a line for each loss. Returns false if the users or their streams cannot be read. */
bool narrowed_find(struct ctl *ctl, struct buf *lines);
/* Does the node still decide as version 0.3.0 does? */
bool narrowed_is_ahead(struct ctl *ctl);

#endif
