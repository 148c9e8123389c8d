/* groups: the consumer groups of one stream: what they acknowledged (replicated, changed only by
 * groups_apply), which member holds which messages (in the leader's memory), and delivery by
 * credit.
 *
 * The stream calls groups_apply for each committed GROUP and ACKS entry, and groups_wake when new
 * records are committed. The daemon passes requests of consumers to the handlers. Deliveries are
 * sent over the bus link from which each member attached. */
#ifndef LOGD_CONSUMERS_GROUPS_H
#define LOGD_CONSUMERS_GROUPS_H

#include "common/bus/bus.h"
#include "common/wire/view.h"
#include "logd/base/request.h"

struct groups;
struct stream;
struct txn_listeners;

/* --- called by the stream (stream/listeners.h) --- */

struct groups *groups_new(struct stream *stream, const struct txn_listeners *listeners);
void groups_destroy(struct groups **self);

/* Apply a committed entry of kind GROUP or ACKS, also during recovery. Must give the same result on
 * every replica and after every start. Returns 0, or ERR_BAD_FORMAT (the caller reports the
 * damage). */
int groups_apply(struct groups *self, uint8_t kind, uint64_t index, struct span payload);
/* For recovery: the next entry is lost. Later ones may acknowledge messages that a keyed group has
 * only passed over. So after the last entry, groups_seek_back returns each such group to the floor
 * that it has now. */
void groups_miss_entry(struct groups *self);
void groups_seek_back(struct groups *self);

/* A position is a LogGroupControl with SET_FLOOR. Returns 0 if a transaction may take it.
 * *ret_floor is the group's present floor. */
int groups_check_position(struct groups *self, struct span position, uint64_t *ret_floor,
                          const char **ret_detail);
/* As in Kafka, the commit that has arrived last counts, even if an earlier one's transaction ends
 * later. Returns the rank of a commit that arrives now. */
uint64_t groups_next_rank(struct groups *self, uint64_t group_id);
/* Move the group unless a higher rank has done so, and propose that. Errors as in
 * stream_propose_control. A new group needs an entry first: then it returns ERR_AGAIN, and sets
 * *ret_index to the entry to wait for. */
int groups_commit_position(struct groups *self, struct span position, uint64_t *ret_index);

/* Call it before a trim to `first_offset` is proposed: acknowledged or unwanted records must not
 * count as a gap. */
void groups_before_trim(struct groups *self, uint64_t first_offset);
/* A limit is about to trim the records below `first_offset`: announce the unacknowledged ones. */
void groups_tell_outdated(struct groups *self, uint64_t first_offset);
/* The records below `first_offset` were trimmed: skip what was pending there. */
void groups_trim(struct groups *self, uint64_t first_offset, bool is_purge);
/* A user has removed these records: tell the members that hold any of them. */
struct offset_set;
void groups_tell_withdrawn(struct groups *self, const struct offset_set *offsets);
/* A table has removed this tombstone. It is a gap for the groups that may have its key's value. */
void groups_lose_tombstone(struct groups *self, uint64_t offset);

/* Remove all members and tell them with BUS_LOG_CANCEL; waiting requests end with this error. Call
 * before groups_destroy, which tells nobody. */
void groups_cancel(struct groups *self, int error);

/* The groups could not be used until now: restart their idle time, and give consumers time to come
 * back. */
void groups_usable_again(struct groups *self);
/* The same after a restart, where their idle time goes on. */
void groups_resume(struct groups *self);

/* groups_lead: this replica begins to lead. groups_follow: another one does. groups_cut: the
 * entries from `from` on will never be applied. See stream/lead.h. */
void groups_lead(struct groups *self);
void groups_follow(struct groups *self);
void groups_cut(struct groups *self, uint64_t from);

/* The number of durable groups that are not being deleted. All of them have settled everything up
 * to *ret_offset. */
size_t groups_settled_upto(const struct groups *self, uint64_t *ret_offset);
/* Lower *offset to before the first record that the filter of no durable group matches. Returns
 * false if it is lower only because not all records could be read now. */
bool groups_matched_upto(const struct groups *self, uint64_t *offset);
/* Let groups with a filter go past the next records that they do not want, although no member asks
 * for messages: up to the highest floor of all groups, or to the end. Returns false if a later call
 * may get further. */
bool groups_apply_filters(struct groups *self, bool is_to_end);
size_t groups_count(const struct groups *self);
/* Append lag, messages in flight and members of a group, as fields of a ListItem. */
void groups_append_counts(struct groups *self, uint64_t group_id, bool with_details,
                          struct buf *item);

/* --- replicated state --- */

/* Visit the encoded GroupState (log.proto) of every group changed since the last call, and the ids
 * of deleted groups. Afterwards all of them count as saved. */
typedef int groups_save_fn(void *ud, uint64_t group_id, bool dropped, struct span state);
int groups_save(struct groups *self, groups_save_fn *save, void *ud);
/* The buffer with the state that is being visited. It may have many megabytes, so the visitor may
 * take its memory. */
struct buf *groups_saved_state(struct groups *self);
/* The size of the states that the last groups_save visited. */
size_t groups_saved_bytes(const struct groups *self);
bool groups_is_dirty(const struct groups *self);
/* Forget the replicated state of a replica that does not lead. What the catalogue said stays. */
void groups_unload(struct groups *self);
/* Load one saved state, before the first groups_apply. Returns 0 or ERR_BAD_FORMAT. */
int groups_load(struct groups *self, struct span state);
/* Append the IdleGroups to a StreamState, or take those of one. Both accept NULL for `self`. */
void groups_save_idle(const struct groups *self, struct buf *state);
void groups_load_idle(struct groups *self, struct view_list marks);

/* The catalogue refused to delete this unused group: the id is unknown, or belongs to another
 * group. */
void groups_expiry_refused(struct groups *self, uint64_t group_id);
/* How many records its pushes have lost (push_report.h). *ret_name: one of these pushes. */
uint64_t groups_lost_by_pushes(const struct groups *self, const char **ret_name);
/* On the leader: call push_report_forget_answer for all groups. Returns whether any has changed. */
bool groups_forget_answers(struct groups *self);
/* Visit the encoded state of every group, without counting it as saved. */
int groups_visit(struct groups *self, groups_save_fn *visit, void *ud);
/* The same for the groups of the catalogue that nobody has used yet: they have no position. */
int groups_visit_unused(struct groups *self, groups_save_fn *visit, void *ud);
/* Mark all groups as changed, so that the next groups_save visits them. */
void groups_mark_unsaved(struct groups *self);

/* The catalogue has this configuration of a group since `revision`. If the group has a position
 * here and the configuration is new, propose it as soon as the log has room. Returns true if the
 * group has no position, and its name or configuration is new. */
bool groups_configure(struct groups *self, uint64_t group_id, struct span name, struct span spec,
                      uint64_t revision);
/* After groups_configure: a group that begins at the stream's end gets its position, at once
 * if `is_news`, else by the time of its creation. */
void groups_created(struct groups *self, uint64_t group_id, uint64_t created_us, bool is_news);
/* The group was deleted in the catalogue: propose its deletion. When that is applied, its members
 * get BUS_LOG_CANCEL (NOT_FOUND). An unknown id is harmless; attaching to it later is refused. */
void groups_drop(struct groups *self, uint64_t group_id);

/* --- for the leader --- */

/* Deliver to the groups that have new records or other work. Call at most once a turn. */
void groups_wake(struct groups *self);
/* The link has bus credit or room again: continue to deliver. */
void groups_link_ready(struct groups *self, struct bus_link *link);
/* The frontd is gone, and its members are away (away.h). */
void groups_link_down(struct groups *self, struct bus_link *link);
/* Propose the acknowledgements since the last call. They are batched for up to 10 ms; sync ones are
 * proposed at once. Called at the end of a turn and by a timer. Returns when to call again
 * (UINT64_MAX: nothing waits). With `now_ms` UINT64_MAX everything is proposed now, before a
 * shutdown. */
uint64_t groups_flush(struct groups *self, uint64_t now_ms);

/* This replica will soon not lead: make it durable that JetStream's clients work on messages. */
void groups_keep_deadlines(struct groups *self);
/* Another replica is to lead: deliver nothing more. Returns true when the consumers hold no
 * messages or will keep them, and all is proposed, so that the new leader redelivers nothing. */
bool groups_settle(struct groups *self);
/* This replica continues to lead: deliver again. */
void groups_unsettle(struct groups *self);

/* After a restart or a change of leader, any delayed message may still be in a client's hands. */
void groups_freeze_take_over(struct groups *self);
/* Call it in each turn. While the stream is being frozen, it ends the consumers of each group as
 * soon as they hold nothing, or after the group's drain_timeout_ms. */
void groups_freeze_turn(struct groups *self);
/* Append `frozen`, `waits_for` and `owes` of a ListItem. */
void groups_append_freeze(const struct groups *self, struct buf *item);
/* A number that changes when a group is created, changed or deleted, also an unused one. */
uint64_t groups_settings_sum(const struct groups *self);
/* Propose the positions of these SourceGroups for the copied groups of the same names. Each entry
 * sets *index. Returns 0; ERR_AGAIN: repeat the call later; ERR_DIFFERS: an earlier part of a group
 * is missing; or another error. `age_ms` is as in SourceState. A group that fails stops no other,
 * and `detail` names it. After ERR_BAD_REQUEST, all valid positions were proposed. */
int groups_copy(struct groups *self, struct view_list groups, uint64_t age_ms, uint64_t *index,
                struct buf *detail);

/* Requests from the bus (bus.proto). Each sends its own answer, now or when its entry is
 * applied. */
void groups_handle_attach(const struct request *request);
void groups_handle_info(const struct request *request);
void groups_handle_pending(const struct request *request);
void groups_handle_dead(const struct request *request);
void groups_handle_control(const struct request *request);
void groups_handle_settle(const struct request *request);
void groups_handle_read_state(const struct request *request);

/* The numbers of one group. groups_list visits the durable groups, with or without a position. */
struct groups_item {
    uint64_t lag; /* number of messages that are not acknowledged */
    uint64_t in_flight;
    uint64_t dead; /* messages in the dead-letter stream, neither replayed nor dropped */
    bool is_of_kafka;
    /* Only the leader knows the rest. */
    uint64_t lag_ms;
    uint64_t members;
    uint64_t acked;          /* at this logd, since its start */
    const char *stall_cause; /* as in GroupStall; NULL: the group is not stalled */
};
typedef void groups_list_fn(void *ud, struct span name, const struct groups_item *item);
void groups_list(struct groups *self, groups_list_fn *visit, void *ud);

/* --- one consumer --- */
struct member;
void member_handle_detach(struct member *member,
                          struct bus_message *message); /* the member is gone afterwards */
/* the message may be a request or a one-way event */
void member_handle_ack(struct member *member, struct bus_message *message);
void member_handle_extend(struct member *member, struct bus_message *message);
void member_handle_credit(struct member *member, struct bus_message *message);
void member_handle_end_credit(struct member *member, struct bus_message *message);

/* The daemon's table of members, by link and consumer id. groups_handle_attach adds members;
 * member_handle_detach and groups_link_down remove them. */
struct members;
struct members *members_new(void);
void members_destroy(struct members **self);
struct member *members_find(const struct members *self, const struct bus_link *link,
                            uint64_t consumer);

#endif
