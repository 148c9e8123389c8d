/* to_logd: sends requests to the logd that serves a stream. That is the logd of its only
 * replica or, for a stream with several replicas, of the node that leads it. */
#ifndef FRONTD_STREAM_TO_LOGD_H
#define FRONTD_STREAM_TO_LOGD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/wire/hot.h"

#include "frontd/catalog/catalog.h"
#include "frontd/base/frontd.h"
#include "frontd/base/line.h"
#include "frontd/session/session.h"
#include "frontd/session/shares.h"
#include "frontd/stream/reach.h"

struct to_logd;
struct to_logd *to_logd_new(struct frontd *frontd);
void to_logd_bus_closed(struct to_logd *self);
void to_logd_destroy(struct to_logd **self);

/* Call when the catalogue has said which nodes there are. */
void to_logd_learn(struct to_logd *self, struct span changes);

/* Which logds are connected. */
struct reach *to_logd_reach(const struct to_logd *self);
/* The logd of this node. A new one rests. */
struct upstream *to_logd_at(struct to_logd *self, uint32_t node);
/* The number of a logd's node, also if that is our own. */
uint32_t to_logd_node(const struct frontd *frontd, const struct upstream *logd);
/* Walk the logds, also those that rest: start with *cursor = 0; NULL at the end. */
struct upstream *to_logd_next(const struct to_logd *self, size_t *cursor);
/* The logd at the other end of this link; NULL: it is another daemon. */
struct upstream *to_logd_of(const struct to_logd *self, const struct bus_link *link);
/* The logd that leads this stream; NULL: it is not known. */
struct upstream *to_logd_find(const struct to_logd *self, const struct catalog_stream *stream);
/* Has the cluster enough nodes for streams with several replicas? */
bool to_logd_has_replicas(const struct to_logd *self);
/* Is there a session with any logd? */
bool to_logd_is_linked(const struct to_logd *self);

/* Is there a session with the logd that leads this stream? */
bool to_logd_reaches(const struct to_logd *self, const struct catalog_stream *stream);
/* Is there a session with each logd that does not rest? Always true on a node that is alone. */
bool to_logd_reaches_all(const struct to_logd *self);
/* Does this node of a cluster reach neither most machines nor the catalogue's leader? */
bool to_logd_is_cut_off(const struct to_logd *self);

/* Can clients send more requests that are not about one stream? If not, take no more until
 * frontd_retry. */
bool to_logd_has_room(struct to_logd *self);
/* Check that there is room for a request about this stream. Returns a frame result: ERR_AGAIN until
 * frontd_retry. If too much waits for a stream that does not answer, refuses with `error`. */
MUST_USE int to_logd_admit(struct session *session, const struct frame_view *view,
                           const struct catalog_stream *stream, enum share_kind kind, int error);
/* Refuse the frame because too much waits for this stream. Returns FRAME_ANSWERED. */
MUST_USE int to_logd_refuse(struct session *session, const struct frame_view *view,
                            const struct catalog_stream *stream, int error);

/* Takes the request. It may wait for its client's turn (pacer.h). Of that client's later
 * requests about the stream, only those of its consumers, such as Ack, can overtake it. */
void to_logd_publish(struct to_logd *self, struct request *request,
                     const struct catalog_stream *stream, const struct publish_view *publish,
                     const struct slice *batch);
/* Send the client's publishes that wait for their turn. Call it also before the session ends. */
void to_logd_flush(const struct session *session);
/* The memory of all publishes that wait for their turn. */
uint64_t to_logd_waiting_bytes(const struct to_logd *self);
/* Ask the logd that serves the stream, as line_ask does. */
void to_logd_ask(struct to_logd *self, struct request *request, uint16_t type,
                 const struct catalog_stream *stream, struct span meta, uint64_t wait_ms);
/* The same for a request with a body. Sets out->subject. */
void to_logd_send(struct to_logd *self, struct request *request,
                  const struct catalog_stream *stream, struct bus_outgoing *out, uint64_t wait_ms);

/* The same for one logd, whatever it leads. */
void to_logd_ask_node(struct to_logd *self, const struct upstream *logd, struct request *request,
                      const struct bus_outgoing *out);
/* The same for a question that can do without this logd's answer. It fails after `timeout_ms`, or
 * as soon as to_logd_is_near is false. */
void to_logd_ask_briefly(struct to_logd *self, const struct upstream *logd, struct request *request,
                         const struct bus_outgoing *out, uint64_t timeout_ms);
/* Is there a session with this logd, or may one begin in a moment? */
static inline bool to_logd_is_near(const struct upstream *logd)
{
    return upstream_is_near(logd, LINE_RETURN_MS);
}

/* Handle bus events about a link to a logd. */
bool to_logd_on_up(struct to_logd *self, struct bus_link *link); /* false: not a logd's link */
void to_logd_on_down(struct to_logd *self, struct upstream *logd);
void to_logd_on_credit(struct to_logd *self, struct upstream *logd);

#endif
