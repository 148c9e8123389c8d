/* dead_letters: asks logd to list, replay or drop the dead letters of a group. In-memory groups
 * have no dead letters. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/scan.h"

#include "frontd/session/pushes.h"
#include "frontd/stream/to_logd.h"

static void dead_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_DEAD_LETTERS_OK, true);
}

static int dead_ask(struct session *self, const struct frame_view *view, Railgun__DeadLetters *ask)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    Railgun__LogDeadLetters message = RAILGUN__LOG_DEAD_LETTERS__INIT;
    struct buf meta = {0};
    struct span pin = span_make(ask->stream_id.data, ask->stream_id.len);
    int result = session_find_stream(self, view, span_of(ask->stream != NULL ? ask->stream : ""),
                                     pin, ERR_NOT_FOUND, &stream);
    if (result == 0) {
        result = session_find_group(self, view, stream,
                                    span_of(ask->group != NULL ? ask->group : ""), &group);
    }
    if (result == 0 && ask->op == RAILGUN__DEAD_LETTERS__OP__REPLAY &&
        pushes_posts_batches(group)) {
        return session_refuse(self, view, ERR_BAD_REQUEST,
                              "the receiver of this push takes records only in order: publish "
                              "the dead letter again");
    }
    if (result == 0) {
        message.has_group_id = true;
        message.group_id = group->group_id;
        message.ask = ask;
        scan_pack(&meta, &message.base);
    }
    return to_logd_query(self, view, result, stream, RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS, &meta,
                         dead_done);
}

int handle_dead_letters(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__DeadLetters, ask);
    (void) owner;
    int result = SCAN_UNPACK(view->body, railgun__dead_letters, &ask);
    if (result == 0) {
        result = dead_ask(self, view, ask);
    }
    return result;
}
