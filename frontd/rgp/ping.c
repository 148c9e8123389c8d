/* ping: handles Ping and Pong. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/stream/comeback.h"

enum { PING_BYTES_MAX = 64 };

int handle_ping(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct span data = {0};
    (void) owner;
    int result = PB_READ(view->body, PB_TO(PING__DATA, &data));
    if (result != 0 || data.size > PING_BYTES_MAX) {
        return ERR_PROTOCOL;
    }
    LOCAL_BUF(body);
    if (data.size != 0) {
        pb_append_bytes(&body, PONG__DATA, data);
    }
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_PONG, buf_span(&body));
    return 0;
}

int handle_pong(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    comeback_on_pong(self, view->body);
    return 0;
}
