/* groups_room: Kafka groups that are long empty make room for new groups.
 *
 * This destroys a position, so the rule is narrow. A group is deleted only if all of this holds:
 * - a gateway says that room is short, and that the group has no Kafka members;
 * - a Kafka commit has set its position, and nothing else has moved it since;
 * - the time that this commit has asked for is over, and so is the week after a gateway has last
 *   seen members;
 * - it has no native consumer, no unfinished message and no dead letter, and is not paused;
 * - the retention of its stream does not depend on groups. */

#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"

#define DAY_US UINT64_C(86400000000)

void groups_keep(struct groups *self, uint64_t keep_ms, struct buf *note)
{
    if (keep_ms != 0 && keep_ms < INT64_MAX / 1000) {
        pb_append_fixed64(note, GROUP_NOTE__KEPT_UNTIL_US,
                          stream_steady_us(self->stream) + keep_ms * 1000);
    }
}

static bool is_only_position(const struct groups *self, struct hosted *hosted, uint64_t settled)
{
    const struct group_state *state = group_replicated(hosted->group);
    struct group_numbers numbers = group_numbers(hosted->group);
    return settled == numbers.floor - state->gap_records && numbers.cursor <= numbers.floor + 1 &&
           state->delivered <= numbers.floor && group_member_count(hosted->group) == 0 &&
           state->dead.dying.count + state->dead.dead.count + state->dead.reopened.count == 0 &&
           state->paused == 0 && hosted->configs == 0 && !groups_is_opening(self, state->id) &&
           !producer_txns_has_position(self->stream, state->id) &&
           !retention_is_queue(self->stream) && !retention_is_interest(self->stream);
}

void groups_hear_gateway(struct groups *self, struct hosted *hosted, uint64_t says)
{
    if (hosted == NULL || groups_why_closed(self, hosted, span_of("")) != NULL) {
        return;
    }
    const struct group_state *state = group_replicated(hosted->group);
    uint64_t now_us = stream_steady_us(self->stream);
    struct span note = group_note(hosted->group);
    struct group_note_view view = group_note_view(note);
    uint64_t until_us = view.kept_until_us;
    uint64_t settled = view.has_settled ? view.settled : UINT64_MAX;
    if (until_us == 0 || hosted->is_expiring) {
        return;
    }
    if (says == RAILGUN__LOG_GROUP_CONTROL__KAFKA__HAS_MEMBERS && until_us < now_us + 7 * DAY_US) {
        LOCAL_BUF(longer);
        /* The time is the last field: a tag and 8 bytes. With the eighth day, one write a day is
         * enough. */
        buf_append(&longer, span_make(note.data, note.size - 1 - sizeof(until_us)));
        groups_keep(self, 8 * DAY_US / 1000, &longer);
        group_set_note(hosted->group, buf_span(&longer));
        groups_touched(self, hosted);
    } else if (says == RAILGUN__LOG_GROUP_CONTROL__KAFKA__MAY_GO && until_us <= now_us &&
               is_only_position(self, hosted, settled)) {
        hosted->is_expiring =
            logd_expire_group(stream_logd(self->stream), self->stream, state->id, state->name);
        groups_expire_again(self);
    }
}
