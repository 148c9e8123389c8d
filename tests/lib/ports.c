/* ports: a block belongs to the process that has bound the port after it. */
#include "tests/lib/ports.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/rand.h"
#include "tests/lib/test.h"

/* Above the fixed ports of tests/sdk, and below those that the system gives to clients. */
enum { PORT_MIN = 18000, BLOCKS = 140, BLOCKS_KEPT = 16 };

/* Returns a socket, or -1 if the port is in use. */
static int bind_port(unsigned port, int may_reuse)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t) port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &may_reuse, sizeof(may_reuse));
    if (bind(fd, (const struct sockaddr *) &address, sizeof(address)) != 0) {
        (void) close(fd);
        return -1;
    }
    return fd;
}

/* Returns the socket that holds the block, or -1. */
static int hold_block(unsigned first)
{
    int holder = bind_port(first + PORTS_IN_BLOCK, false);
    for (unsigned i = 0; i < PORTS_IN_BLOCK && holder >= 0; i++) {
        int fd = bind_port(first + i, true);
        (void) close(fd >= 0 ? fd : holder);
        holder = fd >= 0 ? holder : -1;
    }
    return holder;
}

uint16_t ports_take(void)
{
    static int holders[BLOCKS_KEPT];
    static unsigned firsts[BLOCKS_KEPT];
    static size_t taken;
    unsigned start = (unsigned) (entropy_u64() % BLOCKS);
    for (unsigned i = 0; i < BLOCKS; i++) {
        unsigned first = PORT_MIN + (start + i) % BLOCKS * (PORTS_IN_BLOCK + 1);
        bool is_ours = false; /* its socket may be in a network that the test has left */
        for (size_t kept = 0; kept < BLOCKS_KEPT; kept++) {
            is_ours = is_ours || firsts[kept] == first;
        }
        int holder = is_ours ? -1 : hold_block(first);
        if (holder < 0) {
            continue;
        }
        if (taken >= BLOCKS_KEPT) {
            (void) close(holders[taken % BLOCKS_KEPT]);
        }
        firsts[taken % BLOCKS_KEPT] = first;
        holders[taken++ % BLOCKS_KEPT] = holder;
        return (uint16_t) first;
    }
    ck_abort_msg("no free ports");
}
