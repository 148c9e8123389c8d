/* barrier: the read barrier of frontd's copy of the catalogue, like Raft's ReadIndex. The copy may
 * lag, so it cannot prove that something is absent. A request first takes a *mark*. The barrier
 * asks the catalogue's leader for its revision after that moment, and the mark has *passed* when
 * the copy has this revision. The copy then has every change that was made before the request
 * arrived.
 *
 * Silence never counts as an answer: the barrier asks again until the leader answers. One question
 * is open at a time, and all requests that arrive meanwhile share the next question.
 *
 * Code that handles frames uses the barrier through frontd/session/session.h. */
#ifndef FRONTD_CATALOG_BARRIER_H
#define FRONTD_CATALOG_BARRIER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct barrier;
struct frontd;
struct upstream;

/* The patience of requests that have to work without the catalogue's leader. An election, or the
 * switch to another node's raftd, takes less. */
enum { BARRIER_BRIEF_MS = 3000 };

/* Begin with list_init(&link), and end with list_remove(&link). */
struct barrier_waiter {
    struct list link;
    void (*wake)(struct barrier_waiter *self); /* it is time to check the mark again */
};

/* `*raftd` is always the raftd in use. */
struct barrier *barrier_new(struct frontd *frontd, struct upstream *const *raftd);
/* A session with a raftd has begun, or another raftd is used: repeat an open question there. */
void barrier_raftd_changed(struct barrier *self);
/* Call it whenever the catalogue has changed. */
void barrier_catalog_changed(struct barrier *self);

/* Return a mark for the present moment. It is never 0, and costs no question yet. */
uint64_t barrier_mark(const struct barrier *self);
/* Has the mark passed? If not, ask the leader, and wake the waiter later. */
bool barrier_has_passed(struct barrier *self, uint64_t mark, struct barrier_waiter *waiter);

/* One request's wait, with a time limit. It begins zeroed. */
struct barrier_wait {
    uint64_t mark;
    uint64_t since_ms;
    bool has_failed; /* the last check has returned BARRIER_FAILED */
};
enum barrier_state { BARRIER_WAITS, BARRIER_PASSED, BARRIER_FAILED };
/* Like barrier_has_passed, with a mark that the first call takes. The wait fails after
 * `patience_ms`, or at once if the leader has been silent for that long. So a long outage holds up
 * a connection once, and not for each of its requests. */
enum barrier_state barrier_check(struct barrier *self, struct barrier_wait *wait,
                                 uint64_t patience_ms, struct barrier_waiter *waiter);
/* Has the leader left the barrier's questions unanswered for this long? */
bool barrier_is_silent(const struct barrier *self, uint64_t ms);
/* Has some request's wait failed, whose mark has still not passed? */
bool barrier_is_in_doubt(const struct barrier *self);
/* Say why the leader does not answer, for the detail of an Error. */
const char *barrier_problem(const struct barrier *self);

/* Has a mark passed that is less than half a second old? A command waits longer than that for a
 * frontd that lacks its change (frontd/rgp/effect.h). So the copy has the changes of all commands
 * that have ended, but perhaps not the groups that consumers have just created. */
bool barrier_has_lease(const struct barrier *self);

uint64_t barrier_question_count(const struct barrier *self);

#endif
