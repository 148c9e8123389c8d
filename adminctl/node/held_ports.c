/* held_ports: see the header. Owns a socket for each port, which is bound and never listens. */
#include "adminctl/node/held_ports.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/bus/presence.h"
#include "common/store/fs.h"
#include "common/wire/cluster.h"

enum { TRIES = 1000 };

/* Returns the socket, or -1. If *port is 0, it gets a free one. */
static int hold(uint16_t *port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(*port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    int yes = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    /* The option comes after bind. Otherwise two processes could hold the same port. */
    if (fd < 0 || bind(fd, (struct sockaddr *) &address, size) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) != 0 ||
        getsockname(fd, (struct sockaddr *) &address, &size) != 0) {
        fs_close(fd);
        return -1;
    }
    *port = ntohs(address.sin_port);
    return fd;
}

uint16_t held_ports_take(void)
{
    uint16_t port = 0;
    return hold(&port) >= 0 ? port : 0;
}

/* Hold all ports that follow from raftd's, or none. */
static bool hold_others(uint16_t first, unsigned frontds, unsigned routerds)
{
    uint16_t ports[CLUSTER_PORTS] = {(uint16_t) (first + CLUSTER_JOINING_PORT),
                                     bus_port(first, "logd-0")};
    int fds[CLUSTER_PORTS];
    size_t count = 2;
    for (unsigned i = 0; i <= PRESENCE_GATEWAY; i++) {
        if (i < frontds || i == PRESENCE_GATEWAY) {
            ports[count++] = bus_port(first, STR_FORMAT(32, "frontd-%u", i));
        }
        if (i < routerds) {
            ports[count++] = bus_port(first, STR_FORMAT(32, "routerd-%u", i));
        }
    }
    for (size_t i = 0; i < count; i++) {
        fds[i] = hold(&ports[i]);
        if (fds[i] < 0) {
            for (size_t held = 0; held < i; held++) {
                fs_close(fds[held]);
            }
            return false;
        }
    }
    return true;
}

uint16_t held_ports_take_cluster(unsigned frontds, unsigned routerds)
{
    for (int i = 0; i < TRIES; i++) {
        uint16_t first = 0;
        int fd = hold(&first);
        if (fd >= 0 && first <= UINT16_MAX - CLUSTER_PORTS &&
            hold_others(first, frontds, routerds)) {
            return first;
        }
        fs_close(fd);
    }
    return 0;
}
