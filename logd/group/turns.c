/* turns: the order of a queue with two weights, as RabbitMQ's quorum queues have it (priorities.h).
 * Owns nothing. Must never let a normal message overtake an older high one.
 *
 * Messages that have come back go first. The others are delivered in rounds: with the weights 1 and
 * 2, a round has two high messages and then a normal one. A message that is requeued to the back
 * counts as a normal one that was published at the time of its nack. */
#include "logd/group/private.h"

bool turns_apply(const struct group *self)
{
    return self->state.limits.is_queue && self->state.limits.weight_count == 2;
}

/* The offset of the lane's next new message; UINT64_MAX: it has none that may be delivered. */
static uint64_t head_of(const struct group *self, const struct lane *lane)
{
    struct range fresh;
    if (lane == NULL || group_holds_up_new(self)) {
        return UINT64_MAX;
    }
    if (ranges_lowest(lane->fresh, &fresh)) {
        return fresh.first;
    }
    return passed_from(&lane->passed) != 0 ? passed_from(&lane->passed) : UINT64_MAX;
}

static struct turn turn_of(struct lane *lane, uint64_t count)
{
    return (struct turn){.lane = lane, .count = count, .last = UINT64_MAX};
}

/* Also tell the place of its first message, as head_of does. */
static struct turn normal_turn(const struct group *self, uint64_t *ret_head)
{
    struct lane *lane = self->priorities->lanes[0];
    uint64_t head = head_of(self, lane);
    uint64_t requeued = self->requeued.next_end != 0 ? self->requeued.next_end : UINT64_MAX;
    struct turn turn = turn_of(NULL, UINT64_MAX);
    if (head < requeued) {
        turn.lane = lane;
        turn.last = requeued - 1;
    } else {
        turn.is_requeued = requeued != UINT64_MAX;
    }
    *ret_head = min_u64(head, requeued);
    return turn;
}

struct turn turns_next(const struct group *self)
{
    const uint16_t *weights = self->state.limits.weights;
    struct lane *high = NULL;
    LANE_EACH (lane, self) {
        if (ranges_count(lane->owed) != 0) {
            return turn_of(lane, UINT64_MAX);
        }
        if (high == NULL && lane->priority != 0 && head_of(self, lane) != UINT64_MAX) {
            high = lane;
        }
    }
    uint64_t normal_head;
    struct turn normal = normal_turn(self, &normal_head);
    if (high == NULL || normal_head == UINT64_MAX) {
        return high != NULL ? turn_of(high, UINT64_MAX) : normal;
    }
    uint64_t round = (uint64_t) weights[0] + weights[1];
    uint64_t place = self->priorities->served % round;
    if (place < weights[1]) {
        return turn_of(high, weights[1] - place);
    }
    normal.count = round - place;
    return head_of(self, high) < normal_head ? turn_of(high, 1) : normal;
}
