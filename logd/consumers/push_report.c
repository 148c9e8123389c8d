/* push_report: see the header. */
#include "logd/consumers/push_report.h"

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "logd/group/group.h"

enum { REPORT_SIZE_MAX = 2048 };

struct span push_report_of(struct group *group)
{
    return group_note_view(buf_span(&group_replicated(group)->note)).push;
}

static uint64_t accepted_gap(struct group *group)
{
    return group_note_view(buf_span(&group_replicated(group)->note)).accepted_gap;
}

static void store(struct group *group, struct span report, uint64_t gap)
{
    LOCAL_BUF(note);
    VIEW_WRITE(&note, group_note, WITH(push, report), WITH(accepted_gap, gap));
    if (group_replicated(group)->limits.is_push) {
        group_set_note(group, buf_span(&note));
    }
}

void push_report_take(struct group *group, struct span message)
{
    struct span old = push_report_of(group);
    bool has_error = push_report_view(message).error.size != 0;
    struct span error = has_error && message.size <= REPORT_SIZE_MAX ? message : old;
    LOCAL_BUF(report);
    VIEW_WRITE(&report, push_report, WITH(failing, push_report_view(message).failing),
               WITH(error, push_report_view(error).error),
               WITH(error_us, push_report_view(error).error_us),
               WITH(answer, push_report_view(error).answer));
    /* a late report of a former pushd, or one of version 0.2.0, knows less */
    for (uint32_t field = PUSH_REPORT__AGREED; field <= PUSH_REPORT__FOREIGN; field++) {
        pb_append_varint(&report, field,
                         max_u64(pb_find_varint(old, field), pb_find_varint(message, field)));
    }
    store(group, buf_span(&report), accepted_gap(group));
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
    struct span report = push_report_of(group);
    if (group_replicated(group)->limits.is_push) {
        VIEW_WRITE(out, group_info, WITH(push_state, state_of(group)),
                   WITH(push_lost, push_report_lost(group)));
    }
    if (push_report_view(report).error.size != 0) {
        VIEW_WRITE(out, group_info, WITH(push_error, push_report_view(report).error),
                   WITH(push_error_us, push_report_view(report).error_us));
    }
    if (push_report_view(report).answer.size != 0) {
        pb_append_bytes(out, GROUP_INFO__PUSH_ANSWER, push_report_view(report).answer);
    }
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
