/* Keys and removed records: lost connections, older servers, new leaders, and pages with gaps. */
/* @rooms client/publish */
#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#include "tests/unit/client/fake.h"

enum { HANG_UP = 1 };
static const struct rg_message claim = {.key = {"k", 1}};
static const struct rg_put_options if_absent = {.if_offset = RG_ABSENT};

/* The fake server's `ud`. */
struct script {
    int answers[4];    /* to the publishes: 0, an error, or HANG_UP */
    unsigned old_from; /* from this connection on, the server is older than 0.5.0; 0: never */
    unsigned publishes;
};

static bool greet(struct fake *fake, const struct frame_view *view)
{
    const struct script *script = fake->ud;
    LOCAL_BUF(ok);
    VIEW_WRITE(&ok, hello_ok, .takes_numbers = true,
               .takes_jobs = script->old_from == 0 || fake->connections < script->old_from);
    fake_send(fake, 0, view->corr, BODY(HELLO_OK), buf_span(&ok));
    return true;
}

static bool take_put(struct fake *fake, const struct frame_view *view)
{
    struct script *script = fake->ud;
    int answer = script->answers[script->publishes++];
    ck_assert(expect_view(publish_view(view->body).expect).has_key_offset);
    if (answer == HANG_UP) {
        fake_hang_up(fake);
    } else if (answer != 0) {
        fake_send_error(fake, 0, view->corr, answer, "no");
    }
    return answer != 0;
}

static int put_with(struct script script)
{
    struct fake *fake = fake_new();
    fake_lock(fake);
    fake->ud = &script;
    fake_handle(fake, BODY(HELLO), greet);
    fake_handle(fake, BODY(PUBLISH), take_put);
    fake_unlock(fake);
    struct rg_client *client = fake_client(fake, &(struct rg_options){.request_timeout_ms = 60000});
    int result = rg_put(client, "t", &claim, &if_absent, NULL);
    rg_close(&client);
    fake_destroy(&fake);
    return result;
}

TEST(a_put_waits_until_a_new_leader_knows_its_keys)
{
    ck_assert_int_eq(put_with((struct script){.answers = {ERR_OVERLOADED, ERR_OVERLOADED}}), 0);
}

TEST(a_put_is_not_called_refused_while_an_earlier_copy_may_win)
{
    ck_assert_int_eq(put_with((struct script){.answers = {ERR_WRONG_OFFSET}}), ERR_WRONG_OFFSET);
    ck_assert_int_eq(put_with((struct script){.answers = {HANG_UP}}), 0);
    ck_assert_int_eq(put_with((struct script){.answers = {HANG_UP, ERR_WRONG_OFFSET}}),
                     ERR_TIMEOUT);
    ck_assert_int_eq(put_with((struct script){.answers = {HANG_UP, ERR_OVERLOADED}}), ERR_TIMEOUT);
}

TEST(a_server_before_0_5_0_is_refused_at_the_handshake)
{
    struct script script = {.old_from = 1};
    struct fake *fake = fake_new();
    struct rg_client *client = NULL;
    fake_lock(fake);
    fake->ud = &script;
    fake_handle(fake, BODY(HELLO), greet);
    fake_unlock(fake);
    ck_assert_int_eq(rg_connect(fake->address, NULL, &client), ERR_VERSION);
    ck_assert_ptr_nonnull(strstr(rg_last_error(NULL), "older than version 0.5.0"));
    fake_destroy(&fake);
}

/* Pages span 100,000 offsets. Only the second of three has a record, which is its last offset. */
static bool read_sparse(struct fake *fake, const struct frame_view *view)
{
    struct read_view read = read_view(view->body);
    uint64_t next = (start_view(read.start).offset / 100000 + 1) * 100000;
    LOCAL_BUF(batch);
    LOCAL_BUF(ok);
    ck_assert(read.takes_skips);
    if (next == 200000) {
        batch_append(&batch, span_of("x"), span_of(""), span_of(""), span_of(""));
    }
    VIEW_WRITE(&ok, read_ok, .base_offset = next - 1, .count = batch.size != 0, .next_offset = next,
               .end_offset = 300000, .batch = buf_span(&batch));
    if (next <= 300000) {
        fake_send(fake, 0, view->corr, BODY(READ_OK), buf_span(&ok));
    }
    return true;
}

CLIENT_TEST(a_reader_passes_removed_records_and_does_not_wait_for_the_last_ones)
{
    struct rg_reader *reader = NULL;
    struct rg_record record;
    fake_handle(fake, BODY(READ), read_sparse);
    ck_assert_int_eq(rg_reader_open(client, "t", (struct rg_start){0}, &reader), 0);
    ck_assert_int_eq(rg_reader_next(reader, UINT32_MAX, &record), 0);
    ck_assert_uint_eq(record.offset, 199999);
    ck_assert(!rg_reader_caught_up(reader));
    ck_assert_int_eq(rg_reader_next(reader, UINT32_MAX, &record), RG_ERR_AGAIN);
    ck_assert(rg_reader_caught_up(reader));
    ck_assert_uint_le(fake_frames(fake, BODY(READ)), 4);
    rg_reader_close(&reader);
}

TEST(a_record_tells_whether_it_replaces_the_older_ones)
{
    LOCAL_BUF(raw);
    batch_extras_append(&raw, &(struct batch_record){.is_null = true});
    ck_assert(!rg_record_replaces(&(struct rg_record){.raw = {raw.data, raw.size}}));
    batch_extras_append(&raw, &(struct batch_record){.replaces = true});
    ck_assert(rg_record_replaces(&(struct rg_record){.raw = {raw.data, raw.size}}));
}
