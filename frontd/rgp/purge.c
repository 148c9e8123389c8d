/* purge: removes records of a stream on request; logd does it. A purge is not safe to repeat, as
 * "all" means something else a moment later. So if the outcome is unknown, the client is told
 * so. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/stream/to_logd.h"

static void purge_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_PURGE_OK, true);
}

static int purge_ask(struct session *self, const struct frame_view *view,
                     const Railgun__Purge *purge)
{
    const struct catalog_stream *stream = NULL;
    struct buf meta = {0};
    struct span pin = span_make(purge->stream_id.data, purge->stream_id.len);
    if ((purge->has_before && purge->has_keep) || (purge->has_before && purge->before == 0)) {
        return session_refuse(self, view, ERR_BAD_REQUEST,
                              purge->has_keep ? "before, or keep, not both"
                                              : "before: offsets begin with 1");
    }
    int result =
        session_find_stream(self, view, span_of(purge->stream != NULL ? purge->stream : ""), pin,
                            ERR_NOT_FOUND, &stream);
    scan_pack(&meta, &purge->base);
    if (result == 0) {
        /* this replaces the client's value: if a field appears twice, the last one counts */
        pb_append_bytes(&meta, PURGE__STREAM_ID, uuid_span(&stream->id));
    }
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, &meta,
                         purge_done);
}

int handle_purge(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Purge, purge);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__purge, &purge);
    if (result == 0) {
        result = purge_ask(self, view, purge);
    }
    return result;
}
