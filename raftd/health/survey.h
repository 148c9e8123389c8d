/* survey: collects the reports of all nodes, and keeps the verdict on the cluster's health.
 *
 * In a *round*, a raftd asks every node for its report and calls health_decide. The leader of the
 * catalogue begins a round every second, less often with many streams or nodes, and soon
 * after a session of any raftd has begun or ended. It sends the verdict to all nodes. A node that
 * gets none, because there is no leader, makes its own rounds. So does a node whose level is old: a
 * leader of release 0.5.0 does not know that this node waits.
 * @thread loop */
#ifndef RAFTD_HEALTH_SURVEY_H
#define RAFTD_HEALTH_SURVEY_H

#include "common/daemon/daemon.h"
#include "common/run/owner.h"
#include "raftd/health/reports.h"
#include "raftd/health/reporter.h"

enum { SURVEY_ROUND_MS_MAX = REPORTER_WAIT_MS + 500 };

struct raftd;
struct survey;

struct survey *survey_new(struct owner *owner, struct raftd *raftd, struct daemon_context *context);

/* `reports` is NULL if the daemon ends; then nothing may be sent. */
typedef void survey_fn(void *ud, const struct reports *reports);
/* Call `done` once, never inside this call, after a round of this node that begins from now on. */
void survey_ask(struct survey *self, survey_fn *done, void *ud);

/* The reports of this node's newest round; NULL: none. Valid until the loop's next turn. */
const struct reports *survey_reports(const struct survey *self);
/* The newest Verdict (report.proto); empty: there is none yet. */
struct span survey_verdict(const struct survey *self);

/* Should this node get new replicas? Its raftd must be connected. If the last round knows the node,
 * reports_can_take_replicas must hold, too. Only for the leader. */
bool survey_can_take_replicas(const struct survey *self, uint32_t node);

/* Something has changed that the verdict depends on. These four accept NULL. */
void survey_look(struct survey *self);
void survey_on_down(struct survey *self);
void survey_on_up(struct survey *self, struct bus_link *link);
/* Returns false if the message is not for the survey. */
bool survey_on_message(struct survey *self, struct bus_link *link,
                       const struct bus_message *message);

#endif
