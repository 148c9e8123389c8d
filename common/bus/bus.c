/* bus: opening, closing, and the end of a turn. Only the bus may create ZeroMQ sockets. Sessions
 * end only in bus_sweep, at the end of the turn, never inside a callback. */
#include "common/bus/bus.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/bus/private.h"
#include "common/store/fs.h"

/* --- sockets --- */

static int socket_set(void *socket, int option, int value)
{
    return zmq_setsockopt(socket, option, &value, sizeof(value));
}

void *bus_socket(const struct bus *self, int type, bool is_tcp)
{
    /* on an error, zmq_socket returns NULL, but zsock_new would end the process */
    void *socket = zmq_socket(is_tcp ? self->context : zsys_init(), type);
    if (socket == NULL) {
        return NULL;
    }
    /* This also applies to strangers. Nodes send larger messages in pieces. */
    int64_t message_max = (int64_t) min_u64(self->message_bytes_max, BUS_MESSAGE_BYTES);
    int failed = zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &message_max, sizeof(message_max));
    /* TCP notices that a node cannot be reached after something was sent. A connection without a
     * session has no probes (pulse.c), and a ROUTER cannot close it. */
    failed |= socket_set(socket, ZMQ_TCP_KEEPALIVE, 1);
    failed |= socket_set(socket, ZMQ_TCP_KEEPALIVE_IDLE, 10);
    failed |= socket_set(socket, ZMQ_TCP_KEEPALIVE_INTVL, 5);
    failed |= socket_set(socket, ZMQ_TCP_MAXRT, is_tcp ? 1000 : 0);
    failed |= socket_set(socket, ZMQ_HANDSHAKE_IVL, 5000);
    failed |= socket_set(socket, ZMQ_LINGER, BUS_LINGER_MS);
    failed |= socket_set(socket, ZMQ_IPV6, is_tcp ? 1 : 0);
    failed |= socket_set(socket, ZMQ_SNDHWM, BUS_HWM);
    failed |= socket_set(socket, ZMQ_RCVHWM, BUS_HWM);
    if (type == ZMQ_ROUTER) {
        failed |= socket_set(socket, ZMQ_ROUTER_MANDATORY, 1);
    } else {
        failed |= socket_set(socket, ZMQ_IMMEDIATE, 1);
        failed |= socket_set(socket, ZMQ_CONNECT_TIMEOUT, is_tcp ? BUS_CONNECT_MS : 0);
        failed |= socket_set(socket, ZMQ_RECONNECT_IVL, BUS_RETRY_MS_MIN);
        failed |= socket_set(socket, ZMQ_RECONNECT_IVL_MAX, BUS_RETRY_MS_MAX);
    }
    INVARIANT(failed == 0); /* cannot fail: the options are valid */
    if (is_tcp && self->expects_records) {
        enum { OUT_BATCH_SIZE = 102 }; /* ZMQ_OUT_BATCH_SIZE, which zmq.h hides */
        (void) socket_set(socket, OUT_BATCH_SIZE, BUS_WRITE_BYTES); /* some builds lack it */
    }
    return socket;
}

void bus_hello_fill(const struct bus *self, struct bus_hello *ret_hello)
{
    *ret_hello = (struct bus_hello){
        .epoch = self->epoch,
        .window_bytes = self->window_bytes,
        .window_messages = self->window_messages,
        .message_bytes_max = self->message_bytes_max,
        .cluster = self->cluster,
        .node = self->identity.node,
        .level = BUS_LEVEL,
        .version = RAILGUN_VERSION,
    };
    /* cannot fail: both names have the same size */
    (void) str_copy(ret_hello->name, sizeof(ret_hello->name), span_of(self->name));
}

void bus_set_cluster(struct bus *self, const struct uuid *cluster)
{
    self->cluster = *cluster;
    HASH64_EACH (struct bus_link, link, self->links) {
        if (!uuid_is_nil(cluster) && !uuid_is_nil(&link->cluster) &&
            !uuid_equal(cluster, &link->cluster)) {
            bus_link_close(link);
        }
    }
}

void bus_require_level(struct bus *self, uint32_t level)
{
    self->level_min = level;
    HASH64_EACH (struct bus_link, link, self->links) {
        if (link->level < level) {
            bus_link_close(link);
        }
    }
}

/* --- the end of a turn --- */

static void bus_sweep(void *ud)
{
    struct bus *self = ud;
    bus_flush(self);
    self->swept_later = false;
    HASH64_EACH (struct bus_link, link, self->links) {
        if (link->credit_due && !link->dying) {
            link->credit_due = false;
            if (link->told.bytes != link->released.bytes ||
                link->told.messages != link->released.messages) {
                link->peer_starved = false;
                /* if this fails, the session ends */
                (void) bus_link_control(link, BUS_KIND_CREDIT, 0);
            }
        }
    }
    while (!list_is_empty(&self->ending)) {
        bus_link_end(LIST_ENTRY(self->ending.next, struct bus_link, ending));
    }
    LIST_EACH (struct bus_peer, peer, &self->peers, node) {
        if (peer->restart) {
            bus_peer_wait(peer);
        }
    }
}

void bus_sweep_later(struct bus *self)
{
    if (!self->swept_later) {
        self->swept_later = true;
        loop_defer(self->loop, bus_sweep, self);
    }
}

/* --- open and close --- */

int bus_open(const struct bus_options *options, struct loop *loop,
             const struct bus_handlers *handlers, struct bus **ret_bus)
{
    struct bus_dir dir = {.fd = -1};

    INVARIANT(bus_name_check(span_of(options->name)) == 0);
    int rc = bus_dir_make(&dir, options->run_dir);
    if (rc < 0) {
        return rc;
    }
    struct bus *self = MEM_NEW(struct bus);
    self->loop = loop;
    self->handlers = *handlers;
    /* cannot fail: the name was checked above */
    (void) str_copy(self->name, sizeof(self->name), span_of(options->name));
    self->epoch = entropy_u64();
    self->cluster = options->cluster;
    self->window_bytes = options->window_bytes != 0 ? options->window_bytes : BUS_WINDOW_BYTES;
    self->window_messages =
        options->window_messages != 0 ? options->window_messages : BUS_WINDOW_MESSAGES;
    if (self->window_messages > BUS_WINDOW_MESSAGES_MAX) {
        self->window_messages = BUS_WINDOW_MESSAGES_MAX;
    }
    self->message_bytes_max =
        options->message_bytes_max != 0 ? options->message_bytes_max : BUS_MESSAGE_BYTES;
    self->dir = dir;
    self->lock_fd = -1;
    bus_listener_init(&self->local, self);
    bus_listener_init(&self->tcp, self);
    bus_pulse_init(self);
    list_init(&self->nodes);
    list_init(&self->peers);
    list_init(&self->ending);
    list_init(&self->bundling);
    self->links = hash64_new();
    *ret_bus = self;
    return 0;
}

/* Relayed sessions end first, because their last messages need the carriers. */
static void bus_end_relayed(struct bus *self)
{
    HASH64_EACH (struct bus_link, link, self->links) {
        if (link->path.is_relayed) {
            bus_link_end(link);
        }
    }
    bus_flush(self);
}

void bus_close(struct bus **self)
{
    struct bus *bus = *self;
    struct bus_link *link;
    size_t cursor;

    if (bus == NULL) {
        return;
    }
    unsigned accepted = (unsigned) hash64_count(bus->local.routes);
    unsigned accepted_tcp = (unsigned) hash64_count(bus->tcp.routes);
    bus_end_relayed(bus);
    for (cursor = 0; (link = hash64_next(bus->links, &cursor)) != NULL; cursor = 0) {
        bus_link_end(link);
    }
    LIST_POP_EACH (struct bus_peer, peer, &bus->peers, node) {
        bus_peer_free(peer);
    }
    bool was_bound = bus->local.router != NULL;
    bus_listener_close(&bus->local, accepted);
    bus_listener_close(&bus->tcp, accepted_tcp);
    if (was_bound) {
        bus_dir_unlink(&bus->dir, bus->name);
    }
    bus_mesh_release(bus);
    bus_nodes_release(bus);
    fs_close(bus->lock_fd);
    wheel_cancel(loop_wheel(bus->loop), &bus->pulse.timer);
    loop_defer_cancel(bus->loop, bus_sweep, bus);
    bus_dir_close(&bus->dir);
    hash64_destroy(&bus->links);
    hash64_destroy(&bus->local.routes);
    hash64_destroy(&bus->tcp.routes);
    bus_slots_release(&bus->calls);
    bus_slots_release(&bus->tickets);
    MEM_FREE(*self);
}

uint64_t bus_epoch(const struct bus *self)
{
    return self->epoch;
}

const char *bus_run_dir(const struct bus *self)
{
    return self->dir.path;
}

void bus_stats_read(const struct bus *self, struct bus_stats *ret_stats)
{
    *ret_stats = self->stats;
}
