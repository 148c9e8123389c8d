/* knock: see the header. Owns one lookup or one socket at a time, and sends nothing. Must try raftd
 * first: a frontd that starts after its turn then has a raftd that has started later, too. */
#include "common/bus/knock.h"

#include <errno.h>
#include <unistd.h>

#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/bus/private.h"
#include "common/bus/resolve.h"
#include "common/run/address.h"

struct knock {
    struct loop *loop;
    enum knock_verdict verdict;
    uint16_t cluster_port;
    struct resolve *resolve;
    struct resolved addresses;
    size_t refusals; /* each daemon is tried at each address */
    int fd;
    struct loop_fd *watch; /* NULL: there is no socket */
};

static void close_socket(struct knock *self)
{
    if (self->watch != NULL) {
        loop_fd_remove(&self->watch);
        (void) close(self->fd); /* nothing was sent */
    }
}

static void on_socket(void *ud, unsigned events);

/* Returns 0 if the attempt is under way, else an errno. */
static int begin_connect(struct knock *self, const char *text, uint16_t port)
{
    union address address;
    socklen_t size = 0;
    bool is_ipv6 = text[0] == '['; /* it is in brackets */
    int length = (int) strlen(text) - 2 * is_ipv6;
    const char *bare = STR_FORMAT(RESOLVE_TEXT_SIZE, "%.*s", length, text + is_ipv6);
    if (address_parse(bare, port, &address, &size) != 0) {
        return EINVAL;
    }
    self->fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (self->fd < 0) {
        return errno;
    }
    int error = connect(self->fd, &address.any, size) == 0 ? EISCONN : errno;
    if (error == EINPROGRESS) {
        self->watch = loop_fd_add(self->loop, self->fd, LOOP_WRITE, on_socket, self);
    }
    if (self->watch == NULL) {
        (void) close(self->fd); /* nothing was sent */
    }
    return self->watch != NULL ? 0 : error;
}

static void try_next(struct knock *self)
{
    for (;; self->refusals++) {
        size_t turn = self->refusals / self->addresses.count;
        const char *daemon = turn == 0 ? "raftd-0" : STR_FORMAT(32, "frontd-%zu", turn - 1);
        uint16_t port = bus_port(self->cluster_port, daemon);
        if (port == 0) { /* no more frontds can exist */
            self->verdict = KNOCK_STOPPED;
            return;
        }
        int error =
            begin_connect(self, self->addresses.text[self->refusals % self->addresses.count], port);
        if (error != ECONNREFUSED) {
            self->verdict = error == 0 ? KNOCK_OPEN : KNOCK_MAY_RUN;
            return;
        }
    }
}

static void on_socket(void *ud, unsigned events)
{
    struct knock *self = ud;
    int error = 0;
    socklen_t size = sizeof(error);
    (void) events;
    (void) getsockopt(self->fd, SOL_SOCKET, SO_ERROR, &error, &size); /* else it is no refusal */
    close_socket(self);
    if (error != ECONNREFUSED) {
        self->verdict = KNOCK_MAY_RUN;
        return;
    }
    self->refusals++;
    try_next(self);
}

static void on_resolved(void *ud, const struct resolved *addresses)
{
    struct knock *self = ud;
    self->resolve = NULL;
    self->addresses = *addresses;
    if (addresses->count == 0) {
        self->verdict = KNOCK_MAY_RUN;
        return;
    }
    try_next(self);
}

struct knock *knock_start(struct bus *bus, uint32_t node)
{
    const struct bus_known *known = bus_node_find(bus, node);
    struct knock *self = MEM_NEW(struct knock);
    self->loop = bus->loop;
    if (known != NULL) {
        self->cluster_port = known->addresses[0].cluster_port;
        self->resolve = resolve_start(self->loop, known->addresses[0].host, on_resolved, self);
    }
    self->verdict = self->resolve != NULL ? KNOCK_OPEN : KNOCK_MAY_RUN;
    return self;
}

enum knock_verdict knock_verdict(const struct knock *self)
{
    return self->verdict;
}

void knock_destroy(struct knock **self)
{
    if (*self != NULL) {
        resolve_cancel(&(*self)->resolve);
        close_socket(*self);
        MEM_FREE(*self);
    }
}
