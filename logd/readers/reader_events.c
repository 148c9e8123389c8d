/* reader_events: see the header. Owns nothing. */
#include "logd/readers/reader_events.h"

#include "logd/stream/peaks.h"
#include "logd/readers/readers.h"
#include "logd/readers/remove_request.h"
#include "logd/stream/body.h"

static void on_configured(struct stream *stream, bool is_repaired)
{
    if (is_repaired) {
        peaks_destroy(&stream->peaks);
    }
}

static void on_closed(struct stream *stream)
{
    readers_refuse(stream, ERR_STREAM_DELETED);
}

static void on_follow(struct stream *stream)
{
    readers_refuse(stream, ERR_NOT_LEADER);
    remove_requests_refuse(stream, REMOVE_NOT_PROPOSED, ERR_NOT_LEADER);
}

static void on_cut(struct stream *stream, uint64_t from)
{
    remove_requests_refuse(stream, from, ERR_NOT_LEADER);
}

static void on_release(struct stream *stream, int error)
{
    if (error != 0) {
        readers_refuse(stream, error);
    } else {
        readers_forget(stream);
    }
    remove_requests_refuse(stream, 0, error);
    peaks_destroy(&stream->peaks);
}

const struct stream_events READER_EVENTS = {
    .applied = peaks_add,
    .removed = remove_requests_applied,
    .configured = on_configured,
    .closed = on_closed,
    .follow = on_follow,
    .cut = on_cut,
    .release = on_release,
};
