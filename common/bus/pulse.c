/* pulse: a daemon is alive if its loop answers. Each second, the loop sends a PROBE in each direct
 * session, and ends those that have been silent for some rounds. Relayed sessions end with their
 * carriers. Must never blame a peer for the time in which this process stood still.
 *
 * ZeroMQ's heartbeats are not used: its own thread answers them while the loop hangs, and their
 * timer can abort a process that closes a socket. */
#include "common/bus/private.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include "common/base/minmax.h"

enum {
    ROUND_MS = 1000,
    LATE_MS = 1500,
    SILENT_ROUNDS_TCP = 3,
    SILENT_ROUNDS_LOCAL = 7, /* there is no other daemon to turn to */
    /* A loop that was late will be late again, and new sessions would only add to its work. So for
     * a while it asks its peers for more rounds. */
    EXTRA_ROUNDS_MAX = 8,
    BUSY_ROUNDS = 30,
    /* Relayed sessions get a probe so rarely, and only for its sample of the clock. */
    RELAYED_ROUNDS = 128,
};

/* It returns no new credit, and is in no statistics. */
static void link_probe(struct bus_link *link)
{
    const struct bus_head head = {.kind = BUS_KIND_PROBE,
                                  .time = bus_clock_sample(),
                                  .session = link->session,
                                  .subject = link->bus->pulse.extra_rounds,
                                  .credit_bytes = link->told.bytes,
                                  .credit_messages = link->told.messages};
    if (bus_bundle_send(link) < 0) {
        bus_link_close(link);
    } else { /* if the connection is lost, the monitor first reads the peer's last answers */
        (void) bus_send_inline(&link->path, &head, (struct span){0});
    }
}

/* Has the peer sent bytes that the loop cannot see yet? On a slow link, probes wait behind a large
 * message, and ZeroMQ shows only whole ones. Or ZeroMQ's thread is behind. If the descriptor is
 * that of another connection by now, the session ends anyway. */
static bool link_is_receiving(const struct bus_link *link)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    int unread = 0;
    return (ioctl(link->pulse.fd, FIONREAD, &unread) == 0 && unread > 0) ||
           (getsockopt(link->pulse.fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
            info.tcpi_last_data_recv < ROUND_MS);
}

static void link_judge(struct bus_link *link)
{
    struct bus_link_pulse *pulse = &link->pulse;
    uint64_t rounds_max = (link->path.is_tcp ? SILENT_ROUNDS_TCP : SILENT_ROUNDS_LOCAL) +
                          min_u64(pulse->extra_rounds, EXTRA_ROUNDS_MAX);
    pulse->silent_rounds =
        pulse->was_heard || link_is_receiving(link) ? 0 : pulse->silent_rounds + 1;
    pulse->was_heard = false;
    if (pulse->silent_rounds >= rounds_max) {
        link->bus->stats.silent++;
        bus_link_close(link);
    }
}

void bus_pulse_round(struct bus *self, uint64_t gap_ms)
{
    struct bus_pulse *pulse = &self->pulse;
    bool is_late = gap_ms >= LATE_MS;
    if (is_late) {
        pulse->extra_rounds = max_u64(pulse->extra_rounds, 2 * gap_ms / ROUND_MS);
        pulse->busy_rounds = BUSY_ROUNDS;
    } else if (pulse->busy_rounds != 0 && --pulse->busy_rounds == 0) {
        pulse->extra_rounds = 0;
    }
    pulse->rounds++;
    HASH64_EACH (struct bus_link, link, self->links) {
        if (!link->dying && link->path.is_relayed &&
            (pulse->rounds + link->id) % RELAYED_ROUNDS == 0) {
            struct bus_head head = {.kind = BUS_KIND_PROBE, .time = bus_clock_sample()};
            (void) bus_link_send(link, &head, (struct span){0}, NULL); /* or the session ends */
        }
        if (link->dying || link->path.is_relayed) {
            continue;
        }
        link_probe(link);
        if (!is_late) {
            link_judge(link);
        }
    }
}

static void pulse_on_timer(struct wheel_timer *timer, void *ud)
{
    struct bus *self = ud;
    bus_pulse_round(self, stall_note_awake(&self->pulse.stall));
    if (hash64_count(self->links) != 0 || self->pulse.busy_rounds != 0) {
        loop_timer_start(self->loop, timer, ROUND_MS);
    }
}

void bus_pulse_init(struct bus *self)
{
    wheel_timer_init(&self->pulse.timer, pulse_on_timer, self);
}

void bus_pulse_watch(struct bus_link *link, int fd)
{
    struct bus_pulse *pulse = &link->bus->pulse;
    link->pulse = (struct bus_link_pulse){.fd = fd, .was_heard = true};
    if (!wheel_timer_is_running(&pulse->timer)) {
        (void) stall_note_awake(&pulse->stall); /* there were no rounds */
        loop_timer_start(link->bus->loop, &pulse->timer, ROUND_MS);
    }
    if (pulse->extra_rounds != 0) {
        link_probe(link); /* the first turn of a session is often its longest */
    }
}
