/* key_events: see the header. Owns nothing. */
#include "logd/keys/key_events.h"

#include "logd/keys/compaction.h"
#include "logd/keys/last_keys.h"
#include "logd/stream/body.h"

static void on_removed(struct stream *stream, uint64_t index, uint64_t count)
{
    (void) count;
    if (index <= stream->removal.proposed_index) {
        last_keys_drop(stream);
    }
}

static void on_configured(struct stream *stream, bool is_repaired)
{
    compaction_stop(stream);
    if (is_repaired || stream->spec.table) {
        last_keys_drop(stream);
    }
}

static void on_release(struct stream *stream, int error)
{
    (void) error;
    compaction_stop(stream);
}

const struct stream_events KEY_EVENTS = {
    .removed = on_removed,
    .configured = on_configured,
    .follow = compaction_stop,
    .release = on_release,
};
