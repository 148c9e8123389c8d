/* groups: the set of consumer groups of one stream: applies entries, saves and loads state, and
 * follows links. Owns every group and member of the stream. The replicated state changes only in
 * groups_apply. */
#include "logd/consumers/groups.h"

#include "logd/consumers/body.h"
#include "logd/base/answer.h"
#include "logd/base/kinds.h"
#include "logd/consumers/bypassed.h"
#include "logd/group/copied.h"
#include "logd/stream/body.h"
#include "logd/stream/group_index.h"
#include "logd/stream/lead.h"
#include "logd/stream/repeats.h"

static const struct groups_counters *counters_of(struct logd *logd)
{
    struct metrics *metrics = logd_metrics(logd);
    struct groups_counters *count = members_counters(logd_members(logd));
    if (count->delivered != NULL) {
        return count;
    }
    *count = (struct groups_counters){
        .delivered = metrics_counter(metrics, "railgun_group_delivered_records_total",
                                     "Records delivered to members of consumer groups."),
        .redelivered = metrics_counter(metrics, "railgun_group_redelivered_records_total",
                                       "Records delivered again."),
        .acked = metrics_counter(metrics, "railgun_group_acked_records_total",
                                 "Records that consumer groups acknowledged."),
        .discarded =
            metrics_counter(metrics, "railgun_group_discarded_records_total",
                            "Messages that queues and share groups without dead letters gave up."),
        .nacked = metrics_counter(metrics, "railgun_group_nacked_records_total",
                                  "Records that consumers rejected or returned."),
        .skipped = metrics_counter(metrics, "railgun_group_skipped_records_total",
                                   "Records that were skipped, because they are damaged."),
        .check_errors = metrics_counter(
            metrics, "railgun_group_check_errors_total",
            "Consumer groups whose numbers contradict each other. This is a bug: report it."),
        .bad_acks = metrics_counter(metrics, "railgun_group_bad_acks_total",
                                    "Acknowledgements of records that the consumer did not hold."),
        .deadlines =
            metrics_counter(metrics, "railgun_group_deadline_records_total",
                            "Records taken back, because they were not acknowledged in time."),
        .delay_full = metrics_counter(
            metrics, "railgun_group_delay_full_total",
            "How often a group stopped new deliveries, because too many records were delayed."),
        .gap_records = metrics_counter(metrics, "railgun_group_gap_records_total",
                                       "Records removed before a consumer group had settled them."),
        .reattached =
            metrics_counter(metrics, "railgun_group_reattached_total",
                            "Consumers attached again, because they had credit but got nothing."),
        .dead = metrics_counter(metrics, "railgun_group_dead_records_total",
                                "Records that became dead letters."),
        .dead_errors = metrics_counter(metrics, "railgun_group_dead_letter_errors_total",
                                       "Failed attempts to move messages to a dead-letter stream."),
        .breakers = metrics_counter(
            metrics, "railgun_group_breaker_opened_total",
            "Consumer groups paused, because too many messages became dead letters."),
        .scanned = metrics_counter(metrics, "railgun_group_scanned_records_total",
                                   "Records whose keys were read for keyed or filtered groups."),
        .filtered = metrics_counter(metrics, "railgun_group_filtered_records_total",
                                    "Records that the filters of groups left out."),
        .passed_over = metrics_counter(metrics, "railgun_group_passed_over_records_total",
                                       "Messages that keyed groups put off until later, because "
                                       "their key was blocked or busy."),
        .txns = metrics_counter(metrics, "railgun_transactions_total",
                                "Transactions accepted. The library joins calls into one."),
        .txns_refused = metrics_counter(metrics, "railgun_transactions_refused_total",
                                        "Transactions that logd has refused."),
        .outputs = metrics_counter(metrics, "railgun_outputs_stored_records_total",
                                   "Outputs of transactions that their targets took."),
        .outputs_dropped = metrics_counter(metrics, "railgun_outputs_dropped_records_total",
                                           "Outputs of transactions that were dropped, because "
                                           "their target was deleted for good."),
        .output_errors = metrics_counter(metrics, "railgun_outputs_errors_total",
                                         "Failed attempts to store outputs of transactions."),
        .ages = metrics_histogram(
            metrics, "railgun_delivery_age_seconds",
            "Age of the newest record of each delivery that is not a redelivery.", NULL, NULL),
    };
    return count;
}

struct groups *groups_new(struct stream *stream, const struct txn_listeners *listeners)
{
    struct groups *self = MEM_NEW(struct groups);
    self->stream = stream;
    self->hosted = hash64_new();
    list_init(&self->active);
    list_init(&self->changed);
    list_init(&self->unsaved);
    list_init(&self->attaches);
    list_init(&self->syncs);
    list_init(&self->cancels);
    list_init(&self->draining);
    list_init(&self->leased);
    list_init(&self->aways.members);
    list_init(&self->dying);
    list_init(&self->configures);
    list_init(&self->inactive.unlogged);
    memory_groups_init(&self->memory_groups);
    agenda_init(&self->agenda);
    self->txns.listeners = listeners;
    list_init(&self->txns.waiting);
    list_init(&self->txns.open);
    self->count = counters_of(stream_logd(stream));
    return self;
}

static void hosted_destroy(struct hosted *hosted)
{
    if (hosted->groups->queue != NULL && hosted->groups->queue->hosted == hosted) {
        queue_follow(hosted->groups);
        MEM_FREE(hosted->groups->queue);
    }
    list_remove(&hosted->active);
    list_remove(&hosted->changed);
    list_remove(&hosted->unsaved);
    list_remove(&hosted->resting);
    list_remove(&hosted->progress.node);
    ranges_destroy(&hosted->news.windows);
    group_destroy(&hosted->group);
    mem_free(hosted);
}

void groups_dismiss(struct hosted *hosted, int cancel_error)
{
    struct group_member *share;
    while ((share = group_member_next(hosted->group, NULL)) != NULL) {
        struct member *member = member_of(share);
        if (cancel_error != 0 && member->link != NULL) {
            member_cancel(member, cancel_error);
        } else {
            member_destroy(&member, false);
        }
    }
}

void groups_detach_all(struct groups *self, int error)
{
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        groups_dismiss(hosted, error);
    }
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->ticket != 0) {
            groups_refuse(self, attach->ticket, error, NULL);
        }
        attach_destroy(self, &attach);
    }
}

void groups_cancel(struct groups *self, int error)
{
    groups_detach_all(self, error);
    groups_sync_refuse(self, 0, error);
    inactive_look(self);
}

void groups_destroy(struct groups **self)
{
    struct groups *groups = *self;
    if (groups == NULL) {
        return;
    }
    groups->is_closing = true;
    groups->txns.listeners->end(groups);
    finished_reset(groups);
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        groups_dismiss(hosted, 0);
        hosted_destroy(hosted);
    }
    LIST_EACH (struct member, member, &groups->cancels, cancel_node) {
        member_destroy(&member, false);
    }
    LIST_EACH (struct attach, attach, &groups->attaches, node) {
        attach_destroy(groups, &attach);
    }
    LIST_EACH (struct sync_ack, sync, &groups->syncs, node) {
        buf_release(&sync->reply);
        buf_release(&sync->change);
        slice_release(&sync->page);
        mem_free(sync);
    }
    groups_configure_forget(groups, 0);
    groups_release_unused(groups);
    hash64_destroy(&groups->hosted);
    hash64_destroy(&groups->leases);
    hash64_destroy_all(&groups->inactive.by_id);
    hash64_destroy(&groups->aways.by_token);
    agenda_release(&groups->agenda);
    news_drop_parcels(&groups->news, UINT64_MAX);
    memory_groups_release(&groups->memory_groups);
    first_match_stop(groups);
    ranges_destroy(&groups->dropped);
    ranges_destroy(&groups->drops_wanted);
    ranges_destroy(&groups->drops_unsaved);
    ack_results_release(&groups->results);
    buf_release(&groups->meta);
    buf_release(&groups->part);
    MEM_FREE(*self);
}

uint64_t groups_now_ms(const struct groups *self)
{
    return loop_now_ms(logd_loop(stream_logd(self->stream)));
}

void groups_answer(struct groups *self, uint64_t ticket, uint16_t type, const struct buf *meta)
{
    answer_ok(stream_logd(self->stream), ticket, type,
              meta != NULL ? buf_span(meta) : (struct span){0}, NULL);
}

void groups_refuse(struct groups *self, uint64_t ticket, int error, const char *detail)
{
    struct answer_error answer = {.error = error == ERR_AGAIN ? ERR_OVERLOADED : error,
                                  .detail = detail};
    char range[96];
    if (error == ERR_OUT_OF_RANGE) {
        answer.first_offset = stream_first_offset(self->stream);
        answer.next_offset = stream_next_offset(self->stream);
        answer.detail = range;
        (void) snprintf(range, sizeof(range), "the stream holds offsets %" PRIu64 " to %" PRIu64,
                        answer.first_offset, answer.next_offset - 1);
    }
    answer_error(stream_logd(self->stream), ticket, &answer);
}

void groups_tick(struct groups *self, struct hosted *hosted)
{
    group_tick(hosted->group, stream_wait_ms(self->stream), groups_now_ms(self));
    agenda_add(self, hosted);
}

struct hosted *groups_find(const struct groups *self, uint64_t group_id)
{
    return hash64_get(self->hosted, group_id);
}

size_t groups_count(const struct groups *self)
{
    return hash64_count(self->hosted) - hash_count(self->memory_groups.by_name);
}

bool groups_is_copied(const struct groups *self, struct span spec)
{
    return stream_settings(self->stream)->copy_of.size != 0 && group_spec_view(spec).copied;
}

const char *groups_why_closed(const struct groups *self, const struct hosted *hosted,
                              struct span spec)
{
    if ((hosted != NULL && hosted->is_in_memory) || stream_settings(self->stream)->restoring) {
        return NULL;
    }
    if (stream_settings(self->stream)->frozen != 0) {
        return stream_settings(self->stream)->frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES
                   ? STREAM_IS_FROZEN
                   : "the stream is being frozen: let `adminctl stream freeze` finish, or undo it";
    }
    bool is_copied = groups_is_copied(self, spec) ||
                     (hosted != NULL &&
                      groups_is_copied(self, buf_span(&group_replicated(hosted->group)->spec)));
    return is_copied ? "the group follows a mirror's source until its stream is promoted" : NULL;
}

void groups_check_one(struct groups *self, struct hosted *hosted)
{
    groups_exclusive_check(self, hosted);
    if (group_check(hosted->group)) {
        return;
    }
    (*self->count->check_errors)++;
    if (hosted->check_errors++ == 0) {
        struct group_numbers numbers = group_numbers(hosted->group);
        log_error("the counters of a group contradict each other",
                  "log_group=%" PRIu64 " group=%" PRIu64 " floor=%" PRIu64 " cursor=%" PRIu64
                  " acked=%" PRIu64 " held=%" PRIu64 " ready=%" PRIu64 " delayed=%" PRIu64
                  " skipped=%" PRIu64 " action=\"counted; please report it\"",
                  stream_log_group(self->stream), group_replicated(hosted->group)->id,
                  numbers.floor, numbers.cursor, numbers.acked_above, numbers.held, numbers.ready,
                  numbers.delayed, numbers.skipped);
    }
}

void groups_propose_soon(struct groups *self, struct hosted *hosted)
{
    finished_note_group(self, group_replicated(hosted->group)->id);
    if (group_has_changes(hosted->group) && !list_is_linked(&hosted->changed)) {
        list_push_back(&self->changed, &hosted->changed);
    }
}

void groups_touched(struct groups *self, struct hosted *hosted)
{
    if (self->is_closing) {
        return;
    }
    *self->count->discarded += group_take_discarded(hosted->group);
    groups_propose_soon(self, hosted);
    groups_check_one(self, hosted);
    agenda_add(self, hosted);
    groups_note_deserted(self, hosted);
    stall_note_change(hosted);
    self->deliver_more = true;
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

/* --- applying --- */

static void hosted_mark_unsaved(struct hosted *hosted)
{
    list_push_once(&hosted->groups->unsaved, &hosted->unsaved);
}

struct hosted *groups_host(struct groups *groups, struct group_state *state)
{
    struct hosted *self = MEM_NEW(struct hosted);
    self->groups = groups;
    self->group = group_new(state);
    self->watch = stall_watch_begin(groups);
    stall_note_change(self);
    list_init(&self->active);
    list_init(&self->changed);
    list_init(&self->unsaved);
    list_init(&self->resting);
    list_init(&self->item.node);
    list_init(&self->progress.node);
    news_note_all(self);
    if (group_replicated(self->group)->limits.is_queue) {
        /* A copy may get the group again before its predecessor is dropped. */
        groups->queue = groups->queue != NULL ? groups->queue : MEM_NEW(struct queue);
        queue_follow(groups);
        *groups->queue = (struct queue){.hosted = self};
    }
    hash64_put(groups->hosted, group_replicated(self->group)->id, self);
    finished_replace_group(groups, group_replicated(self->group)->id);
    bypassed_note(groups, self);
    return self;
}

void groups_unhost(struct groups *self, struct hosted *hosted)
{
    uint64_t group_id = group_replicated(hosted->group)->id;
    hash64_remove(self->hosted, group_id);
    finished_replace_group(self, group_id);
    finished_need_round(self);
    hosted_destroy(hosted);
}

static void ranges_add_lazy(struct ranges **set, uint64_t number)
{
    if (*set == NULL) {
        *set = ranges_new();
    }
    ranges_set(*set, number, number, 0);
}

static void groups_apply_drop(struct groups *self, uint64_t group_id, uint64_t index)
{
    struct hosted *hosted = groups_find(self, group_id);
    if (hosted != NULL) {
        groups_dismiss(hosted, ERR_NOT_FOUND);
        inactive_forget(self, group_id);
        groups_unhost(self, hosted);
        ranges_add_lazy(&self->drops_unsaved, group_id);
        (void) members_tell_cancelled(self); /* members whose link is full are told later */
    }
    groups_attach_applied(self, group_id, NULL, index);
}

static int groups_apply_group(struct groups *self, uint64_t index, struct span payload)
{
    struct entry_group_view entry;
    if (entry_group_view_read(payload, &entry) != 0 || entry.group_id == 0 ||
        entry.floor > GROUP_OFFSET_MAX) {
        return ERR_BAD_FORMAT;
    }
    (void) finished_remove(self); /* a last try with the old group */
    finished_need_round(self);
    if (entry.deleted) {
        groups_apply_drop(self, entry.group_id, index);
        return 0;
    }
    struct hosted *hosted = groups_find(self, entry.group_id);
    if (hosted != NULL) {
        hosted->configs -= hosted->configs > 0 ? 1 : 0;
        uint64_t ack_wait_ms = group_replicated(hosted->group)->limits.ack_wait_ms;
        if (group_state_configure(group_replicated(hosted->group), entry.name, entry.spec) < 0) {
            return ERR_BAD_FORMAT;
        }
        finished_replace_group(self, entry.group_id);
        if (group_member_count(hosted->group) > 0) {
            groups_tick(self, hosted);
        }
        hosted->item.unwanted_end = 0; /* the filter may be another one */
        hosted->left_out = (struct range){0};
        hosted->ahead = (struct ahead){0};
        group_reconfigured(hosted->group, ack_wait_ms);
        groups_configured(self, hosted, ack_wait_ms);
    } else {
        struct group_state state;
        group_state_init(&state, entry.group_id);
        group_state_seek(&state, entry.floor);
        group_state_bypass(&state, entry.bypassed);
        /* Records may have been trimmed since the floor was chosen. */
        (void) group_state_trim(&state, stream_first_offset(self->stream));
        if (group_state_configure(&state, entry.name, entry.spec) < 0) {
            group_state_release(&state);
            return ERR_BAD_FORMAT;
        }
        /* The stream may have lost an earlier beginning of this group. */
        state.epoch.epoch =
            state.limits.is_exclusive *
            (stream_epochs_above(self->stream) + GROUP_EPOCH_REPAIR * stream_repairs(self->stream));
        memory_groups_yield(self, entry.name);
        hosted = groups_host(self, &state);
        if (groups_is_opening(self, entry.group_id)) {
            queue_created(hosted);
        }
        if (self->drops_unsaved != NULL) {
            ranges_clear_range(self->drops_unsaved, entry.group_id, entry.group_id);
        }
    }
    if (entry.has_copied) {
        groups_dismiss(hosted, ERR_READ_ONLY);
        (void) members_tell_cancelled(self); /* members whose link is full are told later */
        group_follow(hosted->group);
        group_copied_apply(group_replicated(hosted->group), entry.copied);
        bypassed_note(self, hosted);
        groups_dead_applied(self, hosted);
    }
    groups_trim_one(self, hosted, stream_first_offset(self->stream));
    hosted_mark_unsaved(hosted);
    news_note_all(hosted);
    inactive_use(self, entry.group_id);
    groups_attach_applied(self, entry.group_id, hosted, index);
    return 0;
}

static int groups_apply_acks(struct groups *self, uint64_t index, struct span payload)
{
    /* Check the whole entry before applying any of it. */
    struct entry_acks_view entry;
    int error = view_read_strictly(&entry_acks_view_type, VIEW_STRICT_MESSAGES, payload, &entry);
    struct span bytes;
    uint64_t id;
    for (struct view_list rest = entry.groups; error == 0 && view_next_bytes(&rest, &bytes);) {
        error = group_state_check_acks(bytes, &id);
    }
    if (error != 0) {
        return ERR_BAD_FORMAT;
    }
    VIEW_EACH (entry_acks__of_group, acks, entry.groups) {
        struct hosted *hosted = groups_find(self, acks.group_id);
        if (hosted == NULL) {
            continue; /* the group was deleted while this entry was in flight */
        }
        group_state_apply_acks(group_replicated(hosted->group), acks.encoded);
        bypassed_note(self, hosted);
        news_note_acks(hosted, acks.encoded);
        /* records may have been trimmed since the seek was proposed */
        groups_trim_one(self, hosted, stream_first_offset(self->stream));
        group_changes_applied(hosted->group);
        finished_note_acks(self, hosted, acks.encoded);
        groups_exclusive_applied(self, hosted);
        groups_dead_applied(self, hosted);
        if (hosted->item.state != AGENDA_SLEEPS) {
            agenda_add(self, hosted);
        }
        group_rest(hosted->group);
        hosted_mark_unsaved(hosted);
    }
    inactive_apply(self, index, entry.idle);
    self->acks_applied = index;
    (void) finished_remove(self); /* so a full queue has room when the answers arrive */
    groups_sync_applied(self, index);
    groups_attach_acks_applied(self, index);
    self->txns.listeners->part_settled(self, index, true);
    return 0;
}

int groups_apply(struct groups *self, uint8_t kind, uint64_t index, struct span payload)
{
    if (self->queue != NULL && stream_leads(self->stream)) { /* it may wait for this entry */
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
    if (kind == LOG_KIND_GROUP) {
        return groups_apply_group(self, index, payload);
    }
    if (kind == LOG_KIND_ACKS || kind == LOG_KIND_TXN) { /* both begin as an EntryAcks */
        return groups_apply_acks(self, index, payload);
    }
    return ERR_BAD_FORMAT;
}

/* --- saving --- */

bool groups_is_dirty(const struct groups *self)
{
    return !list_is_empty(&self->unsaved) ||
           (self->drops_unsaved != NULL && ranges_count(self->drops_unsaved) > 0);
}

size_t groups_saved_bytes(const struct groups *self)
{
    return self->saved_bytes;
}

int groups_save(struct groups *self, groups_save_fn *save, void *ud)
{
    struct range range;
    self->saved_bytes = 0;
    while (self->drops_unsaved != NULL && ranges_lowest(self->drops_unsaved, &range)) {
        int error = save(ud, range.first, true, span_make(NULL, 0));
        if (error != 0) {
            return error;
        }
        ranges_clear_range(self->drops_unsaved, range.first, range.first);
    }
    LIST_EACH (struct hosted, hosted, &self->unsaved, unsaved) {
        const struct group_state *state = group_replicated(hosted->group);
        buf_reset(&self->meta);
        group_state_encode(state, &self->meta);
        self->saved_bytes += self->meta.size;
        int error = save(ud, state->id, false, buf_span(&self->meta));
        if (error != 0) {
            return error;
        }
        list_remove(&hosted->unsaved);
    }
    return 0;
}

struct buf *groups_saved_state(struct groups *self)
{
    return &self->meta;
}

void groups_unload(struct groups *self)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        group_index_unload(stream_logd(self->stream)->groups, group_replicated(hosted->group)->id);
        groups_dismiss(hosted, 0);
        groups_unhost(self, hosted);
    }
    ranges_destroy(&self->drops_unsaved);
    inactive_unload(self);
    self->acks_applied = 0;
    self->acks_proposed = 0;
}

int groups_load(struct groups *self, struct span bytes)
{
    struct group_state state;
    if (group_state_decode(&state, bytes) < 0) {
        return ERR_BAD_FORMAT;
    }
    if (groups_find(self, state.id) != NULL) {
        group_state_release(&state);
        return ERR_BAD_FORMAT;
    }
    struct hosted *hosted = groups_host(self, &state);
    inactive_watch(self, group_replicated(hosted->group)->id);
    groups_dead_applied(self, hosted);
    return 0;
}

/* --- dropping, links --- */

/* The ID of a deleted group is needed until the log has removed the group, and while a request for
 * it may still be on its way. */
static void note_dropped(struct groups *self, uint64_t group_id)
{
    enum { PERIOD_MS = 600000, SWEEP_RANGES = 64 };
    uint64_t period = groups_now_ms(self) / PERIOD_MS;
    self->dropped = self->dropped != NULL ? self->dropped : ranges_new();
    ranges_set(self->dropped, group_id, group_id, period);
    finished_note_group(self, group_id);
    if (period == self->dropped_period || ranges_count(self->dropped) < SWEEP_RANGES) {
        return;
    }
    self->dropped_period = period;
    for (struct range run = {0}; ranges_find_from(self->dropped, run.last + 1, &run);) {
        for (uint64_t id = run.first; run.value + 1 < period && id <= run.last; id++) {
            if (groups_find(self, id) == NULL && !groups_is_opening(self, id)) {
                (void) ranges_clear_range(self->dropped, id, id); /* returns 1 */
            }
        }
    }
}

void groups_drop(struct groups *self, uint64_t group_id)
{
    bool is_opening = groups_is_opening(self, group_id);
    note_dropped(self, group_id);
    groups_configure_forget(self, group_id);
    if (groups_find(self, group_id) == NULL) {
        inactive_forget(self, group_id);
    }
    groups_forget_unused(self, group_id);
    if (!stream_leads(self->stream)) {
        return; /* groups_lead proposes it when this replica leads */
    }
    if (groups_find(self, group_id) == NULL && !is_opening) {
        return;
    }
    if (groups_propose_drop(self, group_id) != 0) {
        ranges_add_lazy(&self->drops_wanted, group_id);
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

bool groups_is_dropped(const struct groups *self, uint64_t group_id)
{
    struct range range;
    return self->dropped != NULL && ranges_find(self->dropped, group_id, &range);
}

void groups_link_ready(struct groups *self, struct bus_link *link)
{
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        MEMBER_EACH (hosted->group, share) {
            if (share->is_blocked && member_of(share)->link == link &&
                groups_tell_owed(self, member_of(share))) {
                group_block(hosted->group, share, false);
                agenda_add(self, member_of(share)->hosted);
                self->deliver_more = true;
            }
        }
    }
    if (self->deliver_more) {
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

void groups_link_down(struct groups *self, struct bus_link *link)
{
    inactive_keep_for_return(self);
    self->txns.listeners->link_down(self, link);
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        struct group_member *next;
        for (struct group_member *share = group_member_next(hosted->group, NULL); share != NULL;
             share = next) {
            next = group_member_next(hosted->group, share);
            struct member *member = member_of(share);
            if (member->link == link) {
                away_begin(member);
            }
        }
    }
    LIST_EACH (struct member, member, &self->cancels, cancel_node) {
        if (member->link == link) {
            member_destroy(&member, false);
        }
    }
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->link == link) {
            repeats_close(stream_logd(self->stream), attach->ticket);
            attach_destroy(self, &attach);
        }
    }
}
