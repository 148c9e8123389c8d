/* window: see the header. Must never leave a program that asks without credit. */
#include "client/consume/window.h"

#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/conn/call.h"
#include "client/conn/conn.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

enum { EXCLUSIVE_WINDOW = 4096 }; /* nobody else could get its messages */
enum { EXPECT_US = 100 * 1000 };

static bool prefetches(const struct rg_consumer *self)
{
    return (self->flags & RG_CONSUME_ON_DEMAND) == 0 && self->leaves_by_us == 0;
}

bool window_adapts(const struct rg_consumer *self)
{
    return prefetches(self) && self->options.prefetch_messages == 0 && !self->is_exclusive;
}

static uint64_t size_of(const struct rg_consumer *self)
{
    return self->options.prefetch_messages != 0 ? self->options.prefetch_messages
           : self->window.is_sparing ? min_u64(self->window.pace.window, self->window.sparing_max)
           : self->is_exclusive      ? EXCLUSIVE_WINDOW
                                     : self->window.pace.window;
}

static void grant(struct rg_consumer *self, uint64_t messages, uint64_t bytes)
{
    uint8_t body[2 * (PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX)];
    uint8_t *at = pb_put_varint(pb_put_tag(body, CREDIT__MESSAGES, PB_VARINT), messages);
    at = pb_put_varint(pb_put_tag(at, CREDIT__BYTES, PB_VARINT), bytes);
    channel_send(&self->channel, RAILGUN__FRAME__BODY_CREDIT,
                 span_make(body, (size_t) (at - body)));
    if (self->window.granted == 0 && self->options.prefetch_messages == 0) {
        self->window.expects_until_us = client_now_us() + EXPECT_US;
    }
    self->window.granted += messages;
    self->window.ahead += messages;
    client_push_out(self->client);
}

uint64_t window_open(struct rg_consumer *self)
{
    struct window *window = &self->window;
    window->is_revoked = false;
    window->ahead = window->granted = prefetches(self) ? max_u64(size_of(self), 1) : 0;
    return window->granted;
}

void window_attached(struct rg_consumer *self)
{
    /* All at once, because in strict order a member holds no more than its largest credit. */
    if (prefetches(self) && self->is_exclusive && self->window.ahead < size_of(self)) {
        grant(self, size_of(self), 0);
    }
}

/* Grant credit if half of a window of this size is used. */
static void renew(struct rg_consumer *self, uint64_t size)
{
    struct window *window = &self->window;
    if (!prefetches(self)) {
        window->renew_at = UINT64_MAX;
        window->used_bytes = 0;
        return;
    }
    if (self->channel.state != CHANNEL_UP || self->client->conn.fd == -1 ||
        window->revoke.is_open || window->is_revoked ||
        self->walk_generation != atomic_load(&self->generation)) {
        return;
    }
    uint64_t left = window->ahead - min_u64(window->used_messages, window->ahead);
    bool lacks_bytes = window->used_bytes >= max_u64(self->options.prefetch_bytes / 2, 1);
    if (size != 0 && (left <= size / 2 || lacks_bytes)) {
        uint64_t bytes = window->used_bytes;
        window->ahead = left;
        window->used_messages = 0;
        window->used_bytes = 0;
        grant(self, size - min_u64(left, size), bytes);
    }
    window->renew_at = window->ahead - min_u64(size / 2, window->ahead);
}

void window_renew(struct rg_consumer *self)
{
    renew(self, size_of(self));
}

static struct pace_moment moment_of(struct rg_consumer *self)
{
    return (struct pace_moment){client_now_us(), atomic_load(&self->window.takes),
                                acks_count_open(&self->acks) > untaken_in_current(self)};
}

void window_take(struct rg_consumer *self)
{
    if (window_adapts(self) && self->window.pace.since_us == 0) {
        pace_begin(&self->window.pace,
                   (struct pace_moment){client_now_us(), atomic_load(&self->window.takes), false});
    }
    window_count_take(&self->window);
}

void window_ran_dry(struct rg_consumer *self)
{
    struct window *window = &self->window;
    if (window->is_revoked) {
        window->is_revoked = false;
        window->used_messages = window->ahead;
        window->used_bytes = self->options.prefetch_bytes;
    }
    if (window->pace.since_us != 0) {
        pace_ran_dry(&window->pace, moment_of(self));
    }
    renew(self, max_u64(size_of(self), 1));
}

uint64_t window_check(struct rg_consumer *self, uint64_t now_us)
{
    struct pace *pace = &self->window.pace;
    return pace_is_due(pace, now_us) ? pace_go_on(pace, moment_of(self)) : UINT64_MAX;
}

uint64_t consumer_expects_us(struct rg_consumer *consumer)
{
    client_lock(consumer->client);
    uint64_t until_us = consumer->window.expects_until_us;
    client_unlock(consumer->client);
    return until_us - min_u64(until_us, client_now_us());
}

/* The server keeps the credit if the Pull has failed. */
static void revoke_done(struct call *call)
{
    struct rg_consumer *self = call->ud;
    self->window.is_revoked = call->result == 0;
    self->window.granted = call->result == 0 ? 0 : self->window.granted;
    slice_release(&call->ret_body);
    consumer_look_again(self);
}

/* All credit ends with a Pull. Only its answer shows how much is left, so it has no time limit. */
void window_revoke(struct rg_consumer *self)
{
    struct call *call = &self->window.revoke;
    if (prefetches(self) && self->window.granted != 0 && !call->is_open) {
        call->field = RAILGUN__FRAME__BODY_PULL;
        call->channel = self->channel.number;
        call->on_done = revoke_done;
        call->ud = self;
        self->window.expects_until_us = client_now_us() + EXPECT_US;
        call_start(self->client, call, client_now_us() + (uint64_t) UINT32_MAX * 1000);
    }
}
