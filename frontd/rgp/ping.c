/* ping: handles Ping and Pong. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "frontd/stream/comeback.h"

enum { PING_BYTES_MAX = 64 };

int handle_ping(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct ping_view ping;
    (void) owner;
    if (ping_view_read(view->body, &ping) != 0 || ping.data.size > PING_BYTES_MAX) {
        return ERR_PROTOCOL;
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, pong, .data = ping.data);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_PONG, buf_span(&body));
    return 0;
}

int handle_pong(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    comeback_on_pong(self, view->body);
    return 0;
}
