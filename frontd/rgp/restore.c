/* restore: passes records to logd, for a stream that is being restored or for a mirror's copy.
 * Repeating a request does no harm: logd ignores records that it has. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"
#include "frontd/stream/stored.h"

static const struct pass RESTORE = {.type = RAILGUN__BUS_TYPE__BUS_LOG_RESTORE,
                                    .answer = RAILGUN__FRAME__BODY_RESTORE_OK};

static int pass_pinned(struct session *self, const struct frame_view *view, const struct pass *pass,
                       const struct catalog_stream *stream, uint32_t id_field)
{
    LOCAL_BUF(meta);
    buf_append(&meta, view->body);
    /* this replaces the client's value: if a field appears twice, the last one counts */
    pb_append_bytes(&meta, id_field, uuid_span(&stream->id));
    return pass_to_leader(self, view, pass, stream, buf_span(&meta));
}

int handle_restore(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct catalog_stream *stream = NULL;
    struct restore_view restore;
    (void) owner;
    if (restore_view_read(view->body, &restore) != 0) {
        return ERR_PROTOCOL;
    }
    /* the objects in the store may belong to any namespace */
    if (restore.has_stored && auth_require_verb(self, view, ACCESS_OPERATE) != 0) {
        return FRAME_ANSWERED;
    }
    int result =
        session_find_stream(self, view, restore.stream, restore.stream_id, ERR_NOT_FOUND, &stream);
    bool is_root = (self->who.verbs & ACCESS_ROOT) != 0; /* may restore a lost cluster */
    if (result == 0 && !is_root) {
        result = stored_admit(self, view, stream, (struct span){0}, false);
    }
    return result != 0 ? result : pass_pinned(self, view, &RESTORE, stream, RESTORE__STREAM_ID);
}

int handle_copy(struct session *self, const struct frame_view *view, struct payload *owner)
{
    static const struct pass COPY = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COPY,
                                     .answer = RAILGUN__FRAME__BODY_COPY_OK};
    const struct catalog_stream *stream = NULL;
    struct copy_view copy;
    (void) owner;
    if (copy_view_check(view->body, &copy) != 0) {
        return ERR_PROTOCOL;
    }
    int result =
        session_find_stream(self, view, copy.stream, copy.stream_id, ERR_NOT_FOUND, &stream);
    if (result == 0 && restore_view(copy.page).batch.size != 0) {
        result = stored_admit(self, view, stream, restore_view(copy.page).batch, false);
    }
    return result != 0 ? result : pass_pinned(self, view, &COPY, stream, COPY__STREAM_ID);
}
