/* presence: which daemons of one kind are live on this host. A daemon is live while its process
 * holds the lock of its name in the run directory (bus_lock), also if it hangs or has no session
 * with us. Checks the directory when it changes, or a few times a second if inotify is not
 * available. @thread loop */
#ifndef COMMON_BUS_PRESENCE_H
#define COMMON_BUS_PRESENCE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/run/loop.h"

enum { PRESENCE_INSTANCES_MAX = 64 };

/* The gateway is the frontd for NATS and Kafka clients: the last instance that other nodes can
 * reach. Users start it with `--instance gateway`. */
enum { PRESENCE_GATEWAY = 15 };
#define PRESENCE_GATEWAY_NAME "frontd-15"

struct presence;
/* An instance started or died. A restart between two checks is not reported: the daemon's new
 * session shows it. */
typedef void presence_fn(void *ud, unsigned instance, bool is_live);

/* `kind`: "frontd". The first check is in the loop's next turn. Returns NULL if the directory
 * cannot be opened. */
struct presence *presence_new(struct loop *loop, const char *run_dir, const char *kind,
                              presence_fn *on_change, void *ud);
/* Do not call it inside on_change. Accepts NULL. */
void presence_destroy(struct presence **self);

/* Was this instance live at the last check? */
bool presence_is_live(const struct presence *self, unsigned instance);
uint64_t presence_mask(const struct presence *self); /* one bit for each live instance */
/* Check now and call on_change, for decisions that need the current state. Does nothing inside
 * on_change. */
void presence_look(struct presence *self);

/* Is this frontd a gateway that runs, or that has ended without being stopped? It removes the files
 * with its addresses only when it stops in order. */
bool presence_is_gateway(const char *run_dir, const char *name);

/* "frontd-3" -> 3 for kind "frontd"; -1: another name. */
int presence_instance(const char *kind, const char *name);

#endif
