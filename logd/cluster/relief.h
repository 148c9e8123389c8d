/* relief: lets a purge free the disk of a follower that is full. Such a follower cannot store the
 * records that come before the purge in the log, so it would never apply it. It asks the leaders of
 * its streams where they begin, and gives up the space of older records ahead of time.
 * @thread loop */
#ifndef LOGD_CLUSTER_RELIEF_H
#define LOGD_CLUSTER_RELIEF_H

#include <stddef.h>

struct logd;

/* Call it about once a second while the disk is full. Each call asks about some of the streams;
 * *cursor says where to continue, and is 0 at first. */
void relief_look(struct logd *logd, size_t *cursor);

#endif
