/* inlet: processes the ephemeral frames of one connection in order. If a frame's topics have no
 * route yet, it waits, and so do all frames after it: subscribers see a publisher's messages in
 * order, across topics. When too many bytes wait, the connection is not read. Frames that wait
 * longer than the request timeout are refused. @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_INLET_H
#define FRONTD_TOPICS_SWITCH_INLET_H

#include "common/base/payload.h"
#include "common/run/owner.h"
#include "common/wire/frame.h"

#include "frontd/session/session.h"

struct inlet_kind {
    /* Process the frame. Returns a frame result: ERR_AGAIN if it must wait for routes or room. */
    int (*step)(struct session *session, const struct frame_view *view, struct payload *owner);
    /* The frame must wait for earlier ones: look up the routes it will need, so that it need not
     * wait for them later. May be NULL. */
    void (*look_up)(struct session *session, const struct frame_view *view);
    /* The frame waited too long, or the session is closed (session->is_dead): refuse it. */
    void (*late)(struct session *session, const struct frame_view *view);
};

/* Process the frame now, or keep it until it can be processed. Returns a frame result. */
MUST_USE int inlet_take(struct session *session, const struct frame_view *view,
                        struct payload *owner, const struct inlet_kind *kind);
/* The session is closed: drop waiting frames and count them as refused. */
void inlet_close(struct session *session);

/* What a step remembers while its frame waits. Zeroed at first. */
struct inlet_memo {
    uint64_t first; /* positions of the first and the last topic without a route */
    uint64_t last;
    uint64_t done; /* bytes of the frame that are processed */
    bool is_waiting;
    /* true: the next step of this frame gets the same memo, so the frame may be processed in
     * parts */
    bool is_kept;
};
struct inlet_memo *inlet_memo(struct frontd *frontd);
/* Call it in a step that caused this much output. When a session has caused more than es.turn in a
 * turn, its next frames wait for the next turn. */
void inlet_charge(struct session *session, uint64_t bytes);

/* Let the session's next frames wait for this long, or until inlets_resume with this `cause`. Of
 * several pauses, the longest counts. */
void inlet_pause(struct session *session, uint64_t cause, uint64_t ms);

/* All inlets with waiting frames. */
struct inlets;
/* The owner must end after the sessions. */
struct inlets *inlets_new(struct owner *owner, struct frontd *frontd);
/* There are new routes or there is room: retry all waiting frames in the next turn. */
void inlets_progress(void *inlets);
void inlets_resume(struct inlets *self, uint64_t cause);
uint64_t inlets_waiting_bytes(const struct inlets *self);

#endif
