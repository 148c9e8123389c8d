/* pulse: which silence ends a session. The tests run the rounds themselves. */
#include "common/bus/private.h"

#include <sys/un.h>

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

enum { ON_TIME_MS = 1000, NEVER = 100 };

static void pulse_open(struct pair *pair)
{
    pair_open(pair, NULL, NULL);
    wheel_cancel(loop_wheel(pair->loop), &pair->server.bus->pulse.timer);
    wheel_cancel(loop_wheel(pair->loop), &pair->client.bus->pulse.timer);
}

/* Run rounds of the client, and wait until the server has its probes. */
static void client_rounds(struct pair *pair, unsigned count, uint64_t gap_ms)
{
    for (unsigned i = 0; i < count; i++) {
        bus_pulse_round(pair->client.bus, gap_ms);
        run_through(pair->loop, &pair->client);
    }
}

/* Returns in which silent round the server ends the session, and closes the pair. */
static unsigned rounds_until_end(struct pair *pair, uint64_t gap_ms)
{
    unsigned rounds = 0;
    bus_pulse_round(pair->server.bus, gap_ms);
    for (; rounds < NEVER && !pair->server.link->dying; rounds++) {
        bus_pulse_round(pair->server.bus, gap_ms);
    }
    pair_close(pair);
    return rounds;
}

TEST(probes_alone_keep_a_session)
{
    struct pair pair = {0};
    pulse_open(&pair);
    for (unsigned i = 0; i < 20; i++) {
        bus_pulse_round(pair.server.bus, ON_TIME_MS);
        bus_pulse_round(pair.client.bus, ON_TIME_MS);
        while (!pair.server.link->pulse.was_heard || !pair.client.link->pulse.was_heard) {
            loop_turn(pair.loop);
        }
    }
    ck_assert_uint_eq(pair.server.downs, 0);
    pair_close(&pair);
}

TEST(a_loop_that_is_late_blames_nobody)
{
    struct pair pair = {0};
    pulse_open(&pair);
    ck_assert_uint_eq(rounds_until_end(&pair, 60000), NEVER);
}

TEST(a_loop_that_was_late_gets_more_time_but_not_for_ever)
{
    for (unsigned calm_rounds = 29; calm_rounds <= 30; calm_rounds++) {
        struct pair pair = {0};
        pulse_open(&pair);
        client_rounds(&pair, 1, 60000);
        client_rounds(&pair, calm_rounds, ON_TIME_MS);
        ck_assert_uint_eq(rounds_until_end(&pair, ON_TIME_MS), calm_rounds < 30 ? 15 : 7);
    }
}

/* Connect and leave until the server, whose loop does not run, accepts no more. */
static void visit_until_full(const struct pair *pair)
{
    const struct timeval patience = {.tv_usec = 200000};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void) snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d/server.sock",
                    pair->server.bus->dir.fd);
    int error = 0;
    for (unsigned count = 0; error == 0 && count < 20000; count++) {
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        (void) setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
        error = connect(fd, (const struct sockaddr *) &address, sizeof(address)) == 0 ? 0 : errno;
        (void) close(fd);
    }
    ck_assert_int_eq(error, EAGAIN);
}

TEST(a_loop_that_hangs_collects_only_so_many_connections_and_can_go_on_or_end)
{
    struct pair pair = {0};
    pulse_open(&pair);
    visit_until_full(&pair);
    run_through(pair.loop, &pair.client);
    visit_until_full(&pair);
    pair_close(&pair);
}
