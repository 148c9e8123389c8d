/* groups_room: Kafka groups that are long empty expire.
 *
 * This destroys a position, so the rule is narrow. A group is deleted only if all of this holds:
 * - a gateway says that the group has no Kafka members;
 * - a Kafka commit has set its position, and nothing else has moved it since;
 * - the time that this commit has asked for is over;
 * - so is kafka.offsets_retention since the last member, and since that commit unless room is
 *   short;
 * - it has no native consumer, no unfinished message and no dead letter, and is not paused;
 * - the retention of its stream does not depend on groups.
 *
 * A position of format 4 or earlier has no time of use. Its retention begins when a gateway first
 * reports on the group. */

#include "common/gateways/uncommitted_id.h"
#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"
#include "logd/consumers/uncommitted.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"

enum {
    WEEK_MS = 7 * 86400000,
    RENEWALS = 14, /* a note is written so often per retention, while members commit nothing */
};

void groups_keep(struct groups *self, uint64_t keep_ms, struct buf *note)
{
    if (keep_ms != 0 && keep_ms < INT64_MAX / 1000) {
        pb_append_fixed64(note, GROUP_NOTE__KEPT_UNTIL_US,
                          stream_steady_us(self->stream) + keep_ms * 1000);
        pb_append_fixed64(note, GROUP_NOTE__USED_US, stream_steady_us(self->stream));
    }
}

uint64_t groups_settled(struct hosted *hosted)
{
    return group_numbers(hosted->group).floor - group_replicated(hosted->group)->gap_records;
}

static bool is_only_position(const struct groups *self, struct hosted *hosted, uint64_t settled)
{
    const struct group_state *state = group_replicated(hosted->group);
    struct group_numbers numbers = group_numbers(hosted->group);
    return settled == groups_settled(hosted) && numbers.cursor <= numbers.floor + 1 &&
           state->delivered <= numbers.floor && group_member_count(hosted->group) == 0 &&
           state->dead.dying.count + state->dead.dead.count + state->dead.reopened.count == 0 &&
           state->paused == 0 && hosted->configs == 0 && !groups_is_opening(self, state->id) &&
           !producer_txns_has_position(self->stream, state->id) &&
           !retention_is_queue(self->stream) && !retention_is_interest(self->stream);
}

/* Kafka's clients create groups without these settings. */
static bool was_set_up(const struct group_state *state)
{
    struct group_spec_view spec = group_spec_view(buf_span(&state->spec));
    return spec.inactive_ttl_ms != 0 || state->limits.has_gaps || state->limits.is_exclusive ||
           spec.rate != 0 || spec.description.size != 0 || spec.labels.size != 0 ||
           dlq_spec_view(spec.dlq).stream.size != 0;
}

static void set_note(struct groups *self, struct hosted *hosted, const struct group_note_view *note)
{
    LOCAL_BUF(bytes);
    group_note_view_write(&bytes, note);
    group_set_note(hosted->group, buf_span(&bytes));
    groups_touched(self, hosted);
}

void groups_carry_commit(struct groups *self, struct hosted *hosted, uint64_t was_settled)
{
    struct group_note_view note = group_note_view(group_note(hosted->group));
    if (note.has_settled && note.settled == was_settled &&
        groups_why_closed(self, hosted, span_of("")) == NULL &&
        !producer_txns_has_position(self->stream, group_replicated(hosted->group)->id)) {
        note.settled = groups_settled(hosted);
        set_note(self, hosted, &note);
    }
}

bool groups_hear_gateway(struct groups *self, const struct log_group_control_view *told)
{
    if ((told->group_id & UNCOMMITTED_ID_BIT) != 0) {
        uncommitted_hear(self, told);
        return true;
    }
    struct hosted *hosted = groups_find(self, told->group_id);
    bool has_members = told->kafka == RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS ||
                       stream_is_on_hold(self->stream); /* which keeps them away */
    if (has_members) {
        inactive_use(self, told->group_id);
    }
    if (hosted != NULL) {
        hosted->kafka_members = told->members;
    }
    if (hosted == NULL || groups_why_closed(self, hosted, span_of("")) != NULL) {
        return true;
    }
    struct group_note_view note = group_note_view(group_note(hosted->group));
    uint64_t now_us = stream_steady_us(self->stream);
    uint64_t keep_us = (told->retention_ms != 0 ? told->retention_ms : WEEK_MS) * 1000;
    if (note.kept_until_us == 0 || inactive_is_expiring(self, told->group_id)) {
        return true;
    }
    if (has_members) {
        if (note.used_us < now_us || note.kept_until_us < now_us + keep_us) {
            note.used_us = now_us + keep_us / RENEWALS;
            note.kept_until_us = max_u64(note.kept_until_us, note.used_us + keep_us);
            set_note(self, hosted, &note);
        }
        return true;
    }
    if (note.used_us == 0) {
        note.used_us = now_us;
        set_note(self, hosted, &note);
    }
    bool is_over =
        told->kafka == RAILGUN__LOG_GROUP_CONTROL__KAFKA__MAY_GO ||
        (note.used_us + keep_us <= now_us && !was_set_up(group_replicated(hosted->group)));
    return !is_over || note.kept_until_us > now_us ||
           !is_only_position(self, hosted, note.has_settled ? note.settled : UINT64_MAX) ||
           inactive_expire(self, told->group_id);
}
