/* verify: asks the logd of one node to read records of a stream from its disk. This node need not
 * lead the stream. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

int handle_verify(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Verify *verify = frame->verify;
    const struct catalog_stream *stream = NULL;
    int result = session_find_stream(self, view, span_of_field(verify->stream),
                                     span_make(verify->stream_id.data, verify->stream_id.len),
                                     ERR_NOT_FOUND, &stream);
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(meta);
    scan_pack(&meta, &verify->base);
    /* this replaces the client's value: if a field appears twice, the last one counts */
    pb_append_bytes(&meta, VERIFY__STREAM_ID, uuid_span(&stream->id));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_VERIFY,
                               .subject = stream->log_group,
                               .meta = buf_span(&meta)};
    return pass_to_node(self, view, verify->node, &out, RAILGUN__FRAME__BODY_VERIFY_OK,
                        "the node is down");
}
