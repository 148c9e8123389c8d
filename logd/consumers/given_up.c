/* given_up: tells a NATS gateway of the delivered messages that a JetStream consumer will not get
 * again, because they were removed or are spent (group/counts.h). A group's members give up spent
 * messages themselves (pull.c); this file does it while there are none. Owns groups.given_up. Must
 * never give up a spent message while no gateway can announce it. */

#include "logd/consumers/body.h"
#include "logd/group/counts.h"
#include "logd/group/removed.h"
#include "logd/stream/removal.h"

enum { SPENT_PER_LOOK = 1024, GROUPS_PER_MS = 10, MESSAGE_BYTES = 1024 };
enum { PAUSE_MS = 250, WAIT_MS_MAX = 60000 };

static struct bus_link *gateway_of(const struct groups *self)
{
    return events_gateway(logd_events(stream_logd(self->stream)), MESSAGE_BYTES);
}

static void tell(const struct hosted *hosted, struct log_given_up_view what)
{
    struct bus_link *link = gateway_of(hosted->groups);
    LOCAL_BUF(meta);
    if (link != NULL) {
        what.group = span_of(group_replicated(hosted->group)->name);
        log_given_up_view_write(&meta, &what);
        struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_GIVEN_UP,
                                   .subject = stream_log_group(hosted->groups->stream),
                                   .meta = buf_span(&meta)};
        (void) bus_event(link, &out); /* it has credit */
    }
}

/* --- removed messages --- */

static void tell_removed(void *ud, uint64_t first, uint64_t last)
{
    const struct hosted *hosted = ud;
    for (struct group_open open; group_find_open(hosted->group, first, last, &open);
         first = open.last + 1) {
        tell(hosted, (struct log_given_up_view){.first = open.first,
                                                .last = open.last,
                                                .deliveries = open.deliveries,
                                                .removed = true,
                                                .sequence = open.sequence});
    }
}

uint64_t groups_drop_removed(struct groups *self, struct hosted *hosted)
{
    return group_drop_removed(hosted->group, removal_hidden(self->stream),
                              (struct group_dropping){tell_removed, hosted});
}

void groups_tell_outdated(struct groups *self, uint64_t first_offset)
{
    if (gateway_of(self) != NULL) {
        HASH64_EACH (struct hosted, hosted, self->hosted) {
            tell_removed(hosted, stream_first_offset(self->stream), first_offset - 1);
        }
    }
}

/* --- groups without members --- */

static void give_up_spent(struct groups *self, struct hosted *hosted, uint64_t *left)
{
    struct group *group = hosted->group;
    bool has_dead_letters = group_has_dlq(group);
    struct group_member stand_in;
    struct group_again spent;
    groups_tick(self, hosted);
    group_join(group, &stand_in, ++self->member_last);
    groups_tick(self, hosted); /* delays end only in a group that is started */
    while (*left != 0 && gateway_of(self) != NULL &&
           group_hand_spent(group, &stand_in, *left, &spent)) {
        *left -= spent.last - spent.first + 1;
        ack_results_reset(&self->results);
        group_handle_range(group, &stand_in, has_dead_letters ? GROUP_REJECT : GROUP_ACK,
                           spent.first, spent.last, &self->results);
        tell(hosted, (struct log_given_up_view){
                         .first = spent.first,
                         .last = spent.last,
                         .deliveries = min_u64(spent.tries.attempt, spent.tries.failed)});
    }
    group_leave(group, &stand_in, false);
    groups_dead_check(self, hosted);
    groups_touched(self, hosted);
    group_rest(group);
}

static bool is_deserted(const struct hosted *hosted)
{
    struct group_open open;
    return group_member_count(hosted->group) == 0 &&
           group_find_open(hosted->group, 1, GROUP_OFFSET_MAX, &open);
}

/* Returns how long to wait for the group's next spent message; UINT64_MAX: it has none. */
static uint64_t look_at(struct groups *self, struct hosted *hosted, uint64_t *left)
{
    uint64_t clock_ms = stream_wait_ms(self->stream);
    if (self->given_up.removed != removal_hidden(self->stream)->total) {
        groups_catch_up(self, hosted);
    }
    uint64_t due_ms = group_spent_at_ms(hosted->group);
    if (due_ms > clock_ms) {
        return due_ms != UINT64_MAX ? min_u64(due_ms - clock_ms, WAIT_MS_MAX) : due_ms;
    }
    if (!groups_may_read(self, hosted) || gateway_of(self) == NULL) {
        return GROUPS_STILL_MS;
    }
    if (*left != 0) {
        give_up_spent(self, hosted, left);
    }
    return 0;
}

void groups_note_deserted(struct groups *self, const struct hosted *hosted)
{
    if (is_deserted(hosted)) {
        self->given_up.due_ms = 0;
    }
}

uint64_t groups_give_up_turn(struct groups *self)
{
    struct groups_given_up *state = &self->given_up;
    uint64_t now_ms = groups_now_ms(self);
    uint64_t removed = removal_hidden(self->stream)->total;
    if (state->has_deserted && state->removed != removed) {
        state->due_ms = 0;
    }
    if (now_ms >= max_u64(state->due_ms, state->rests_until_ms)) {
        uint64_t left = SPENT_PER_LOOK;
        uint64_t wait_ms = UINT64_MAX;
        state->has_deserted = false;
        HASH64_EACH (struct hosted, hosted, self->hosted) {
            if (is_deserted(hosted)) {
                state->has_deserted = true;
                wait_ms = min_u64(wait_ms, look_at(self, hosted, &left));
            }
        }
        state->removed = removed;
        state->due_ms = wait_ms != UINT64_MAX ? now_ms + wait_ms : wait_ms;
        state->rests_until_ms = now_ms + PAUSE_MS + hash64_count(self->hosted) / GROUPS_PER_MS;
    }
    return max_u64(state->due_ms, state->rests_until_ms);
}
