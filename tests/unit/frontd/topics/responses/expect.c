#include "tests/unit/frontd/topics/responses/expect.h"

#include <check.h>

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/pb.h"

struct result_view result_next(struct client *client, uint64_t corr)
{
    struct result_view result;
    const struct sent *sent = client_next(client);
    ck_assert_ptr_nonnull(sent);
    ck_assert_uint_eq(sent->field, RAILGUN__FRAME__BODY_RESULT);
    ck_assert_uint_eq(sent->corr, corr);
    ck_assert_int_eq(result_view_check(buf_span(&sent->body), &result), 0);
    return result;
}

void expect_end(struct client *client, uint64_t corr, int error, uint32_t replies)
{
    struct result_view result = result_next(client, corr);
    ck_assert_int_eq(-(int) result.code, error);
    ck_assert(!result.more);
    ck_assert_uint_eq(result.replies, replies);
    ck_assert(result.has_message == (error == 0));
}

void expect_reply(struct client *client, uint64_t corr, const char *payload, bool is_more,
                  uint32_t replies)
{
    struct es_limits limits = es_limits_default();
    struct es_message message;
    struct result_view result = result_next(client, corr);
    ck_assert_uint_eq(result.code, 0);
    ck_assert(result.more == is_more);
    ck_assert_uint_eq(result.replies, replies);
    ck_assert(result.has_message);
    ck_assert_int_eq(es_message_read(result.message, &limits, &message), 0);
    ck_assert(span_is(message.payload, payload));
}

void expect_nothing(struct client *client)
{
    ck_assert_ptr_null(client_next(client));
}

void expect_reply_ok(struct client *client, uint64_t corr)
{
    const struct sent *sent = client_next(client);
    ck_assert_ptr_nonnull(sent);
    ck_assert_uint_eq(sent->field, RAILGUN__FRAME__BODY_REPLY_OK);
    ck_assert_uint_eq(sent->corr, corr);
}

void expect_error(struct client *client, uint64_t corr, int error)
{
    const struct sent *sent = client_next(client);
    struct pb_field field;
    ck_assert_ptr_nonnull(sent);
    ck_assert_uint_eq(sent->field, RAILGUN__FRAME__BODY_ERROR);
    ck_assert_uint_eq(sent->corr, corr);
    struct span rest = buf_span(&sent->body);
    ck_assert_int_eq(pb_next(&rest, &field), 1);
    ck_assert_int_eq(-(int) field.value, error);
}

struct responses_counts counts_of(unsigned node)
{
    struct responses_counts counts;
    responses_count(fake_frontd(node)->responses, &counts);
    return counts;
}

struct client *responder_open(unsigned node)
{
    struct client *client = client_open(node);
    fake_receiver(client, FATE_DELIVERED);
    return client;
}
