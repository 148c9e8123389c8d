/* server_clock: see the header. Owns the best sample, and the Ping that checks it. */
#include "client/conn/server_clock.h"

#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "client/conn/call.h"

enum {
    DRIFT_PARTS = 1000, /* two clocks that NTP keeps differ by at most one part in so many */
    CHECK_US = 1000 * 1000,
    SAMPLE_US = 5 * CHECK_US, /* then the bound has lost 5 ms */
};

static void take_sample(struct server_clock *self, uint64_t clock_ms)
{
    self->sample_ms = clock_ms;
    self->sample_us = client_now_us();
}

/* The server's clock shows at least so many microseconds at the client's time `at_us`. */
static uint64_t bound_us(const struct server_clock *self, uint64_t at_us)
{
    int64_t passed_us = (int64_t) (at_us - self->sample_us);
    return self->sample_ms * 1000 + (uint64_t) (passed_us - passed_us / DRIFT_PARTS);
}

void server_clock_start(struct rg_client *client, uint64_t clock_ms)
{
    take_sample(&client->clock, clock_ms);
}

void server_clock_note(struct rg_client *client, uint64_t clock_ms)
{
    struct server_clock *self = &client->clock;
    if (self->sample_ms != 0 && clock_ms * 1000 > bound_us(self, client_now_us())) {
        take_sample(self, clock_ms);
    }
}

uint64_t server_clock_origin_us(struct rg_client *client, uint64_t now_us)
{
    if (client->clock.sample_ms == 0) {
        return 0;
    }
    if (now_us > client->clock.sample_us + SAMPLE_US) { /* a busy connection has no heartbeats */
        server_clock_check(client);
    }
    return now_us - bound_us(&client->clock, now_us);
}

static void on_pong(struct call *call)
{
    struct rg_client *client = call->ud;
    struct server_clock *self = &client->clock;
    struct pong_view pong;
    if (call->ret_field == RAILGUN__FRAME__BODY_PONG &&
        pong_view_check(call->ret_body.bytes, &pong) == 0 &&
        (pong.clock_ms + 1) * 1000 < bound_us(self, self->checked_us)) {
        take_sample(self, pong.clock_ms);
    }
    slice_release(&call->ret_body);
}

void server_clock_check(struct rg_client *client)
{
    struct server_clock *self = &client->clock;
    uint64_t now_us = client_now_us();
    if (self->ping.is_open || now_us < self->checked_us + CHECK_US || client->state != CLIENT_UP ||
        client->is_closing) {
        return;
    }
    self->checked_us = now_us;
    self->ping.field = RAILGUN__FRAME__BODY_PING;
    self->ping.on_done = on_pong;
    self->ping.ud = client;
    call_start(client, &self->ping, client_request_deadline(client, now_us));
}
