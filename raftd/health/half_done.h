/* half_done: finds commands that are left half done. adminctl takes their steps, and may have given
 * up or lost its terminal. Only a person can decide whether to go on. */
#ifndef RAFTD_HEALTH_HALF_DONE_H
#define RAFTD_HEALTH_HALF_DONE_H

#include "raftd/health/decision.h"

/* The mirror has reported that the source of this copy is frozen. */
void half_done_check_frozen_source(struct decision *self, const struct catalog_stream *mirror,
                                   const struct catalog_stream *copy);
void half_done_check_hold(struct decision *self);
/* These three are for each stream that is not deleted. */
void half_done_check_awaits(struct decision *self, const struct catalog_stream *stream);
void half_done_check_freeze(struct decision *self, const struct catalog_stream *stream);
void half_done_check_promotion(struct decision *self, const struct catalog_stream *stream);
void half_done_check_restores(struct decision *self);

#endif
