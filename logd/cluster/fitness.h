/* fitness: why a logd should not lead streams now. Each logd tells this to the logds with which it
 * shares streams, at once and then every second; their answers carry their wall clocks
 * (base/clocks.h). handover.h moves streams from a logd with a problem to one with a lesser one.
 * @thread loop */
#ifndef LOGD_CLUSTER_FITNESS_H
#define LOGD_CLUSTER_FITNESS_H

#include "logd/base/request.h"

struct fitness;
struct logd;

/* Bits of a set of problems, as in LogFitness. A higher value is worse. */
enum { FITNESS_OLD_CATALOG = 1, FITNESS_SLOW_DISK = 2, FITNESS_FULL_DISK = 4 };

struct fitness *fitness_new(struct logd *logd);

/* This logd has the problem, or no longer has it. fitness_turn finds the problems of the disk. */
void fitness_set(struct fitness *self, unsigned problem, bool has_it);
/* Call it at the end of each turn, after the journal was submitted. */
void fitness_turn(struct fitness *self);

/* The problems of this logd, and those of another node's logd. */
unsigned fitness_problems(const struct fitness *self);
unsigned fitness_problems_of(const struct fitness *self, uint32_t node);
/* Does this disk lag (pace.h)? That is less than a problem: streams leave without haste, and only
 * for nodes with nothing against them. */
bool fitness_lags(const struct fitness *self);
/* How long its syncs take then; 0: it does not lag, or has no work and so holds nobody up. */
uint64_t fitness_lag_ms(const struct fitness *self);
/* Has the disk lagged or had a problem lately? Then no stream returns to its node. Otherwise a disk
 * that is slow now and then would stop publishers each time. */
bool fitness_rests(const struct fitness *self);
bool fitness_rests_of(const struct fitness *self, uint32_t node);
/* Since when the other node has had a session and no problem, in loop time; 0: it has not. */
uint64_t fitness_well_since_ms(const struct fitness *self, uint32_t node);

void fitness_on_up(struct fitness *self, struct bus_link *link);
void fitness_on_down(struct fitness *self, const struct bus_link *link);
/* Handle BUS_LOG_FITNESS. */
void fitness_answer(const struct request *request);

#endif
