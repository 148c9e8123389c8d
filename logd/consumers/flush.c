/* groups_flush: writes acknowledgements to the stream's log. The acknowledgements of all groups of
 * a stream are collected for a few milliseconds, and proposed as one entry. Sync acknowledgements
 * are answered when this entry is applied. */

#include "logd/consumers/body.h"
#include "logd/group/txn.h"
#include "logd/base/answer.h"
#include "logd/base/kinds.h"
#include "logd/stream/keep.h"
#include "logd/stream/read_index.h"
#include "logd/stream/repeats.h"

/* --- sync acknowledgements --- */

/* A leader that cannot write, such as on a full disk, still grants leases and ends drains. */
static bool needs_no_log(const struct sync_ack *sync, int error)
{
    return sync->type == RAILGUN__BUS_TYPE__BUS_LOG_DETACH && error != ERR_NOT_LEADER &&
           error != ERR_STREAM_DELETED;
}

static void sync_answer(struct groups *self, struct sync_ack *sync, int error)
{
    if (sync->type == RAILGUN__BUS_TYPE__BUS_LOG_READ) {
        answer_ok(stream_logd(self->stream), sync->ticket, sync->type, buf_span(&sync->reply),
                  &sync->page);
        slice_release(&sync->page);
    } else if (sync->token != 0) {
        aways_log_applied(self, sync->token);
    } else if (error != 0 && !needs_no_log(sync, error)) {
        groups_refuse(self, sync->ticket, error, NULL);
    } else if (sync->index == 0) { /* no entry has shown that this replica still leads */
        read_index_answer(self->stream, sync->ticket, sync->type, buf_span(&sync->reply), NULL);
    } else {
        groups_answer(self, sync->ticket, sync->type,
                      &sync->reply); /* if the link is closed, the sender is gone */
    }
    list_remove(&sync->node);
    buf_release(&sync->reply);
    buf_release(&sync->change);
    mem_free(sync);
    self->sync_count--;
}

void groups_sync_wait(struct groups *self, uint64_t ticket, uint16_t type, struct buf *reply)
{
    struct sync_ack *sync = MEM_NEW(struct sync_ack);
    sync->ticket = ticket;
    sync->type = type;
    sync->reply = *reply;
    *reply = (struct buf){0};
    list_push_back(&self->syncs, &sync->node);
    self->sync_count++;
    if (repeats_describe(self->stream, ticket, buf_span(&sync->reply), &sync->change).size != 0) {
        self->flush_now = true;
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    } else if (!list_is_empty(&self->changed) || (self->flush_now && self->sync_count > 1)) {
        self->flush_now = true; /* an index would hide earlier results from syncs_have_changes */
    } else if (self->acks_proposed > self->acks_applied) {
        sync->index = self->acks_proposed;
    } else {
        sync_answer(self, sync, 0);
    }
}

static struct sync_ack *sync_with_next_flush(struct groups *self, struct sync_ack fields)
{
    struct sync_ack *sync = mem_copy(&fields, sizeof(fields));
    list_push_back(&self->syncs, &sync->node);
    self->sync_count++;
    self->flush_now = true;
    return sync;
}

void groups_sync_page(struct groups *self, uint64_t ticket, struct span meta,
                      const struct slice *page)
{
    struct sync_ack fields = {
        .ticket = ticket, .type = RAILGUN__BUS_TYPE__BUS_LOG_READ, .page = slice_ref(page)};
    buf_append(&sync_with_next_flush(self, fields)->reply, meta);
}

void groups_sync_member(struct groups *self, uint64_t token)
{
    sync_with_next_flush(self, (struct sync_ack){.token = token});
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

void groups_sync_applied(struct groups *self, uint64_t index)
{
    LIST_EACH (struct sync_ack, sync, &self->syncs, node) {
        if (sync->index == 0 || sync->index > index) {
            break;
        }
        sync_answer(self, sync, 0);
    }
}

void groups_sync_refuse(struct groups *self, uint64_t from, int error)
{
    LIST_EACH (struct sync_ack, sync, &self->syncs, node) {
        if (sync->index == 0 || sync->index >= from) {
            sync_answer(self, sync, error);
        }
    }
}

/* Assign the entry `index` to all sync acknowledgements that have no entry yet. Answer them now if
 * that entry is applied already, or if `error` is not 0. */
static void syncs_assign(struct groups *self, uint64_t index, int error)
{
    LIST_EACH (struct sync_ack, sync, &self->syncs, node) {
        if (sync->index == 0) {
            if (error != 0 || index <= self->acks_applied) {
                sync_answer(self, sync, error);
            } else {
                sync->index = index;
            }
        }
    }
}

/* Does a request wait whose result is not proposed yet? */
static bool syncs_have_changes(const struct groups *self)
{
    for (struct list *node = self->syncs.previous; node != &self->syncs; node = node->previous) {
        const struct sync_ack *sync = LIST_ENTRY(node, struct sync_ack, node);
        if (sync->change.size != 0 || sync->index != 0) {
            return sync->change.size != 0;
        }
    }
    return false;
}

/* Append such results, about GROUPS_ENTRY_BYTES at most. Returns their number. */
static size_t syncs_append_changes(const struct groups *self, struct buf *entry)
{
    size_t size_max = entry->size + GROUPS_ENTRY_BYTES;
    size_t count = 0;
    LIST_EACH (const struct sync_ack, sync, &self->syncs, node) {
        if (sync->change.size != 0 && entry->size < size_max) {
            pb_append_bytes(entry, ENTRY_ACKS__CHANGES, buf_span(&sync->change));
            count++;
        }
    }
    return count;
}

static void syncs_changes_proposed(struct groups *self, size_t count)
{
    for (struct list *node = self->syncs.next; count != 0; node = node->next) {
        struct sync_ack *sync = LIST_ENTRY(node, struct sync_ack, node);
        count -= sync->change.size != 0;
        buf_release(&sync->change);
    }
}

/* --- proposing --- */

/* Build the next entry from as many groups as fit. For each group, hosted->changes then tells what
 * the entry contains. Returns true if the entry has all changes. */
static bool acks_build(struct groups *self, struct buf *entry)
{
    bool has_all = true;
    buf_reset(entry);
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        hosted->changes = (struct group_changes){.is_empty = true};
        if (entry->size >= GROUPS_ENTRY_BYTES) {
            has_all = false;
            continue;
        }
        buf_reset(&self->part);
        group_changes_encode(hosted->group, &self->part, GROUPS_ENTRY_BYTES - entry->size,
                             &hosted->changes);
        if (!hosted->changes.is_empty) {
            pb_append_bytes(entry, ENTRY_ACKS__GROUPS, buf_span(&self->part));
        }
        has_all = has_all && hosted->changes.is_all;
    }
    return has_all;
}

static void acks_proposed(struct groups *self)
{
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        if (!hosted->changes.is_empty) {
            group_changes_proposed(hosted->group, &hosted->changes);
        }
        if (!group_has_changes(hosted->group)) {
            list_remove(&hosted->changed);
        }
    }
}

/* Apply the changes of in-memory groups directly: they need no entry. */
static void memory_groups_apply(struct groups *self)
{
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        if (hosted->is_in_memory) {
            list_remove(&hosted->changed);
            memory_group_apply(self, hosted);
        }
    }
}

/* Propose everything that waits, in several entries if need be. */
static int acks_propose(struct groups *self)
{
    memory_groups_apply(self);
    int marks_error = keep_log_arrivals(self->stream);
    if (marks_error != 0) {
        return marks_error;
    }
    while (!list_is_empty(&self->changed) || syncs_have_changes(self)) {
        uint64_t index;
        /* A result must not be committed without the changes that it reports. */
        bool is_last = acks_build(self, &self->meta) && syncs_have_changes(self);
        size_t results = is_last ? syncs_append_changes(self, &self->meta) : 0;
        if (self->meta.size > 0) {
            int error =
                stream_propose_control(self->stream, LOG_KIND_ACKS, buf_span(&self->meta), &index);
            if (error != 0) {
                return error;
            }
            self->acks_proposed = index;
        }
        acks_proposed(self);
        syncs_changes_proposed(self, results);
    }
    syncs_assign(self, self->acks_proposed, 0);
    return 0;
}

int groups_propose_drop(struct groups *self, uint64_t group_id)
{
    uint64_t index;
    finished_before_change(self);
    buf_reset(&self->meta);
    VIEW_WRITE(&self->meta, entry_group, WITH(group_id, group_id), .deleted = true);
    return stream_propose_control(self->stream, LOG_KIND_GROUP, buf_span(&self->meta), &index);
}

static bool drops_propose(struct groups *self)
{
    struct range range;
    while (self->drops_wanted != NULL && ranges_lowest(self->drops_wanted, &range)) {
        if (groups_propose_drop(self, range.first) != 0) {
            return false;
        }
        ranges_clear_range(self->drops_wanted, range.first, range.first);
    }
    return true;
}

static size_t changes_count(const struct groups *self, bool *ret_can_wait)
{
    size_t count = 0;
    bool can_wait = true;
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        const struct group *group = hosted->group;
        count += group_changes_count(group);
        can_wait = can_wait && group_changes_can_wait(group);
    }
    *ret_can_wait = can_wait;
    return count;
}

static uint64_t later(uint64_t now_ms, uint64_t by_ms)
{
    return now_ms > UINT64_MAX - by_ms ? UINT64_MAX : now_ms + by_ms;
}

/* Some groups in `changed` have nothing to propose any more, because their records were trimmed.
 * Remove them from the list: such a group may have released its memory, so acks_build must not read
 * it. */
static void changes_prune(struct groups *self)
{
    LIST_EACH (struct hosted, hosted, &self->changed, changed) {
        if (!group_has_changes(hosted->group)) {
            list_remove(&hosted->changed);
        }
    }
}

int groups_propose_changes(struct groups *self)
{
    changes_prune(self);
    return acks_propose(self);
}

/* Returns when to call again for acknowledgements; UINT64_MAX: none wait. */
static uint64_t acks_flush(struct groups *self, uint64_t now_ms)
{
    changes_prune(self);
    if (list_is_empty(&self->changed) && !syncs_have_changes(self)) {
        self->flush_at_ms = 0;
        self->flush_now = false;
        /* the changes of these acks are already proposed or were dropped */
        syncs_assign(self, self->acks_proposed, 0);
        return UINT64_MAX;
    }
    bool can_wait;
    size_t count = changes_count(self, &can_wait);
    uint64_t at_ms = later(now_ms, can_wait ? GROUPS_FLUSH_LATE_MS : GROUPS_FLUSH_MS);
    if (self->flush_at_ms == 0 || at_ms < self->flush_at_ms) {
        self->flush_at_ms = at_ms;
    }
    if (!self->flush_now && !self->is_settling && now_ms < self->flush_at_ms &&
        count < GROUPS_FLUSH_RANGES) {
        return self->flush_at_ms;
    }
    int error = acks_propose(self);
    if (error == 0) {
        self->flush_at_ms = 0;
        self->flush_now = false;
        return UINT64_MAX;
    }
    /* Accepted acknowledgements are not lost: they are proposed later. But sync acknowledgements
     * are answered with the error. */
    bool is_full = error != ERR_AGAIN;
    if (is_full) {
        syncs_assign(self, 0, error == ERR_POISONED ? ERR_INTERNAL : error);
        self->flush_now = false;
    }
    self->flush_at_ms = later(now_ms, is_full ? GROUPS_FLUSH_FULL_MS : GROUPS_FLUSH_MS);
    return self->flush_at_ms;
}

uint64_t groups_flush(struct groups *self, uint64_t now_ms)
{
    uint64_t expiry_ms = inactive_turn(self, now_ms);
    uint64_t txns_again = self->txns.listeners->turn(self, now_ms);
    if (self->deliver_more) {
        groups_wake(self);
    }
    uint64_t aways_again = aways_turn(self, now_ms);
    /* call these first, because they may add changes */
    bool is_draining = now_ms == UINT64_MAX;
    uint64_t give_up_again = is_draining ? UINT64_MAX : groups_give_up_turn(self);
    uint64_t queue_again = queue_turn(self);
    uint64_t dead_again = groups_dead_turn(self, now_ms);
    uint64_t again = min_u64(dead_again, acks_flush(self, now_ms));
    again = min_u64(again, txns_again);
    again = min_u64(again, queue_again);
    again = min_u64(again, give_up_again);
    again = min_u64(again, aways_again);
    again = min_u64(again, groups_start_unused(self));
    again = min_u64(again, groups_drain_turn(self, groups_now_ms(self)));
    again = min_u64(again, groups_lease_turn(self));
    again = min_u64(again, first_match_turn(self));
    again = min_u64(again, memory_groups_turn(self, now_ms));
    again = min_u64(again, groups_configure_turn(self, now_ms));
    if (!drops_propose(self)) {
        uint64_t at_ms = later(now_ms, GROUPS_FLUSH_MS);
        again = again < at_ms ? again : at_ms;
    }
    if (self->deliver_more) {
        again = later(now_ms, 1);
    }
    again = again < expiry_ms ? again : expiry_ms;
    return min_u64(again, agenda_next_ms(&self->agenda));
}

int groups_before_txn(struct groups *self, struct hosted *hosted)
{
    groups_propose_soon(self, hosted);
    return group_has_changes(hosted->group) ? groups_propose_changes(self) : 0;
}

void groups_after_txn(struct groups *self, struct hosted *hosted, uint64_t index)
{
    group_txn_proposed(hosted->group);
    self->acks_proposed = index;
    (*self->count->txns)++;
    group_check_distance(hosted->group);
    groups_dead_check(self, hosted);
    groups_touched(self, hosted);
}
