/* repair: gets damaged records again from other replicas, and stores them in chunks. Until all of them
 * have answered, a damaged record is not lost: its readers and groups wait. */
#ifndef LOGD_CLUSTER_REPAIR_H
#define LOGD_CLUSTER_REPAIR_H

struct logd;
struct repairer;

struct repairer *repairer_new(struct logd *logd);

/* A damaged record was found that other replicas may have. */
void repairer_look(struct repairer *self);

#endif
