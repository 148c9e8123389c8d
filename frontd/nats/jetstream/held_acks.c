/* held_acks: see the header. Owns the copies: for each, a struct sizes and its three parts. */
#include "frontd/nats/jetstream/held_acks.h"

#include <string.h>

enum { TURN_BYTES_MAX = 1 << 20 };

struct sizes {
    size_t subject;
    size_t reply;
    size_t payload;
};

static void forget_acks(struct held_turn *turn)
{
    buf_release(&turn->acks);
    turn->taken = 0;
}

bool held_acks_begin_publish(struct held_acks *self)
{
    self->turns[self->newer].open_publishes++;
    return self->newer;
}

void held_acks_end_publish(struct held_acks *self, bool turn, bool has_failed)
{
    self->turns[turn].open_publishes--;
    if (has_failed) {
        forget_acks(&self->turns[turn]);
        forget_acks(&self->turns[self->newer]);
    }
}

bool held_acks_are_empty(const struct held_acks *self)
{
    return self->turns[0].acks.size == 0 && self->turns[1].acks.size == 0;
}

bool held_acks_must_wait(const struct held_acks *self)
{
    return self->turns[0].open_publishes != 0 || self->turns[1].open_publishes != 0;
}

bool held_acks_add(struct held_acks *self, const struct nats_message *message)
{
    struct buf *acks = &self->turns[self->newer].acks;
    const struct sizes sizes = {message->subject.size, message->reply.size, message->payload.size};
    if (acks->size > TURN_BYTES_MAX) {
        return false;
    }
    buf_append(acks, span_make(&sizes, sizeof(sizes)));
    buf_append(acks, message->subject);
    buf_append(acks, message->reply);
    buf_append(acks, message->payload);
    return true;
}

/* Returns false if the turn has not ended. */
static bool apply_turn(struct held_turn *turn, held_acks_fn *apply, void *ud)
{
    while (turn->open_publishes == 0 && turn->taken < turn->acks.size) {
        struct sizes sizes;
        memcpy(&sizes, turn->acks.data + turn->taken, sizeof(sizes));
        const uint8_t *at = turn->acks.data + turn->taken + sizeof(sizes);
        const struct nats_message message = {
            .subject = span_make(at, sizes.subject),
            .reply = span_make(at + sizes.subject, sizes.reply),
            .payload = span_make(at + sizes.subject + sizes.reply, sizes.payload)};
        if (!apply(ud, &message)) {
            return false;
        }
        turn->taken += sizeof(sizes) + sizes.subject + sizes.reply + sizes.payload;
    }
    if (turn->open_publishes == 0) {
        forget_acks(turn);
    }
    return turn->open_publishes == 0;
}

void held_acks_apply(struct held_acks *self, held_acks_fn *apply, void *ud)
{
    while (!held_acks_are_empty(self) && apply_turn(&self->turns[!self->newer], apply, ud)) {
        self->newer = !self->newer;
    }
}

void held_acks_release(struct held_acks *self)
{
    forget_acks(&self->turns[0]);
    forget_acks(&self->turns[1]);
}
