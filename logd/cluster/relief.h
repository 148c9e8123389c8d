/* relief: lets a purge or removal free the disk of a follower that is full. Such a follower cannot
 * store the entries that come before that entry in the log, so it would never apply it. It asks the
 * leaders of its streams which records are gone, and gives up their space ahead of time.
 * @thread loop */
#ifndef LOGD_CLUSTER_RELIEF_H
#define LOGD_CLUSTER_RELIEF_H

#include <stddef.h>

struct logd;

/* Call it about once a second while the disk is full. Each call asks about some of the streams;
 * *cursor says where to continue, and is 0 at first. */
void relief_look(struct logd *logd, size_t *cursor);

#endif
