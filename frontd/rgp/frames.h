/* frames: sessions of clients that use our own protocol. */
#ifndef FRONTD_RGP_FRAMES_H
#define FRONTD_RGP_FRAMES_H

#include "frontd/session/session.h"

struct frame_kind;

/* Sends messages of client.proto as frames. */
extern const struct outlet frames_outlet;

/* A listener_accepted_fn that opens a session on the accepted socket. When its connection closes,
 * the session frees itself, and its address is no longer counted (limits.h). */
bool session_open(struct frontd *frontd, int fd, const struct limits_address *address,
                  const char *address_text);
/* Like session_open, for a gateway. Returns NULL on failure. */
struct session *session_accept(struct frontd *frontd, int fd, const struct limits_address *address,
                               const char *address_text);
/* Like session_open, for the node's Unix socket: its clients may do everything. */
bool session_open_owner(struct frontd *frontd, int fd, const struct limits_address *address,
                        const char *address_text);
/* Handle a client's frame, without its length. The frames of all protocols pass here. Returns like
 * conn_events.on_frame: 0 also for a frame that was refused. Never call it from inside an
 * outlet. */
int session_frame(void *session, struct span frame, struct payload *owner);
/* The same for a frame that the client itself has written, and that is taken from its connection
 * just now. It sets session->patience, which a caller of session_frame does itself. */
int session_input_frame(void *session, struct span frame, struct payload *owner);
/* The last step of session_frame, for a frame in which each name means one stream (partitions.h):
 * check rights and quotas, and call the frame's handler. */
session_handler_fn session_take;
/* Check that the client may send the frame. This function and frame_log are steps of session_take,
 * and also serve frames that are parts of another frame. Returns a frame result. */
MUST_USE int frame_admit(struct session *self, const struct frame_view *view,
                         const struct frame_kind *kind);
/* The session's newest request changes a stream, group or exchange: log who does this. */
void frame_log(struct session *self, const struct frame_view *view, const struct frame_kind *kind);
/* End the session as if its connection had closed, and return a new one on this connection, with
 * the same outlet. It begins with Hello. The connection must be CONNECTED or READY. Never call it
 * from inside an outlet. */
struct session *session_replace(struct session *self);
/* Is the channel number in use by a consumer, a subscription or a watcher? */
bool session_channel_is_used(const struct session *self, uint32_t channel);

/* Check that a frame which opens a channel has a free corr and a free channel number. Returns 0 or
 * FRAME_ANSWERED. */
MUST_USE static inline int frame_check_new_channel(struct session *self,
                                                   const struct frame_view *view)
{
    if (view->corr == 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "this request needs a corr");
    }
    if (session_corr_is_open(self, view->corr)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "corr is in use by an open request");
    }
    if (view->channel == 0) {
        return frame_refuse(self, view, ERR_CHANNEL, "a channel number from 1 on is needed");
    }
    if (session_channel_is_used(self, view->channel)) {
        return frame_refuse(self, view, ERR_CHANNEL, "the channel is in use");
    }
    return 0;
}

#endif
