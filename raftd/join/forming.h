/* forming: a node without data finds its cluster through the seeds: it joins the cluster of one of
 * them; or, if all are empty, one of them founds a new one; or it waits. */
#ifndef RAFTD_JOIN_FORMING_H
#define RAFTD_JOIN_FORMING_H

#include "common/run/loop.h"
#include "raftd/join/secret.h"

struct forming;

struct forming_options { /* borrowed */
    struct loop *loop;
    const struct secret *secret;
    const char *data_dir;
    const char *seeds;
    const char *advertise;
    const char *machine;
    uint16_t cluster_port;
    size_t expect;
    struct uuid cluster; /* cluster.id; nil: it is not set */
    const char *signs;   /* from enter_find_signs, and copied; "": the node may found a cluster */
    /* Called when this node begins to wait, or waits for another reason than before. */
    void (*on_wait)(void *ud, const char *reason);
    /* Called when this node has joined a cluster, or has to found one. `forming` is freed
     * already. */
    void (*on_done)(void *ud);
    void *ud;
};

/* Returns 0, or an error after logging the reason. */
int forming_open(const struct forming_options *options, struct forming **ret_forming);
void forming_close(struct forming **self); /* accepts NULL */

#endif
