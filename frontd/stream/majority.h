/* majority: is this node on the side of a split cluster that goes on? It is if it reaches most
 * machines, or else the catalogue's leader. A machine is reached if one of its logds is, so a
 * failed disk does not count. */
#ifndef FRONTD_STREAM_MAJORITY_H
#define FRONTD_STREAM_MAJORITY_H

#include <stdbool.h>

struct frontd;
struct majority;

struct majority *majority_new(struct frontd *frontd);
bool majority_is_lost(const struct majority *self);

#endif
