/* watchers: clients that follow the events of streams and groups (Watch, Events). logd selects the
 * events. A client that reads too slowly misses some, and is told how many. */
#ifndef FRONTD_STREAM_WATCHERS_H
#define FRONTD_STREAM_WATCHERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"

#include "frontd/session/session.h"

struct watchers;
struct watchers *watchers_new(struct owner *owner, struct frontd *frontd);

/* Does a watcher use this channel? */
bool watchers_has(const struct watchers *self, const struct session *session, uint32_t channel);
bool watchers_is_empty(const struct watchers *self);
/* Open a watcher, for a valid Watch frame on a free channel. The client is answered when logd has
 * answered. Returns 0 or ERR_AGAIN. */
int watchers_open(struct watchers *self, struct session *session, const struct frame_view *view);
/* The client cancels. Returns false if there is no watcher on this channel. */
bool watchers_cancel(struct watchers *self, struct session *session, uint32_t channel);
void watchers_session_closed(struct watchers *self, struct session *session);
/* End the watchers that the session's rights no longer allow. */
void watchers_check_rights(struct watchers *self, const struct session *session);

/* For a NATS gateway: ask all logds for BUS_LOG_GIVEN_UP from now on. NULL: ignore these. */
typedef void watchers_given_up_fn(void *ud, const struct bus_message *message);
void watchers_follow_given_up(struct watchers *self, watchers_given_up_fn *on_given_up, void *ud);
/* They can be announced only with the catalogue. Call this as soon as frontd is ready. */
void watchers_ask_given_up(const struct watchers *self);
void watchers_on_given_up(const struct watchers *self, const struct bus_message *message);

/* Handle a BUS_LOG_EVENTS message. */
void watchers_on_events(struct watchers *self, const struct bus_message *message);
/* A new session to this logd began: open all watchers again, and tell them that events may be
 * missing. */
void watchers_logd_up(struct watchers *self, struct upstream *logd);

#endif
