/* slow_subscriber: see the header. Must never stop a publisher for long: one subscriber would stop
 * all. */
#include "frontd/topics/switch/slow_subscriber.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/run/log.h"

#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/private.h"
#include "frontd/topics/switch/subscription_private.h"

enum {
    STEP_BYTES = 64 << 10, /* a publisher pauses after so many bytes for a slow subscriber */
    STEP_MS = 10,
    UNREAD_BYTES_PER_MS = 512 << 10, /* the pause grows with what the subscriber has not read */
    PAUSE_MS_MAX = 1000,
    STUCK_MS = 10000,
    /* what another frontd may have sent before it learns that the subscriber is slow */
    IN_FLIGHT_BYTES_MAX = 64 << 20,
};

static void slow_down(struct session *publisher, uint64_t cause, uint64_t bytes, uint64_t unread)
{
    publisher->slowed_bytes += bytes;
    if (publisher->slowed_bytes >= STEP_BYTES) {
        uint64_t step_ms = STEP_MS + unread / UNREAD_BYTES_PER_MS;
        inlet_pause(publisher, cause,
                    min_u64(publisher->slowed_bytes * step_ms / STEP_BYTES, PAUSE_MS_MAX));
        publisher->slowed_bytes = 0;
    }
}

/* Close the subscriber with WAIT that has the most output, which is freed at once. */
static void close_slowest(const struct session *slowest)
{
    const struct subscriptions *all = slowest->frontd->subscriptions;
    for (uint32_t i = 0; i < all->slot_count; i++) {
        const struct subscription *each = all->slots[i].subscription;
        if (each != NULL && each->policy == SUBSCRIPTION_WAIT &&
            conn_outbound_bytes(each->session->conn) > conn_outbound_bytes(slowest->conn)) {
            slowest = each->session;
        }
    }
    log_warn("slow subscribers use too much of limits.outbound_total",
             "client=%s action=\"its connection is closed\"", slowest->address_text);
    conn_fail(slowest->conn, ERR_OVERLOADED, "too much is unread");
    conn_abort(slowest->conn);
}

void slow_subscriber_allow_lag(struct session *subscriber, uint64_t bytes)
{
    subscriber->allowed_lag_bytes = bytes;
    conn_allow_outbound(subscriber->conn, WAIT_OUTBOUND_BYTES_MAX + bytes);
}

/* From 3/4 on, other subscribers would get no room, and from 7/8 on, consumers no credit. */
static bool is_output_scarce(const struct frontd *frontd)
{
    return conn_set_outbound_bytes(frontd->conns) >
           frontd->settings->outbound_total_bytes_max / 3 * 2;
}

static uint64_t slow_bytes_of(const struct session *subscriber)
{
    const struct frontd *frontd = subscriber->frontd;
    return max_u64(frontd->settings->es_outbound_bytes,
                   is_output_scarce(frontd) ? 0 : subscriber->allowed_lag_bytes);
}

void slow_subscriber_sent(struct session *subscriber, const struct run *run, uint64_t bytes)
{
    const struct frontd *frontd = subscriber->frontd;
    struct conn *conn = subscriber->conn;
    uint64_t unread = conn_outbound_bytes(conn);
    uint64_t slow_bytes = slow_bytes_of(subscriber);
    if (unread <= slow_bytes) {
        return;
    }
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (subscriber->slow_since_ms == 0) {
        subscriber->slow_since_ms = now_ms;
    }
    conn_want_room_below(conn, slow_bytes / 2);
    if (now_ms >= max_u64(subscriber->slow_since_ms, conn_sent_ms(conn)) + STUCK_MS) {
        conn_fail(conn, ERR_OVERLOADED, "the subscriber has read nothing for 10 s");
    }
    if (is_output_scarce(frontd)) {
        close_slowest(subscriber);
    }
    if (conn_state(conn) >= CONN_CLOSING) {
        log_warn("a subscriber is too slow", "client=%s action=\"its connection is closed\"",
                 subscriber->address_text);
    } else if (run->publisher != NULL) {
        slow_down(run->publisher, subscriber->publisher, bytes, unread);
    } else if (run->origin != ROUTE_LOCAL) {
        conn_allow_outbound(conn, WAIT_OUTBOUND_BYTES_MAX + IN_FLIGHT_BYTES_MAX +
                                      subscriber->allowed_lag_bytes);
    }
}

void slow_subscriber_forwarded(const struct run *run, const uint64_t *ids, uint32_t count)
{
    for (uint32_t i = 0; i < count && run->publisher != NULL; i++) {
        struct switch_pick load;
        if ((ids[i] & WAIT_ID_BIT) != 0 &&
            switch_load_of(run->publisher->frontd->switching, ids[i], &load) && load.queued != 0) {
            slow_down(run->publisher, ids[i], run->messages.size, load.queued);
        }
    }
}

bool slow_subscriber_has_caught_up(struct session *subscriber)
{
    if (subscriber->slow_since_ms == 0) {
        return false;
    }
    uint64_t slow_bytes = slow_bytes_of(subscriber);
    if (conn_outbound_bytes(subscriber->conn) >= slow_bytes) {
        conn_want_room_below(subscriber->conn, slow_bytes / 2);
        return false;
    }
    subscriber->slow_since_ms = 0;
    inlets_resume(subscriber->frontd->inlets, subscriber->publisher);
    return true;
}
