/* namespaces: a coordinator for each namespace that has members, so that no namespace can use up
 * the memory of another. */
#ifndef FRONTD_KAFKA_GROUPS_NAMESPACES_H
#define FRONTD_KAFKA_GROUPS_NAMESPACES_H

#include "frontd/kafka/core/call.h"

struct group_namespaces *group_namespaces_new(struct frontd *frontd);
void group_namespaces_free(struct group_namespaces *self);

/* Those of the client's namespace. Valid during this turn. */
struct coordinator *groups_coordinator(const struct kafka_call *call);
struct handover *groups_handover(const struct kafka_call *call);
struct pauses *groups_pauses(const struct kafka_call *call);
struct share_members *groups_share_members(const struct kafka_call *call);

#endif
