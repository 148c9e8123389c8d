/* mesh_relay: the work of a node's first routerd, without I/O. It watches its links, floods states,
 * and passes frames on. It knows nothing about sessions. */
#ifndef COMMON_MESH_RELAY_H
#define COMMON_MESH_RELAY_H

#include "common/mesh/frame.h"
#include "common/mesh/map.h"

enum {
    MESH_BEAT_MS = 400,    /* something is sent on each link at least this often */
    MESH_SILENT_MS = 1000, /* a link that is silent for so long is down */
    MESH_STATE_MS = 100,   /* the own state changes at most this often */
    MESH_FLOOD_MS = 20,    /* new states are passed on together, at most this often */
};

/* A neighbour of the relay: the relay of another node (daemon 0), or a daemon of the own node
 * (node 0). */
struct mesh_port {
    uint32_t node;
    uint8_t daemon;
};

struct mesh_relay_out {
    /* `states` is empty in a heartbeat. If they cannot be sent, end the connection. */
    void (*send_states)(void *ud, struct mesh_port to, struct span states);
    /* If the frame cannot be sent now, drop it. */
    void (*send_frame)(void *ud, struct mesh_port to, struct span head, const struct slice *body);
    void *ud;
};

struct mesh_relay;

/* Borrows the map, and changes its states. `epoch`: of this process. */
struct mesh_relay *mesh_relay_new(struct mesh_map *map, uint64_t epoch,
                                  const struct mesh_relay_out *out);
void mesh_relay_destroy(struct mesh_relay **self); /* accepts NULL */

/* A connection has begun or ended. `epoch`: of the process at the other end. */
void mesh_relay_connect(struct mesh_relay *self, struct mesh_port port, uint64_t epoch,
                        uint64_t now_ms);
void mesh_relay_disconnect(struct mesh_relay *self, struct mesh_port port);
/* Call it when the map has other members. */
void mesh_relay_members_changed(struct mesh_relay *self);

/* Take what another node has sent. Returns the number of new states, or ERR_PROTOCOL. */
int mesh_relay_states(struct mesh_relay *self, uint32_t node, struct span states, uint64_t now_ms);
/* Pass a frame on: once for each next hop. Returns the number of sessions for which it was dropped,
 * because there is no way or the sender is no member; or ERR_PROTOCOL. */
int mesh_relay_frame(struct mesh_relay *self, struct mesh_port from, struct span head,
                     const struct slice *body, uint64_t now_ms);

/* When to call mesh_relay_tick. Any other call may make it earlier. */
uint64_t mesh_relay_due_ms(const struct mesh_relay *self);
/* Returns whether the own state has changed. */
bool mesh_relay_tick(struct mesh_relay *self, uint64_t now_ms);

#endif
