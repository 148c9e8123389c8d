/* health: asks for the state of the cluster and prints it. Only raftd decides the state. */
#ifndef ADMINCTL_BASE_HEALTH_H
#define ADMINCTL_BASE_HEALTH_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

enum { HEALTH_EXIT_OK = 0, HEALTH_EXIT_DEGRADED = 3, HEALTH_EXIT_NO_QUORUM = 5 };

/* Ask once. Returns errors like ask. */
int health_ask_once(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer);
/* The same, but ask again for a moment while all reasons are normal after a start or a change: a
 * new stream elects its leader, or a daemon connects. */
int health_ask(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer);
/* Like health_ask, with the daemons and the disk of each node. */
int health_ask_daemons(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer);

/* People know the gateway by this word, scripts as "frontd-15": in a sentence, and in a list. */
void health_name_gateway(const struct ctl *ctl, struct buf *text);
const char *health_daemon_name(const struct ctl *ctl, Railgun__DaemonInfo *const *daemons,
                               size_t count, size_t index);

/* Is the cluster's data below the lowest level at which this version serves clients? A leader of
 * the catalogue that has this version raises the level by itself. */
bool health_is_old_level(const Railgun__ClusterOk *answer);
/* Print that the node in `dir` waits for that level, and the remedy. */
void health_tell_old_level(const char *dir, const Railgun__ClusterOk *answer);

/* Count the machines of the nodes. A node without a machine's name is its own machine. */
size_t health_count_machines(const Railgun__ClusterOk *answer);

int health_exit_code(const Railgun__ClusterOk *answer);
const char *health_word(const Railgun__ClusterOk *answer); /* "ok", "degraded" or "no quorum" */

/* Append the reason's text, with the names of its streams. */
void health_put_problem(const Railgun__HealthReason *reason, struct buf *out);
/* Like output_finish for an object that is still open, with the reasons at the end. `answer` may be
 * NULL. */
int health_finish(const struct ctl *ctl, struct output **out, const Railgun__ClusterOk *answer);

#endif
