/* barrier: a leader that was cut off or has hung may not know that another one leads now. It would
 * answer "unchanged", "not found" or "this is the newest revision" from an old catalogue. So such
 * requests wait until a majority has confirmed the leader (read index), all in one round.
 * @thread loop */
#ifndef RAFTD_BASE_BARRIER_H
#define RAFTD_BASE_BARRIER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/run/owner.h"

struct barrier;
struct replica;

/* Gets the requests in their order. `is_confirmed` false: this node no longer leads, or ends. */
typedef void barrier_pass_fn(void *ud, struct bus_message *request, bool is_confirmed);

struct barrier *barrier_new(struct owner *owner, struct loop *loop, barrier_pass_fn *pass,
                            void *ud);

/* Pass on a request to the leader, at once if it need not wait. `replica` is the catalogue's. */
void barrier_enter(struct barrier *self, struct replica *replica, struct bus_message *request);
/* This round of replica_confirm has ended. */
void barrier_confirmed(struct barrier *self, uint64_t round);
/* Pass on all requests as not confirmed. Accepts NULL. */
void barrier_give_up(struct barrier *self);

#endif
