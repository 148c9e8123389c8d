/* verify: asks the logd of one node to read records of a stream from its disk. This node need not
 * lead the stream. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/stream/to_logd.h"

static void verify_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_VERIFY_OK, false);
}

struct upstream *verify_find_logd(const struct frontd *frontd, uint64_t node)
{
    size_t cursor = 0;
    struct upstream *logd = NULL;
    while ((logd = to_logd_next(frontd->logd, &cursor)) != NULL) {
        uint64_t number = upstream_node(logd) != 0 ? upstream_node(logd) : frontd->node;
        if (number == node && upstream_link(logd) != NULL) {
            return logd;
        }
    }
    return NULL;
}

static int verify_ask(struct session *self, const struct frame_view *view,
                      const Railgun__Verify *verify)
{
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    struct request *request = NULL;
    int result = session_find_stream(
        self, view, span_of(verify->stream != NULL ? verify->stream : ""),
        span_make(verify->stream_id.data, verify->stream_id.len), ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    if (!reach_node(to_logd_reach(frontd->logd), verify->node)) {
        return ERR_AGAIN;
    }
    struct upstream *logd = verify_find_logd(frontd, verify->node);
    if (logd == NULL) {
        return session_refuse(self, view, ERR_NO_QUORUM, "the node is down");
    }
    result = upstream_has_room(logd) ? session_query(self, view, verify_done, &request) : ERR_AGAIN;
    if (result != 0) {
        return result == ERR_AGAIN ? ERR_AGAIN : 0;
    }
    LOCAL_BUF(meta);
    scan_pack(&meta, &verify->base);
    /* this replaces the client's value: if a field appears twice, the last one counts */
    pb_append_bytes(&meta, VERIFY__STREAM_ID, uuid_span(&stream->id));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_VERIFY,
                               .subject = stream->log_group,
                               .meta = buf_span(&meta)};
    upstream_ask(logd, request, &out, frontd->settings->request_timeout_ms);
    return 0;
}

int handle_verify(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__Verify, verify);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__verify, &verify);
    if (result == 0) {
        result = verify_ask(self, view, verify);
    }
    return result;
}
