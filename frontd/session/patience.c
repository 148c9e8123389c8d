/* patience: see the header. Owns nothing. */
#include "frontd/session/patience.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/repeat.h"

#include "frontd/session/session.h"

enum {
    TIMEOUT_MS_MAX = 300 * 1000, /* the daemons keep the result of a change for so long */
    /* A client that closes its connection sooner after a request has never wanted to wait. */
    GIVEN_UP_MS = 250,
    LATE_MS = 1000, /* no client gives up sooner */
};

struct patience patience_of_input(const struct session *session, uint64_t timeout_ms)
{
    uint64_t arrived_ms = conn_input_since_ms(session->conn);
    timeout_ms = timeout_ms != 0 ? timeout_ms : session->frontd->settings->request_timeout_ms;
    return (struct patience){.arrived_ms = arrived_ms,
                             .read_ms = loop_now_ms(session->frontd->loop),
                             .deadline_ms = arrived_ms + min_u64(timeout_ms, TIMEOUT_MS_MAX)};
}

void patience_extend(struct patience *self, const struct frontd *frontd)
{
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (!self->is_awaited && now_ms < self->deadline_ms) {
        uint64_t deadline_ms = now_ms + frontd->settings->request_timeout_ms;
        self->deadline_ms =
            min_u64(max_u64(self->deadline_ms, deadline_ms), self->arrived_ms + TIMEOUT_MS_MAX);
    }
}

bool patience_applies(const struct session *session, const struct frame_view *view)
{
    if (view->field <= FRAME__REPLY || session->patience.deadline_ms == 0) {
        return false;
    }
    unsigned traits = repeat_of_frame(view->field, view->body);
    return (traits & (REPEAT_STAMPED | REPEAT_DETACHED)) == REPEAT_STAMPED;
}

const char *patience_problem(const struct session *session, const struct frame_view *view)
{
    if (!patience_applies(session, view)) {
        return NULL;
    }
    const struct patience *self = &session->patience;
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    if (now_ms >= self->deadline_ms) {
        const struct barrier *barrier = session->frontd->barrier;
        return session->wait.mark != 0 && barrier_is_silent(barrier, GIVEN_UP_MS)
                   ? barrier_problem(barrier)
                   : "the request has waited too long at this node; nothing was done";
    }
    bool has_waited = self->is_awaited || now_ms >= self->arrived_ms + GIVEN_UP_MS;
    return view->corr != 0 && has_waited && conn_peer_has_closed(session->conn)
               ? "the client has closed its connection; nothing was done"
               : NULL;
}

bool patience_meets_newer_stream(const struct session *session, const struct frame_view *view,
                                 uint64_t created_us)
{
    const struct patience *self = &session->patience;
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    if (self->read_ms == 0 || now_ms <= self->arrived_ms + LATE_MS || self->is_awaited ||
        (repeat_of_frame(view->field, view->body) & REPEAT_REMOVES) == 0) {
        return false;
    }
    bool lay_unread = self->read_ms > self->arrived_ms + LATE_MS;
    if (!lay_unread && session->ensured_ms >= self->read_ms) {
        return false; /* an earlier request of this client may have created the stream */
    }
    uint64_t age_ms = now_ms - (lay_unread ? self->arrived_ms : self->read_ms);
    return created_us + age_ms * 1000 > clock_real_us();
}
