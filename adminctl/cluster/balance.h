/* cluster plan and cluster set: how the cluster moves replicas by itself. */
#ifndef ADMINCTL_CLUSTER_BALANCE_H
#define ADMINCTL_CLUSTER_BALANCE_H

#include "adminctl/base/ctl.h"

int cluster_plan(struct ctl *ctl, int argc, char **argv);
int cluster_set(struct ctl *ctl, int argc, char **argv);

#endif
