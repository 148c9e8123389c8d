/* mesh_sessions: one daemon's relayed sessions, without I/O. A session carries messages in both
 * directions: each once and in order, until it ends. Both sides learn of its end.
 *
 * Messages are cut into numbered frames. The receiver accepts only the next number. The sender
 * keeps each frame until it is acknowledged, and repeats it if need be. An idle session sends
 * nothing. */
#ifndef COMMON_MESH_SESSIONS_H
#define COMMON_MESH_SESSIONS_H

#include "common/mesh/frame.h"
#include "common/mesh/map.h"

enum {
    MESH_SESSION_BYTES = 4 << 20, /* no room while a session keeps so much */
    MESH_DAEMON_BYTES = 64 << 20, /* ... or while all of them do, and this one keeps anything */
    MESH_REPEAT_MS = 200,         /* frames are repeated after so long without progress */
    MESH_UNACKED_MS = 2500,       /* ... and after so long the session ends */
    MESH_AWAY_MS = 1000,          /* it also ends when the peer cannot be reached for so long */
};

struct mesh_sessions;

/* Its owner may use it until on_end, or until it calls mesh_session_end. */
struct mesh_session;

/* Except for `send`, the callbacks may open, write and end sessions. */
struct mesh_sessions_out {
    /* Give a frame to the node's relay, or drop it. */
    void (*send)(void *ud, struct span head, const struct slice *body);
    /* A session that the peer has opened begins with its first message. */
    void (*on_message)(void *ud, struct mesh_session *session, struct span message);
    void (*on_room)(void *ud, struct mesh_session *session); /* frames were acknowledged */
    void (*on_end)(void *ud, struct mesh_session *session);
    void *ud;
};

/* Borrows the map. A session ends if the peer sends a message above `message_max`. */
struct mesh_sessions *mesh_sessions_new(struct mesh_map *map, const struct mesh_address *own,
                                        size_t message_max, const struct mesh_sessions_out *out);
void mesh_sessions_destroy(struct mesh_sessions **self); /* calls nothing; accepts NULL */

/* Open a session to a daemon of another node; an earlier one that we opened must have ended.
 * Returns NULL unless the map has a way to this daemon, and lists our own. */
struct mesh_session *mesh_sessions_open(struct mesh_sessions *self, uint32_t node, uint8_t daemon);
/* Take a frame from the relay. Returns 0 or ERR_PROTOCOL. */
int mesh_sessions_receive(struct mesh_sessions *self, struct span head, struct span body,
                          uint64_t now_ms);
/* Send what the calls since the last flush have left to send. Equal frames are sent as one. */
void mesh_sessions_flush(struct mesh_sessions *self, uint64_t now_ms);
/* When to call mesh_sessions_tick; UINT64_MAX: never. Any other call may make it earlier. Call it
 * also when the map has changed, and flush afterwards. */
uint64_t mesh_sessions_due_ms(const struct mesh_sessions *self);
void mesh_sessions_tick(struct mesh_sessions *self, uint64_t now_ms);

struct mesh_sessions_counts {
    uint64_t open;
    uint64_t kept_bytes;
    uint64_t repeats; /* how often a session made no progress, and began to repeat frames */
};
struct mesh_sessions_counts mesh_sessions_count(const struct mesh_sessions *self);

/* Write one message, which consists of these parts. It is taken even if there is no room. */
void mesh_session_write(struct mesh_session *self, const struct span *parts, size_t count);
bool mesh_session_has_room(const struct mesh_session *self);
/* End it, without on_end. What was written last is still sent, but not repeated. */
void mesh_session_end(struct mesh_session *self);
const struct mesh_address *mesh_session_peer(const struct mesh_session *self);
bool mesh_session_is_opener(const struct mesh_session *self);
void **mesh_session_ud(struct mesh_session *self); /* for the owner; NULL at first */

#endif
