/* freshness: is this daemon's copy of the catalogue new enough to act on? For logd and frontd.
 *
 * The copy is *outdated* while the daemon knows of a revision that it lacks. It learns of one
 *
 * - when it is asked to confirm a change, or when a logd announces its revision. It then has
 *   FRESHNESS_GRACE_MS to get the revision from its raftd;
 * - from the first message of a session. That change may have been answered long ago, so there is
 *   no grace.
 *
 * These messages also say which streams have changed lately, and whether users have. So an outdated
 * daemon stops only what depends on the changes that it lacks.
 *
 * Not to hear of a change proves nothing, but streams have to work while the catalogue has no
 * majority. So only what cannot be undone needs a *lease*: a recent answer of the catalogue's leader
 * that there is no newer revision. A lone node needs none, and announces nothing.
 *
 * All messages are a LogSeen (log.proto). @thread loop */
#ifndef COMMON_DAEMON_FRESHNESS_H
#define COMMON_DAEMON_FRESHNESS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/bus/bus.h"

enum { FRESHNESS_GRACE_MS = 1000 };

struct freshness;

struct freshness_options {
    struct loop *loop;
    struct bus *bus;
    bool is_logd;      /* it keeps a lease, and announces its revisions */
    uint64_t revision; /* the daemon has stored the effects of this revision before it started */
    /* The answer of freshness_is_* or freshness_lacks_* may have changed. Not called when a lease
     * ends. */
    void (*on_change)(void *ud);
    void *ud;
};

struct freshness *freshness_new(const struct freshness_options *options);
/* Call it after the bus was closed. Accepts NULL. */
void freshness_destroy(struct freshness **self);

/* The session with this node's raftd; NULL: it has ended. */
void freshness_set_raftd(struct freshness *self, struct bus_link *link);
/* The daemon has applied these CatalogChanges. */
void freshness_apply(struct freshness *self, struct span changes);

/* A session has begun. Call it before anything else is sent there. */
void freshness_greet(struct freshness *self, struct bus_link *link);
/* Handle BUS_REVISION. */
void freshness_hear(struct freshness *self, struct span seen);

/* Append the fields of a LogSeen that asks another daemon to confirm `revision`. */
void freshness_put_question(const struct freshness *self, uint64_t revision, struct buf *out);
/* Call `done` once, perhaps within this call: when the daemon has the revision of this LogSeen, or
 * is outdated because it has not. */
typedef void freshness_done_fn(void *ud, bool has_revision);
void freshness_wait(struct freshness *self, struct span seen, freshness_done_fn *done, void *ud);
/* Wait in the same way, then answer this BUS_LOG_SEEN. */
void freshness_answer(struct freshness *self, const struct bus_message *message);

/* Is it outdated, and is this stream not known to be the same in the newer revision? */
bool freshness_lacks_stream(const struct freshness *self, uint64_t log_group);
/* Is it outdated, and has not got any revision for FRESHNESS_GRACE_MS? */
bool freshness_is_stuck(const struct freshness *self);
/* Is it outdated, and are the users or quotas not known to be the same in the newer revision? */
bool freshness_lacks_users(const struct freshness *self);
/* May logd do what cannot be undone? */
bool freshness_is_leased(const struct freshness *self);

#endif
