/* transact: Transact. Only Kafka's gateway and operators may open or end a transaction: one that no
 * coordinator knows would hold readers back for ever. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"

#include "frontd/session/auth.h"

int transact_admit(struct session *self, const struct frame_view *view)
{
    if (strcmp(self->outlet->protocol, "kafka") != 0 && !auth_allows(self, view, ACCESS_OPERATE)) {
        return 1;
    }
    return session_need_level_of(self, view, CLUSTER_LEVEL_JOBS, "a Kafka transaction");
}

int handle_transact(struct session *self, const struct frame_view *view,
                    const Railgun__Frame *frame)
{
    static const struct pass pass = {RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT,
                                     RAILGUN__FRAME__BODY_TRANSACT_OK, .is_safe = true};
    int result = transact_admit(self, view);
    if (result == 0 && frame->transact->stream == NULL && (self->who.verbs & ACCESS_OPERATE) != 0) {
        /* The table of transactions has only the IDs of streams. */
        const struct catalog_stream *stream =
            catalog_find_stream_id(self->frontd->catalog, transact_view(view->body).stream_id);
        return stream != NULL ? pass_to_leader(self, view, &pass, stream, view->body)
                              : session_refuse(self, view, ERR_NOT_FOUND, NULL);
    }
    return result != 0 ? result : pass_to_logd(self, view, &pass, frame, &frame->transact->base);
}
