/* receive: reads ZeroMQ frames and passes messages to handlers. Each message must have the frames
 * that its head announces, belong to the link's session, and fit into the window. Messages without
 * a session are counted and dropped. A session that breaks a rule ends. */
#include "common/bus/private.h"

#include <sys/socket.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/stint.h"

/* An automatic routing id: a zero, then the connection's number. */
enum { BUS_ROUTE_SIZE = 5 };

/* After so long, a large message is the last one of a turn. Other threads can then go on with what
 * was taken, such as the journal's writer, while the loop takes the next ones. */
enum { LARGE_MESSAGES_US = 600 };

/* One socket carries the replication and the requests of all other nodes. A turn may take at least
 * so much from it: otherwise, requests would pile up there whenever turns are long. */
enum { NODES_TURN_BYTES = 512 << 10, NODES_TURN_MESSAGES = 1024 };

/* One received message. */
struct bus_incoming {
    struct bus_peer *peer; /* NULL: received through a listener */
    struct bus_path path;
    struct bus_link *link; /* NULL: the message belongs to no session */
    struct bus_head head;
    struct span meta;
    struct span inline_body; /* the body, unless it has frames of its own */
    unsigned bundled;        /* how many messages were taken from it, if it is a bundle */
    zmq_msg_t first;
    zmq_msg_t second;
    bool has_second;
    struct payload *joined; /* the whole body, if it came in pieces */
    bool has_joined_meta;   /* the meta came in pieces, too, and is before the body */
};

/* @thread any: whoever drops the last reference. */
static void incoming_free_body(void *hint)
{
    zmq_msg_t *frame = hint;
    (void) zmq_msg_close(frame); /* fails only if this is not a message */
    mem_free(frame);
}

/* Find the meta and a small body in a whole message. */
static void incoming_split(struct bus_incoming *in)
{
    const uint8_t *at = in->has_joined_meta
                            ? payload_span(in->joined).data
                            : (const uint8_t *) zmq_msg_data(&in->first) + BUS_HEAD_SIZE;
    in->meta = span_make(at, in->head.meta_size);
    in->inline_body =
        span_make(at + in->head.meta_size, in->has_second ? 0 : (size_t) in->head.body_size);
}

/* Get the body as a slice with its own reference. Small bodies are copied, large ones stay in the
 * frame in which they came. */
static int incoming_body(struct bus_incoming *in, struct slice *ret_body)
{
    *ret_body = (struct slice){0};
    if (in->head.body_size == 0) {
        return 0;
    }
    if (in->joined != NULL) {
        struct span all = payload_span(in->joined);
        size_t size = (size_t) in->head.body_size;
        *ret_body = slice_make(in->joined, span_make(all.data + all.size - size, size));
        return 0;
    }
    if (!in->has_second) {
        ret_body->owner = payload_copy(in->inline_body);
    } else {
        zmq_msg_t *frame = mem_try_new(sizeof(*frame));
        if (frame == NULL) {
            return ERR_NO_MEMORY;
        }
        (void) zmq_msg_init(frame); /* cannot fail */
        (void) zmq_msg_move(frame, &in->second);
        ret_body->owner =
            payload_wrap(zmq_msg_data(frame), zmq_msg_size(frame), incoming_free_body, frame);
        if (ret_body->owner == NULL) {
            incoming_free_body(frame);
        }
    }
    if (ret_body->owner == NULL) {
        return ERR_NO_MEMORY;
    }
    ret_body->bytes = payload_span(ret_body->owner);
    return 0;
}

/* --- opening a session --- */

/* May the sender have a session? Returns 0, ERR_WRONG_CLUSTER or ERR_VERSION. */
static int hello_check(const struct bus *self, const struct bus_hello *hello)
{
    if (!uuid_is_nil(&self->cluster) && !uuid_is_nil(&hello->cluster) &&
        !uuid_equal(&self->cluster, &hello->cluster)) {
        return ERR_WRONG_CLUSTER;
    }
    return hello->level < BUS_LEVEL_MIN || hello->level < self->level_min ? ERR_VERSION : 0;
}

static void receive_answer(struct bus *self, struct bus_incoming *in, enum bus_kind kind,
                           int status)
{
    struct bus_head head = {.kind = kind, .status = status, .session = in->head.session};
    /* fails if the peer has disconnected */
    (void) bus_send(self, &in->path, &head, span_make(NULL, 0), NULL);
}

static void receive_refuse(struct bus *self, struct bus_incoming *in, int error)
{
    self->stats.refused++;
    receive_answer(self, in, BUS_KIND_REFUSE, error);
}

/* End older sessions of the same connection or daemon, direct or relayed, because a new one
 * begins. */
static void receive_end_older(const struct bus *self, const struct bus_incoming *in, uint32_t node,
                              const char *name)
{
    if (in->link != NULL) {
        bus_link_end(in->link);
    }
    size_t cursor = 0;
    struct bus_link *link;
    while ((link = hash64_next(self->links, &cursor)) != NULL) {
        if (link->peer == NULL && link->number == node && strcmp(link->name, name) == 0) {
            bus_link_end(link);
            cursor = 0; /* handlers may have changed the table: start again */
        }
    }
}

/* Find the node that sent this HELLO: the owner of the key, whose number the HELLO must contain.
 * *ret_node is 0 for this node. */
static int hello_node(const struct bus *self, struct bus_incoming *in,
                      const struct bus_hello *hello, uint32_t *ret_node)
{
    *ret_node = 0;
    if (in->path.is_relayed) {
        const struct mesh_address *from = mesh_session_peer(in->path.session);
        *ret_node = from->node;
        bool is_sender = hello->node == from->node && hello->epoch == from->epoch &&
                         bus_daemon_number(hello->name) == from->daemon;
        return is_sender && bus_node_find(self, from->node) != NULL ? 0 : ERR_AUTH_FAILED;
    }
    if (in->path.listener == &self->local) {
        return 0;
    }
    const struct bus_known *known = bus_zap_sender(self, &in->first);
    if (known == NULL || hello->node != known->node) {
        /* the node was removed since it connected, or it sent the number of another node */
        return ERR_AUTH_FAILED;
    }
    *ret_node = known->node;
    return 0;
}

/* Is another process with the same key and name connected? Then a node's folder was copied. If both
 * processes were admitted, each would end the other's sessions. A process that has just died may
 * still look connected, so its successor must try again. */
static bool hello_is_copy(const struct bus *self, uint32_t node, const struct bus_hello *hello)
{
    HASH64_EACH (struct bus_link, link, self->tcp.routes) {
        if (link->number == node && strcmp(link->name, hello->name) == 0 &&
            link->epoch != hello->epoch && !link->dying &&
            bus_link_control(link, BUS_KIND_PROBE, self->pulse.extra_rounds) == 0) {
            return true;
        }
    }
    return false;
}

static void link_note_source(struct bus_link *link, const struct bus_incoming *in)
{
    static const char ipv4[] = "::ffff:";
    const char *source = zmq_msg_gets(&in->first, "Peer-Address");
    if (source != NULL && strncmp(source, ipv4, sizeof(ipv4) - 1) == 0) {
        source += sizeof(ipv4) - 1;
    }
    if (source == NULL || str_copy(link->source, sizeof(link->source), span_of(source)) != 0) {
        link->source[0] = '\0';
    }
}

/* A Unix socket holds about 200 KiB, so a page of records would wake both sides several times.
 * ZMQ_SNDBUF applies only to TCP. If the connection has just ended, its descriptor may be that of
 * another one by now: a larger buffer does no harm to any Unix socket. */
static void socket_widen(int fd)
{
    int bytes = BUS_LOCAL_SOCKET_BYTES;
    int domain = 0;
    socklen_t size = sizeof(domain);
    if (fd >= 0 && getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 &&
        domain == AF_UNIX) {
        (void) setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes)); /* less works, too */
    }
}

static void link_begin(struct bus_link *link, const struct bus_incoming *in)
{
    peer_clock_note(&link->clock, in->head.time, bus_clock_ms());
    if (!in->path.is_relayed) {
        int fd = zmq_msg_get(&in->first, ZMQ_SRCFD);
        if (link->bus->expects_records) {
            socket_widen(fd);
        }
        bus_pulse_watch(link, fd);
    }
    bus_link_report(link);
}

static bool hello_is_of_carrier(const struct bus_hello *hello)
{
    return strncmp(hello->name, BUS_CARRIER_PREFIX, BUS_CARRIER_PREFIX_SIZE) == 0;
}

static void receive_hello(struct bus *self, struct bus_incoming *in)
{
    struct bus_hello hello;
    LOCAL_BUF(meta);
    uint32_t node;

    if (in->peer != NULL || bus_hello_read(in->meta, &hello) < 0) {
        self->stats.malformed++;
        if (in->peer == NULL) {
            receive_refuse(self, in, ERR_PROTOCOL);
        }
        return;
    }
    int rc = hello_node(self, in, &hello, &node);
    if (rc == 0) {
        rc = hello_check(self, &hello);
    }
    if (rc == 0 && node != 0 && hello_is_copy(self, node, &hello)) {
        rc = ERR_LOCKED;
    }
    if (rc == 0 && hello_is_of_carrier(&hello)) {
        rc = bus_mesh_admit(self, node, hello.name);
    }
    if (rc < 0 && rc != ERR_AGAIN) {
        receive_refuse(self, in, rc);
        return;
    }
    if (rc == ERR_AGAIN ||
        (node != 0 && self->admits_only != NULL && strcmp(hello.name, self->admits_only) != 0)) {
        receive_answer(self, in, BUS_KIND_REFUSE, ERR_AGAIN);
        return;
    }
    receive_end_older(self, in, node, hello.name);
    if (!in->path.is_relayed && hash64_count(in->path.listener->routes) >= BUS_LINKS_MAX) {
        receive_refuse(self, in, ERR_QUOTA);
        return;
    }
    struct bus_link *link = bus_link_new(self, &in->path, node, &hello, in->head.session);
    link->handlers = hello_is_of_carrier(&hello) ? &self->mesh->handlers : link->handlers;
    if (in->path.is_relayed) {
        *mesh_session_ud(in->path.session) = link;
    } else {
        (void) hash64_put(in->path.listener->routes, in->path.route, link);
    }
    if (in->path.is_tcp) {
        link_note_source(link, in);
    }
    struct bus_hello ours;
    bus_hello_fill(self, &ours);
    bus_hello_write(&ours, &meta);
    struct bus_head head = {.kind = BUS_KIND_HELLO_OK, .time = bus_clock_sample()};
    rc = bus_link_send(link, &head, buf_span(&meta), NULL); /* if this fails, the session ends */
    if (rc == 0) {
        link_begin(link, in);
        bus_peer_greeted_us(self, node, hello.name);
    }
}

static void receive_hello_answer(struct bus *self, struct bus_incoming *in)
{
    struct bus_peer *peer = in->peer;
    struct bus_hello hello;
    int error = in->head.status;

    if (peer == NULL || peer->sm.state != BUS_PEER_GREETING || in->head.session != peer->session ||
        peer->restart) {
        self->stats.stale++;
        return;
    }
    if (in->head.kind == BUS_KIND_HELLO_OK) {
        error = bus_hello_read(in->meta, &hello);
        if (error == 0 && (strcmp(hello.name, peer->name) != 0 ||
                           (peer->number != 0 && hello.node != peer->number))) {
            error = ERR_PROTOCOL;
        }
        if (error == 0) {
            error = hello_check(self, &hello);
        }
    }
    if (error < 0 || in->head.kind == BUS_KIND_REFUSE) {
        if (in->head.kind == BUS_KIND_HELLO_OK) {
            receive_answer(self, in, BUS_KIND_BYE, 0);
        }
        peer->stays = true; /* the node is at this address */
        if (error == ERR_AGAIN) {
            peer->delay_ms = BUS_ADMIT_AGAIN_MS;
            bus_peer_restart(peer, BUS_ADMIT_AGAIN_MS);
            return;
        }
        bus_peer_restart(peer, BUS_RETRY_MS_MAX);
        bus_peer_refused(peer, error < 0 ? error : ERR_PROTOCOL);
        return;
    }
    struct bus_link *link = bus_link_new(self, &in->path, peer->number, &hello, peer->session);
    link->peer = peer;
    bus_peer_is_up(peer, link);
    link_begin(link, in);
}

/* --- in a session --- */

static void receive_payload(struct bus *self, struct bus_incoming *in)
{
    struct bus_message message = {
        .type = in->head.type,
        .subject = in->head.subject,
        .status = in->head.status,
        .meta = in->meta,
    };
    if (incoming_body(in, &message.body) < 0) {
        bus_link_close(in->link); /* the message cannot be delivered, so the session must end */
        return;
    }
    self->stats.received++;
    self->stats.received_bytes += in->head.meta_size + in->head.body_size;
    struct slice body = message.body;
    if (in->head.kind == BUS_KIND_REPLY) {
        bus_link_deliver_reply(in->link, &in->head, &message);
    } else {
        bus_link_deliver(in->link, &in->head, &message);
    }
    slice_release(&body);
}

static void receive_in_session(struct bus *self, struct bus_incoming *in)
{
    struct bus_link *link = in->link;

    link->pulse.was_heard = true;
    if (!bus_link_take_credit(link, &in->head)) {
        self->stats.malformed++;
        bus_link_close(link);
        return;
    }
    if (in->head.time != 0 && in->head.kind != BUS_KIND_REQUEST) {
        peer_clock_note(&link->clock, in->head.time, bus_clock_ms());
    }
    switch (in->head.kind) {
    case BUS_KIND_REQUEST:
    case BUS_KIND_REPLY:
    case BUS_KIND_EVENT:
        receive_payload(self, in);
        break;
    case BUS_KIND_STARVED:
        link->peer_starved = true;
        link->peer_wanted_bytes = in->head.subject;
        bus_link_check_due(link);
        break;
    case BUS_KIND_BYE:
        bus_link_close(link);
        break;
    case BUS_KIND_PROBE:
        link->pulse.extra_rounds = in->head.subject;
        break;
    case BUS_KIND_CREDIT:
    case BUS_KIND_HELLO:
    case BUS_KIND_HELLO_OK:
    case BUS_KIND_REFUSE:
    case BUS_KIND_BUNDLE:
    case BUS_KIND_COUNT:
        break;
    }
    bus_link_check_starved(link, in->head.kind);
}

static void receive_bundle(struct bus *self, struct bus_incoming *in)
{
    struct span rest = in->inline_body;
    do {
        if (bus_bundle_next(&rest, &in->head, &in->meta, &in->inline_body) != 0 ||
            in->head.session != in->link->session) {
            self->stats.malformed++;
            bus_link_close(in->link);
            return;
        }
        in->bundled++;
        receive_in_session(self, in);
    } while (rest.size != 0 && !in->link->dying);
}

/* Does the message have exactly the parts that its head announces? */
static bool incoming_is_whole(struct bus_incoming *in)
{
    uint64_t room = zmq_msg_size(&in->first) - BUS_HEAD_SIZE;
    if (in->has_joined_meta) {
        return true; /* receive_pieces has compared the sizes */
    }
    if (in->head.meta_size > room) {
        return false;
    }
    room -= in->head.meta_size;
    if (in->has_second) {
        return room == 0 && in->head.body_size == (in->joined != NULL ? payload_size(in->joined)
                                                                      : zmq_msg_size(&in->second));
    }
    return room == in->head.body_size;
}

/* Handle a message that is whole. */
static void receive_message(struct bus *self, struct bus_incoming *in)
{
    if (in->head.kind == BUS_KIND_HELLO) {
        receive_hello(self, in);
    } else if (in->head.kind == BUS_KIND_HELLO_OK || in->head.kind == BUS_KIND_REFUSE) {
        receive_hello_answer(self, in);
    } else if (in->link == NULL || in->link->session != in->head.session) {
        self->stats.stale++;
        if (in->link == NULL && in->peer == NULL && in->head.kind != BUS_KIND_BYE) {
            /* the peer uses a session that we do not have */
            receive_answer(self, in, BUS_KIND_BYE, 0);
        }
    } else if (!in->link->dying && in->head.kind == BUS_KIND_BUNDLE) {
        receive_bundle(self, in);
    } else if (!in->link->dying) {
        receive_in_session(self, in);
    }
}

void bus_receive_relayed(struct bus *self, struct bus_peer *peer, struct bus_link *link,
                         struct mesh_session *session, struct span message)
{
    struct bus_incoming in = {
        .peer = peer, .link = link, .path = {.is_relayed = true, .session = session}};
    if (bus_head_read(message, &in.head) != 0 || in.head.meta_size > message.size - BUS_HEAD_SIZE ||
        in.head.body_size != message.size - BUS_HEAD_SIZE - in.head.meta_size ||
        (in.head.kind == BUS_KIND_HELLO && link != NULL)) {
        self->stats.malformed++;
        if (link != NULL) {
            bus_link_close(link);
        }
        return;
    }
    in.meta = span_make(message.data + BUS_HEAD_SIZE, in.head.meta_size);
    in.inline_body = span_make(in.meta.data + in.meta.size, (size_t) in.head.body_size);
    receive_message(self, &in);
}

static void receive_dispatch(struct bus *self, struct bus_incoming *in)
{
    struct span first = span_make(zmq_msg_data(&in->first), zmq_msg_size(&in->first));

    int rc = bus_head_read(first, &in->head);
    if (rc < 0 || !incoming_is_whole(in)) {
        self->stats.malformed++;
        if (in->link != NULL) {
            bus_link_close(in->link);
        } else if (rc == ERR_VERSION && in->peer == NULL) {
            receive_refuse(self, in, ERR_VERSION);
        }
        return;
    }
    incoming_split(in);
    receive_message(self, in);
}

/* --- frames --- */

/* Drop the rest of a message that has more frames than it may. */
static void receive_skip(void *handle)
{
    zmq_msg_t frame;
    bool more = true;
    while (more) {
        (void) zmq_msg_init(&frame); /* cannot fail */
        more = zmq_msg_recv(&frame, handle, ZMQ_DONTWAIT) >= 0 && zmq_msg_more(&frame) != 0;
        (void) zmq_msg_close(&frame);
    }
}

/* Read the number of the connection. Returns 0; ERR_AGAIN if there is no message; or
 * ERR_PROTOCOL. */
static int receive_route(void *handle, uint32_t *ret_route)
{
    zmq_msg_t frame;
    int rc = 0;

    (void) zmq_msg_init(&frame); /* cannot fail */
    if (zmq_msg_recv(&frame, handle, ZMQ_DONTWAIT) < 0) {
        rc = ERR_AGAIN;
    } else if (zmq_msg_more(&frame) == 0) {
        rc = ERR_PROTOCOL;
    } else if (zmq_msg_size(&frame) != BUS_ROUTE_SIZE ||
               *(const uint8_t *) zmq_msg_data(&frame) != 0) {
        rc = ERR_PROTOCOL; /* the peer chose its own routing ID, which our daemons never do */
        receive_skip(handle);
    } else {
        memcpy(ret_route, (const uint8_t *) zmq_msg_data(&frame) + 1, sizeof(*ret_route));
    }
    (void) zmq_msg_close(&frame);
    return rc;
}

/* Join the pieces of a body, or of meta and body. The first piece was received before. Returns 0,
 * or ERR_PROTOCOL: the pieces do not match the head, or memory is short. After an error, all pieces
 * have been read and dropped. */
static int receive_pieces(struct bus_incoming *in, uint64_t size_max)
{
    struct bus_head head = {0};
    struct span first = span_make(zmq_msg_data(&in->first), zmq_msg_size(&in->first));

    bool is_good = in->path.is_tcp && bus_head_read(first, &head) == 0;
    in->has_joined_meta = first.size == BUS_HEAD_SIZE && head.meta_size != 0;
    uint64_t meta_size = in->has_joined_meta ? head.meta_size : 0;
    if (!is_good || head.body_size > size_max || meta_size > size_max - head.body_size ||
        (in->joined = payload_new((size_t) (meta_size + head.body_size))) == NULL) {
        receive_skip(in->path.handle);
        return ERR_PROTOCOL;
    }
    uint8_t *to = payload_data(in->joined);
    size_t room = (size_t) (meta_size + head.body_size);
    size_t size = zmq_msg_size(&in->second);
    while (size <= room) {
        memcpy(to, zmq_msg_data(&in->second), size);
        to += size;
        room -= size;
        if (zmq_msg_more(&in->second) == 0) {
            return room == 0 ? 0 : ERR_PROTOCOL;
        }
        if (zmq_msg_recv(&in->second, in->path.handle, ZMQ_DONTWAIT) < 0) {
            return ERR_PROTOCOL;
        }
        size = zmq_msg_size(&in->second);
    }
    if (zmq_msg_more(&in->second) != 0) {
        receive_skip(in->path.handle);
    }
    return ERR_PROTOCOL;
}

/* Read the frames of one message. Returns 0; ERR_AGAIN if there is none; or ERR_PROTOCOL if the
 * message was dropped. */
static int receive_frames(struct bus_incoming *in, uint64_t size_max)
{
    void *handle = in->path.handle;

    if (in->path.listener != NULL) {
        int rc = receive_route(handle, &in->path.route);
        if (rc < 0) {
            return rc;
        }
    }
    if (zmq_msg_recv(&in->first, handle, ZMQ_DONTWAIT) < 0) {
        return ERR_AGAIN;
    }
    if (zmq_msg_more(&in->first) == 0) {
        return 0;
    }
    if (zmq_msg_recv(&in->second, handle, ZMQ_DONTWAIT) < 0) {
        return ERR_PROTOCOL;
    }
    in->has_second = true;
    return zmq_msg_more(&in->second) != 0 ? receive_pieces(in, size_max) : 0;
}

static void receive(struct bus *self, struct bus_peer *peer, struct bus_path path, unsigned limit)
{
    uint64_t until_us = clock_now_us() + LARGE_MESSAGES_US;
    struct stint stint = stint_begin();
    bool must_finish = limit > BUS_READ_MAX; /* the last messages of a connection that has ended */
    uint64_t until_bytes = 0;
    if (peer == NULL && path.is_tcp) {
        until_bytes = self->stats.received_bytes + NODES_TURN_BYTES;
        limit = NODES_TURN_MESSAGES;
    }
    for (unsigned count = 0; count < limit;) {
        struct bus_incoming in = {.peer = peer, .path = path};
        (void) zmq_msg_init(&in.first); /* cannot fail */
        (void) zmq_msg_init(&in.second);
        int rc = receive_frames(&in, self->message_bytes_max);
        if (rc != ERR_AGAIN) {
            in.link = peer != NULL ? peer->link : hash64_get(path.listener->routes, in.path.route);
        }
        if (rc == 0) {
            receive_dispatch(self, &in);
        } else if (rc == ERR_PROTOCOL) {
            self->stats.malformed++;
            if (in.link != NULL) {
                bus_link_close(in.link);
            }
        }
        (void) zmq_msg_close(&in.first);
        (void) zmq_msg_close(&in.second);
        payload_unref(&in.joined);
        count += in.bundled != 0 ? in.bundled : 1;
        if (rc == ERR_AGAIN) {
            loop_socket_is_empty(path.watch);
            return;
        }
        /* No credit limits the bytes of replies: those that are not read pile up in memory. */
        bool may_pause = !must_finish && (peer == NULL || in.head.kind == BUS_KIND_EVENT);
        bool has_much = in.has_second && self->stats.received_bytes >= until_bytes;
        if (may_pause && (stint_is_over(stint) || (has_much && clock_now_us() >= until_us))) {
            return;
        }
    }
}

void bus_receive_peer(struct bus_peer *peer, unsigned limit)
{
    struct bus_path path = bus_peer_path(peer);
    receive(peer->bus, peer, path, limit);
}

void bus_receive_listener(struct bus_listener *listener, unsigned limit)
{
    struct bus_path path = {.handle = listener->router,
                            .watch = listener->watch,
                            .listener = listener,
                            .is_tcp = listener == &listener->bus->tcp};
    receive(listener->bus, NULL, path, limit);
}
