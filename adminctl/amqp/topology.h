/* topology: reads AMQP's queues, exchanges, bindings and policies in the namespace of a connection.
 * It finds only what the user may see. Functions return 0, or an exit code after printing the
 * error. */
#ifndef ADMINCTL_AMQP_TOPOLOGY_H
#define ADMINCTL_AMQP_TOPOLOGY_H

#include "common/gateways/amqp_show.h"

#include "adminctl/base/ctl.h"

/* Gets each queue, each other stream that has bindings, and then each exchange. */
typedef void topology_visit_fn(void *ud, const struct amqp_shown *object, bool is_exchange);
/* Visits only the objects whose native names begin with `prefix`; NULL: all objects. With a
 * `source`, the server may leave out streams and bindings that are not that exchange's. */
int topology_walk(struct ctl *ctl, const char *prefix, const char *source, topology_visit_fn *visit,
                  void *ud);

/* Append the vhost's settings, with its policies (common/gateways/amqp_policy.h). */
int topology_settings(struct ctl *ctl, struct buf *out);

#endif
