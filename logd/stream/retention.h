/* retention: removes records by age, number, size or acknowledgement. It only decides and proposes
 * (trim.h); applying the entry removes them.
 *
 * A stream with limits is checked when something was added or acknowledged, at most once in
 * options.retention_ms, and when its oldest record expires. Nothing is done per message. The
 * limits:
 *
 *   max_records  exact: the newest records stay
 *   max_bytes    the newest records that fit stay (size.h), and the newest one in any case
 *   max_age_ms   by stored times, exact to the batch. Removal may be late by 1 % of max_age_ms, or
 *                by 1 s if that is longer, but never by more than 60 s. See also segments.h
 *   ACKED        removes what every durable group has settled, and nothing else unless the stream
 *                forces its other limits. It stops at a record that no group's filter matches, or
 *                that the groups have only bypassed (consumers/bypassed.h)
 *   INTEREST     the same, but it removes what no filter matches, and waits for in-memory groups.
 *                For a group that expires and has no deadline, it waits a few seconds longer
 *
 * Nothing is removed before the catalogue was read once since the start: limits may have been
 * raised while logd did not run. In a cluster they may be raised at any time, so logd needs a lease
 * on its catalogue. Settled records need none, because a queue must go on without raftd: see
 * logd_catalog_is_complete.
 *
 * Ages are counted by a clock that nobody sets (records/timeline.h). As a further protection from
 * wrong clocks, the age rule has a limit per minute. The limit is the largest of these numbers:
 *
 *   - a tenth of the records that the stream had when the removal began
 *   - 16 records
 *   - if max_age_ms is below 20 minutes: twice the records that normally expire in a minute */
#ifndef LOGD_STREAM_RETENTION_H
#define LOGD_STREAM_RETENTION_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct retention;
struct stream;

struct retention_limits { /* limits; 0 means no limit */
    uint64_t max_age_ms;
    uint64_t max_bytes;
    uint64_t max_records;
    bool acked;
    bool force;
    bool interest; /* with `acked` */
};

struct retention *retention_new(struct logd *logd);

/* Set the stream's limits. */
void retention_configure(struct retention *self, struct stream *stream,
                         const struct retention_limits *limits);
/* The stream is destroyed. */
void retention_forget(struct retention *self, struct stream *stream);
/* Something was added or acknowledged. Only for a stream with limits (stream->retained). */
void retention_touch(struct stream *stream);

bool retention_is_interest(const struct stream *stream);
/* Is it ACKED, which keeps the records that no filter matches? */
bool retention_is_queue(const struct stream *stream);

/* This replica leads from now on: forget what was proposed before, and check. */
void retention_lead(struct stream *stream);

/* More of the catalogue is known: do the checks that waited for it. */
void retention_resume(struct retention *self);

/* The offset of the record at which removal has stopped because no group has got it; 0: none. */
uint64_t retention_unmatched(const struct stream *stream);

/* Check now. */
void retention_look(struct stream *stream);

/* --- the decision of a check, for tests --- */

struct retention_facts {
    uint64_t first_offset;
    uint64_t next_offset;
    uint64_t removed;      /* offsets among the newest max_records records that do not count */
    bool has_groups;       /* there are durable groups, and each has a position */
    uint64_t settled_upto; /* all groups have settled the records up to this offset */
    uint64_t bytes;        /* bytes in the stream */
    uint64_t bytes_cut;    /* max_bytes has no room for records below this offset */
    /* the first offset that is young enough, or a lower one if the limit of this minute is
     * reached */
    uint64_t age_cut;
};
/* The first offset to keep; never below facts->first_offset. */
uint64_t retention_decide(const struct retention_limits *limits,
                          const struct retention_facts *facts);

#endif
