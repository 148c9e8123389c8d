/* outputs: see the header. Owns only the progress of each target. Must never drop outputs because a
 * node does not know their target: it may be new, or have moved. */
#include "logd/txn/outputs.h"

#include "common/base/name.h"
#include "logd/consumers/remote.h"
#include "logd/consumers/forward.h"
#include "logd/consumers/body.h"
#include "logd/group/txn.h"
#include "logd/stream/body.h"
#include "logd/txn/appends.h"
#include "logd/txn/txn.h"
#include "logd/txn/uploaded.h"

enum {
    /* Of a batch with the outputs of several transactions. A target gets one for each sync. */
    JOINED_BYTES_MAX = 3 << 20,
    LOG_AT_ONCE_BYTES = 2 << 20,
    GROUP_BYTES_MAX = 8 << 20,
    TARGET_BYTES_MAX = 64 << 20,
    NODE_BYTES_MAX = 256 << 20,
    FREE_DISK_PARTS = 6,
    STUCK_MS = 30000,
};

/* A batch in flight. It may outlive both streams, and the time in which this replica leads. */
struct sending {
    struct logd *logd;
    uint64_t source; /* its log group */
    uint64_t log_group;
    uint64_t first;
    uint64_t last;
    bool is_append;
};

/* --- why outputs wait --- */

/* Also of a target that is deleted, but can be undeleted. Empty: it is not known. */
static struct span target_name(const struct stream *stream, const struct outbox_target *target)
{
    const struct logd *logd = stream->logd;
    const struct remote_stream *away = remote_find_any(logd->remote_streams, target->log_group);
    const struct stream *here = streams_find(logd, target->log_group);
    if (away != NULL) {
        return name_path_name(buf_span(&away->path));
    }
    return here != NULL ? stream_name(here) : span_make(NULL, 0);
}

static const char *reason_of(int error)
{
    switch (error) {
    case ERR_STREAM_DELETED:
        return "the target is deleted: undelete it, or delete it for good to drop the outputs";
    case ERR_FENCED:
        return "the target has a fence";
    case ERR_QUOTA:
        return "the target is full";
    case ERR_STORAGE_FULL:
        return "the target's disk is full";
    case ERR_DEDUP_FULL:
        return "the target's table of message IDs is full";
    case ERR_NOT_LEADER:
    case ERR_NOT_FOUND:
    case ERR_TIMEOUT:
        return "no node leads the target, or this node cannot reach it";
    default:
        return err_text(error);
    }
}

/* Report the outputs from `output` on, with one event for each run of the same group. */
static void tell(struct stream *stream, const struct outbox_target *target,
                 const struct outbox_output *output, const char *reason, bool only_first)
{
    LOCAL_BUF(detail);
    struct span name = target_name(stream, target);
    if (name.size != 0) {
        buf_printf(&detail, "%.*s: ", (int) name.size, (const char *) name.data);
    }
    buf_append_text(&detail, reason);
    while (output != NULL) {
        struct event event = {.type = RAILGUN__EVENT__TYPE__OUTPUT_ERROR,
                              .first = UINT64_MAX,
                              .detail = buf_span(&detail)};
        uint64_t group_id = output->group_id;
        struct hosted *hosted = groups_find(stream->groups, group_id);
        for (; output != NULL && output->group_id == group_id;
             output = outbox_next(target, output)) {
            event.first = min_u64(event.first, output->first);
            event.last = max_u64(event.last, output->last);
            event.count += output->count;
        }
        event.group = span_of(hosted != NULL ? group_replicated(hosted->group)->name : "");
        events_note(stream->logd->events, stream, &event);
        output = only_first ? NULL : output;
    }
}

static void target_failed(struct stream *stream, struct outbox_target *target, int error)
{
    struct outbox_progress *progress = &target->progress;
    uint64_t now_ms = loop_now_ms(stream->logd->loop);
    bool is_first = progress->failing_since_ms == 0;
    if (error == ERR_STORAGE_FULL) {
        retry_reset(&progress->retry); /* no long pauses: a disk that drains has room in bursts */
    }
    bool is_due = retry_later(&progress->retry, now_ms);
    if (is_first) {
        progress->failing_since_ms = now_ms;
    }
    if (is_first && (error == ERR_NOT_LEADER || error == ERR_OVERLOADED)) {
        progress->retry.told_ms = 0; /* as with a new connection or leader: not worth a word yet */
        return;
    }
    (*stream->groups->count->output_errors)++;
    struct logd *logd = stream->logd;
    logd->refusing = logd->refusing != NULL ? logd->refusing : ranges_new();
    ranges_set(logd->refusing, target->log_group, target->log_group, now_ms);
    if (progress->error != error) {
        log_warn("a stream does not take the outputs of transactions",
                 "log_group=%" PRIu64 " target=%" PRIu64 " error=%s action=\"tried again\"",
                 stream->log_group, target->log_group, err_name(error));
    }
    progress->error = error;
    if (is_due) {
        tell(stream, target, outbox_after(target, progress->stored.index), reason_of(error), true);
    }
}

/* --- forwarding --- */

/* The outputs up to stored.index have arrived, or never will. */
static void target_settled(struct stream *stream, struct outbox_target *target,
                           struct outbox_stored stored)
{
    struct outbox_progress *progress = &target->progress;
    struct groups *groups = stream->groups;
    uint64_t *arrived =
        stream->spec.is_timers ? stream->logd->count.timers_fired : groups->count->outputs;
    for (const struct outbox_output *output = outbox_after(target, progress->stored.index);
         output != NULL && output->index <= stored.index; output = outbox_next(target, output)) {
        *(stored.is_removed ? groups->count->outputs_dropped : arrived) += output->count;
        txns_part_settled(groups, output->index, !stored.is_removed);
    }
    *progress = (struct outbox_progress){.stored = stored, .is_unlogged = true};
}

static void on_forwarded(void *ud, int error, struct span meta, struct span body)
{
    (void) body;
    const struct sending *sending = ud;
    struct stream *stream = streams_find(sending->logd, sending->source);
    struct outbox_target *target =
        stream != NULL ? outbox_find(&stream->outbox, sending->log_group) : NULL;
    if (target == NULL || target->progress.flight != sending) {
        return;
    }
    target->progress.flight = NULL;
    struct outbox_stored stored = outbox_read_answer(meta, sending->last);
    stored.keeps = stream->spec.is_timers && logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN);
    bool is_stored = error == 0 && stored.index >= sending->first;
    if (sending->is_append && (is_stored || error == ERR_WRONG_OFFSET)) {
        stored.index = sending->first;
        target->progress = (struct outbox_progress){.stored = target->progress.stored,
                                                    .is_unlogged = target->progress.is_unlogged,
                                                    .verdict = {stored, .is_refused = !is_stored}};
    } else if (is_stored) {
        target_settled(stream, target, stored);
    } else { /* without an error: the target has an earlier batch that is not committed yet */
        target_failed(stream, target, error != 0 ? error : ERR_OVERLOADED);
    }
    logd_mark_dirty(stream->logd, stream);
}

/* Join `oldest` and the outputs after it. The result has no owner if there is no memory. */
static struct slice join(const struct logd *logd, const struct outbox_target *target,
                         const struct outbox_output *oldest, uint64_t *ret_last)
{
    const struct batch_limits *limits = &logd->options.limits;
    const struct outbox_output *end = outbox_next(target, oldest);
    size_t size = oldest->batch.bytes.size;
    uint64_t count = oldest->count;
    *ret_last = oldest->index;
    for (; end != NULL && !outbox_is_append(oldest) && !outbox_is_append(end) &&
           count + end->count <= limits->records_max &&
           size + end->batch.bytes.size <= min_u64(JOINED_BYTES_MAX, limits->batch_bytes_max);
         end = outbox_next(target, end)) {
        size += end->batch.bytes.size;
        count += end->count;
        *ret_last = end->index;
    }
    if (*ret_last == oldest->index) {
        return slice_ref(&oldest->batch);
    }
    struct slice batch = {.owner = payload_new(size)};
    for (size_t at = 0; batch.owner != NULL && oldest != end;
         oldest = outbox_next(target, oldest)) {
        memcpy(payload_data(batch.owner) + at, oldest->batch.bytes.data, oldest->batch.bytes.size);
        at += oldest->batch.bytes.size;
        batch.bytes = payload_span(batch.owner);
    }
    return batch;
}

static void target_send(struct stream *stream, struct outbox_target *target,
                        const struct outbox_output *oldest)
{
    struct logd *logd = stream->logd;
    struct forward_target to = forward_find(logd->forwarder, target->log_group);
    if (to.here == NULL && to.away == NULL) {
        bool is_deleted = target_name(stream, target).size != 0;
        target_failed(stream, target, is_deleted ? ERR_STREAM_DELETED : ERR_NOT_LEADER);
        return;
    }
    struct sending *sending = MEM_NEW(struct sending);
    LOCAL_BUF(meta);
    *sending = (struct sending){logd, stream->log_group, target->log_group, oldest->index,
                                .is_append = outbox_is_append(oldest)};
    struct slice batch = join(logd, target, oldest, &sending->last);
    if (batch.owner == NULL) {
        mem_free(sending);
        target_failed(stream, target, ERR_OVERLOADED);
        return;
    }
    /* After a repair, the log uses its indexes again. So the stream has another ID then. */
    VIEW_WRITE(&meta, forward, WITH(sender, uuid_span(stream_id(stream))),
               WITH(first, sending->first), WITH(last, sending->last),
               WITH(stream_id, uuid_span(&target->id)), .heeds_limits = stream->spec.is_timers,
               .hurries = keep_is_urgent(stream), .has_key_offset = sending->is_append,
               .key_offset = oldest->key_offset);
    struct bus_outgoing request = {
        .type = RAILGUN__BUS_TYPE__BUS_LOG_FORWARD, .meta = buf_span(&meta), .body = batch};
    target->progress.flight = sending;
    forward_send(logd->forwarder, to, &request, on_forwarded, sending);
    slice_release(&batch);
}

static void target_drop(struct stream *stream, struct outbox_target *target)
{
    const struct outbox_output *oldest = outbox_after(target, target->progress.stored.index);
    if (oldest != NULL) {
        log_warn("outputs of transactions are dropped",
                 "log_group=%" PRIu64 " target=%" PRIu64 " reason=\"it was deleted for good\"",
                 stream->log_group, target->log_group);
        tell(stream, target, oldest, "dropped, because the target was deleted for good", false);
    }
    const struct outbox_output *append = oldest; /* it gets a verdict of its own */
    while (append != NULL && !outbox_is_append(append)) {
        append = outbox_next(target, append);
    }
    uint64_t last = append != NULL ? append->index - 1 : stream->applied_index;
    target_settled(stream, target, (struct outbox_stored){.index = last, .is_removed = true});
}

/* Log the target's verdict on an append. Returns the loop time of the next call. */
static uint64_t verdict_turn(struct stream *stream, struct outbox_target *target,
                             const struct outbox_output *append, uint64_t now_ms)
{
    struct outbox_verdict *verdict = &target->progress.verdict;
    uint64_t index;
    if (verdict->stored.index != append->index) { /* the target is removed for good */
        *verdict = (struct outbox_verdict){{.index = append->index}, .is_refused = true};
    }
    if (verdict->is_proposed) {
        return UINT64_MAX; /* each applied entry gives the stream a turn */
    }
    int error = appends_propose_verdict(stream->groups, target, append, &index);
    if (error != 0) {
        return now_ms + (error == ERR_AGAIN ? GROUPS_FLUSH_MS : GROUPS_FLUSH_FULL_MS);
    }
    verdict->is_proposed = true;
    *stream->groups->count->outputs += verdict->is_refused ? 0 : append->count;
    txns_decided(stream->groups, append, verdict->is_refused, index);
    return UINT64_MAX;
}

/* Returns the loop time of the next call. */
static uint64_t target_turn(struct stream *stream, struct outbox_target *target, uint64_t now_ms)
{
    struct outbox_progress *progress = &target->progress;
    const struct outbox_output *oldest = outbox_after(target, progress->stored.index);
    if (progress->flight != NULL) {
        return UINT64_MAX;
    }
    bool is_removed = logd_catalog_lacks(stream->logd, target->log_group, target->revision);
    if (oldest != NULL && outbox_is_append(oldest) &&
        (is_removed || oldest->index == progress->verdict.stored.index)) {
        return verdict_turn(stream, target, oldest, now_ms);
    }
    if (is_removed) {
        /* First log what was stored, or that would count as dropped. */
        if (progress->stored.is_removed ? oldest != NULL : !progress->is_unlogged) {
            target_drop(stream, target);
        }
        return progress->stored.is_removed ? UINT64_MAX : now_ms + GROUPS_FLUSH_MS;
    }
    if (uploaded_is_awaited(stream)) {
        return UINT64_MAX; /* uploaded_turn arranges the next turn */
    }
    if (oldest != NULL && now_ms >= progress->retry.at_ms) {
        target_send(stream, target, oldest);
    }
    return progress->flight == NULL && progress->retry.at_ms != 0 ? progress->retry.at_ms
                                                                  : UINT64_MAX;
}

/* Propose what the targets have answered. Nobody waits for this entry, so answers are collected for
 * a moment. Returns the loop time of the next call. */
static uint64_t log_answers(struct groups *groups, uint64_t now_ms, bool is_urgent)
{
    struct outbox *outbox = &groups->stream->outbox;
    struct txns *txns = &groups->txns;
    uint64_t index;
    buf_reset(&groups->meta);
    LIST_EACH (const struct outbox_target, target, &outbox->targets, node) {
        if (target->progress.is_unlogged) {
            outbox_append_stored(target, &target->progress.stored, ENTRY_ACKS__FORWARDED,
                                 &groups->meta);
        }
    }
    if (groups->meta.size == 0) {
        txns->log_at_ms = 0;
        return UINT64_MAX;
    }
    txns->log_at_ms = txns->log_at_ms != 0 ? txns->log_at_ms : now_ms + GROUPS_FLUSH_MS;
    if (now_ms < txns->log_at_ms && !is_urgent && outbox->bytes < LOG_AT_ONCE_BYTES) {
        return txns->log_at_ms;
    }
    txns->log_at_ms = 0;
    int error =
        stream_propose_control(groups->stream, LOG_KIND_ACKS, buf_span(&groups->meta), &index);
    if (error != 0) {
        return now_ms + (error == ERR_AGAIN ? GROUPS_FLUSH_MS : GROUPS_FLUSH_FULL_MS);
    }
    LIST_EACH (struct outbox_target, each, &outbox->targets, node) {
        each->progress.is_unlogged = false;
    }
    return UINT64_MAX;
}

uint64_t outputs_turn(struct groups *groups, uint64_t now_ms)
{
    struct stream *stream = groups->stream;
    bool is_urgent = now_ms > groups_now_ms(groups) || groups->is_settling ||
                     stream->spec.is_timers; /* the next round waits */
    uint64_t again = UINT64_MAX;
    if (groups->txns.holds_groups || stream->outbox.bytes >= GROUP_BYTES_MAX) {
        groups->txns.holds_groups = false;
        LIST_EACH (struct hosted, hosted, &groups->active, active) {
            outputs_hold_group(groups, hosted);
        }
    }
    if (list_is_empty(&stream->outbox.targets) || !stream_is_open(stream) ||
        stream_is_ending(stream)) {
        return UINT64_MAX;
    }
    now_ms = groups_now_ms(groups);
    LIST_EACH (struct outbox_target, each, &stream->outbox.targets, node) {
        again = min_u64(again, target_turn(stream, each, now_ms));
        again = min_u64(again, uploaded_turn(stream, each, now_ms));
    }
    return min_u64(again, log_answers(groups, now_ms, is_urgent));
}

bool outputs_find_target(struct stream *stream, struct span name, uint64_t *log_group,
                         struct uuid *ret_id)
{
    struct forward_target target = forward_find_named(stream, name, log_group);
    *ret_id = target.here != NULL   ? target.here->id
              : target.away != NULL ? target.away->id
                                    : (struct uuid){0};
    return !uuid_is_nil(ret_id);
}

void outputs_follow(struct stream *stream)
{
    LIST_EACH (struct outbox_target, each, &stream->outbox.targets, node) {
        each->progress = (struct outbox_progress){0};
    }
}

void outputs_catalog_changed(struct logd *logd)
{
    LIST_EACH (struct outbox_target, target, &logd->outboxes.targets, in_all) {
        retry_reset(&target->progress.retry);
        logd_mark_dirty(logd, LIST_ENTRY(target->outbox, struct stream, outbox));
    }
}

/* --- limits --- */

void outputs_hold_group(struct groups *groups, struct hosted *hosted)
{
    uint64_t bytes = 0;
    LIST_EACH (const struct outbox_target, target, &groups->stream->outbox.targets, node) {
        /* Otherwise a group would stop for a day if its target is replaced by a new stream. */
        if (target->progress.error != ERR_STREAM_DELETED) {
            bytes += outbox_share_bytes(target, group_replicated(hosted->group)->id);
        }
    }
    groups->txns.holds_groups = groups->txns.holds_groups || bytes >= GROUP_BYTES_MAX;
    if (group_hold_for_outputs(hosted->group, bytes >= GROUP_BYTES_MAX)) {
        groups_touched(groups, hosted);
    }
}

/* Outboxes must stop growing before the space that is kept free for them makes the disk full:
 * targets on this node could then never take them. */
static bool disk_has_room(const struct logd *logd)
{
    uint64_t free_bytes = 0;
    uint64_t least = logd->options.journal.disk_free_min;
    return logd->outboxes.bytes < GROUP_BYTES_MAX ||
           fs_free_bytes(logd->dir_fd, &free_bytes) != 0 ||
           logd->outboxes.bytes < (free_bytes - min_u64(free_bytes, least)) / FREE_DISK_PARTS;
}

bool outputs_have_room(const struct stream *stream, uint64_t log_group)
{
    const struct outbox_target *target = outbox_find(&stream->outbox, log_group);
    if (target == NULL || outbox_after(target, target->progress.stored.index) == NULL) {
        return true;
    }
    return target->bytes < TARGET_BYTES_MAX && stream->logd->outboxes.bytes < NODE_BYTES_MAX &&
           disk_has_room(stream->logd);
}

/* --- for operators --- */

void outputs_append_info(const struct stream *stream, struct buf *info)
{
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        int error = target->progress.error;
        uint64_t transactions = 0;
        uint64_t records = 0;
        uint64_t bytes = 0;
        for (const struct outbox_output *output =
                 outbox_after(target, target->progress.stored.index);
             output != NULL; output = outbox_next(target, output)) {
            transactions++;
            records += output->count;
            bytes += output->batch.bytes.size;
        }
        if (transactions == 0) {
            continue;
        }
        size_t item = pb_begin(info, STREAM_INFO__OUTBOX);
        VIEW_WRITE(info, waiting_outputs, .target = target_name(stream, target),
                   WITH(transactions, transactions), WITH(records, records), WITH(bytes, bytes));
        if (error != 0) {
            bool is_away =
                error == ERR_NOT_LEADER || error == ERR_NOT_FOUND || error == ERR_TIMEOUT;
            VIEW_WRITE(info, waiting_outputs,
                       WITH(code, (uint32_t) - (is_away ? ERR_NO_QUORUM : error)),
                       WITH(reason, span_of(reason_of(error))));
        }
        pb_end(info, item);
    }
    VIEW_WRITE(info, stream_info, .outputs_dropped = stream->outbox.dropped);
}

const char *outputs_why_waiting(const struct stream *stream)
{
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        if (target->progress.error != 0) {
            return reason_of(target->progress.error);
        }
    }
    return NULL;
}

void outputs_report_refusing(struct logd *logd, struct buf *out)
{
    enum { LATELY_MS = RETRY_MS_MAX + 3000 };
    RANGE_EACH (run, logd->refusing) {
        if (loop_now_ms(logd->loop) > run.value + LATELY_MS) {
            (void) ranges_clear_range(logd->refusing, run.first, run.last); /* all of them */
            continue;
        }
        for (uint64_t log_group = run.first; log_group <= run.last; log_group++) {
            pb_append_varint(out, DAEMON_REPORT__REFUSING, log_group);
        }
    }
}

bool outputs_are_stuck(const struct stream *stream)
{
    LIST_EACH (struct outbox_target, each, &stream->outbox.targets, node) {
        uint64_t since_ms = each->progress.failing_since_ms;
        if (since_ms != 0 && loop_now_ms(stream->logd->loop) >= since_ms + STUCK_MS) {
            return !stream->spec.is_timers;
        }
    }
    return false;
}
