/* push_report: see the header. */
#include "logd/consumers/push_report.h"

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "logd/group/group.h"

enum { REPORT_SIZE_MAX = 2048 };

struct span push_report_of(struct group *group)
{
    return group_note_view(group_note(group)).push;
}

static uint64_t accepted_gap(struct group *group)
{
    return group_note_view(group_note(group)).accepted_gap;
}

static void store(struct group *group, struct span report, uint64_t gap)
{
    LOCAL_BUF(note);
    VIEW_WRITE(&note, group_note, WITH(push, report), WITH(accepted_gap, gap),
               .delivered_us = group_noted_delivery_us(group));
    if (group_replicated(group)->limits.is_push) {
        group_set_note(group, buf_span(&note));
    }
}

void push_report_take(struct group *group, struct span message)
{
    struct push_report_view old = push_report_view(push_report_of(group));
    struct push_report_view told = push_report_view(message);
    bool has_error = told.error.size != 0 && message.size <= REPORT_SIZE_MAX;
    const struct push_report_view *last = has_error ? &told : &old;
    LOCAL_BUF(report);
    VIEW_WRITE(&report, push_report, WITH(failing, told.failing), WITH(error, last->error),
               WITH(error_us, last->error_us), WITH(answer, last->answer),
               /* a late report of a former pushd knows less */
               WITH(agreed, (uint32_t) max_u64(old.agreed, told.agreed)),
               WITH(foreign, old.foreign || told.foreign));
    store(group, buf_span(&report), accepted_gap(group));
}

bool push_report_forget_answer(struct group *group)
{
    LOCAL_BUF(report);
    if (!group_replicated(group)->limits.is_push ||
        push_report_view(push_report_of(group)).answer.size == 0) {
        return false;
    }
    pb_append_without(&report, push_report_of(group), PUSH_REPORT__ANSWER);
    store(group, buf_span(&report), accepted_gap(group));
    return true;
}

uint64_t push_report_lost(struct group *group)
{
    const struct group_state *state = group_replicated(group);
    return state->limits.is_push
               ? state->gap_records - min_u64(state->gap_records, accepted_gap(group))
               : 0;
}

void push_report_accept_loss(struct group *group)
{
    store(group, push_report_of(group), group_replicated(group)->gap_records);
}

static bool is_failing(struct group *group)
{
    return push_report_view(push_report_of(group)).failing;
}

static struct span state_of(struct group *group)
{
    return span_of(group_pause_reason(group) != 0   ? "paused"
                   : group_member_count(group) == 0 ? "unserved"
                   : is_failing(group)              ? "failing"
                                                    : "running");
}

void push_report_append_info(struct group *group, struct buf *out)
{
    struct push_report_view report = push_report_view(push_report_of(group));
    if (group_replicated(group)->limits.is_push) {
        VIEW_WRITE(out, group_info, WITH(push_state, state_of(group)),
                   WITH(push_lost, push_report_lost(group)));
    }
    if (report.error.size != 0) {
        VIEW_WRITE(out, group_info, WITH(push_error, report.error),
                   WITH(push_error_us, report.error_us));
    }
    VIEW_WRITE(out, group_info, .push_answer = report.answer);
}

void push_report_append_item(struct group *group, struct buf *out)
{
    if (group_replicated(group)->limits.is_push) {
        pb_append_bytes(out, LIST_ITEM__PUSH_STATE, state_of(group));
    }
    if (is_failing(group)) { /* a list has no time for it */
        pb_append_bytes(out, LIST_ITEM__PUSH_ERROR, push_report_view(push_report_of(group)).error);
    }
}
