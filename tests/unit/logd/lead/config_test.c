/* Settings that change again before the last change is applied. */
#include "logd/stream/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/rig.h"

TEST(config_that_is_applied_late_does_not_replace_a_newer_fence_or_limit)
{
    LOCAL_BUF(older);
    LOCAL_BUF(newer);
    struct stream *stream = rig_stream(0, RIG_STREAM);
    rig_configure(
        RIG_STREAM, 2,
        VIEW_WRITE(&older, stream_spec, .record_max_bytes = 100, .fence = span_of("old")));
    rig_flush(RIG_STREAM);
    rig_commit(RIG_STREAM, rig_open_count(RIG_STREAM));
    rig_configure(
        RIG_STREAM, 3,
        VIEW_WRITE(&newer, stream_spec, .record_max_bytes = 300, .fence = span_of("new")));
    ck_assert_uint_eq(stream->version, 1);
    rig_apply(0, RIG_STREAM, rig_log(RIG_STREAM)->committed);
    ck_assert_uint_eq(stream->version, 2);
    ck_assert_uint_eq(stream->record_bytes_max, 300);
    ck_assert(span_is(buf_span(&stream->fence), "new"));
}
