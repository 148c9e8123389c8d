/* traffic: see the header. */
#include "frontd/conn/traffic.h"

#include "common/base/minmax.h"

#include "frontd/conn/private.h"

enum {
    PERIOD_MS = 5000,
    SPAN_MS_MIN = 1000, /* the first bytes of a new connection must not look like a flood */
};

static void advance(struct traffic *self, uint64_t age_ms)
{
    uint64_t period = age_ms / PERIOD_MS;
    if (period != self->period) {
        self->previous = period == self->period + 1 ? self->current : 0;
        self->current = 0;
        self->period = period;
    }
}

void traffic_add(struct traffic *self, uint64_t bytes, uint64_t age_ms)
{
    advance(self, age_ms);
    self->current += bytes;
    self->total += bytes;
}

uint64_t traffic_rate(const struct traffic *self, uint64_t age_ms)
{
    struct traffic now = *self;
    advance(&now, age_ms);
    uint64_t span_ms = min_u64(age_ms, PERIOD_MS + age_ms % PERIOD_MS);
    return (now.previous + now.current) * 1000 / max_u64(span_ms, SPAN_MS_MIN);
}

struct conn_traffic conn_traffic(const struct conn *conn)
{
    return (struct conn_traffic){.bytes_in = conn->traffic_in.total,
                                 .bytes_out = conn->traffic_out.total,
                                 .in_per_s = traffic_rate(&conn->traffic_in, conn_age_ms(conn)),
                                 .out_per_s = traffic_rate(&conn->traffic_out, conn_age_ms(conn))};
}
