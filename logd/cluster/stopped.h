/* stopped: replicas that never vote or lead again, because they may lack what they have promised:
 * those on an old copy of a disk, and those from before a repair of their stream. They keep their
 * records until the catalogue has given them up, and `adminctl stream repair` may choose one of
 * them. The list is on the disk (removed.h). @thread loop */
#ifndef LOGD_CLUSTER_STOPPED_H
#define LOGD_CLUSTER_STOPPED_H

#include <stdint.h>

struct logd;
struct stream;

/* Stop the listed replicas. Call it after recovery, before the first turn. */
void stopped_begin(struct logd *logd);

/* Stop the stream's replica if it has this incarnation or a lower one. place_end saves the list. */
void stopped_add(struct stream *stream, uint32_t incarnation);

/* This directory is an old copy: stop all its replicas, and give it a new disk ID. Returns 0, or an
 * error that has been logged; the replicas are stopped then, too, but only until the next start. */
int stopped_make_old(struct logd *logd);
/* Stop the replicas whose groups have a member on this node. Returns the same. */
int stopped_add_with(struct logd *logd, uint32_t node);

#endif
