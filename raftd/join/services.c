/* services: see the header. Uses c-ares, because the system's getaddrinfo cannot ask for SRV
 * records. Servers and search domains are those of /etc/resolv.conf. */
#define CARES_NO_DEPRECATED /* no warnings about functions of c-ares 1.18 */
#include "raftd/join/services.h"

#include <ares.h>
#include <poll.h>

#include "common/base/str.h"

enum { DNS_IN = 1, DNS_SRV = 33, ANSWER_MS = 1000, TRIES = 2 };

struct lookup {
    struct seeds *seeds;
    const char *name;
    bool is_done;
};

static void fail(const struct lookup *lookup, const char *problem)
{
    struct seeds *seeds = lookup->seeds;
    size_t at = seeds->count < SEEDS_MAX ? seeds->count++ : SEEDS_MAX - 1;
    seeds->items[at] = (struct seed){0};
    (void) snprintf(seeds->items[at].host, CLUSTER_HOST_SIZE, "%s", lookup->name);
    (void) snprintf(seeds->items[at].problem, SEEDS_PROBLEM_SIZE, "%s", problem);
}

static void on_answer(void *ud, int status, int timeouts, unsigned char *text, int size)
{
    struct lookup *lookup = ud;
    struct seeds *seeds = lookup->seeds;
    struct ares_srv_reply *records = NULL;
    (void) timeouts;
    lookup->is_done = true;
    status = status == ARES_SUCCESS ? ares_parse_srv_reply(text, size, &records) : status;
    if (status != ARES_SUCCESS || records == NULL) {
        fail(lookup, ares_strerror(status != ARES_SUCCESS ? status : ARES_ENODATA));
    }
    for (const struct ares_srv_reply *at = records; at != NULL; at = at->next) {
        struct seed seed = {.port = at->port};
        if (at->port == 0 || at->port > UINT16_MAX - CLUSTER_PORTS ||
            str_copy(seed.host, sizeof(seed.host), span_of(at->host)) != 0) {
            fail(lookup, "a record has a wrong port");
        } else if (seeds->count == SEEDS_MAX) {
            fail(lookup, "there are more than 15 seeds");
        } else {
            seeds->items[seeds->count++] = seed;
        }
    }
    ares_free_data(records);
}

/* Wait for the next packet or timeout. */
static void turn(ares_channel channel)
{
    ares_socket_t sockets[ARES_GETSOCK_MAXNUM];
    struct pollfd ready[ARES_GETSOCK_MAXNUM];
    struct timeval most = {.tv_sec = ANSWER_MS / 1000};
    struct timeval wait;
    nfds_t count = 0;
    int bits = ares_getsock(channel, sockets, ARES_GETSOCK_MAXNUM);
    for (unsigned i = 0; i < ARES_GETSOCK_MAXNUM; i++) {
        bool reads = (bits >> i & 1) != 0;
        bool writes = (bits >> (i + ARES_GETSOCK_MAXNUM) & 1) != 0;
        if (reads || writes) {
            ready[count++] =
                (struct pollfd){.fd = sockets[i],
                                .events = (short) ((reads ? POLLIN : 0) | (writes ? POLLOUT : 0))};
        }
    }
    const struct timeval *next = ares_timeout(channel, &most, &wait); /* the shorter one */
    (void) poll(ready, count, (int) (next->tv_sec * 1000 + next->tv_usec / 1000 + 1));
    ares_process_fd(channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD); /* handle timeouts */
    for (nfds_t i = 0; i < count; i++) {
        if (ready[i].revents != 0) {
            ares_process_fd(channel, (ready[i].revents & ~POLLOUT) != 0 ? ready[i].fd : -1,
                            (ready[i].revents & POLLOUT) != 0 ? ready[i].fd : -1);
        }
    }
}

void services_init(void)
{
    (void) ares_library_init(ARES_LIB_INIT_ALL); /* fails only on Windows */
}

void services_find(const char *name, struct seeds *seeds)
{
    struct lookup lookup = {.seeds = seeds, .name = name};
    struct ares_options options = {.timeout = ANSWER_MS, .tries = TRIES};
    ares_channel channel = NULL;
    int status = ares_init_options(&channel, &options, ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES);
    if (status != ARES_SUCCESS) {
        fail(&lookup, ares_strerror(status));
        return;
    }
    ares_search(channel, name, DNS_IN, DNS_SRV, on_answer, &lookup);
    while (!lookup.is_done) {
        turn(channel);
    }
    ares_destroy(channel);
}
