/* patience: how long a client waits for a change. A change never begins after its deadline, because
 * the client may have given up and done something else.
 *
 * The deadline counts from the earliest time at which the request can have arrived. So the time
 * counts that it has spent unread in the socket, as while frontd hung. All steps of a request share
 * its patience. Publishes, acknowledgements and reads have none: they may be served late. */
#ifndef FRONTD_SESSION_PATIENCE_H
#define FRONTD_SESSION_PATIENCE_H

#include <stdbool.h>
#include <stdint.h>

struct frame_view;
struct frontd;
struct session;

/* It is zeroed if no client waits. Each step then has timeouts.request. */
struct patience {
    uint64_t arrived_ms;
    uint64_t deadline_ms;
    uint64_t read_ms; /* when frontd took it from the socket; 0: not known */
    bool is_awaited;  /* the client has sent its timeout, and waits on this connection until then */
};

/* The patience of a request that is taken from the connection's input just now. If `timeout_ms` is
 * 0, timeouts.request applies. */
struct patience patience_of_input(const struct session *session, uint64_t timeout_ms);

/* A step of the request has succeeded. Unless the client has sent its timeout, the next step has
 * timeouts.request again, so that a request with thousands of steps can finish. */
void patience_extend(struct patience *self, const struct frontd *frontd);

/* The following functions use session->patience, which is set while a frame is handled. */

/* Why the frame must not begin any more; NULL: it may. */
const char *patience_problem(const struct session *session, const struct frame_view *view);
/* Would the frame remove records from a stream that was created while its request waited, in the
 * socket or in frontd? Its client has meant an earlier stream of that name, and may have given up. */
bool patience_meets_newer_stream(const struct session *session, const struct frame_view *view,
                                 uint64_t created_us);
/* Is the frame a change with a deadline? */
bool patience_applies(const struct session *session, const struct frame_view *view);

#endif
