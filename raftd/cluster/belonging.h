/* belonging: finds out whether this node is in the cluster that its settings mean. cluster.id says
 * so at once. The seeds are asked again and again, because a second cluster may appear later. */
#ifndef RAFTD_CLUSTER_BELONGING_H
#define RAFTD_CLUSTER_BELONGING_H

#include "common/run/owner.h"
#include "raftd/join/secret.h"

struct belonging;
struct raftd;

struct belonging_options { /* borrowed */
    struct raftd *raftd;
    struct loop *loop;
    const struct secret *secret;
    const char *seeds; /* cluster.seeds, which was checked */
    uint16_t cluster_port;
    struct uuid cluster; /* cluster.id; nil: it is not set */
};

struct belonging *belonging_new(struct owner *owner, const struct belonging_options *options);

/* Says for people which other cluster there is; "": there is none. */
const char *belonging_problem(const struct belonging *self);
/* Is this node the one that is in the wrong cluster? Then clients must not be sent here. */
bool belonging_is_stray(const struct belonging *self);

#endif
