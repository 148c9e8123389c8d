/* logd: functions of the daemon as a whole, for all of its modules. main owns the struct logd;
 * every pointer below lives as long as it does. */
#ifndef LOGD_BASE_LOGD_H
#define LOGD_BASE_LOGD_H

#include "common/daemon/daemon.h"
#include "common/store/journal.h"

struct events;
struct logd;
struct members;
struct stream;

struct loop *logd_loop(struct logd *self);
struct members *logd_members(struct logd *self);
struct metrics *logd_metrics(struct logd *self);
struct events *logd_events(struct logd *self);           /* logd/base/events.h */
uint64_t logd_stalled_after_ms(const struct logd *self); /* the setting groups.stalled_after */

/* Ask the catalogue to delete an unused consumer group. The group is then deleted as usual, or
 * groups_expiry_refused is called; if neither happens, ask again. Returns false if the catalogue
 * cannot be asked now. */
bool logd_expire_group(struct logd *self, struct stream *stream, uint64_t group_id,
                       const char *name);

/* Was the catalogue read since the start? Before that, decide nothing that cannot be undone:
 * streams and groups may have changed while logd did not run. True if logd has no catalogue. */
bool logd_has_read_catalog(const struct logd *self);
/* May logd remove what the catalogue's limits allow? In a cluster, that needs a lease
 * (common/daemon/freshness.h): the limits may have been raised. True if logd has no catalogue. */
bool logd_catalog_is_leased(const struct logd *self);
/* Has logd every revision that raftd or a request has mentioned? Together with logd_lacks_change,
 * this covers all changes that were confirmed to a client, also while raftd is away. */
bool logd_catalog_is_complete(const struct logd *self);
/* Does logd know the latest state of the catalogue? Like logd_catalog_is_leased, but also false
 * while raftd is not connected, because its last changes may be missing. */
bool logd_catalog_is_current(const struct logd *self);
/* Does logd lack a change of the catalogue that may concern this stream? Then it does not serve the
 * stream. */
bool logd_lacks_change(const struct stream *stream);
/* Does logd lack any change, and does raftd send nothing? */
bool logd_catalog_is_stuck(const struct logd *self);
/* Is the stream, which the catalogue had at `revision`, certainly deleted for good? */
bool logd_catalog_lacks(const struct logd *self, uint64_t log_group, uint64_t revision);
/* May the catalogue lack this stream only because its newest changes were lost? */
bool logd_catalog_may_have_lost(const struct logd *self, uint64_t log_group);

/* May entries of this level be written? Below CLUSTER_LEVEL_SIX, logd only answers health checks
 * and waits for the catalogue to raise the level. True if logd has no catalogue. */
bool logd_has_level(const struct logd *self, uint32_t level);
/* Store the level in the journal, so that releases without it refuse the data directory. Returns
 * false if that fails, and logd ends. */
bool logd_raise_level(struct logd *self, uint32_t level);

/* If this turn has taken long, let logd_now read the clocks again. */
void logd_renew_now(struct logd *self);
/* Save the changed streams sooner than usual. */
void logd_save_soon(struct logd *self);
/* Save the steady clock sooner than usual (common/store/steady.h). */
void logd_save_clock_within(struct logd *self, uint64_t ms);

/* The stream has something to flush or deliver: groups_wake and groups_flush are called once at the
 * end of this turn. */
void logd_mark_dirty(struct logd *self, struct stream *stream);
/* Call groups_flush for this stream at `at_ms`, or earlier if an earlier time was asked for. */
void logd_flush_at(struct logd *self, struct stream *stream, uint64_t at_ms);

#endif
