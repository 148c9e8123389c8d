/* group_state: the replicated state of a consumer group: what is acknowledged, how often the other
 * messages were delivered, and until when they are delayed. It changes only when committed log
 * entries are applied, is the same on every replica and after every start, and does not know
 * the time. Stored in Berkeley DB as GroupState of common/wire/log.proto.
 *
 * An offset is acknowledged (up to the floor, or in `acked`) or pending. Pending offsets up to
 * `delivered` were delivered at least once, and wait if they are in `delayed`. A new counter means
 * that the message was delivered, so its delay ends, unless the same entry sets a new delay. */
#ifndef LOGD_GROUP_STATE_H
#define LOGD_GROUP_STATE_H

#include "common/base/key_filter.h"
#include "common/base/ranges.h"
#include "common/wire/offset_set.h"
#include "logd/group/behind.h"
#include "logd/group/dead.h"
#include "logd/group/epoch.h"
#include "logd/group/holders.h"
#include "logd/group/limits.h"
#include "logd/group/tally.h"

/* Valid offsets are 1 to this; anything else is a damaged entry. Requests may name offsets only up
 * to INT64_MAX, but earlier releases let a stream begin there, and grow. */
#define GROUP_OFFSET_MAX (UINT64_C(3) << 62)

/* How often a message was delivered, and how often it failed. Messages up to `delivered` without
 * counters were delivered once; in a group that scans, never. */
struct group_tries {
    uint32_t attempt;
    uint32_t failed;
};

struct group_state {
    uint64_t id;
    char *name;
    struct buf spec; /* encoded GroupSpec */
    struct group_limits limits;
    struct key_filter *filter; /* NULL: none */
    uint64_t floor;            /* all offsets up to this one are acknowledged */
    struct ranges *acked;      /* acknowledged ranges above the floor, never adjacent to it */
    struct ranges *attempts;   /* pending ranges; value: group_tries_pack */
    /* everything up to here was delivered; >= floor and >= every offset in the maps */
    uint64_t delivered;
    struct ranges *delayed;     /* pending ranges; value: due time, by the clock of delays */
    uint32_t paused;            /* a GroupPause */
    struct group_epoch epoch;   /* only changes in exclusive groups */
    uint64_t gap_records;       /* records removed from the stream before they were settled */
    struct group_dead dead;     /* dying and dead messages count as acknowledged */
    struct group_behind behind; /* so do messages that were passed over */
    struct range bypassed;      /* see consumers/bypassed.h; zeroed: none */
    struct buf note;            /* encoded GroupNote; empty: none */
    uint64_t key_seed;          /* these three as in GroupState */
    uint64_t copied_sum;
    struct buf incoming;
    struct group_holders holders;
    struct group_tally tally;
};

void group_state_init(struct group_state *self, uint64_t id);
void group_state_release(struct group_state *self);

/* Set name and configuration (copied). If it returns ERR_BAD_FORMAT, nothing is changed. */
int group_state_configure(struct group_state *self, struct span name, struct span spec);

/* Acknowledge [first, last], parts of which may be acknowledged already. */
void group_state_ack(struct group_state *self, uint64_t first, uint64_t last);
/* Make [first, last] pending again. */
void group_state_uncover(struct group_state *self, uint64_t first, uint64_t last);
/* Set the counters of the pending part of [first, last]. */
void group_state_try(struct group_state *self, uint64_t first, uint64_t last,
                     struct group_tries tries);
/* Delay the pending part of [first, last] until `due_ms`; 0: end its delay. */
void group_state_delay(struct group_state *self, uint64_t first, uint64_t last, uint64_t due_ms);
/* The first deliveries of the pending part of [first, last] had the numbers from `sequence` on. */
void group_state_number(struct group_state *self, uint64_t first, uint64_t last, uint64_t sequence);
/* Continue after `floor`: everything up to it counts as acknowledged, and everything above it as
 * never delivered. */
void group_state_seek(struct group_state *self, uint64_t floor);
/* Set `bypassed` from an encoded OffsetRange, as far as that is not above `delivered`. */
void group_state_bypass(struct group_state *self, struct span range);
/* The records below `first_offset` are gone. Returns how many were not settled (also added to
 * gap_records). Replayed dead letters stay pending, because their copies still exist. */
uint64_t group_state_trim(struct group_state *self, uint64_t first_offset);

/* All messages up to this offset are done. It is lower than `floor` while keys are behind. */
uint64_t group_state_floor(const struct group_state *self);

/* Append the encoded GroupState. */
void group_state_encode(const struct group_state *self, struct buf *out);
/* Initialise from an encoded GroupState: 0, or ERR_BAD_FORMAT with nothing to release. */
int group_state_decode(struct group_state *self, struct span bytes);

/* group_state_check_acks checks one OfGroup of EntryAcks and returns 0 or ERR_BAD_FORMAT.
 * group_state_apply_acks applies it: the seek first, then the fields in order of number. */
int group_state_check_acks(struct span of_group, uint64_t *ret_group_id);
void group_state_apply_acks(struct group_state *self, struct span of_group);

static inline uint64_t group_tries_pack(struct group_tries tries)
{
    return (uint64_t) tries.attempt << 32 | tries.failed;
}

static inline struct group_tries group_tries_unpack(uint64_t value)
{
    return (struct group_tries){(uint32_t) (value >> 32), (uint32_t) value};
}

/* Returns the part of a group's bypassed range that is not above `floor`. */
static inline struct range group_bypassed_upto(struct range range, uint64_t floor)
{
    range.last = range.last < floor ? range.last : floor;
    return range.first != 0 && range.first <= range.last ? range : (struct range){0};
}
/* Append that range as field `number`, unless it is zeroed. */
void group_bypassed_append(struct buf *out, uint32_t number, struct range range);

/* Append an Attempt or a Delayed as field `number`. */
void group_attempt_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          struct group_tries tries);
void group_delayed_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          uint64_t due_ms);

/* Consistency check: nothing is acknowledged twice, and acknowledged messages have neither counters
 * nor delays. */
bool group_state_invariant(const struct group_state *self);

#endif
