/* pace: see the header. Must never stop a publisher for long: one subscriber would stop all. */
#include "frontd/switch/pace.h"

#include "common/base/err.h"
#include "common/base/minmax.h"

#include "frontd/switch/inlet.h"

enum {
    STEP_BYTES = 64 << 10, /* a publisher pauses after so many bytes for a slow subscriber */
    STEP_MS = 10,
    PAUSE_MS_MAX = 200,
    STUCK_MS = 10000,
};

void pace_sent(struct session *subscriber, struct session *publisher, uint64_t bytes)
{
    const struct frontd *frontd = subscriber->frontd;
    uint64_t slow_bytes = frontd->settings->es_outbound_bytes;
    if (conn_outbound_bytes(subscriber->conn) <= slow_bytes) {
        return;
    }
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (subscriber->slow_since_ms == 0) {
        subscriber->slow_since_ms = now_ms;
    }
    conn_want_room_below(subscriber->conn, slow_bytes / 2);
    if (now_ms >= max_u64(subscriber->slow_since_ms, conn_sent_ms(subscriber->conn)) + STUCK_MS) {
        conn_fail(subscriber->conn, ERR_OVERLOADED, "the subscriber has read nothing for 10 s");
    } else if (publisher != NULL) {
        publisher->slowed_bytes += bytes;
        if (publisher->slowed_bytes >= STEP_BYTES) {
            inlet_pause(publisher, subscriber->publisher,
                        min_u64(publisher->slowed_bytes * STEP_MS / STEP_BYTES, PAUSE_MS_MAX));
            publisher->slowed_bytes = 0;
        }
    }
}

void pace_room(struct session *subscriber)
{
    if (subscriber->slow_since_ms != 0 &&
        conn_outbound_bytes(subscriber->conn) < subscriber->frontd->settings->es_outbound_bytes) {
        subscriber->slow_since_ms = 0;
        inlets_resume(subscriber->frontd->inlets, subscriber->publisher);
    }
}
