/* partners: to which other logds this one stays connected. In a small cluster: to all. In a large
 * one: to those of the near nodes (cluster_is_near), which are its witnesses and tell it of changes
 * of the catalogue; to those with which it shares a stream; and to others until they have been idle
 * for cluster_idle_ms. @thread loop */
#ifndef LOGD_CLUSTER_PARTNERS_H
#define LOGD_CLUSTER_PARTNERS_H

#include "logd/base/core.h"

struct partners;

struct partners *partners_new(struct logd *logd);

/* Call it for each CatalogChanges, after logd has taken the mode from them. */
void partners_learn(struct partners *self, struct span changes);
/* Connect to this node, because there is something to send. */
struct bus_peer *partners_use(struct partners *self, uint32_t node);
/* Was partners_use called for it lately? */
bool partners_is_used(const struct partners *self, uint32_t node);
/* Should there be a session with this node? */
bool partners_needs(const struct partners *self, uint32_t node);

#endif
