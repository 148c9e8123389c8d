/* The commands of mirrors, and their rights. pushd is stopped: the test plays the copier. */
#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "tests/system/lib/raw.h"
#include "tests/system/push/site.h"

#define ENSURE_EAST "$A mirror ensure east --from railgun://127.0.0.1:$PORT --timeout 1ms "

enum { WAIT_S = 30 };

static struct buf request;
static struct raw_frame answer;

/* Returns 0 or the error. */
static int ask(struct raw *copier, uint32_t field, struct span body)
{
    uint8_t head[FRAME_HEAD_SIZE_MAX];
    do {
        ck_assert(
            raw_send_bytes(copier, span_make(head, frame_put_head(head, 0, 1, field, body.size))));
        ck_assert(raw_send_bytes(copier, body) &&
                  raw_receive(copier, WAIT_S, &answer) == RAW_FRAME);
    } while (-raw_code_of(&answer) == ERR_OVERLOADED);
    buf_release(&request);
    return -raw_code_of(&answer);
}

#define TRY(field, type, ...)                                                                      \
    ask(copier, FRAME__##field, type##_view_write(&request, &(struct type##_view){__VA_ARGS__}))
#define ASK(error, ...) ck_assert_int_eq(TRY(__VA_ARGS__), error)
#define STREAM(name_)   .kind = RAILGUN__KIND__KIND_STREAM, .name = span_of(name_)
#define COPY_OF(mirror) WITH_MESSAGE(stream, stream_spec, WITH(copy_of, span_of(mirror)))

/* Declare the mirror `east` with the copies `a` and `b`, and return its copier's connection. */
static struct raw *begin(struct site *site)
{
    node_kill(site->node, NODE_PUSHD);
    RUN("echo sesame | ends 5 " ENSURE_EAST "--secret-file -");
    struct raw *copier = raw_connect(site->node);
    struct auth_view auth = {.mechanism = span_of("token"),
                             .data = span_of(node_credential(site->node)->token)};
    ASK(0, HELLO, hello, .mirror = span_of("east"),
        .auth_view = auth.data.size != 0 ? &auth : NULL);
    ASK(0, ENSURE, ensure, STREAM("a"), COPY_OF("east"));
    ASK(0, ENSURE, ensure, STREAM("b"), COPY_OF("east"));
    return copier;
}

TEST_WITH(site, a_copier_changes_only_its_own_copies_and_only_an_operator_changes_a_mirror)
{
    struct raw *copier CLOSED_BY(raw_close) = begin(site);
    ASK(ERR_DENIED, ENSURE, ensure, STREAM("c"), COPY_OF("west"));
    ASK(ERR_DENIED, ENSURE, ensure, STREAM("a"), COPY_OF(""));
    ASK(ERR_FENCED, ENSURE, ensure, STREAM("orders"), COPY_OF("east"));
    ASK(ERR_DENIED, DELETE, delete, STREAM("a"));
    ASK(ERR_DENIED, DELETE, delete, STREAM("a"), .copy_of = span_of("east"), .now = true);
    ASK(ERR_FENCED, DELETE, delete, STREAM("orders"), .copy_of = span_of("east"));
    ASK(ERR_DENIED, PURGE, purge, .stream = span_of("orders"));
    ASK(ERR_DENIED, COPY, copy, .stream = span_of("a"), .skip = 1);
    ASK(0, COPY, copy, .stream = span_of("_mirror.east"));
    RUN("ends 5 " ENSURE_EAST "--max-lag 5m");
    ASK(ERR_FENCED, COPY, copy, .stream = span_of("_mirror.east"));

    RUN("$A user add ann --role admin > $D/ann; "
        "denied as ann mirror ensure west --from railgun://127.0.0.1:$PORT; "
        "denied as ann mirror promote east --accept-loss; "
        "denied as ann mirror delete east --yes east; "
        "denied as ann stream set orders frozen=yes; $A stream ls | ends 1 grep _mirror; "
        "$A mirror ensure x --from ftp://127.0.0.1 2>&1 | grep 'must be railgun://'; "
        "$A mirror ensure x --from nats://a:b@127.0.0.1:$PORT 2>&1 | grep 'no user or password'; "
        "{ $A mirror ls; $A mirror info east; $A stream info _mirror.east; "
        "  $A stream backup _mirror.east $D/east.tar; } > $D/shown; "
        "ends 1 grep -r sesame $D/shown $D/east.tar $D/log $D/data/logd; "
        "$A stream verify --all | grep _mirror.east; "
        "$A mirror delete east --yes east; $A mirror promote east a --accept-loss | grep "
        "LOST; "
        "$A pub a one; $A stream info b | grep copy_of");
}

/* Report an empty source. After the promotion, this is refused. For the mirror itself, `frozen`
 * means that its list is not complete. */
static void report(struct raw *copier, const char *stream, uint64_t frozen)
{
    (void) TRY(COPY, copy, .stream = span_of(stream), .begins = true);
    struct copy_info_view info = copy_info_view(copy_ok_view(answer.body).copy);
    struct source_state_view state = {
        .end_offset = 1, .frozen = frozen, .epochs_above = UINT64_C(1) << 60};
    (void) TRY(COPY, copy, .stream = span_of(stream), .epoch = info.epoch, .state_us = info.now_us,
               .complete_us = stream[0] == '_' && frozen != 0 ? 0 : info.now_us,
               .state_view = stream[0] != '_' ? &state : NULL);
}

/* Run `mirror promote` while these streams get reports. Returns its exit code. */
#define PROMOTE(timeout, ...)                                                                      \
    promote(site, copier, timeout, (const struct fresh[]){__VA_ARGS__, {0}})
struct fresh {
    const char *stream;
    uint64_t frozen;
};
static int promote(struct site *site, struct raw *copier, const char *timeout,
                   const struct fresh *streams)
{
    const char *words[] = {"mirror", "promote", "east", "--timeout", timeout, NULL};
    node_ctl_start(site->node, &site->said, NULL, words);
    do {
        for (const struct fresh *one = streams; one->stream != NULL; one++) {
            report(copier, one->stream, one->frozen);
        }
    } while (!process_wait(&site->said, 0.05));
    return site->said.exit;
}

TEST_WITH(site, a_planned_promotion_needs_a_fresh_frozen_state_of_all_streams)
{
    struct raw *copier CLOSED_BY(raw_close) = begin(site);
    ck_assert_int_eq(PROMOTE("700ms", {"a", 1}, {"b", 0}, {"_mirror.east", 0}), 5);
    ck_assert_int_eq(PROMOTE("700ms", {"a", 1}, {"b", 1}), 5);
    ck_assert_int_eq(PROMOTE("700ms", {"a", 1}, {"_mirror.east", 0}), 5);
    ck_assert_int_eq(PROMOTE("1500ms", {"a", 1}, {"b", 1}, {"_mirror.east", 1}), 5);
    RUN("$A stream info a | grep copy_of");
    ck_assert_int_eq(PROMOTE("1m", {"a", 1}, {"b", 1}, {"_mirror.east", 0}), 0);
    RUN("$A pub a one; $A pub b one");
    ASK(ERR_FENCED, DELETE, delete, STREAM("a"), .copy_of = span_of("east"));
    ASK(0, DESCRIBE, describe, STREAM("a"));
    struct span spec = stream_info_view(describe_ok_view(answer.body).stream).spec;
    ck_assert_uint_gt(stream_spec_view(spec).epochs_above, UINT64_C(1) << 60);
}

TEST_WITH(site, a_stopped_copy_skips_a_record_only_when_the_loss_is_accepted)
{
    struct raw *copier CLOSED_BY(raw_close) = begin(site);
    ASK(0, COPY, copy, .stream = span_of("a"), .begins = true, .source_end = 5,
        .problem = span_of("too large"));
    RUN("$A mirror ls | grep 'too large'; ends 4 $A mirror skip east b --accept-loss; "
        "ends 4 $A mirror skip east a; $A mirror skip east a --accept-loss");
    ASK(0, DESCRIBE, describe, STREAM("a"));
    ck_assert_uint_eq(stream_info_view(describe_ok_view(answer.body).stream).next_offset, 2);
    ck_assert(WAIT_FOR(node_logged(site->node, NODE_FRONTD, "copy a"), WAIT_S));
}
