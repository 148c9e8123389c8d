/* status: whether a stream, and this node's replica of it, may be used. Three things change
 * independently:
 *
 *   the stream   LIVE <-> CLOSED -> DELETING -> DELETED         steps may be skipped
 *   its data     PRESENT <-> LOST <-> DAMAGED                   LOST again when it is removed
 *   its place    STAYS <-> UNWANTED <-> GIVEN_UP -> MAY_GO      the catalogue may want it again
 *                each of these -> REMOVED
 *
 * Besides, a replica may be stopped (cluster/stopped.h), and a leader may have to leave. Only
 * DELETED is saved with the stream; the rest is found out again after a start. A new replica in the
 * place of a removed one begins again at the left (stream_reset). */
#ifndef LOGD_STREAM_STATUS_H
#define LOGD_STREAM_STATUS_H

#include <stdbool.h>

#include "common/base/sm.h"

struct stream;

/* A replica that moves away takes the middle steps if it has uploaded records (ship/leave.h). */
enum stream_leaving {
    STREAM_STAYS,
    STREAM_UNWANTED, /* it is still a member */
    STREAM_GIVEN_UP, /* but it may have the last copy of some records */
    STREAM_MAY_GO,
    STREAM_REMOVED, /* place_end removes its data */
};

struct stream_status { /* only for status.c */
    struct sm life;
    struct sm data;
    struct sm place;
    bool is_stopped;
    bool must_leave;
};

void stream_status_init(struct stream_status *self);
/* Do status, parts and offsets fit together? Not during recovery. For INVARIANT_SLOW. */
bool stream_invariant(const struct stream *self);

/* --- the stream --- */
/* Deleted in the catalogue, but it can be undeleted. Records, groups and their positions stay. */
bool stream_is_closed(const struct stream *self);
/* The deletion for good is applied: it has no records and no groups. */
bool stream_is_deleted(const struct stream *self);
/* Deleted for good, whether that is applied or not. */
bool stream_is_ending(const struct stream *self);
/* Closed or ending: clients get STREAM_DELETED. */
bool stream_is_gone(const struct stream *self);

void stream_mark_closed(struct stream *self, bool is_closed);
void stream_mark_ending(struct stream *self);
void stream_mark_deleted(struct stream *self);

/* --- this node's replica --- */
/* It is on another disk, or cannot be used. */
bool stream_is_lost(const struct stream *self);
/* It is lost because the journal is damaged. Its files must be kept. */
bool stream_is_damaged(const struct stream *self);
bool stream_is_stopped(const struct stream *self);
bool stream_is_removed(const struct stream *self);
enum stream_leaving stream_leaving(const struct stream *self);
/* It leads, but its group is to go on without it. */
bool stream_must_leave(const struct stream *self);

void stream_mark_lost(struct stream *self, bool is_lost);
void stream_mark_damaged(struct stream *self);
void stream_mark_stopped(struct stream *self, bool is_stopped);
void stream_mark_leaving(struct stream *self, enum stream_leaving step);
void stream_mark_must_leave(struct stream *self, bool must_leave);
/* The data of a removed replica are gone. */
void stream_mark_emptied(struct stream *self);

/* --- what may be done with it --- */
/* Has this disk a replica, though perhaps a damaged one? */
bool stream_has_data(const struct stream *self);
/* Does this node keep its records? Not after deletion or removal. */
bool stream_is_kept(const struct stream *self);
/* Kept, and not lost. A stopped replica is usable: a repair may continue with it. */
bool stream_is_usable(const struct stream *self);
/* Does it count as one of the stream's replicas? */
bool stream_takes_part(const struct stream *self);
/* May its records be copied into chunks? */
bool stream_may_seal(const struct stream *self);
/* May it write to the object store? A closed stream may, for a new master key. */
bool stream_may_upload(const struct stream *self);
/* May its objects be checked? A lost replica that leaves may have the last copy of records. */
bool stream_may_check(const struct stream *self);

#endif
