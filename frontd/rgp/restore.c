/* restore: passes records of a backup to logd, which adds them to a stream that is being restored.
 * Repeating a request does no harm: logd ignores records that it has. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"
#include "frontd/stream/stored.h"
#include "frontd/stream/to_logd.h"

static void restore_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_RESTORE_OK, true);
}

int handle_restore(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct catalog_stream *stream = NULL;
    struct span name = {0};
    struct span pin = {0};
    struct buf meta = {0};
    (void) owner;
    int error = PB_READ(view->body, PB_TO(RESTORE__STREAM, &name), PB_TO(RESTORE__STREAM_ID, &pin));
    if (error != 0) {
        return ERR_PROTOCOL;
    }
    /* the objects in the store may belong to any namespace */
    if (restore_view(view->body).stored.data != NULL && !auth_allows(self, view, ACCESS_OPERATE)) {
        return 0;
    }
    int result = session_find_stream(self, view, name, pin, ERR_NOT_FOUND, &stream);
    bool is_root = (self->who.verbs & ACCESS_ROOT) != 0; /* may restore a lost cluster */
    if (result == 0 && !is_root) {
        result = stored_admit(self, view, stream, false);
    }
    if (result == 0) {
        buf_append(&meta, view->body);
        /* this replaces the client's value: if a field appears twice, the last one counts */
        pb_append_bytes(&meta, RESTORE__STREAM_ID, uuid_span(&stream->id));
    }
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_RESTORE, &meta,
                         restore_done);
}
