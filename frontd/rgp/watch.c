/* watch: opens a channel for the events of streams and groups. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "frontd/rgp/frames.h"
#include "frontd/stream/watchers.h"

int handle_watch(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__Watch *watch = frame->watch;
    const struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    if (frame_check_new_channel(self, view) != 0) {
        return FRAME_ANSWERED;
    }
    if (watch->stream != NULL && watch->stream[0] != '\0') {
        int result = session_find_stream(self, view, span_of(watch->stream), (struct span){0},
                                         ERR_NOT_FOUND, &stream);
        if (result != 0) {
            return result;
        }
    } else if (watch->group != NULL && watch->group[0] != '\0') {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "group: name its stream too");
    }
    return watchers_open(frontd->watchers, self, view);
}
