/* push_report: see the header. */
#include "logd/consumers/push_report.h"

#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/group/group.h"

enum { REPORT_SIZE_MAX = 2048 };

struct span push_report_of(struct group *group)
{
    return pb_find_bytes(buf_span(&group_replicated(group)->note), GROUP_NOTE__PUSH);
}

static uint64_t accepted_gap(struct group *group)
{
    return pb_find_varint(buf_span(&group_replicated(group)->note), GROUP_NOTE__ACCEPTED_GAP);
}

static void store(struct group *group, struct span report, uint64_t gap)
{
    struct buf note = {0};
    pb_append_bytes(&note, GROUP_NOTE__PUSH, report);
    pb_append_varint(&note, GROUP_NOTE__ACCEPTED_GAP, gap);
    if (group_replicated(group)->limits.is_push) {
        group_set_note(group, buf_span(&note));
    }
    buf_release(&note);
}

void push_report_take(struct group *group, struct span message)
{
    struct span old = push_report_of(group);
    bool has_error = pb_find_bytes(message, PUSH_REPORT__ERROR).size != 0;
    struct span error = has_error && message.size <= REPORT_SIZE_MAX ? message : old;
    struct buf report = {0};
    pb_append_varint(&report, PUSH_REPORT__FAILING, pb_find_varint(message, PUSH_REPORT__FAILING));
    pb_append_bytes(&report, PUSH_REPORT__ERROR, pb_find_bytes(error, PUSH_REPORT__ERROR));
    pb_append_varint(&report, PUSH_REPORT__ERROR_US, pb_find_varint(error, PUSH_REPORT__ERROR_US));
    pb_append_bytes(&report, PUSH_REPORT__ANSWER, pb_find_bytes(error, PUSH_REPORT__ANSWER));
    /* a late report of a former pushd, or one of version 0.2.0, knows less */
    for (uint32_t field = PUSH_REPORT__AGREED; field <= PUSH_REPORT__FOREIGN; field++) {
        pb_append_varint(&report, field,
                         max_u64(pb_find_varint(old, field), pb_find_varint(message, field)));
    }
    store(group, buf_span(&report), accepted_gap(group));
    buf_release(&report);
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
    return pb_find_varint(push_report_of(group), PUSH_REPORT__FAILING) != 0;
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
        pb_append_bytes(out, GROUP_INFO__PUSH_STATE, state_of(group));
        pb_append_varint(out, GROUP_INFO__PUSH_LOST, push_report_lost(group));
    }
    if (pb_find_bytes(report, PUSH_REPORT__ERROR).size != 0) {
        pb_append_bytes(out, GROUP_INFO__PUSH_ERROR, pb_find_bytes(report, PUSH_REPORT__ERROR));
        pb_append_fixed64(out, GROUP_INFO__PUSH_ERROR_US,
                          pb_find_varint(report, PUSH_REPORT__ERROR_US));
    }
    if (pb_find_bytes(report, PUSH_REPORT__ANSWER).size != 0) {
        pb_append_bytes(out, GROUP_INFO__PUSH_ANSWER, pb_find_bytes(report, PUSH_REPORT__ANSWER));
    }
}

void push_report_append_item(struct group *group, struct buf *out)
{
    if (group_replicated(group)->limits.is_push) {
        pb_append_bytes(out, LIST_ITEM__PUSH_STATE, state_of(group));
    }
    if (is_failing(group)) { /* a list has no time for it */
        pb_append_bytes(out, LIST_ITEM__PUSH_ERROR,
                        pb_find_bytes(push_report_of(group), PUSH_REPORT__ERROR));
    }
}
