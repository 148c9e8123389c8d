/* private: shared by sessions.c, which begins and ends sessions and receives their frames, and
 * sender.c, which sends them. */
#ifndef COMMON_MESH_PRIVATE_H
#define COMMON_MESH_PRIVATE_H

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/mesh/sessions.h"

enum {
    MESH_LENGTH_SIZE = 4, /* in the frames, each message follows its length */
    MESH_FRAME_COST =
        1024, /* a frame counts so much more than its body: this limits their number */
};

enum mesh_phase {
    MESH_OPEN,
    /* Ended by this side. It says so until the peer answers: that one may be idle, and would
     * otherwise rely on a session that does not exist. */
    MESH_ENDING,
    MESH_ENDED,
};

/* The newest session with one daemon that one side has opened. It is kept after its end, so that
 * late frames cannot begin it again. */
struct mesh_session {
    struct mesh_sessions *of;
    struct list of_busy; /* linked while there may be something to send */
    struct mesh_address peer;
    bool is_opener;
    uint64_t id; /* rises with each session that a process opens */
    enum mesh_phase phase;
    void *ud;
    uint64_t relay_epoch; /* of the relay that last listed the peer */
    uint64_t away_ms;     /* since when the peer cannot be reached; 0: it can */
    uint8_t signal;       /* MESH_END or MESH_END_OK, if it is to be sent */

    struct buf written;  /* not cut into frames yet */
    struct list frames;  /* not acknowledged yet */
    struct list *cursor; /* the next frame to send; &frames: none */
    uint64_t acked;      /* number of the first frame in the list */
    uint64_t next;       /* number of the frame at the cursor */
    uint64_t sent;       /* all frames below this number were sent at least once */
    uint64_t kept_bytes;
    uint64_t flight_bytes; /* of the frames before the cursor */
    uint64_t flight_max;
    uint64_t progress_ms;
    uint64_t repeat_ms;

    uint64_t received; /* number of the frame that is expected */
    struct buf partial;
    uint64_t owed_bytes; /* received, but not acknowledged */
    uint64_t ack_ms;     /* when to acknowledge at the latest; 0: nothing is owed */
};

struct mesh_sessions {
    struct mesh_map *map;
    struct mesh_address own;
    size_t message_max;
    struct mesh_sessions_out out;
    struct hash64 *all;
    struct list busy;
    uint64_t last_id;
    uint64_t due_ms;
    struct mesh_sessions_counts counts;
};

static inline void mesh_session_wake(struct mesh_session *self)
{
    list_push_once(&self->of->busy, &self->of_busy);
}

static inline void mesh_sessions_due(struct mesh_sessions *self, uint64_t at_ms)
{
    self->due_ms = at_ms < self->due_ms ? at_ms : self->due_ms;
}

/* --- sender.c --- */

/* Free all that waits to be sent, and count frames from 0 again. */
void mesh_sender_reset(struct mesh_session *self);
/* Returns whether this acknowledges any frames. */
bool mesh_sender_take_ack(struct mesh_session *self, uint64_t ack, uint64_t now_ms);
/* Begin again at the first frame that is not acknowledged. */
void mesh_sender_repeat(struct mesh_session *self, uint64_t now_ms);

#endif
