/* patience: see the header. Owns nothing. */
#include "frontd/session/patience.h"

#include "common/base/minmax.h"

#include "frontd/session/session.h"

enum {
    TIMEOUT_MS_MAX = 300 * 1000, /* the daemons keep the result of a change for so long */
    /* A client that closes its connection sooner after a request has never wanted to wait. */
    GIVEN_UP_MS = 250,
};

struct patience patience_of_input(const struct session *session, uint64_t timeout_ms)
{
    uint64_t arrived_ms = conn_input_since_ms(session->conn);
    timeout_ms = timeout_ms != 0 ? timeout_ms : session->frontd->settings->request_timeout_ms;
    return (struct patience){.arrived_ms = arrived_ms,
                             .deadline_ms = arrived_ms + min_u64(timeout_ms, TIMEOUT_MS_MAX)};
}
