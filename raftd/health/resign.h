/* resign: a raftd whose disk is slow or full lets another one lead the catalogue, and does not take
 * the lead when it is offered. Otherwise all changes of the catalogue would wait for this disk.
 * A leader that cannot use the object store hands over, too: no node uploads unless the leader has
 * looked at the store's owner (claim.h). So does one whose logd says that the disk lags.
 * @thread loop */
#ifndef RAFTD_HEALTH_RESIGN_H
#define RAFTD_HEALTH_RESIGN_H

#include <stdbool.h>

#include "common/run/owner.h"

struct loop;
struct replica;
struct reports;
struct resign;

/* Borrows `loop` and `replica`. */
struct resign *resign_new(struct owner *owner, struct loop *loop, struct replica *replica);

/* Hand over or decline the lead while raftd's own disk is slow or full. Call it at the end of each
 * turn, before the log is submitted. */
void resign_turn(struct resign *self);
/* Hand over the lead if the health reports show a voter with lesser flaws: a disk that lags, or an
 * object store that cannot be used. Call it after resign_turn. `reports` may be NULL. */
void resign_compare(struct resign *self, const struct reports *reports, bool has_store);

bool resign_disk_is_slow(const struct resign *self);

#endif
