/* awaits: see the header. Owns nothing. */
#include "frontd/session/awaits.h"

#include "common/wire/repeat.h"

#include "frontd/session/session.h"

/* Some clients and proxies give up without closing. That is too uncertain for a deletion. */
bool session_awaits(const struct request *request)
{
    const struct session *session = request->session;
    bool removes =
        (repeat_of_request(request->type, buf_span(&request->meta)) & REPEAT_REMOVES) != 0;
    return (request->is_awaited || (session->outlet->closes_when_it_gives_up && !removes)) &&
           !conn_peer_has_closed(session->conn);
}
