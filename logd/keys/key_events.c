/* key_events: see the header. Owns nothing. */
#include "logd/keys/key_events.h"

#include "logd/keys/compaction.h"
#include "logd/keys/summaries.h"

static void on_configured(struct stream *stream, bool is_repaired)
{
    compaction_stop(stream);
    if (is_repaired) {
        summaries_drop(stream);
    }
}

static void on_follow(struct stream *stream)
{
    compaction_stop(stream);
    summaries_follow(stream);
}

static void on_release(struct stream *stream, int error)
{
    (void) error;
    compaction_stop(stream);
    summaries_drop(stream);
}

const struct stream_events KEY_EVENTS = {
    .applied = summaries_applied,
    .removed = summaries_removed,
    .configured = on_configured,
    .follow = on_follow,
    .release = on_release,
};
