/* line: the open requests for one destination, such as a stream's leader or the catalogue. A line
 * sends its requests in order, and repeats each request after a temporary fault until its deadline.
 * No caller needs a loop of its own. docs/internals/requests.md explains the whole mechanism.
 *
 * A request's `done` gets one of these outcomes:
 * - BUS_OK with a result or a final refusal. If the daemon refused until the deadline, the status
 *   is NO_QUORUM or OVERLOADED; it is TIMEOUT if an earlier attempt of a change may have acted.
 * - BUS_FAILED: no attempt has acted.
 * - BUS_UNKNOWN: an attempt got no answer. */
#ifndef FRONTD_BASE_LINE_H
#define FRONTD_BASE_LINE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/bus/bus.h"

#include "frontd/base/frontd.h"
#include "frontd/base/upstream.h"

/* A request with `skips_absent` waits at most this long for a daemon that was lost. */
enum { LINE_RETURN_MS = 1000 };

struct line {
    struct upstream *target; /* NULL: it is not known */
    uint64_t term;           /* of the newest known leader; 0: the target is not elected */
    /* Only for line.c: */
    struct list requests; /* in the order of sending */
    struct list numbered; /* those that have a number, in the order of their numbers */
    struct list of_busy;  /* linked while some requests are not at the daemon */
    uint64_t origin;      /* 0: that of the frontd */
    bool is_closed;
    struct hash64 *blockers; /* by client: the change for which its later requests wait; or NULL */
};

struct lines_events {
    /* Is it certain that the request's client still waits for the answer? */
    bool (*is_awaited)(const struct request *request);
    void (*on_end)(void *frontd, struct request *request); /* the request has its outcome */
    void (*on_room)(void *frontd);                         /* see lines_have_room */
};

/* What all lines of a frontd share. */
struct lines *lines_new(struct frontd *frontd, struct lines_events events);
/* Free the closed lines. Call it when the bus and all sessions are closed. */
void lines_stop(struct lines *self);
/* The catalogue has changed. `has_stamps`: it has level 7, so all daemons recognise repeats. */
void lines_follow_catalog(struct lines *self, uint64_t revision, bool has_stamps);
/* A session with a daemon has ended: queue its requests for the next session, in their order. */
void lines_on_down(struct lines *self);
/* May clients send more requests? If not, on_room is called later. */
bool lines_have_room(struct lines *self);
/* The requests that wait for a leader, or for their next attempt. */
uint64_t lines_waiting_count(const struct lines *self);

void line_init(struct line *self, struct upstream *target);
/* End the open requests with BUS_FAILED or BUS_UNKNOWN. */
void line_release(struct line *self);
bool line_is_idle(const struct line *self);

/* A line with stamps of its own, so that it may lead to the same log as another line. */
struct line *line_new(struct upstream *target);
/* Repeat nothing more, and free the line when its last request has ended. Accepts NULL. */
void line_close(struct lines *lines, struct line **self);

/* Send to this daemon from now on; NULL: let the requests wait. The new target also gets the
 * requests that the former one has not answered. */
void line_aim(struct line *self, struct upstream *target, uint64_t term);

/* For a request's `done`: may an attempt have acted whose answer was lost? */
static inline bool line_has_lost_answer(const struct request *request)
{
    return request->repeat.may_have_acted;
}

/* Takes the request, and calls its `done` once, after this call has returned. A request without
 * `deadline_ms` gets the request timeout. `wait_ms` is added to the deadline. A publish needs
 * `has_own_number` if its meta has a producer and a number. */
void line_ask(struct line *self, struct request *request, const struct bus_outgoing *out,
              uint64_t wait_ms);

#endif
