/* setting: fields of specifications by path and text. */
#include "tests/lib/test.h"

#include "common/show/fields.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

static void check_refused(ProtobufCMessage *message, const char *assignment, const char *reason)
{
    struct buf problem = {0};
    ck_assert_int_eq(setting_assign(message, assignment, &problem), ERR_USAGE);
    ck_assert_str_eq(buf_text(&problem), reason);
    buf_release(&problem);
}

static void assign(ProtobufCMessage *message, const char *assignment)
{
    struct buf problem = {0};
    int error = setting_assign(message, assignment, &problem);
    ck_assert_msg(error == 0, "%s", buf_text(&problem));
    ck_assert_uint_eq(problem.size, 0);
    buf_release(&problem);
}

TEST(a_setting_takes_durations_sizes_names_and_texts)
{
    ProtobufCMessage *message = setting_new(&railgun__stream_spec__descriptor);
    const Railgun__StreamSpec *spec = (const Railgun__StreamSpec *) message;
    assign(message, "max_age=24h");
    assign(message, "max-bytes=2GiB");
    assign(message, "dedup.mode=required");
    assign(message, "dedup.window_ms=90");
    assign(message, "dedup.forever=true");
    assign(message, "fence=c=d");
    assign(message, "max_age=1d"); /* the same again */
    ck_assert(spec->has_max_age_ms);
    ck_assert_uint_eq(spec->max_age_ms, 86400000);
    ck_assert(spec->has_max_bytes);
    ck_assert_uint_eq(spec->max_bytes, UINT64_C(2) << 30);
    ck_assert_ptr_nonnull(spec->dedup);
    ck_assert_int_eq(spec->dedup->mode, RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED);
    ck_assert_uint_eq(spec->dedup->window_ms, 90);
    ck_assert(spec->dedup->has_forever && spec->dedup->forever);
    ck_assert(!spec->has_max_records && !spec->dedup->has_max_ids);
    ck_assert_str_eq(spec->fence, "c=d");
    check_refused(message, "fence=a=b", "fence is given more than once");
    check_refused(message, "dedup.window=5s", "dedup.window is given more than once");
    scan_free(&message);
}

TEST(a_setting_takes_lists_and_enums_with_and_without_a_prefix)
{
    ProtobufCMessage *message = setting_new(&railgun__group_spec__descriptor);
    const Railgun__GroupSpec *spec = (const Railgun__GroupSpec *) message;
    check_refused(message, "backoff=1s,5", "backoff: '5' has no unit: add ms, s, m, h or d");
    assign(message, "backoff=1s,5s,2m");
    assign(message, "mode=exclusive");
    assign(message, "order=relaxed");
    assign(message, "dlq.on_error=park");
    assign(message, "start.at=last_n");
    assign(message, "dlq.breaker-ratio=50");
    ck_assert_uint_eq(spec->n_backoff_ms, 3);
    ck_assert_uint_eq(spec->backoff_ms[2], 120000);
    ck_assert_int_eq(spec->mode, RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE);
    ck_assert_int_eq(spec->order, RAILGUN__GROUP_SPEC__ORDER__ORDER_RELAXED);
    ck_assert_int_eq(spec->dlq->on_error, RAILGUN__DLQ_SPEC__ON_ERROR__PARK);
    ck_assert_uint_eq(spec->dlq->breaker_ratio_percent, 50);
    ck_assert_int_eq(spec->start->at, RAILGUN__START__AT__AT_LAST_N);
    scan_free(&message);
}

TEST(a_setting_that_is_wrong_is_refused_with_the_reason)
{
    ProtobufCMessage *message = setting_new(&railgun__group_spec__descriptor);
    check_refused(message, "max_holes", "'max_holes' is not path=value");
    check_refused(message, "nothing=1", "nothing: no such field");
    check_refused(message, "dlq=x", "dlq: no such field");
    check_refused(message, "mode.x=1", "mode.x: no such field");
    check_refused(message, "dlq.=1", "dlq.: no such field");
    check_refused(message, "=1", ": no such field");
    check_refused(message, "max_holes=12x", "max_holes: '12x' is not a number");
    check_refused(message, "max_holes=5000000000", "max_holes: '5000000000' is not a number");
    check_refused(message, "mode=both", "mode: 'both' is not one of shared, exclusive, keyed");
    check_refused(message, "start.allow_future=maybe",
                  "start.allow_future: 'maybe' is not a true or false");
    check_refused(message, "ack_wait=soon",
                  "ack_wait: 'soon' is not a duration (250ms, 5s, 10m, 24h, 7d)");
    check_refused(message, "backoff=1s,,2s",
                  "backoff: '1s,,2s' is not a duration (250ms, 5s, 10m, 24h, 7d)");
    scan_free(&message);
}

TEST(a_number_without_a_unit_is_refused)
{
    ProtobufCMessage *stream = setting_new(&railgun__stream_spec__descriptor);
    ProtobufCMessage *group = setting_new(&railgun__group_spec__descriptor);
    const Railgun__StreamSpec *spec = (const Railgun__StreamSpec *) stream;
    check_refused(stream, "max_age=30", "max_age: '30' has no unit: add ms, s, m, h or d");
    check_refused(stream, "max-age=86400000",
                  "max-age: '86400000' has no unit: add ms, s, m, h or d");
    check_refused(stream, "dedup.window=10",
                  "dedup.window: '10' has no unit: add ms, s, m, h or d");
    check_refused(stream, "delete_grace=1", "delete_grace: '1' has no unit: add ms, s, m, h or d");
    check_refused(stream, "max_bytes=500", "max_bytes: '500' has no unit: add B, k, M or G");
    check_refused(group, "inactive_ttl=7", "inactive_ttl: '7' has no unit: add ms, s, m, h or d");
    check_refused(group, "dlq.max_age=7", "dlq.max_age: '7' has no unit: add ms, s, m, h or d");
    check_refused(group, "ack_wait=30000", "ack_wait: '30000' has no unit: add ms, s, m, h or d");
    assign(group, "ack_wait=0");
    assign(stream, "max_bytes=500B");
    assign(stream, "delete_grace=30ms");
    ck_assert_uint_eq(spec->max_bytes, 500);
    /* allowed without a unit, because the field's name contains the unit */
    assign(stream, "max_age_ms=30");
    ck_assert_uint_eq(spec->max_age_ms, 30);
    scan_free(&stream);
    stream = setting_new(&railgun__stream_spec__descriptor);
    assign(stream, "max_bytes=4299161600");
    ck_assert_uint_eq(((const Railgun__StreamSpec *) stream)->max_bytes, UINT64_C(4299161600));
    scan_free(&stream);
    scan_free(&group);
}
