/* body: struct groups, and functions shared by the files of this folder and of logd/txn. */
#ifndef LOGD_CONSUMERS_BODY_H
#define LOGD_CONSUMERS_BODY_H

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "logd/base/logd.h"
#include "logd/base/retry.h"
#include "logd/consumers/agenda.h"
#include "logd/consumers/finished.h"
#include "logd/consumers/first_match.h"
#include "logd/group/ack_result.h"
#include "logd/consumers/memory_groups.h"
#include "logd/base/events.h"
#include "logd/group/group.h"
#include "logd/consumers/groups.h"
#include "logd/consumers/inactive.h"
#include "logd/consumers/member.h"
#include "logd/consumers/news.h"
#include "logd/consumers/stall.h"
#include "logd/consumers/start.h"
#include "logd/stream/stream.h"

enum {
    GROUPS_MAX = 10000,          /* groups of one stream */
    GROUPS_MEMBERS_MAX = 10000,  /* consumers of one stream */
    GROUPS_ATTACHES_MAX = 10000, /* requests that wait for their log entry */
    GROUPS_SYNCS_MAX = 16384,    /* sync acknowledgements that wait for their log entry */
    GROUPS_FLUSH_MS = 10,
    GROUPS_FLUSH_LATE_MS = 40,   /* longest delay if only delivery counters have changed */
    GROUPS_FLUSH_FULL_MS = 1000, /* time until the next try when the disk is full */
    GROUPS_FLUSH_RANGES = 65536, /* with this many changed ranges the entry is proposed at once */
    GROUPS_ENTRY_BYTES = 256 * 1024, /* approximate size of an ACKS entry */
    GROUPS_WAKE_PAGES = 64,          /* pages delivered per call */
    GROUPS_STILL_MS = 5000,   /* after this long without deliveries a consumer is attached again */
    GROUPS_RETURN_MS = 15000, /* time for consumers to come back when their server restarts */
};

struct move;

/* How far a group's dying messages were moved into the dead-letter stream (dead_move.h). */
struct dead_progress {
    struct list node;        /* member of groups.dying while messages wait to be moved */
    const struct move *move; /* the batch in flight; NULL: none */
    /* lowest copied message whose log entry is not applied yet; 0: none */
    uint64_t noted;
    /* log group of the dead-letter stream, when it was last looked up */
    uint64_t dlq_log_group;
    struct retry retry;
    bool lacks_room; /* messages wait, and the last try has met a full disk */
    int error;       /* of the last try */
};

/* See ahead.c. All zero: nothing is counted. */
struct ahead {
    uint64_t first;
    struct match_count {
        uint64_t at; /* the next record to look at */
        uint64_t matches;
        uint64_t bytes; /* of all records that were looked at */
    } count;
    uint64_t kept;     /* records from `first` to count.at, at the last look */
    uint64_t too_many; /* so many records were too large to count; 0: none were */
    bool is_high;      /* counted records were removed */
};

/* A group in its stream. */
struct hosted {
    struct group *group;
    struct groups *groups;
    struct list active;     /* member of groups.active while the group has members */
    struct list changed;    /* member of groups.changed while there is something to propose */
    struct list unsaved;    /* member of groups.unsaved */
    uint64_t spec_revision; /* revision of the newest configuration seen */
    unsigned configs;       /* configurations proposed and not applied */
    unsigned away_count;    /* members that are away */
    unsigned awaited_count; /* those for which all deliveries wait */
    struct hosted_runs {    /* sets of runs of Kafka's fetches: see fetches.c */
        uint64_t followed;  /* one of them is the committer's */
        uint64_t idle;      /* without a fetch since the last commit */
    } runs;
    uint64_t check_errors;
    uint64_t acked_total;  /* see ConsumeOk */
    uint64_t delivered_us; /* these two: see GroupCounts */
    uint64_t acked_us;
    uint64_t acked_here;    /* messages that were acknowledged at this logd since its start */
    uint32_t kafka_members; /* as a gateway has last told this logd */
    struct stall_watch watch;
    bool is_in_memory;       /* exists only in memory: never proposed or saved */
    struct list resting;     /* member of groups.memory_groups while the group has no members */
    uint64_t rests_until_ms; /* when the group ends if it gets no member */
    uint64_t floor_told;     /* the floor last told to the frontds of its members */
    uint64_t reattached;     /* consumers that were attached again */
    uint64_t oldest_ts_us;   /* the time of the record `oldest_of`, kept to save reading it */
    uint64_t oldest_of;
    uint64_t lost_tombstone; /* an offset that the next member is told of; 0: none */
    struct agenda_item item;
    struct ahead ahead;
    struct range left_out; /* the filter matches none of these records; zeroed: none are known */
    struct dead_progress progress;
    struct group_news news;
    struct hosted_freeze {       /* what this leader knows of work that a freeze must wait for */
        uint64_t kept_ms;        /* when held messages have last become delayed ones; 0: never */
        uint64_t alone_ms;       /* the last commit, if it had `reads_alone`; else 0 */
        uint64_t progress_ms;    /* when its consumers have last finished something */
        uint64_t finished, held; /* messages, in the last turn */
    } freeze;
    /* since when the group gets no messages although it could; 0: it gets messages */
    uint64_t still_since_ms;
    uint64_t choose_at_ms; /* no member becomes active before this time (exclusive.c); 0: at once */
    uint64_t
        unsure_from; /* recovery has missed an entry: seek back to this offset; 0: it has not */
    struct group_changes changes; /* used while an entry is built */
};

/* A request that waits for the GROUP entry that creates or changes its group: a consumer that
 * joins, or an operator's request for a group without a position. Nobody waits for one that has
 * neither `link` nor `control`. */
struct attach {
    struct list node;
    struct bus_link *link;
    uint64_t ticket;
    uint16_t type;
    uint64_t index;             /* index of the entry */
    struct log_attach_view ask; /* only its numbers: its spans point into the past message */
    struct buf spec;            /* the configuration in the entry */
    char *name;
    char *address;
    char *connection;
    bool created;
    bool start_given;
    struct buf comeback_bytes;
    struct comeback_view comeback; /* points into these bytes */
    struct buf control;            /* the LogGroupControl, if an operator sent the request */
};

/* A sync acknowledgement that waits for its ACKS entry. */
struct sync_ack {
    struct list node;
    uint64_t ticket;
    uint16_t type;
    uint64_t index; /* 0: not proposed yet */
    struct buf reply;
    struct buf change; /* a StampedChange that is not proposed yet; else empty */
    struct slice page; /* only for a Read */
    uint64_t token;    /* not 0: no request waits, but the member with this token (away.h) */
};

struct groups_counters { /* pointers into the metrics */
    uint64_t *delivered, *redelivered, *acked, *nacked, *skipped, *check_errors, *bad_acks;
    uint64_t *discarded;
    uint64_t *deadlines, *delay_full, *gap_records, *reattached;
    uint64_t *dead, *dead_errors, *breakers;
    uint64_t *scanned, *filtered, *passed_over;
    uint64_t *txns, *txns_refused, *outputs, *outputs_dropped, *output_errors;
    struct histogram *ages; /* histogram of the age of delivered records */
};
/* All streams share them. Zeroed at first. */
struct groups_counters *members_counters(struct members *self);

/* What groups call in logd/txn, which stands above them. */
struct txn_listeners {
    /* Returns the loop time of the next call; UINT64_MAX: after the next event. */
    uint64_t (*turn)(struct groups *groups, uint64_t now_ms);
    void (*joined)(struct groups *groups, struct hosted *hosted);
    void (*part_settled)(struct groups *groups, uint64_t index, bool is_stored);
    /* Does an append of this group wait for its target's verdict? */
    bool (*has_undecided)(struct groups *groups, uint64_t group_id);
    bool (*are_settled)(const struct groups *groups); /* is none about to be answered? */
    void (*link_down)(struct groups *groups, const struct bus_link *link);
    /* This replica leads no more, or the stream ends: answer everything. */
    void (*end)(struct groups *groups);
    void (*follow)(struct stream *stream);
};

/* The state of logd/txn. In the leader's memory only. */
struct txns {
    const struct txn_listeners *listeners;
    struct list waiting;      /* for room in the log, oldest first */
    struct list open;         /* proposed and not answered; oldest first */
    struct hash64 *by_index;  /* the open ones; NULL: there was none yet */
    struct hash64 *undecided; /* see txn/appends.c; NULL: not read from the outbox yet */
    uint64_t log_at_ms;       /* when to log the answers of targets; 0: there are none */
    bool holds_groups;        /* some get no messages, because their outputs wait */
};

struct groups {
    struct stream *stream;
    struct hash64 *hosted; /* table of struct hosted by group ID */
    struct list active;
    struct list changed;
    struct list unsaved;
    struct list attaches;
    struct list syncs;      /* sync acks; those that are not proposed yet are at the end */
    struct list cancels;    /* list of struct member: cancelled, but not told yet */
    struct list draining;   /* list of struct member: each leaves when it holds nothing */
    struct list leased;     /* list of struct member: those with a lease */
    struct list dying;      /* list of struct hosted: groups with dying messages */
    struct list configures; /* see configure.c */
    struct memory_groups memory_groups;
    struct agenda agenda;
    struct aways aways;
    struct finished finished;
    struct inactive inactive;
    struct txns txns;
    struct news news;
    struct match_searches *searches; /* see first_match.c; NULL: none is open */
    struct queue *queue;             /* NULL: it has none with a position */
    struct hash64 *unused;           /* see unused.c; NULL: none */
    struct hash64 *uncommitted;      /* by ID: struct uncommitted; NULL: there was none yet */
    struct hash64 *leases; /* members with a lease, by its number; NULL: there was none yet */
    uint32_t attach_count;
    uint32_t sync_count;
    size_t ending_count;          /* members with an end_ticket */
    size_t member_count;          /* members with a link */
    size_t saved_bytes;           /* size of the last groups_save */
    struct ranges *dropped;       /* ids of recently deleted groups; NULL: none */
    uint64_t dropped_period;      /* when old ones were last forgotten: see note_dropped */
    struct ranges *drops_wanted;  /* ids of groups whose deletion has to be proposed; NULL: none */
    struct ranges *drops_unsaved; /* ids of groups deleted since groups_save; NULL: none */
    uint64_t member_last;         /* the last number given to a member */
    uint64_t settles_since_ms;    /* when is_settling was set */
    uint64_t leads_since_ms;      /* when this replica took over; 0: it did not */
    uint64_t acks_proposed; /* index of the last ACKS entry proposed since the process started */
    uint64_t acks_applied;  /* index of the last ACKS entry that was applied */
    uint64_t flush_at_ms;   /* 0: nothing waits */
    uint64_t starts_at_ms;  /* when to look for groups that need their position (unused.c) */
    uint64_t leases_at_ms;  /* when to look at the leases */
    /* the first offset that readers have needed in this period and the one before; 0: none */
    uint64_t readers_first[2];
    uint64_t readers_period_ms; /* when this period ends */
    uint64_t bypassed_last;     /* no group's bypassed range (bypassed.h) ends above this offset */
    uint64_t recount_at_ms;     /* see ahead.c */
    struct groups_given_up {
        uint64_t due_ms; /* of the next look at the groups */
        uint64_t rests_until_ms;
        uint64_t removed;  /* how many records were removed at the last look */
        bool has_deserted; /* a group had unacknowledged messages then, but no members */
    } given_up;
    struct groups_freeze {
        uint64_t since_ms;     /* since when this leader closes the groups; 0: it does not */
        uint64_t frozen_ms;    /* since when it takes no records; 0: it does */
        bool are_acks_applied; /* the last consumer has left, and all that it did is applied */
    } freeze;
    bool were_closed; /* in its last turn, the stream was frozen or a copy */
    bool flush_now;
    bool is_settling; /* deliver nothing: another replica is to lead */
    bool deliver_more;
    bool is_closing; /* the groups are being destroyed: nothing is recorded any more */
    struct log_limit read_errors;
    const struct groups_counters *count;
    struct ack_results results; /* `results`, `meta` and `part` are only used within one call */
    struct buf meta;
    struct buf part;
};

/* In another history of the stream, the same offsets may be other records. */
uint64_t groups_history(const struct groups *self);
/* The time of the loop. */
uint64_t groups_now_ms(const struct groups *self);
/* groups_answer answers a request with the fields in `meta` (NULL: none). groups_refuse answers
 * with an error; `detail` may be NULL. OUT_OF_RANGE gets the valid offsets; AGAIN is sent as
 * OVERLOADED. */
void groups_answer(struct groups *self, uint64_t ticket, uint16_t type, const struct buf *meta);
void groups_refuse(struct groups *self, uint64_t ticket, int error, const char *detail);
/* Update the time in the group, and let the next groups_wake visit it. */
void groups_tick(struct groups *self, struct hosted *hosted);
struct hosted *groups_find(const struct groups *self, uint64_t group_id);
/* Call after every change to a group: schedules proposals and deliveries, and checks
 * consistency. */
void groups_touched(struct groups *self, struct hosted *hosted);

/* Add a group and take over its state; or remove a group, which must have no members. */
struct hosted *groups_host(struct groups *self, struct group_state *state);
void groups_unhost(struct groups *self, struct hosted *hosted);
/* Remove all members, and refuse all waiting requests to join. Both get `error`. */
void groups_detach_all(struct groups *self, int error);
/* Remove the members of one group. Unless the error is 0, call members_tell_cancelled next. */
void groups_dismiss(struct hosted *hosted, int cancel_error);
/* Does the group with this GroupSpec follow a mirror's source now? */
bool groups_is_copied(const struct groups *self, struct span spec);
/* Why a group takes no consumers and no changes; NULL: it does. `hosted` may be NULL, and `spec`
 * may be empty or newer than its own. */
const char *groups_why_closed(const struct groups *self, const struct hosted *hosted,
                              struct span spec);
/* In freeze.c: is the stream's step of freezing incomplete? Then `reason` says what it awaits. */
bool groups_freeze_waits(const struct groups *self, struct buf *reason);
/* Does a closed group still take consumers, which only acknowledge? Does it take commits? `hosted`
 * may be NULL. */
bool groups_freeze_takes_acks(const struct groups *self, const struct hosted *hosted);
bool groups_freeze_takes_commits(const struct groups *self, const struct hosted *hosted);
/* Propose the group's changes soon. */
void groups_propose_soon(struct groups *self, struct hosted *hosted);

/* In exclusive.c: groups_exclusive_turn runs once a turn, and returns the loop time of its next
 * call; groups_exclusive_applied runs after an entry with changes was applied, and
 * groups_exclusive_check with every consistency check. */
uint64_t groups_exclusive_turn(struct groups *self, struct hosted *hosted);
void groups_exclusive_applied(struct groups *self, struct hosted *hosted);
void groups_exclusive_check(struct groups *self, struct hosted *hosted);
/* The member has joined, or is about to leave. Its group may wait for consumers that come back. */
void groups_exclusive_joined(struct groups *self, struct member *member,
                             const struct comeback_view *comeback);
void groups_exclusive_leaves(struct groups *self, const struct member *member);
/* Tell the frontds of the members that this leader is about to hand over. */
void groups_exclusive_announce(struct hosted *hosted);
/* Rank the active member behind all others. Returns false if the member `number` is not the active
 * one. */
bool groups_put_back(struct groups *self, struct hosted *hosted, uint64_t number,
                     uint64_t *ret_released);

/* Check the group's consistency; errors are counted and logged. */
void groups_check_one(struct groups *self, struct hosted *hosted);

/* In dead_turn.c: groups_dead_applied runs after an entry with changes was applied or the group was
 * loaded. groups_dead_check runs after acknowledgements, and once a turn. groups_dead_turn runs
 * once a turn for all groups, and returns the loop time of its next call. */
void groups_dead_applied(struct groups *self, struct hosted *hosted);
void groups_dead_check(struct groups *self, struct hosted *hosted);
uint64_t groups_dead_turn(struct groups *self, uint64_t now_ms);
/* The first offset that still has to be moved to the dead-letter stream; UINT64_MAX: none. */
uint64_t groups_dying_first(const struct hosted *hosted);

/* In deliver.c: read messages of a group, from `first` to at most `last`. Returns 0, ERR_CORRUPT or
 * ERR_REMOVED as stream_scan, ERR_NOT_FOUND if `first` was replayed and is gone (it is settled
 * now), or another error if it cannot be read now. New records that are known not to match the
 * filter may count as removed. */
int groups_read(struct groups *self, struct hosted *hosted, uint64_t first, uint64_t last,
                uint64_t bytes_max, struct stream_page *ret_read, uint64_t *ret_corrupt_last);
/* Move the group past its next new records, up to before `end`. Its filter matches none of them. */
void groups_leave_out(struct groups *self, struct hosted *hosted, uint64_t end);
/* Make the position of a group exact, which lags while it sleeps (agenda.h). */
void groups_catch_up(struct groups *self, struct hosted *hosted);
/* Report damaged records that were skipped, to `member` or to all if it is NULL. */
void groups_tell_skipped(struct groups *self, struct hosted *hosted, struct member *member,
                         uint64_t first, uint64_t last);
/* The steps of a Deliver: its first fields; the counters of some messages up to `last`; sending it
 * with the fields in self->meta, which returns false if the link is full; counting it. */
void groups_deliver_begin(struct buf *out, struct group *group, const struct stream_page *read);
void groups_deliver_again(struct buf *out, const struct group_again *again, uint64_t last);
bool groups_deliver_send(struct groups *self, const struct group_page *page,
                         const struct stream_page *read);
void groups_deliver_end(struct groups *self, struct hosted *hosted, const struct group_page *page,
                        const struct stream_page *read, uint64_t redelivered);
/* In gaps.c: deliver a page with `skips`. Errors as groups_read. */
int groups_deliver_with_gaps(struct groups *self, struct hosted *hosted,
                             const struct group_page *page, uint64_t *ret_corrupt_last);

/* In pull.c: answer the requests to end credit, after an attempt to deliver. `is_idle`: the group
 * has nothing more to deliver now. */
void groups_end_credits(struct groups *self, struct hosted *hosted, bool is_idle);
/* Append GroupInfo.counts to self->meta, if the group counts. */
void groups_append_delivery_counts(struct groups *self, struct hosted *hosted);
/* Pass the messages that have no attempt left to a JetStream member. Returns when to go on. */
uint64_t groups_hand_spent(struct groups *self, struct hosted *hosted);
/* Append Deliver.remaining and .sequence to self->meta, if wanted. `next` follows the page. */
void groups_append_remaining(struct groups *self, const struct group_page *page, uint64_t next);

/* In describe.c: the time of the first record above `floor`; 0: unknown. `hosted` may be NULL. */
uint64_t groups_oldest_ts_us(struct stream *stream, struct hosted *hosted, uint64_t floor);

/* In ahead.c: at most so many records from `at` on match the group's filter. */
uint64_t groups_count_ahead(struct groups *self, struct hosted *hosted, uint64_t at);

/* In deliver.c: may the group get messages now? */
bool groups_may_read(const struct groups *self, struct hosted *hosted);

/* In given_up.c. These two return when to call again, or UINT64_MAX. */
uint64_t groups_drop_removed(struct groups *self, struct hosted *hosted);
uint64_t groups_give_up_turn(struct groups *self);
/* Call it when the group has changed. */
void groups_note_deserted(struct groups *self, const struct hosted *hosted);

/* In keyed.c: scan a page for keys or priorities. Returns false if there is nothing to scan. */
bool groups_scan(struct groups *self, struct hosted *hosted, bool *ret_is_readable);
/* The group_priority_key of the only record in this batch. */
uint64_t groups_priority_key(struct span batch);
/* As group_is_settled, but false for a message that waits because of its priority. */
bool groups_is_settled(const struct groups *self, const struct hosted *hosted, uint64_t offset);
/* For group_key_hash. */
uint64_t groups_key_seed(const struct groups *self, const struct group_state *state);
/* Cancel the members that are stale, and those that cannot read the group's deliveries. */
void groups_end_members(struct groups *self, struct hosted *hosted);
/* In flush.c. Call these before and after an entry is proposed that has the acknowledgements of a
 * transaction (group/txn.h). The first returns 0 or an error of groups_propose_changes. */
int groups_before_txn(struct groups *self, struct hosted *hosted);
void groups_after_txn(struct groups *self, struct hosted *hosted, uint64_t index);
/* In lease.c: end the group's leases that hold nothing. */
void leases_end_empty(struct groups *self, struct hosted *hosted);
/* In control.c: does an append of this group wait for its target's verdict (txn/appends.h)? */
bool groups_has_undecided(struct groups *self, const struct hosted *hosted);
/* In control.c: set the group's position. `ask` is NULL for a consumer's saved position. Returns 0,
 * or ERR_OVERLOADED if that must wait. */
int groups_seek(struct groups *self, struct hosted *hosted, const struct group_control_view *ask,
                uint64_t floor);
/* In attach.c: an entry with acknowledgements was applied. */
void groups_attach_acks_applied(struct groups *self, uint64_t index);
/* Append a keyed group's fields of GroupInfo to self->meta. */
void groups_append_keys(struct groups *self, struct hosted *hosted, uint64_t keys_behind);

/* In trim.c: the records below `first_offset` are gone. Messages that were not settled count as a
 * gap. */
void groups_trim_one(struct groups *self, struct hosted *hosted, uint64_t first_offset);
/* The first offset that the group needs, if it is a reader; else 0. */
uint64_t groups_reader_first(const struct hosted *hosted);
/* The first offset that an interest stream keeps for its readers; UINT64_MAX: none. `lowest` is the
 * lowest groups_reader_first that is not 0, or 0. */
uint64_t groups_readers_first(struct groups *self, uint64_t lowest);
/* Add the records from *at on that the group has left out, but that `filter` matches. Returns false
 * if it must be called again. */
bool groups_find_left_out(const struct groups *self, struct hosted *hosted, struct span filter,
                          uint64_t *at, struct ranges *found);

/* In idle.c: call it after trying to deliver. Returns true if members were attached again: then try
 * once more. */
bool groups_watch_turn(struct groups *self, struct hosted *hosted, bool has_delivered,
                       uint64_t end);
/* A member that was attached again got messages. */
void groups_watch_helped(struct groups *self, struct hosted *hosted, struct member *member);

/* --- room.c --- */
/* The floor minus gap_records. While it stays the same, nobody has moved the group. */
uint64_t groups_settled(struct hosted *hosted);
/* A trim has changed that number, because compacted records are no gap. If the last commit has held
 * until then, it still holds. Only for the leader. */
void groups_carry_commit(struct groups *self, struct hosted *hosted, uint64_t was_settled);
/* Call it for each new note. If `keep_ms` is not 0, it appends the last fields of the note. */
void groups_keep(struct groups *self, uint64_t keep_ms, struct buf *note);
/* Take what a gateway says about a Kafka group. Returns false if it should say it again soon. */
bool groups_hear_gateway(struct groups *self, const struct log_group_control_view *told);

/* In lease.c: answer a LogDetach that asks for a lease. Returns true if the member got one; else
 * the caller removes the member. */
bool lease_begin(struct member *member, const struct bus_message *message);
/* Take the member out of the leases. It keeps its messages. */
void lease_end(struct member *member);
/* The lease of this Holder goes on. The member holds its messages already. */
void lease_restore(struct member *member, const struct holder_view *holder);
/* The member that holds this leased message of the group; NULL: none. `hosted` may be NULL. */
struct member *lease_holder(const struct groups *self, const struct hosted *hosted,
                            struct span lease, uint64_t offset);
/* Take back the messages whose lease is over. Returns the loop time of the next call. */
uint64_t groups_lease_turn(struct groups *self);

/* In tell.c: send the event now, or as soon as the member's link accepts it, before anything
 * else. */
void groups_tell_member(struct groups *self, struct member *member, const struct told *told);
void groups_tell_all(struct groups *self, struct hosted *hosted, const struct told *told);
/* Report to a new member that the group is paused. */
void groups_tell_paused(struct groups *self, struct member *member);
/* Send waiting events. Returns true if none are left. */
bool groups_tell_owed(struct groups *self, struct member *member);
/* Report an event to operators; the name of the group is filled in. */
void groups_note(struct groups *self, const struct hosted *hosted, struct event *event);

/* In control.c: set a GroupPause, and report it to members and operators. Returns false if it was
 * set already. */
bool groups_pause(struct groups *self, struct hosted *hosted, uint32_t how);
/* Carry out the LogGroupControl `meta`, which waited until the group was created. */
void groups_control_opened(struct groups *self, struct hosted *hosted, uint64_t ticket,
                           uint16_t type, struct span meta);

/* In attach.c: a LogAttach, or the like of it for an operator's request to change a group that has
 * no position yet. */
struct wish {
    struct log_attach_view ask;
    struct start start; /* where the group begins; START_DEFAULT: as in its `spec` */
    bool finishes_work; /* so a closed group takes it */
    struct span change; /* the StampedChange for the entry that creates the group */
    const struct group_control_view *control; /* the request that has chosen `start`, or NULL */
};
/* Create the group, then carry out the LogGroupControl. If it returns 0, an answer will follow. */
int groups_open(struct groups *self, const struct bus_message *message, const struct wish *wish,
                const char **ret_detail);
/* Get the floor of a group with this GroupSpec that begins at `start`. May return ERR_OUT_OF_RANGE,
 * ERR_BAD_REQUEST, ERR_OVERLOADED, ERR_CORRUPT or ERR_IO. */
int groups_start_floor(struct groups *self, const struct start *start, struct span spec,
                       enum start_gap on_gap, uint64_t *ret_floor);
/* Check the request without looking at the group. Returns 0, or the error with its detail. */
int wish_check(const struct groups *self, const struct wish *wish, const char **ret_detail);
/* Propose a group that begins at wish->start.offset. Errors as in stream_propose_control. */
int groups_propose_new(struct groups *self, const struct wish *wish, uint64_t *ret_index);
/* The same for a group that no request waits for. */
int groups_open_unasked(struct groups *self, const struct wish *wish);
/* The entry `index` of this group was applied. `hosted` is NULL if the entry deleted the group. */
void groups_attach_applied(struct groups *self, uint64_t group_id, struct hosted *hosted,
                           uint64_t index);
void attach_destroy(struct groups *self, struct attach **attach);

/* In flush.c: send `reply` as soon as everything accepted so far is applied, which may be now.
 * The entry with the changes also gets the result of a stamped request. Takes the content of
 * `reply`. */
void groups_sync_wait(struct groups *self, uint64_t ticket, uint16_t type, struct buf *reply);
/* The same for a Read, after a group has changed. It gets its page even if the log fails. */
void groups_sync_page(struct groups *self, uint64_t ticket, struct span meta,
                      const struct slice *page);
/* The same for a member: calls aways_log_applied. */
void groups_sync_member(struct groups *self, uint64_t token);
/* Propose the changes of all groups now. Errors as in stream_propose_control. */
int groups_propose_changes(struct groups *self);
/* ACKS entries up to `index` are applied. */
void groups_sync_applied(struct groups *self, uint64_t index);
/* Refuse the sync acks that wait for the entry `from` or a later one, and those that are not
 * proposed yet. */
void groups_sync_refuse(struct groups *self, uint64_t from, int error);

/* In configure.c: propose again the configurations that could not be proposed. Returns the loop
 * time of the next call. */
uint64_t groups_configure_turn(struct groups *self, uint64_t now_ms);
/* Would this configuration change the filter of a work queue's group? Then it must pass through
 * groups_configure. */
bool groups_changes_queue_filter(const struct groups *self, struct hosted *hosted,
                                 struct span spec);
/* Is the group's filter perhaps about to change? Then it must not leave out more records. */
bool groups_awaits_filter(const struct groups *self, struct hosted *hosted);
/* Call it before this configuration is proposed. Errors as in stream_propose_control. */
int groups_before_config(struct groups *self, struct hosted *hosted, struct span spec);
/* An entry with a configuration of the group was proposed. */
void groups_config_proposed(struct groups *self, struct hosted *hosted);
/* Has the group a new configuration that is not applied yet? */
bool groups_is_changing(const struct groups *self, const struct hosted *hosted);
/* Forget the waiting configuration of a group; 0: of all groups. */
void groups_configure_forget(struct groups *self, uint64_t group_id);

/* In unused.c: remember a group without a position. Returns false if it was known like this. */
bool groups_note_unused(struct groups *self, uint64_t group_id, struct span name, struct span spec);
/* Give the groups a position that could not get it when they were created. Returns the loop time of
 * the next call. */
uint64_t groups_start_unused(struct groups *self);
/* The same for one group, now. Returns 0 unless it still lacks a position that it should have. */
int groups_start_late(struct groups *self, uint64_t group_id);
void groups_forget_unused(struct groups *self, uint64_t group_id);
/* Get the ID of the next such group. Begin with *cursor 0. Returns false at the end. */
bool groups_next_unused(const struct groups *self, size_t *cursor, uint64_t *ret_group_id);
/* The watch and the filter of such a group. Returns NULL if the group is not one of them. */
struct stall_watch *groups_unused_watch(const struct groups *self, uint64_t group_id,
                                        const struct key_filter **ret_filter);
void groups_release_unused(struct groups *self);
/* All durable groups, also unused ones, by rising ID. One with the ID 0 follows. Free the array;
 * its spans are valid until a group changes. */
struct known_group {
    uint64_t id;
    struct span name;
    struct span spec;
};
struct known_group *groups_known(const struct groups *self);
/* The same for one group; zeroed if it is not known. */
struct known_group groups_known_one(const struct groups *self, uint64_t group_id);
/* A new configuration was applied. `ack_wait_ms` is the deadline before the change. */
void groups_configured(struct groups *self, struct hosted *hosted, uint64_t ack_wait_ms);
/* In attach.c: propose a configuration for a group that has a position. */
int groups_propose_config(struct groups *self, uint64_t group_id, struct span name,
                          struct span spec);

/* Propose the deletion of the group; after ERR_AGAIN and similar errors, try later. */
int groups_propose_drop(struct groups *self, uint64_t group_id);
/* Was the group deleted since the process started? */
bool groups_is_dropped(const struct groups *self, uint64_t group_id);
/* Tell the members, if there are any, what groups_lose_tombstone has noted. */
void groups_tell_lost_tombstone(struct groups *self, struct hosted *hosted);

/* Does a consumer wait for this group to open? (configure.c) */
bool groups_is_opening(const struct groups *self, uint64_t group_id);

#endif
