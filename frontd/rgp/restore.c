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

static const struct pass RESTORE = {.type = RAILGUN__BUS_TYPE__BUS_LOG_RESTORE,
                                    .answer = RAILGUN__FRAME__BODY_RESTORE_OK};

int handle_restore(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct catalog_stream *stream = NULL;
    struct restore_view restore;
    (void) owner;
    if (restore_view_read(view->body, &restore) != 0) {
        return ERR_PROTOCOL;
    }
    /* the objects in the store may belong to any namespace */
    if (restore.has_stored && !auth_allows(self, view, ACCESS_OPERATE)) {
        return 0;
    }
    int result =
        session_find_stream(self, view, restore.stream, restore.stream_id, ERR_NOT_FOUND, &stream);
    bool is_root = (self->who.verbs & ACCESS_ROOT) != 0; /* may restore a lost cluster */
    if (result == 0 && !is_root) {
        result = stored_admit(self, view, stream, false);
    }
    if (result == 0 && (restore.skips.count != 0 || restore.has_removed)) {
        result = session_need_level_of(self, view, CLUSTER_LEVEL_JOBS, "restoring removed records");
    }
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(meta);
    buf_append(&meta, view->body);
    /* this replaces the client's value: if a field appears twice, the last one counts */
    pb_append_bytes(&meta, RESTORE__STREAM_ID, uuid_span(&stream->id));
    return pass_to_leader(self, view, &RESTORE, stream, buf_span(&meta));
}
