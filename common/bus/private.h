/* private: shared by the files of the bus. bus.c opens and closes; connect.c and listen.c are the
 * two sides of a connection; receive.c passes messages from sockets to handlers; link.c keeps a
 * session's credit, requests and tickets; bundle.c collects small messages, and send.c sends
 * frames; nodes.c knows the other nodes, and zap.c admits them; mesh.c and relayed.c carry sessions
 * through the mesh; pulse.c ends silent sessions. */
#ifndef COMMON_BUS_PRIVATE_H
#define COMMON_BUS_PRIVATE_H

#include <czmq.h>

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/sm.h"
#include "common/bus/bundle.h"
#include "common/bus/bus.h"
#include "common/bus/busy.h"
#include "common/bus/dir.h"
#include "common/bus/head.h"
#include "common/bus/mesh.h"
#include "common/bus/monitor.h"
#include "common/bus/nodes.h"
#include "common/bus/peer_clock.h"
#include "common/bus/resolve.h"
#include "common/bus/slots.h"
#include "common/mesh/relay.h"
#include "common/mesh/sessions.h"
#include "common/run/stall.h"

enum {
    BUS_WINDOW_MESSAGES = 16384,
    BUS_WINDOW_MESSAGES_MAX = 65536, /* larger windows are reduced to this */
    /* ZeroMQ's high-water mark. It is never reached: even a full window and the same number of
     * replies and control messages stay below it. */
    BUS_HWM = 4 * BUS_WINDOW_MESSAGES_MAX,
    BUS_LINKS_MAX = 4096,
    BUS_READ_MAX = 64,     /* messages read per socket and turn */
    BUS_INLINE_MAX = 4096, /* bodies up to this size are copied after the meta */
    /* Between nodes, a large body is sent in frames of this size, because a socket limits the size
     * of a frame, and a whole catalogue can be larger. */
    BUS_PIECE_BYTES = 64 << 10,
    /* One system call sends this much to another node. With ZeroMQ's 8 KiB, a piece takes two. */
    BUS_WRITE_BYTES = 256 << 10,
    BUS_BUNDLE_BYTES = 32 << 10, /* from this size on, a bundle is sent before the turn ends */
    /* Within a node, bundles are larger, and take batches of Kafka's usual size. Copying these is
     * cheaper than waking threads for each, and logd stores all of a request in one round. */
    BUS_LOCAL_BUNDLE_BYTES = 256 << 10,
    BUS_LOCAL_BUNDLED_MAX = 24 << 10,
    BUS_LOCAL_SOCKET_BYTES = 1 << 20, /* may be under way, if net.core.wmem_max allows it */
    BUS_CONNECT_MS = 2000,            /* time limit for opening a TCP connection */
    BUS_ADMIT_AGAIN_MS = 100,         /* pause after a peer has said ERR_AGAIN */
    BUS_SUGGESTIONS_MAX = 24,         /* for one node */
    /* time limit for the answer to HELLO, and for connecting to another node */
    BUS_HELLO_MS = 5000,
    BUS_NAME_MS = 300,     /* how long to wait for a name server if its last answer is known */
    BUS_RETRY_MS_MIN = 10, /* pause between two sessions; doubles each time */
    BUS_RETRY_MS_MAX = 1000,
    /* if a session lasted this long, the delay begins again at the minimum */
    BUS_SETTLED_MS = 1000,
    BUS_LINGER_MS = 1000,
};
#define BUS_WINDOW_BYTES  (UINT64_C(64) << 20)
#define BUS_MESSAGE_BYTES (UINT64_C(68) << 20)

/* A daemon that opens a carrier (mesh.c) puts this before its name in HELLO. */
#define BUS_CARRIER_PREFIX "mesh-"
enum { BUS_CARRIER_PREFIX_SIZE = sizeof(BUS_CARRIER_PREFIX) - 1 };

/* A ROUTER, to which other daemons connect. */
struct bus_listener {
    struct bus *bus;
    void *router; /* NULL: not listening */
    struct loop_socket *watch;
    struct bus_monitor *monitor;
    struct wheel_timer probe_timer;
    unsigned probe_step;
    struct hash64 *routes; /* accepted links by routing number */
};

/* Where to send: a DEALER's socket, a ROUTER's socket and one of its connections, or a session of
 * the mesh. */
struct bus_path {
    void *handle;
    struct loop_socket *watch;
    struct bus_listener *listener; /* NULL: a DEALER */
    bool is_tcp;                   /* a large body or meta is sent in pieces */
    uint32_t route;                /* the number in an automatic routing id */
    bool is_relayed;
    struct mesh_session *session; /* NULL: not relayed, or it has ended */
};

struct bus_address {
    char host[RESOLVE_HOST_MAX + 1];
    uint16_t cluster_port;
    bool is_likely; /* see bus_suggest_address; true for at most one address of a node */
};

/* Another node of the cluster that this process knows. */
struct bus_known {
    struct list link; /* member of bus.nodes */
    uint32_t node;
    uint8_t public_key[BUS_KEY_SIZE];
    /* the node's own address, then the suggested ones */
    struct bus_address addresses[1 + BUS_SUGGESTIONS_MAX];
    unsigned address_count;
};

/* The connecting side:
 *
 *   WAITING --timer--> CONNECTING --connection--> GREETING --HELLO_OK--> UP
 *                          ^                          |
 *                          '----- connection lost ----'
 *
 * CONNECTING and GREETING also return to WAITING: the peer refuses, or does not answer. UP returns
 * to WAITING when the session has ended. */
enum bus_peer_state { BUS_PEER_WAITING, BUS_PEER_CONNECTING, BUS_PEER_GREETING, BUS_PEER_UP };

struct bus_peer {
    struct list node; /* member of bus.peers */
    struct bus *bus;
    uint32_t number; /* number of the peer's node; 0: this node */
    char name[BUS_NAME_MAX + 1];
    struct resolve *lookup;          /* the open lookup of another node's host; NULL: none */
    struct resolve *own_lookup;      /* of the node's own address; may outlive an attempt */
    bool awaits_name;                /* this attempt waits for own_lookup */
    struct resolved resolved;        /* the last result for the node's own address */
    struct bus_address tried;        /* the address of the present attempt or session */
    char numeric[RESOLVE_TEXT_SIZE]; /* ... as it was resolved, without brackets */
    unsigned next;  /* which of the node's addresses is tried; after a session the same again */
    unsigned round; /* how often all were tried: selects one of a name's addresses */
    struct sm sm;
    void *socket; /* ZeroMQ's socket; NULL while waiting */
    struct loop_socket *watch;
    struct bus_monitor *monitor;
    struct bus_link *link; /* NULL unless the state is UP */
    uint64_t session;      /* the session in the last HELLO that was sent */
    uint64_t up_ms;
    uint64_t delay_ms; /* pause before the next attempt */
    bool stays;        /* the next attempt uses the same address */
    bool is_resting;   /* see bus_peer_rest */
    bool restart;      /* replace the socket at the end of the turn */
    struct wheel_timer timer;
    /* for the mesh: */
    bool is_carrier;
    uint8_t daemon;               /* the number of `name` */
    bool is_relayed;              /* the present attempt or session */
    struct mesh_session *relayed; /* NULL: none is open */
    uint64_t listed;              /* the daemon's epoch, while the mesh reaches it */
    uint64_t dial_ms;             /* when the present attempt began */
    uint64_t avoid_ms;            /* from then on, new sessions avoid the cut link; 0: no cut */
    uint64_t healed_ms;           /* then the relayed session ends; 0: it stays */
};

/* Bytes and messages, as sums since the session began. */
struct bus_flow {
    uint64_t bytes;
    uint64_t messages;
};

struct bus_link_pulse {
    int fd;         /* of the connection; ZeroMQ owns it */
    bool was_heard; /* since the last round */
    unsigned silent_rounds;
    uint64_t extra_rounds; /* that the peer has asked for */
};

struct bus_pulse {
    struct wheel_timer timer;
    struct stall stall;
    uint64_t extra_rounds; /* that this process asks for */
    unsigned busy_rounds;  /* for how long it does */
    uint64_t rounds;
};

struct bus_link {
    struct list ending; /* member of bus.ending while the link is ending */
    struct bus *bus;
    const struct bus_handlers *handlers; /* the daemon's; for a carrier, the mesh's */
    struct bus_peer *peer;               /* NULL: the other side connected to us */
    struct bus_path path;
    uint32_t number; /* number of the peer's node; 0: this node */
    char name[BUS_NAME_MAX + 1];
    char version[BUS_RELEASE_MAX + 1];
    uint32_t level;
    char source[RESOLVE_TEXT_SIZE]; /* the address from which another node has connected, or "" */
    uint64_t sent_bytes;
    struct uuid cluster;
    uint64_t id;
    uint64_t epoch;
    uint64_t session;
    /* the session is ending: nothing more is sent or delivered, and on_down follows at the end of
     * the turn */
    bool dying;
    bool reported; /* the callback on_up was called */
    struct bus_link_pulse pulse;
    struct peer_clock clock;
    /* what this process may send to the peer: */
    uint64_t window_bytes;
    uint64_t window_messages;
    uint64_t message_bytes_max;
    struct bus_flow sent;
    struct bus_flow returned;
    struct buf bundle;    /* messages that are not sent yet */
    struct list bundling; /* member of bus.bundling while there are some */
    bool starved;         /* a send returned ERR_AGAIN, so on_credit must be called */
    uint64_t wanted_bytes;
    /* what this process has received from the peer: */
    struct bus_flow received;
    struct bus_flow released;
    struct bus_flow told; /* the part of `released` that the peer knows */
    bool peer_starved;
    uint64_t peer_wanted_bytes;
    bool credit_due;     /* send a CREDIT message at the end of the turn */
    struct list calls;   /* open requests that this process sent */
    struct list tickets; /* the peer's open requests, and messages whose credit is held */
};

/* An open request that this process sent. */
struct bus_call {
    struct list node;
    struct bus_link *link;
    uint64_t id;
    bus_done_fn *done;
    void *ud;
    struct wheel_timer timer;
};

/* A received message. Kept until its credit is returned and, for a request, until it is
 * answered. */
struct bus_ticket {
    struct list node;
    struct bus_link *link;
    uint64_t id;
    uint64_t correlation;
    uint64_t bytes;
    bool answer_open;
    bool credit_open;
    bool expires;
    struct bus_message *message; /* the message while its handler runs */
};

/* The daemon's part of the mesh. */
struct bus_mesh {
    struct bus *bus;
    uint8_t daemon;
    struct bus_handlers handlers; /* of carriers */
    struct hash64 *carriers;      /* struct bus_link by port */
    struct mesh_map map;
    struct mesh_sessions *sessions;
    struct mesh_relay *relay; /* NULL except in the first routerd */
    uint64_t look_ms;         /* when to compare sessions and peers with the map */
    struct wheel_timer timer;
    struct bus_mesh_stats stats;
};

struct bus {
    struct loop *loop;
    struct bus_handlers handlers;
    char name[BUS_NAME_MAX + 1];
    uint64_t epoch;
    struct uuid cluster;
    uint32_t level_min; /* daemons below it get no session */
    uint64_t window_bytes;
    uint32_t window_messages;
    uint64_t message_bytes_max;
    struct bus_dir dir;
    int lock_fd;               /* -1: not taken */
    struct bus_listener local; /* accepts daemons of this node */
    struct bus_listener tcp;   /* accepts daemons of other nodes */
    struct bus_identity identity;
    struct list nodes;
    uint32_t next_node;
    const char *admits_only;
    struct mesh_member *members;
    size_t member_count;
    unsigned leaves;
    bool relays_peers;
    struct bus_relay_options relay_options;
    struct bus_mesh *mesh; /* NULL: the daemon has not joined it */
    /* ZeroMQ's context for TCP; NULL: no identity. Local sockets have another context, because
     * encryption must not delay their messages. zap.c needs a context for each bus. */
    void *context;
    unsigned cipher_threads; /* wanted for this context */
    bool expects_records;
    void *zap;
    struct loop_socket *zap_watch;
    struct list peers;
    struct hash64 *links; /* table of sessions by ID */
    struct list ending;
    struct list bundling;
    uint64_t last_link_id;
    struct bus_slots calls;
    struct bus_slots tickets;
    bool swept_later; /* bus_sweep will run at the end of this turn */
    struct bus_pulse pulse;
    struct bus_stats stats;
};

/* For bus_head.time. */
static inline uint32_t bus_clock_sample(void)
{
    return peer_clock_mark(bus_clock_ms());
}

/* --- bus.c --- */

/* Returns a socket of ZeroMQ with every limit set, or NULL if the system refused. */
void *bus_socket(const struct bus *self, int type, bool is_tcp);
/* At the end of the turn, do what is not allowed inside a callback: end sessions, replace sockets,
 * return credit. */
void bus_sweep_later(struct bus *self);
void bus_hello_fill(const struct bus *self, struct bus_hello *ret_hello);

/* --- connect.c --- */

/* Like bus_connect_node. A carrier is another peer than the daemon's own with this name. */
struct bus_peer *bus_peer_get(struct bus *self, uint32_t node, const char *name, bool is_carrier);
struct bus_path bus_peer_path(const struct bus_peer *peer);
/* A peer's session has ended or failed: replace the socket after the delay. */
void bus_peer_restart(struct bus_peer *peer, uint64_t delay_ms_min);
/* Replace the socket. Called at the end of the turn. */
void bus_peer_wait(struct bus_peer *peer);
/* Unless the peer has a session, connect again now, beginning with this address of its node. */
void bus_peer_wake(struct bus_peer *peer, unsigned address);
/* This daemon has connected to us, so it runs: do not wait any longer to connect to it. */
void bus_peer_greeted_us(const struct bus *self, uint32_t node, const char *name);
void bus_peer_is_up(struct bus_peer *peer, struct bus_link *link);
/* Tell the daemon that the peer refuses us. */
void bus_peer_refused(struct bus_peer *peer, int error);
void bus_peer_free(struct bus_peer *peer);

/* --- listen.c --- */

void bus_listener_init(struct bus_listener *self, struct bus *bus);
/* Wait until peers have read our last answers and disconnected, but no longer than a second. */
void bus_listener_close(struct bus_listener *self, unsigned accepted);
/* A listening TCP socket on all addresses. Returns a descriptor >= 0; ERR_LOCKED: another process
 * has the port; ERR_IO. `is_local`: only at 127.0.0.1. */
int bus_listen_tcp(uint16_t port, bool is_local);

/* --- pulse.c --- */

void bus_pulse_init(struct bus *self);
/* A direct session has begun on the connection with this descriptor. */
void bus_pulse_watch(struct bus_link *link, int fd);
/* What the timer does. `gap_ms`: the time since the last round. */
void bus_pulse_round(struct bus *self, uint64_t gap_ms);

/* --- nodes.c --- */

/* Returns NULL if no known node has this number or key. */
struct bus_known *bus_node_find(const struct bus *self, uint32_t node);
struct bus_known *bus_node_of_key(const struct bus *self, const uint8_t key[BUS_KEY_SIZE]);
void bus_nodes_release(struct bus *self);

/* The number of a daemon in the mesh: its port, counted from the cluster port. 0: it has none. */
static inline uint8_t bus_daemon_number(const char *name)
{
    return (uint8_t) bus_port(0, name);
}

/* --- mesh.c --- */

/* May this daemon open a carrier? `name` has the prefix. Returns 0, ERR_AGAIN or ERR_PROTOCOL. */
int bus_mesh_admit(const struct bus *self, uint32_t node, const char *name);
/* Call this when the map or a peer has changed. */
void bus_mesh_look_soon(struct bus_mesh *self);
void bus_mesh_flush(struct bus_mesh *self);
void bus_mesh_release(struct bus *bus);

/* --- relayed.c --- */

/* Callbacks of the mesh's sessions; `ud` is the bus_mesh. */
void bus_relayed_on_message(void *ud, struct mesh_session *session, struct span message);
void bus_relayed_on_room(void *ud, struct mesh_session *session);
void bus_relayed_on_end(void *ud, struct mesh_session *session);
/* Returns 0 or ERR_CLOSED. */
int bus_relayed_send(struct bus *self, const struct bus_path *path, const struct bus_head *head,
                     struct span meta, struct span body);
void bus_relayed_end(struct bus *self, struct mesh_session *session); /* accepts NULL */
/* Should the peer's next session be relayed? */
bool bus_peer_wants_relay(const struct bus_peer *peer);
/* Make peers follow the map. Returns when to call it again; UINT64_MAX: after the next change. */
uint64_t bus_relayed_steer(struct bus_mesh *mesh);

/* --- zap.c --- */

/* Answer ZeroMQ when it asks who may connect: only known nodes. Must succeed before anything
 * listens on TCP, because ZeroMQ refuses everybody while nobody answers. Returns 0 or ERR_IO. */
int bus_zap_start(struct bus *self);
void bus_zap_stop(struct bus *self);
/* Returns the known node that sent this message through TCP, or NULL. */
struct bus_known *bus_zap_sender(const struct bus *self, zmq_msg_t *message);

/* --- send.c --- */

/* Returns 0; ERR_CLOSED if the connection has ended (or its queue is full, which should never
 * happen); or ERR_NO_MEMORY. */
int bus_send(struct bus *self, const struct bus_path *path, struct bus_head *head, struct span meta,
             const struct slice *body);
/* Send a head and a body of any size in one frame. Returns the same. */
int bus_send_inline(const struct bus_path *path, const struct bus_head *head, struct span body);

/* --- bundle.c --- */

/* May the message with this head wait in the link's bundle? */
bool bus_bundle_takes(const struct bus_link *link, const struct bus_head *head);
/* These return the same as bus_send. */
int bus_bundle_add(struct bus_link *link, const struct bus_head *head, struct span meta,
                   struct span body);
int bus_bundle_send(struct bus_link *link);

/* --- link.c --- */

/* `number`: the number of the node at the other end; 0: this node. */
struct bus_link *bus_link_new(struct bus *bus, const struct bus_path *path, uint32_t number,
                              const struct bus_hello *hello, uint64_t session);
/* Call on_up. */
void bus_link_report(struct bus_link *link);
/* End the session now and free it. First ends its requests, then calls on_down. Do not call it
 * inside a callback. */
void bus_link_end(struct bus_link *link);
/* Send in a session: adds session and credit to the head. An error ends the session. */
int bus_link_send(struct bus_link *link, struct bus_head *head, struct span meta,
                  const struct slice *body);
int bus_link_control(struct bus_link *link, enum bus_kind kind, uint64_t subject);
/* Does a message of this kind return credit? In a relayed session only CREDIT does, so that a
 * message has the same bytes in all sessions, and can travel as one frame. */
static inline bool bus_link_returns_credit(const struct bus_link *link, enum bus_kind kind)
{
    return !link->path.is_relayed || kind == BUS_KIND_CREDIT;
}
/* Take the credit that the peer returned in this head. Returns false if the credit is wrong: less
 * than before, or for more than we have sent. */
bool bus_link_take_credit(struct bus_link *link, const struct bus_head *head);
void bus_link_check_starved(struct bus_link *link, enum bus_kind kind);
void bus_link_check_due(struct bus_link *link);
/* Pass a request or event to on_message. */
void bus_link_deliver(struct bus_link *link, const struct bus_head *head,
                      struct bus_message *message);
void bus_link_deliver_reply(struct bus_link *link, const struct bus_head *head,
                            const struct bus_message *message);

/* --- receive.c --- */

/* Read about `limit` messages from a peer we connected to, or from a listener. */
void bus_receive_peer(struct bus_peer *peer, unsigned limit);
void bus_receive_listener(struct bus_listener *listener, unsigned limit);
/* Take one message of a relayed session. `peer` and `link` may be NULL. */
void bus_receive_relayed(struct bus *self, struct bus_peer *peer, struct bus_link *link,
                         struct mesh_session *session, struct span message);

#endif
