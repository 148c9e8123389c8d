/* pass: passes a client's request to logd or raftd, and their answer back. All functions return
 * a frame result (session.h). */
#ifndef FRONTD_RGP_PASS_H
#define FRONTD_RGP_PASS_H

#include "common/wire/client.pb-c.h"

#include "frontd/session/session.h"

/* Append the message for logd to `meta`. Returns 0 or FRAME_ANSWERED. */
typedef int pass_wrap_fn(struct session *self, const struct frame_view *view,
                         const Railgun__Frame *frame, const struct catalog_stream *stream,
                         struct buf *meta);

struct pass {
    uint16_t type;   /* of the request on the bus */
    uint32_t answer; /* the field of Frame in which the client gets the reply */
    /* The rest is for logd, and optional. */
    /* Check the request before its stream is looked up. Returns 0 or FRAME_ANSWERED. */
    int (*check)(struct session *self, const struct frame_view *view, const Railgun__Frame *frame);
    pass_wrap_fn *wrap; /* NULL: logd gets the client's message */
};

/* Ask the leader of the stream that field 1 of `message`, the body of `frame`, names. If the
 * message has a field `stream_id`, the client may pin the stream with it, and logd gets the ID. */
MUST_USE int pass_to_logd(struct session *self, const struct frame_view *view,
                          const struct pass *pass, const Railgun__Frame *frame,
                          const ProtobufCMessage *message);
/* Its last step, for handlers that find the stream themselves. */
MUST_USE int pass_to_leader(struct session *self, const struct frame_view *view,
                            const struct pass *pass, const struct catalog_stream *stream,
                            struct span meta);
/* Ask the logd of this node something that is safe to repeat. `if_down` is the detail of the error
 * if there is no session with that logd. */
MUST_USE int pass_to_node(struct session *self, const struct frame_view *view, uint32_t node,
                          const struct bus_outgoing *out, uint32_t answer, const char *if_down);
/* Ask raftd for a change. It gets the namespace as field 1, and as field 2 the client's message,
 * which it checks. `done` is effect_answer, or calls it. `guarded` is for effect_guard. */
MUST_USE int pass_to_raftd(struct session *self, const struct frame_view *view,
                           const struct pass *pass, request_done_fn *done,
                           const struct catalog_stream *guarded);

#endif
