/* copy_request: checks a Copy, and proposes its entries. Owns nothing. Any request may be repeated.
 * One that changes nothing must not write to the log, so that idle copies sleep. */
#include "logd/copy_request.h"

#include "common/wire/mirror.h"
#include "common/wire/stamp.h"
#include "logd/consumers/groups.h"
#include "logd/ids/import.h"
#include "logd/stream/body.h"
#include "logd/stream/dedup.h"
#include "logd/stream/restore.h"
#include "logd/stream/trim.h"

enum { TEXT_BYTES_MAX = 1024 };

static struct answer_error refuse(int error, const char *detail)
{
    return (struct answer_error){.error = error, .detail = detail};
}

static struct answer_error check(const struct stream *stream, const struct copy_view *ask)
{
    struct copy_info_view info = copy_latest(stream);
    int changes = ask->has_page + ask->has_state + ask->has_skip + ask->has_ids;
    if (stream->logd->draining) {
        return refuse(stream_leave_error(stream), NULL);
    }
    if (stream_is_other(stream, ask->stream_id)) {
        return (struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)};
    }
    /* a configuration in flight may be the promotion: nothing may follow it */
    if (stream->config.size == 0 || stream->wanted.size != 0 || ask->version > stream->version) {
        return refuse(ERR_OVERLOADED, "the stream's settings are being changed");
    }
    if (changes > (stream->spec.has_mirror ? 0 : 1) || ask->source_id.size > TEXT_BYTES_MAX ||
        ask->problem.size > TEXT_BYTES_MAX || ask->warning.size > TEXT_BYTES_MAX) {
        return refuse(ERR_BAD_REQUEST, "only one of page, state and skip; no text over 1 KiB");
    }
    if (ask->remarks.size > MIRROR_REMARKS_BYTES_MAX) {
        return refuse(ERR_BAD_REQUEST, "remarks: at most 256 KiB");
    }
    if (ask->ancestors.size > TEXT_BYTES_MAX ||
        copied_ids_view(ask->ids).cursor.size > TEXT_BYTES_MAX) {
        return refuse(ERR_BAD_REQUEST, "ancestors and cursor: at most 1 KiB");
    }
    if (!stream->is_copy) {
        bool watches = info.has_fork && changes == 0 && !ask->begins && ask->epoch == 0;
        return refuse(watches ? 0 : ERR_FENCED, "the stream is no copy, or it was promoted");
    }
    bool is_operator = ask->has_skip || (ask->verified == 1 && ask->epoch == 0 && changes == 0);
    if (!ask->begins && !is_operator && !stream->spec.has_mirror &&
        (ask->epoch != info.epoch || ask->epoch == 0 || info.has_fork)) {
        return refuse(ERR_FENCED, "another copier has begun");
    }
    if ((info.diverged && changes != 0) || (ask->source_id.size != 0 && info.source_id.size != 0 &&
                                            !span_equal(ask->source_id, info.source_id))) {
        return refuse(ERR_STREAM_CHANGED, "the source is not the stream that was copied so far");
    }
    if (ask->has_skip && (ask->skip != stream->next_proposed || ask->skip >= info.source_end)) {
        return refuse(ERR_WRONG_OFFSET, "the copy does not wait for a record with this offset");
    }
    if (source_state_view(ask->state).end_offset > stream->next_offset) {
        return refuse(ERR_WRONG_OFFSET, "the copy has not reached the end of this state");
    }
    return refuse(0, NULL);
}

/* Propose what must be durable before the records are. */
static int propose_copier(struct stream *stream, const struct copy_view *ask)
{
    struct copy_info_view info = copy_latest(stream);
    info.epoch += ask->begins || ask->has_skip;
    info.source_id = info.source_id.size != 0 ? info.source_id : ask->source_id;
    info.ancestors = ask->has_ancestors ? ask->ancestors : info.ancestors;
    info.skipped = ask->has_skip ? ask->skip : info.skipped;
    if (ask->has_gap) {
        info.has_gap_us = false;
        info.gap_us = ask->gap ? stream_wall_us(stream) : 0;
    }
    info.epochs_above = max_u64(info.epochs_above, source_state_view(ask->state).epochs_above);
    info.has_fork = false; /* a leader has failed in the middle of a promotion */
    info.fork = 0;
    return copy_propose(stream, &info);
}

/* Groups come first, or the trim would be a gap for them. */
static int propose_state(struct stream *stream, struct span bytes, struct buf *detail)
{
    struct source_state_view state = source_state_view(bytes);
    uint64_t index;
    int error = state.first_offset > RESTORE_OFFSET_MAX
                    ? ERR_BAD_REQUEST
                    : groups_copy(stream->groups, state.groups, state.age_ms, &index, detail);
    error = error == 0 ? restore_propose_removed(stream, state.removed) : error;
    if (error == 0 && state.first_offset > stream->first_offset) {
        struct entry_trim_view trim = {.first_offset = state.first_offset, .skips = true};
        bool wastes_reserve =
            stream->first_offset == stream->next_offset && journal_is_full(stream->logd->journal);
        error = wastes_reserve ? ERR_STORAGE_FULL : trim_propose(stream, &trim, &index);
    }
    return error == 0 && state.has_timer_mark ? restore_propose_mark(stream, state.timer_mark)
                                              : error;
}

/* The cursor follows the IDs that it has passed. */
static int propose_ids(struct stream *stream, struct span ids)
{
    LOCAL_BUF(entry);
    uint64_t index;
    if (ids_pool_is_behind(stream->logd->ids)) {
        return ERR_AGAIN;
    }
    int error = stream->ids != NULL ? ids_import_prepare(stream->ids, ids, &entry)
                                    : dedup_propose_begin(stream, 1);
    if (error == 0 && stream->ids == NULL && copy_latest(stream).ids.size != 0) {
        return ERR_AGAIN; /* only the source's first answer has nothing but a cursor */
    }
    if (error == 0 && entry.size != 0) {
        error = journal_is_full(stream->logd->journal)
                    ? ERR_STORAGE_FULL
                    : stream_propose_control(stream, LOG_KIND_IDS, buf_span(&entry), &index);
    }
    struct copy_info_view info = copy_latest(stream);
    info.ids = copied_ids_view(ids).cursor;
    return error == 0 ? copy_propose(stream, &info) : error;
}

/* Propose what is true once the records and the state are durable. */
static int propose_report(struct stream *stream, const struct copy_view *ask)
{
    struct copy_info_view info = copy_latest(stream);
    struct source_state_view state = source_state_view(ask->state);
    uint64_t source_end = max_u64(info.source_end, max_u64(ask->source_end, state.end_offset));
    info.frozen = source_end == info.source_end ? info.frozen : 0;
    bool is_source_gone = !stream->is_copy && ask->has_source_end && ask->source_end == 0;
    info.source_end = is_source_gone ? info.fork : source_end;
    info.verified = ask->verified != 0 ? ask->verified : info.verified;
    info.warning = ask->has_warning ? ask->warning : info.warning;
    if (stream->is_copy && ask->has_problem) {
        info.has_orphaned = info.orphaned = ask->orphaned;
    }
    if (!stream->is_copy || info.diverged) {
        return copy_propose(stream, &info);
    }
    if (ask->has_remarks) {
        copy_remark(stream, ask->remarks, &info);
    }
    if (ask->asks) {
        copy_to_change(stream)->asked_us = stream_wall_us(stream);
    } else if (stream->spec.has_mirror) { /* remarks alone are no report */
        info.state_us =
            ask->has_remarks && !ask->has_problem ? info.state_us : stream_wall_us(stream);
    } else if (ask->state_us != 0) {
        info.state_us = ask->state_us;
        info.frozen = state.end_offset == stream->next_proposed ? state.frozen : 0;
    }
    if (ask->complete_us != 0 && info.gap_us == 0 &&
        (ask->has_source_end ? ask->source_end : info.source_end) <= stream->next_proposed) {
        info.complete_us = ask->complete_us;
    }
    if (ask->has_erasure) {
        info.source_erasure = ask->source_erasure;
        info.erasure = ask->erasure;
    }
    info.agreed_us = ask->agreed_us != 0 ? ask->agreed_us : info.agreed_us;
    info.problem = ask->has_problem || ask->has_skip ? ask->problem : info.problem;
    info.diverged = ask->diverged;
    return copy_propose(stream, &info);
}

void copy_request_handle(const struct request *request)
{
    struct stream *stream = request->stream;
    const struct copy_view *ask = request->fields;
    if (ask->has_skip && ask->skip == copy_latest(stream).skipped &&
        ask->skip < stream->next_proposed && stamp_read(request->message->meta).again) {
        restore_answer(request, &(struct answer_error){0}); /* an earlier attempt has skipped it */
        return;
    }
    struct answer_error refusal = check(stream, ask);
    uint64_t end = stream->next_proposed;
    LOCAL_BUF(detail);
    if (refusal.error == 0) {
        refusal = refuse(stream->is_copy ? propose_copier(stream, ask) : 0, NULL);
    }
    if (refusal.error == 0 && ask->has_state) {
        refusal.error = propose_state(stream, ask->state, &detail);
        refusal.detail = detail.size != 0 ? buf_text(&detail) : NULL;
    } else if (refusal.error == 0 && ask->has_ids) {
        refusal.error = propose_ids(stream, ask->ids);
    } else if (refusal.error == 0 && ask->has_skip) {
        refusal.error = restore_propose_skip(stream);
    } else if (refusal.error == 0 && ask->has_page) {
        refusal.error = restore_propose_page(stream, ask->page, &refusal);
    }
    if (!ask->has_state && stream->next_proposed != end) { /* the sender continues after a part */
        (void) propose_report(stream, ask);                /* the next one will do */
        refusal.error = 0;
    } else if (refusal.error == 0) {
        refusal.error = propose_report(stream, ask);
    }
    refusal.next_offset = stream->next_offset;
    restore_answer(request, &refusal);
}

void copy_request_handle_restore(const struct request *request)
{
    struct stream *stream = request->stream;
    struct restore_view ask;
    if (restore_view_read(request->message->meta, &ask) != 0 || !ask.has_group ||
        !stream->is_restoring || request->logd->draining) {
        restore_handle(request);
        return;
    }
    LOCAL_BUF(state);
    LOCAL_BUF(detail);
    uint64_t index;
    pb_append_bytes(&state, SOURCE_STATE__GROUPS, ask.group);
    struct answer_error refusal = {
        .error = stream_is_other(stream, ask.stream_id)
                     ? ERR_STREAM_CHANGED
                     : groups_copy(stream->groups, source_state_view(buf_span(&state)).groups, 0,
                                   &index, &detail)};
    refusal.detail = detail.size != 0 ? buf_text(&detail) : NULL;
    restore_answer(request, &refusal);
}
