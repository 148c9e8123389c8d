/* dedup: looks up a stream's message IDs, and forgets some so that they can be used again. logd
 * does the work, which is safe to repeat. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "frontd/stream/to_logd.h"

static void dedup_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_DEDUP_OK, false);
}

static int dedup_ask(struct session *self, const struct frame_view *view,
                     const Railgun__Dedup *dedup)
{
    const struct catalog_stream *stream = NULL;
    struct buf meta = {0};
    int result =
        session_find_stream(self, view, span_of(dedup->stream != NULL ? dedup->stream : ""),
                            (struct span){0}, ERR_NOT_FOUND, &stream);
    scan_pack(&meta, &dedup->base);
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, &meta,
                         dedup_done);
}

int handle_dedup(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Dedup, dedup);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__dedup, &dedup);
    if (result == 0) {
        result = dedup_ask(self, view, dedup);
    }
    return result;
}
