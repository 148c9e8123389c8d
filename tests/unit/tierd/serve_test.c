/* serve: what a logd gets from tierd, over a real bus, with a folder as the store. */
#include "tierd/serve.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

enum { ANSWER_MS_MAX = 20000, LARGE = 8 << 20, LATE_US = 200 * 1000000 };

/* --- time: a test can let it pass --- */

static _Atomic uint64_t passed_us;

static uint64_t clock_us(clockid_t id)
{
    struct timespec now;
    (void) clock_gettime(id, &now);
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000 + passed_us;
}

static uint64_t monotonic_us(void *ud)
{
    (void) ud;
    return clock_us(CLOCK_MONOTONIC);
}

static uint64_t real_us(void *ud)
{
    (void) ud;
    return clock_us(CLOCK_REALTIME);
}

const struct timesource *timesource_system(void)
{
    static const struct timesource source = {.monotonic_us = monotonic_us, .real_us = real_us};
    return &source;
}

/* --- the daemons --- */

/* A tierd, and a logd that asks it. */
struct pair {
    struct loop *loop;
    struct bus *tierd;
    struct bus *logd;
    struct bus_link *link; /* from logd to tierd */
    struct owner *owner;
    struct serve *serve;
    char run_dir[500];
    char folder[500];
    bool is_set; /* as tierd told logd */
    bool works;
    unsigned states;
    bool is_answered;
    bool is_drained;
    enum bus_outcome outcome;
    int status;
    struct buf meta;
    struct buf body;
};

static void tierd_on_state(void *ud, const char *problem)
{
    (void) ud;
    (void) problem;
}

static void tierd_on_down(void *ud, struct bus_link *link)
{
    struct serve *serve = ((struct pair *) ud)->serve;
    (void) link;
    if (serve != NULL) {
        serve_on_down(serve);
    }
}

static void tierd_on_up(void *ud, struct bus_link *link)
{
    serve_on_up(((struct pair *) ud)->serve, link);
}

static void tierd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    serve_on_message(((struct pair *) ud)->serve, link, message);
}

static void ignore_link(void *ud, struct bus_link *link)
{
    (void) ud;
    (void) link;
}

static void logd_on_up(void *ud, struct bus_link *link)
{
    ((struct pair *) ud)->link = link;
}

static void logd_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct pair *pair = ud;
    (void) link;
    ck_assert_int_eq(message->type, RAILGUN__BUS_TYPE__BUS_TIER_STATE);
    pair->is_set = pb_find_varint(message->meta, TIER_STATE__IS_SET) != 0;
    pair->works = pb_find_varint(message->meta, TIER_STATE__WORKS) != 0;
    pair->states++;
}

static void pair_begin(struct pair *pair)
{
    const struct bus_handlers ours = {
        .on_up = tierd_on_up, .on_down = tierd_on_down, .on_message = tierd_on_message, .ud = pair};
    const struct bus_handlers theirs = {
        .on_up = logd_on_up, .on_down = ignore_link, .on_message = logd_on_message, .ud = pair};
    *pair = (struct pair){.loop = loop_new()};
    (void) snprintf(pair->run_dir, sizeof(pair->run_dir), "%s", test_folder());
    (void) snprintf(pair->folder, sizeof(pair->folder), "%s", test_folder());
    const struct bus_options own = {.run_dir = pair->run_dir, .name = "tierd-0"};
    const struct bus_options other = {.run_dir = pair->run_dir, .name = "logd-0"};
    ck_assert_int_eq(bus_open(&own, pair->loop, &ours, &pair->tierd), 0);
    ck_assert_int_eq(bus_open(&other, pair->loop, &theirs, &pair->logd), 0);
    pair->owner = owner_new(pair->loop);
    pair->serve = serve_new(pair->owner, pair->loop, pair->tierd, tierd_on_state, pair);
    ck_assert_ptr_nonnull(pair->serve);
    ck_assert_int_eq(bus_bind(pair->tierd), 0);
    (void) bus_connect(pair->logd, "tierd-0");
    while (pair->states == 0) {
        loop_turn(pair->loop);
    }
}

static void pair_end(struct pair *pair)
{
    bus_close(&pair->logd);
    bus_close(&pair->tierd);
    owner_destroy(&pair->owner);
    loop_destroy(&pair->loop);
    buf_release(&pair->meta);
    buf_release(&pair->body);
}

static void use_folder(struct pair *pair, const char *folder)
{
    char address[600];
    (void) snprintf(address, sizeof(address), "dir:%s", folder);
    serve_set_store(pair->serve, address, NULL, NULL);
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct pair *pair = ud;
    pair->is_answered = true;
    pair->outcome = outcome;
    ck_assert_int_eq(outcome, BUS_OK);
    pair->status = reply->status;
    buf_append(&pair->meta, reply->meta);
    buf_append(&pair->body, reply->body.bytes);
}

static int ask(struct pair *pair, uint16_t type, struct span meta, const struct slice *body)
{
    const struct bus_outgoing out = {
        .type = type, .meta = meta, .body = body != NULL ? *body : (struct slice){0}};
    buf_reset(&pair->meta);
    buf_reset(&pair->body);
    pair->is_answered = false;
    ck_assert_int_eq(bus_request(pair->link, &out, ANSWER_MS_MAX, on_answer, pair, NULL), 0);
    while (!pair->is_answered) {
        loop_turn(pair->loop);
    }
    return pair->status;
}

static int ask_name(struct pair *pair, uint16_t type, const char *name, const struct slice *body)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of(name)); /* in all requests, it is field 1 */
    return ask(pair, type, buf_span(&meta), body);
}

static struct slice text_of(const char *text)
{
    struct payload *payload = payload_copy(span_of(text));
    struct slice slice = slice_make(payload, payload_span(payload));
    payload_unref(&payload);
    return slice;
}

TEST_WITH(pair, only_requests_of_raftd_wait_for_the_settings)
{
    const struct bus_handlers handlers = {
        .on_up = logd_on_up, .on_down = ignore_link, .on_message = logd_on_message, .ud = pair};
    const struct bus_options options = {.run_dir = pair->run_dir, .name = "raftd-0"};
    const struct bus_outgoing check = {.type = RAILGUN__BUS_TYPE__BUS_TIER_CHECK};
    struct bus_link *of_logd = pair->link;
    struct bus *raftd = NULL;
    ck_assert_int_eq(bus_open(&options, pair->loop, &handlers, &raftd), 0);
    (void) bus_connect(raftd, "tierd-0");
    while (pair->link == of_logd) {
        loop_turn(pair->loop);
    }
    serve_await_settings(pair->serve, true);
    ck_assert_int_eq(bus_request(pair->link, &check, ANSWER_MS_MAX, on_answer, pair, NULL), 0);
    pair->link = of_logd;
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(ask(pair, check.type, check.meta, NULL), ERR_BAD_CONFIG);
    }

    pair->is_answered = false;
    use_folder(pair, pair->folder);
    serve_await_settings(pair->serve, false);
    while (!pair->is_answered) {
        loop_turn(pair->loop);
    }
    ck_assert_int_eq(pair->status, 0);
    bus_close(&raftd);
}

TEST_WITH(pair, an_object_is_stored_read_listed_and_deleted)
{
    use_folder(pair, pair->folder);
    struct slice body CLOSED_BY(slice_release) = text_of("0123456789");
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_PUT, "s/1/a", &body), 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "s/1/a", NULL), 0);
    ck_assert_str_eq(buf_text(&pair->body), "0123456789");
    ck_assert_uint_eq(pb_find_varint(buf_span(&pair->meta), TIER_GET_OK__OBJECT_SIZE), 10);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_LIST, "s/1/", NULL), 0);
    struct span object = pb_find_bytes(buf_span(&pair->meta), TIER_LIST_OK__OBJECTS);
    ck_assert(span_is(pb_find_bytes(object, TIER_OBJECT__NAME), "s/1/a"));
    ck_assert_uint_eq(pb_find_varint(object, TIER_OBJECT__SIZE), 10);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, "s/1/a", NULL), 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "s/1/a", NULL), ERR_NOT_FOUND);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "../a", NULL),
                     ERR_BAD_REQUEST);
}

TEST_WITH(pair, without_a_cache_there_is_nothing_to_drop)
{
    const uint16_t type = RAILGUN__BUS_TYPE__BUS_TIER_UNCACHE;
    ck_assert_int_eq(ask_name(pair, type, "s/1/", NULL), ERR_TIER_UNAVAILABLE); /* no settings */
    use_folder(pair, pair->folder);
    ck_assert_int_eq(ask_name(pair, type, "s/1/", NULL), 0);
    ck_assert_int_eq(ask_name(pair, type, "s/*/", NULL), ERR_BAD_REQUEST);
}

TEST_WITH(pair, a_part_of_a_large_object_is_read)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct payload *payload = payload_new(LARGE);
    struct slice body CLOSED_BY(slice_release) = slice_make(payload, payload_span(payload));
    memset(payload_data(payload), 'x', LARGE);
    memset(payload_data(payload) + LARGE - 3, 'y', 2);
    payload_unref(&payload);
    use_folder(pair, pair->folder);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_PUT, "large", &body), 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "large", NULL), 0);
    ck_assert(span_equal(buf_span(&pair->body), body.bytes));
    pb_append_bytes(&meta, TIER_GET__NAME, span_of("large"));
    pb_append_varint(&meta, TIER_GET__POSITION, LARGE - 4);
    pb_append_varint(&meta, TIER_GET__SIZE, 3);
    ck_assert_int_eq(ask(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, buf_span(&meta), NULL), 0);
    ck_assert_str_eq(buf_text(&pair->body), "xyy");
}

TEST_WITH(pair, logd_learns_whether_the_store_works)
{
    char missing[600];
    ck_assert(!pair->is_set && !pair->works);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "a", NULL),
                     ERR_TIER_UNAVAILABLE);
    ck_assert(span_is(pb_find_bytes(buf_span(&pair->meta), ERROR__DETAIL), "no store is set"));
    (void) snprintf(missing, sizeof(missing), "%s/missing", pair->folder);
    use_folder(pair, missing);
    while (!pair->is_set || pair->works) { /* without a request of logd */
        loop_turn(pair->loop);
    }
    use_folder(pair, pair->folder);
    while (!pair->works) {
        loop_turn(pair->loop);
    }
}

TEST_WITH(pair, a_failure_at_the_previous_address_says_nothing_about_the_store)
{
    char missing[600];
    struct serve_counts counts = {0};
    (void) snprintf(missing, sizeof(missing), "%s/missing", pair->folder);
    for (unsigned i = 0; i < 200; i++) { /* a thread has to begin the test of the first in time */
        use_folder(pair, missing);
        (void) sched_yield(); /* cannot fail */
        use_folder(pair, pair->folder);
        do {
            loop_turn(pair->loop);
            serve_count(pair->serve, &counts);
            ck_assert(!counts.failing);
        } while (counts.waiting != 0);
    }
}

/* One object cannot be read, for example because it was moved to an archive. Uploads go on. */
TEST_WITH(pair, a_store_works_even_if_one_object_cannot_be_read)
{
    char path[600];
    struct serve_counts counts = {0};
    (void) snprintf(path, sizeof(path), "%s/odd", pair->folder);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    use_folder(pair, pair->folder);
    unsigned states = pair->states;
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "odd", NULL),
                         ERR_TIER_UNAVAILABLE);
        do { /* tierd also tries the store by itself */
            loop_turn(pair->loop);
            serve_count(pair->serve, &counts);
        } while (counts.waiting != 0);
    }
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, "a", NULL), 0);
    ck_assert(pair->works);
    ck_assert_uint_le(pair->states, states + 1); /* it was told once, for the new address */
}

TEST_WITH(pair, a_store_that_can_only_delete_does_not_work)
{
    struct serve_counts counts = {0};
    struct slice body CLOSED_BY(slice_release) = text_of("0123456789");
    use_folder(pair, pair->folder);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_PUT, "s", &body), 0);
    do { /* tierd also tries the store by itself */
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    } while (counts.waiting != 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_PUT, "s/a", &body),
                     ERR_TIER_UNAVAILABLE); /* `s` is no folder */
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, "b", NULL), 0);
    ck_assert(!pair->works);
}

/* Nobody listens on port 1. */
TEST_WITH(pair, a_cache_that_does_not_work_is_left_alone)
{
    const struct cache_settings cache = {.address = "redis://127.0.0.1:1"};
    char address[600];
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct slice body CLOSED_BY(slice_release) = text_of("0123456789");
    struct serve_counts counts = {0};
    (void) snprintf(address, sizeof(address), "dir:%s", pair->folder);
    serve_set_store(pair->serve, address, NULL, &cache);
    while (counts.cache_failing == 0) {
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    }
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_PUT, "a", &body), 0);
    pb_append_bytes(&meta, TIER_GET__NAME, span_of("a"));
    pb_append_varint(&meta, TIER_GET__SIZE, 3);
    ck_assert_int_eq(ask(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, buf_span(&meta), NULL), 0);
    ck_assert_str_eq(buf_text(&pair->body), "012");
    ck_assert_int_eq(ask(pair, RAILGUN__BUS_TYPE__BUS_TIER_CHECK, (struct span){0}, NULL),
                     ERR_TIER_UNAVAILABLE);
    serve_count(pair->serve, &counts);
    ck_assert_uint_eq(counts.cache_misses, 0);
    ck_assert_uint_eq(counts.failing, 0);
    ck_assert(pair->works);
}

static void on_late(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    (void) outcome; /* for the bus, too much time has passed */
    (void) reply;
    ((struct pair *) ud)->is_answered = true;
}

/* Opening a pipe to which nobody writes takes for ever, like a network file system whose server is
 * gone. */
TEST_WITH(pair, a_thread_that_hangs_is_given_up_and_the_others_go_on)
{
    char pipe[600];
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct serve_counts counts = {0};
    (void) snprintf(pipe, sizeof(pipe), "%s/hangs", pair->folder);
    ck_assert_int_eq(mkfifo(pipe, 0600), 0);
    use_folder(pair, pair->folder);
    pb_append_bytes(&meta, TIER_GET__NAME, span_of("hangs"));
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_GET,
                                     .meta = buf_span(&meta)};
    ck_assert_int_eq(bus_request(pair->link, &out, ANSWER_MS_MAX, on_late, pair, NULL), 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, "other", NULL), 0);
    do { /* tierd also tries the store by itself */
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    } while (counts.waiting > 1);
    ck_assert_uint_eq(counts.waiting, 1);
    passed_us = LATE_US;
    while (counts.waiting != 0) {
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    }
    ck_assert_uint_eq(counts.failed, 1);
    int fd = open(pipe, O_WRONLY | O_CLOEXEC); /* the thread goes on */
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(close(fd), 0);
}

static void on_drained(void *ud)
{
    ((struct pair *) ud)->is_drained = true;
}

TEST_WITH(pair, open_requests_are_answered_before_the_end)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&meta, TIER_OBJECT__NAME, span_of("a"));
    use_folder(pair, pair->folder);
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_DELETE,
                                     .meta = buf_span(&meta)};
    struct serve_counts counts = {0};
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_DELETE, "other", NULL), 0);
    do { /* tierd also tries the store by itself */
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    } while (counts.waiting != 0);
    uint64_t deletes = counts.deletes;
    pair->is_answered = false;
    ck_assert_int_eq(bus_request(pair->link, &out, ANSWER_MS_MAX, on_answer, pair, NULL), 0);
    while (counts.waiting == 0 && counts.deletes == deletes) {
        loop_turn(pair->loop);
        serve_count(pair->serve, &counts);
    }
    serve_drain(pair->serve, on_drained, pair);
    while (!pair->is_answered || !pair->is_drained) {
        loop_turn(pair->loop);
    }
    ck_assert_int_eq(pair->status, 0);
    ck_assert_int_eq(ask_name(pair, RAILGUN__BUS_TYPE__BUS_TIER_GET, "a", NULL), ERR_GOING_AWAY);
}

/* Nobody listens on port 1, and requests are repeated for a long time. */
TEST_WITH(pair, a_store_that_is_down_does_not_delay_the_end_without_a_logd)
{
    const struct credentials credentials = {.access_key = "AK", .secret_key = "SK"};
    serve_set_store(pair->serve, "s3://bucket?endpoint=http://127.0.0.1:1", &credentials, NULL);
    serve_drain(pair->serve, on_drained, pair);
    ck_assert(!pair->is_drained);
    bus_close(&pair->logd);
    while (!pair->is_drained) {
        loop_turn(pair->loop);
    }
}
