/* Timers on three replicas, while leaders change and clocks are wrong. RIG_STREAM is the table, and
 * RIG_DEAD gets the runs. It forgets their IDs at once, or it would hide a repeated run.
 * @rooms logd/timers */
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/store/steady.h"
#include "common/wire/client.pb-c.h"
#include "logd/base/clocks.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/table.h"
#include "logd/timers/private.h"
#include "logd/timers/timers.h"
#include "logd/txn/outputs.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { HOUR_S = 3600, DAY_S = 86400, YEAR_S = 365 * DAY_S };

#define LEADER         (rig_log(RIG_STREAM)->leader)
#define LED            rig_stream(LEADER, RIG_STREAM)
#define AT(seconds)    (RIG_REAL_US + (uint64_t) (seconds) *1000000) /* 0: 2023-11-14 22:13:20 */
#define TIMER(...)     WITH_MESSAGE(timer, timer, __VA_ARGS__)
#define AFTER(seconds) TIMER(WITH(after_ms, (uint64_t) (seconds) *1000))
#define EVERY(seconds) TIMER(.every_ms = (uint64_t) (seconds) *1000)
#define TABLE(...)     configure_table((struct stream_spec_view){__VA_ARGS__})
#define TARGET(...)    configure(RIG_DEAD, (struct stream_spec_view){__VA_ARGS__})
#define PUT(batch, name, ...)                                                                      \
    VIEW_WRITE(batch, record_batch,                                                                \
               WITH_MESSAGE(records, record, .key = span_of(name), __VA_ARGS__))
#define SEND(name, ...) send_one((struct record_view){.key = span_of(name), __VA_ARGS__})
#define SET(...)        told(SEND(__VA_ARGS__))
#define CANCEL(name)    SEND(name, .is_null = true)
#define ASK(what, ...)  ask((struct timers_view){.op = RAILGUN__TIMERS__OP__##what, __VA_ARGS__})
#define FIRED(text)     ck_assert_str_eq(fired(), text)
#define IS(info, what)  ck_assert_uint_eq((info).change, RAILGUN__TIMER_INFO__CHANGE__##what)

static uint64_t version = 1;
static uint64_t publish_number; /* for send_one; 0: none */
static uint64_t next_run = 1;   /* the offset of the first one that the test has not seen */

static void turn(void)
{
    LED->logd->turn_now = (struct logd_now){0}; /* a request has read it outside a turn */
    logd_mark_dirty(LED->logd, LED);
    rig_flush(RIG_STREAM);
}

static void settle(void)
{
    for (unsigned i = 0; i < RIG_NODES; i++) { /* a node may ask each other one for the target */
        outputs_catalog_changed(LED->logd);
        turn();
        rig_settle();
    }
}

static void pass(uint64_t seconds)
{
    rig_wait_ms(seconds * 1000);
    settle();
}

static void hear(unsigned node, unsigned other)
{
    struct logd *logd = rig.node[node].logd;
    uint64_t now_us = steady_us(logd->steady);
    logd->turn_now = (struct logd_now){0};
    (void) clocks_note(logd->clocks, other + 1, rig.node[other].hands.real_us, now_us, now_us);
}

static void hear_all(void)
{
    for (unsigned i = 0; i < RIG_NODES; i++) {
        hear(i, (i + 1) % RIG_NODES);
        hear(i, (i + 2) % RIG_NODES);
    }
}

static void set_clocks(int64_t seconds)
{
    rig_wait_ms(100);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        rig.node[i].hands.real_us = AT(seconds);
    }
    hear_all();
    settle();
}

static void configure(uint64_t log_group, struct stream_spec_view spec)
{
    struct dedup_spec_view dedup = {.mode = 1, .window_ms = log_group == RIG_STREAM ? 600000 : 1};
    spec.dedup_view = &dedup;
    LOCAL_BUF(bytes);
    rig_configure(log_group, ++version, stream_spec_view_write(&bytes, &spec));
    settle();
}

static void configure_table(struct stream_spec_view spec)
{
    spec.table = spec.refuse_when_full = true;
    spec.per_key = 1;
    spec.tombstone_ms = 600000;
    spec.timers_of = span_of("dead");
    configure(RIG_STREAM, spec);
}

static void begin(void)
{
    set_clocks(0);
    TARGET(.max_records = 0);
    TABLE(.max_records = 0);
}

/* The leader's first `kept` open entries are committed. */
static void fail_over(uint64_t kept)
{
    unsigned next = (LEADER + 1) % RIG_NODES;
    rig_step_down(RIG_STREAM, kept, true);
    rig_elect(RIG_STREAM, next);
}

static uint64_t send_with(uint16_t type, uint64_t subject, struct span meta, struct span batch)
{
    struct payload *body CLOSED_BY(payload_unref) = payload_copy(batch);
    return rig_ask(LEADER, type, subject, meta, &(struct slice){body, payload_span(body)});
}

static uint64_t publish(uint64_t log_group, struct span batch)
{
    return send_with(RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, log_group, (struct span){0}, batch);
}

/* As frontd does for a Timers frame. */
static uint64_t send_one(struct record_view record)
{
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    VIEW_WRITE(&meta, log_publish, .producer = publish_number != 0, .number = publish_number,
               .tells_timers = true, .deletes = record.is_null,
               WITH_MESSAGE(expect, expect, .cancels_timer = record.is_null));
    return send_with(RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM, buf_span(&meta),
                     VIEW_WRITE(&batch, record_batch, .records_view = &record));
}

/* As the source of a transaction does. */
static uint64_t forward(struct span batch)
{
    LOCAL_BUF(meta);
    version++;
    VIEW_WRITE(&meta, forward, .sender = span_of("some sender's ID"), .first = version,
               .last = version, .stream_id = uuid_span(&LED->id));
    return send_with(RAILGUN__BUS_TYPE__BUS_LOG_FORWARD, RIG_STREAM, buf_span(&meta), batch);
}

static struct span answer_of(uint64_t ticket, int error)
{
    settle();
    talk_expect(ticket, error);
    return buf_span(&rig.answers[ticket].meta);
}

static struct timer_info_view told(uint64_t ticket)
{
    struct view_list timers = publish_ok_view(answer_of(ticket, 0)).timers;
    ck_assert_uint_eq(timers.count, 1);
    return timer_info_view(view_last_bytes(timers));
}

static uint64_t due_us(struct timer_info_view info, unsigned number)
{
    uint64_t time_us = 0;
    for (unsigned i = 0; i <= number; i++) {
        ck_assert(view_next_number(&info.due_us, &time_us));
    }
    return time_us;
}

static uint64_t ask(struct timers_view timers)
{
    LOCAL_BUF(meta);
    return rig_ask(LEADER, RAILGUN__BUS_TYPE__BUS_LOG_TIMERS, RIG_STREAM,
                   timers_view_write(&meta, &timers), NULL);
}

static void expect_words(struct span text, const char *words)
{
    ck_assert_msg(text.size != 0 && memmem(text.data, text.size, words, strlen(words)) != NULL,
                  "'%.*s' lacks '%s'", (int) text.size,
                  text.size != 0 ? (const char *) text.data : "", words);
}

static void expect_refusal(uint64_t ticket, const char *words)
{
    expect_words(error_view(answer_of(ticket, ERR_BAD_REQUEST)).detail, words);
}

/* Valid until the next call. */
static struct record_view run_at(uint64_t offset)
{
    static struct buf room;
    struct stream_page page CLOSED_BY(stream_page_release) = {0};
    uint64_t last;
    ck_assert_int_eq(stream_read(rig_stream(0, RIG_DEAD), offset, 1, 1, &page, &last), 0);
    buf_set(&room, page.batch.bytes);
    return record_view(view_last_bytes(record_batch_view(buf_span(&room)).records));
}

static struct span header_of(struct record_view run, const char *name)
{
    VIEW_EACH (header, header, run.headers) {
        if (span_is(header.name, name)) {
            return header.value;
        }
    }
    return (struct span){0};
}

static bool has_new_run(void)
{
    return next_run < rig_stream(0, RIG_DEAD)->next_offset;
}

/* The name and the payload of each new run. */
static const char *fired(void)
{
    static struct buf text;
    buf_reset(&text);
    while (has_new_run()) {
        struct record_view run = run_at(next_run++);
        buf_append(&text, header_of(run, "railgun-timer"));
        buf_append(&text, run.payload);
    }
    return buf_text(&text);
}

/* Let time pass until the leader has proposed a round. */
static void begin_round(uint64_t seconds)
{
    rig_wait_ms(seconds * 1000);
    turn();
    ck_assert(removal_is_in_flight(LED));
}

/* --- one-off timers --- */

TEST(timers_fire_once_in_order_and_never_early)
{
    begin();
    ck_assert_uint_eq(due_us(SET("c", AFTER(30)), 0), AT(30));
    SET("b", .not_before_us = AT(20), .has_timer = true);
    IS(SET("a", AFTER(10)), CREATED);
    ck_assert_uint_eq(timers_state(LED).next_due_us, AT(10));
    rig_wait_ms(9999);
    settle();
    FIRED("");
    pass(11);
    FIRED("ab");
    ck_assert_uint_eq(timers_state(LED).waiting, 1);
    fail_over(0);
    pass(YEAR_S);
    FIRED("c");
    ck_assert_uint_eq(*LED->logd->count.timers_fired, 1);
    ck_assert_uint_eq(timers_state(LED).late_ms, 0);
}

TEST(timers_become_ordinary_records)
{
    begin();
    SET("a", .payload = span_of("1"), .id = span_of("mine"), .priority = 7,
        WITH_MESSAGE(headers, header, .name = span_of("railgun-due"), .value = span_of("never")),
        TIMER(.after_ms = 1000, .key = span_of("k"), WITH(ttl_ms, 0)));
    pass(5);
    struct record_view run = run_at(1);
    ck_assert(span_is(run.key, "k") && run.priority == 7 && run.has_ttl_ms);
    ck_assert(!run.has_timer && !run.has_not_before_us && run.headers.count == 2);
    ck_assert(span_is(run.id, "mine"));
    expect_words(header_of(run, "railgun-due"), "2023-11-14T22:13:21Z");
}

TEST(timers_that_were_moved_do_not_come_back)
{
    begin();
    SET("a", AFTER(100), .payload = span_of("1"));
    uint64_t ticket = SEND("a", AFTER(0), .payload = span_of("2"));
    rig_commit(RIG_STREAM, rig_open_count(RIG_STREAM));
    rig_apply(LEADER, RIG_STREAM, UINT64_MAX);
    turn(); /* the entry may have been applied at the very end of a turn */
    ck_assert(removal_is_in_flight(LED));
    fail_over(rig_open_count(RIG_STREAM));
    IS(told(ticket), MOVED);
    pass(200);
    FIRED("a2");
}

TEST(adjacent_timers_fire_without_those_between_them)
{
    enum { COUNT = 120, CANCELLED = 40, LATER = 70 };
    LOCAL_BUF(batch);
    begin();
    for (unsigned i = 0; i < COUNT; i++) {
        PUT(&batch, STR_FORMAT(8, "%u", i), AFTER(i == LATER ? 100 : 10));
    }
    answer_of(publish(RIG_STREAM, buf_span(&batch)), 0);
    IS(told(CANCEL("40")), CANCELLED);
    pass(11);
    for (unsigned i = 0; i < COUNT; i++) {
        if (i != CANCELLED && i != LATER) {
            struct span name = header_of(run_at(next_run++), "railgun-timer");
            ck_assert(span_is(name, STR_FORMAT(8, "%u", i)));
        }
    }
    pass(100);
    FIRED("70");
}

TEST(timers_are_either_cancelled_or_fired)
{
    LOCAL_BUF(batch);
    begin();
    SET("a", AFTER(10));
    SET("b", AFTER(20));
    uint64_t ticket = CANCEL("a");
    pass(10); /* it is due while the cancel is in flight */
    IS(told(ticket), CANCELLED);
    IS(told(CANCEL("a")), CANCELLED);
    begin_round(10);
    answer_of(CANCEL("b"), ERR_NOT_FOUND);
    FIRED("b");
    answer_of(publish(RIG_STREAM, PUT(&batch, "b", .is_null = true, .has_timer = true)), 0);
    answer_of(CANCEL("b"), ERR_NOT_FOUND);
    ticket = SEND("c", AFTER(10));
    IS(told(CANCEL("c")), CANCELLED);
    IS(told(ticket), CREATED);
}

TEST(timers_are_set_once_for_each_message_id)
{
    begin();
    for (unsigned i = 0; i < 4; i++) {
        struct timer_info_view info = SET("a", AFTER(10), .id = span_of("x"));
        ck_assert(span_is(info.name, "a") && info.due_us.count == (i > 1 ? 0 : 1));
        ck_assert(i > 1 || due_us(info, 0) == AT(10));
        fail_over(0);
        pass(6);
    }
    pass(20);
    FIRED("a");
}

TEST(timers_that_are_wrong_are_refused_with_the_reason)
{
    begin();
    expect_refusal(SEND("", AFTER(1)), "needs a name");
    expect_refusal(SEND("a", .not_before_us = AT(1)), "needs a time");
    expect_refusal(SEND("a", .timer = span_of("\xff")), "malformed");
    expect_refusal(SEND("a", AFTER(1), .not_before_us = AT(1)), "after:");
    expect_refusal(SEND("a", TIMER(.after_ms = UINT64_MAX)), "after:");
    expect_refusal(SEND("a", .has_timer = true, .not_before_us = UINT64_MAX), "at:");
    expect_refusal(SEND("a", AFTER(1), .ttl_ms = 1), "TTL");
    expect_refusal(SEND("a", AFTER(1), .is_null = true), "payload");
    expect_refusal(SEND("a", TIMER(.every_ms = 999)), "every:");
    expect_refusal(SEND("a", TIMER(.cron = span_of("61 * * * *"))), "minute");
    expect_refusal(SEND("a", TIMER(.cron = span_of("@daily"), .zone = span_of("Mars/Base"))),
                   "zone");
    expect_refusal(SEND("a", TIMER(.cron = span_of("0 0 12 ? * 2-6"))), "by name");
    ck_assert_uint_eq(LED->next_offset, 1);
}

TEST(timers_leave_the_records_of_older_programs_alone)
{
    LOCAL_BUF(batch);
    begin();
    PUT(&batch, "a", .not_before_us = AT(100), .priority = 1000);
    PUT(&batch, "b", .timer = span_of("a program's own field"), .not_before_us = AT(100));
    pb_append_bytes(&batch, RECORD_BATCH__RECORDS, span_of("\x60\x01\x6a\x01x")); /* other types */
    answer_of(publish(RIG_DEAD, buf_span(&batch)), 0);
    ck_assert(run_at(1).not_before_us == AT(100) && run_at(1).priority == 1000);
    expect_words(run_at(2).timer, "own field");
    expect_refusal(publish(RIG_DEAD, PUT(&batch, "c", AFTER(1))), "no table of timers");
}

TEST(timers_are_listed_in_pages)
{
    begin();
    SET("a", AFTER(10));
    SET("b", AFTER(10));
    SET("c", EVERY(60), .payload = span_of("1"));
    told(CANCEL("b"));
    struct timers_ok_view page = timers_ok_view(answer_of(ASK(LIST, .limit = 1), 0));
    struct timers_state_view state = timers_state_view(page.state);
    ck_assert(page.timers.count == 1 && state.waiting == 2 && state.schedules == 1);
    page = timers_ok_view(answer_of(ASK(LIST, .limit = 1, .after = page.next), 0));
    ck_assert(span_is(timer_info_view(view_last_bytes(page.timers)).name, "c") && !page.has_next);
    pass(70);
    page = timers_ok_view(answer_of(ASK(GET, .name = span_of("c")), 0));
    struct timer_info_view info = timer_info_view(view_last_bytes(page.timers));
    ck_assert(due_us(info, 2) == AT(240) && span_is(record_view(info.record).payload, "1"));
    answer_of(ASK(GET, .name = span_of("a")), ERR_NOT_FOUND);
    answer_of(ASK(GET, .name = span_of("b")), ERR_NOT_FOUND);
    expect_refusal(ASK(LIST, .after = span_of("x")), "after");
}

TEST(timers_that_move_often_take_no_more_memory)
{
    LOCAL_BUF(batch);
    begin();
    SET("a", AFTER(5));
    for (unsigned i = 0; i < 1000; i++) {
        PUT(&batch, "b", AFTER(10 + i * 7919 % 1000));
    }
    answer_of(publish(RIG_STREAM, buf_span(&batch)), 0);
    ck_assert_uint_eq(LED->timers->one_offs.queue.count, 2);
    ck_assert_uint_lt(LED->timers->one_offs.queue.capacity, 100);
    pass(2000);
    FIRED("ab");
}

/* --- schedules --- */

TEST(timers_with_a_schedule_fire_only_the_newest_missed_run)
{
    begin();
    SET("a", EVERY(60));
    struct timer_info_view info =
        SET("b", TIMER(.cron = span_of("0 0 * * *"), .zone = span_of("Europe/Berlin")));
    ck_assert_uint_eq(due_us(info, 1), AT(2800 + DAY_S));
    pass(60);
    FIRED("a");
    pass(UINT64_C(3) * DAY_S + 30);
    FIRED("ba");
    expect_words(header_of(run_at(2), "railgun-due"), "2023-11-16T23:00:00Z");
    pass(30);
    FIRED("a");
    ck_assert_uint_eq(due_us(SET("c", EVERY(DAY_S), .not_before_us = AT(7)), 0), AT(4 * DAY_S + 7));
}

TEST(timers_give_a_repeated_set_its_first_answer_at_the_next_leader)
{
    begin();
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        publish_number = 1;
        IS(SET("a", EVERY(60), .payload = span_of("1")), CREATED);
        fail_over(0);
        settle();
    }
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        publish_number = 2;
        IS(SET("a", EVERY(60), .payload = span_of("2"), .id = span_of("x")), MOVED);
        fail_over(0);
        settle();
    }
    publish_number = 3;
    IS(SET("a", EVERY(60), .payload = span_of("2"), .id = span_of("x")), UNCHANGED);
    ck_assert_uint_eq(LED->next_offset, 3);
}

TEST(timers_with_a_schedule_keep_their_next_run_when_set_again)
{
    begin();
    SET("a", EVERY(60), .payload = span_of("1"));
    pass(30);
    IS(SET("a", EVERY(60), .payload = span_of("1"), .id = span_of("x")), UNCHANGED);
    rig_wait_ms(40000);
    IS(SET("a", EVERY(60), .payload = span_of("2")), MOVED);
    FIRED("a2");
    ck_assert_uint_eq(due_us(SET("a", EVERY(60), .payload = span_of("3")), 0), AT(120));
    pass(1);
    FIRED("");
    ck_assert_uint_eq(due_us(SET("a", EVERY(61)), 0), AT(132));
}

TEST(timers_keep_their_mark_in_the_log_the_database_and_snapshots)
{
    struct snapshot snapshot CLOSED_BY(snapshot_drop) = {0};
    begin();
    SET("a", EVERY(60));
    for (unsigned node = 1; node < RIG_NODES; node++) {
        SET("b", AFTER(1));
        pass(60);
        FIRED("ab");
        rig_restart(node, node == 1, 0);
        hear_all();
        fail_over(0);
        pass(1);
        FIRED("");
    }
    snapshot_make(&snapshot, LED);
    struct span state = state_content_view(buf_span(&snapshot.content)).stream;
    ck_assert_uint_eq(timer_mark_view(stream_state_view(state).timer_mark).due_us, AT(120));
}

/* Each round takes one run, and longer than the period. */
TEST(timers_do_not_starve_under_overload)
{
    begin();
    SET("a", EVERY(1));
    SET("b", EVERY(1));
    SET("c", EVERY(1));
    SET("x", AFTER(2));
    LED->logd->options.limits.batch_bytes_max = 1;
    for (unsigned i = 0; i < 100 && rig_stream(0, RIG_DEAD)->next_offset < 6; i++) {
        uint64_t log_group = i % 2 == 0 ? RIG_STREAM : RIG_DEAD;
        rig_wait_ms(1000);
        turn();
        rig_commit(log_group, rig_open_count(log_group));
        rig_apply(0, log_group, UINT64_MAX);
    }
    FIRED("axbca");
}

TEST(timers_of_one_due_time_continue_at_the_next_leader)
{
    begin();
    SET("a", EVERY(60));
    SET("b", EVERY(60));
    LED->logd->options.limits.batch_bytes_max = 1;
    begin_round(60);
    fail_over(rig_open_count(RIG_STREAM));
    pass(1);
    FIRED("ab");
}

/* --- what holds them --- */

TEST(timers_wait_for_a_full_target_and_stay_cancellable)
{
    begin();
    TARGET(.refuse_when_full = true, .max_records = 1);
    SET("a", AFTER(1));
    SET("b", AFTER(1));
    SET("c", EVERY(10));
    SET("d", AFTER(20));
    pass(1);
    FIRED("ab");
    pass(10);
    pass(100);
    FIRED("");
    expect_words(timers_state(LED).held, "full");
    ck_assert_uint_ge(timers_state(LED).late_ms, 100000);
    ck_assert(told(CANCEL("c")).run_on_its_way);
    ck_assert(!told(CANCEL("d")).run_on_its_way);
    TARGET(.refuse_when_full = true, .max_records = 1,
           .frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING);
    FIRED("c");
    ck_assert(timers_state(LED).late_ms == 0 && timers_state(LED).held.size == 0);
}

TEST(timers_wait_for_room_on_the_disk_and_schedules_for_the_quota)
{
    begin();
    SET("a", AFTER(1));
    SET("b", AFTER(1));
    SET("c", EVERY(1));
    rig.is_full = true;
    pass(5);
    expect_words(timers_state(LED).held, "disk is full");
    told(CANCEL("b"));
    rig.is_full = false;
    timers_note_quota(LED, true);
    pass(5);
    FIRED("a");
    expect_words(timers_state(LED).held, "quota");
    pass(30);
    FIRED("c");
}

TEST(timers_that_are_set_unchanged_need_no_room)
{
    begin();
    SET("a", EVERY(60), .payload = span_of("1"));
    SET("b", TIMER(.key = span_of("k")), .not_before_us = AT(100));
    rig.is_full = true;
    IS(SET("a", EVERY(60), .payload = span_of("1"), .id = span_of("x")), UNCHANGED);
    IS(SET("b", TIMER(.key = span_of("k")), .not_before_us = AT(100)), UNCHANGED);
    answer_of(SEND("a", EVERY(60), .payload = span_of("2")), ERR_STORAGE_FULL);
    answer_of(SEND("b", TIMER(.key = span_of("k")), .not_before_us = AT(101)), ERR_STORAGE_FULL);
    ck_assert_uint_eq(LED->next_offset, 3);
}

TEST(timers_give_way_only_to_a_newer_namesake)
{
    LOCAL_BUF(batch);
    begin();
    SET("a", AFTER(10));
    pass(2);
    SET("b", AFTER(10));
    for (const char *const *name = (const char *[]){"a", "b", "c", NULL}; *name != NULL; name++) {
        PUT(&batch, *name, .is_null = true, TIMER(.start_us = AT(1)));
    }
    for (unsigned stored = 2; stored-- != 0;) {
        struct span answer = answer_of(publish(RIG_STREAM, buf_span(&batch)), 0);
        ck_assert_uint_eq(publish_ok_view(answer).count, stored);
    }
    pass(20);
    FIRED("b");
}

TEST(timers_are_still_while_their_table_is_freezing_or_a_copy)
{
    begin();
    SET("a", AFTER(10));
    TABLE(.frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING);
    pass(100);
    TABLE(.copy_of = span_of("east"));
    pass(100);
    FIRED("");
    ck_assert(timers_state(LED).late_ms == 0 && timers_state(LED).held.size != 0);
    TABLE(.max_records = 0);
    FIRED("a");
}

TEST(timers_wait_while_a_cancel_may_be_unreadable)
{
    begin();
    SET("a", AFTER(10));
    SET("b", AFTER(10));
    rig_restart(1, false, 0);
    hear_all();
    struct stream *heir = rig_stream(1, RIG_STREAM);
    heir->corrupt = ranges_new();
    ranges_set(heir->corrupt, 2, 2, CORRUPT_LOST);
    fail_over(0);
    pass(20);
    FIRED("");
    expect_words(timers_state(LED).held, "damaged");
    ranges_destroy(&heir->corrupt);
    pass(1);
    FIRED("ab");
}

TEST(timers_from_transactions_are_checked_first_and_heed_the_limits)
{
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    LOCAL_BUF(txn);
    begin();
    answer_of(talk_publish_to(RIG_DEAD, 0, 1, 1, 0), 0);
    next_run++;
    VIEW_WRITE(&meta, log_attach, .consumer = 5, .group_id = TALK_GROUP, .group = span_of("g"),
               .has_spec = true, .credit_messages = 1, .credit_bytes = 1000, .transactional = true);
    answer_of(rig_ask(0, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_DEAD, buf_span(&meta), NULL), 0);
    buf_reset(&meta);
    VIEW_WRITE(&meta, log_txn,
               WITH_MESSAGE(targets, log_target, .log_group = RIG_STREAM,
                            .stream_id = uuid_span(&LED->id), .is_timers = true));
    for (unsigned is_good = 0; is_good < 2; is_good++) {
        buf_reset(&batch);
        buf_reset(&txn);
        PUT(&batch, is_good ? "a" : "", AFTER(10));
        range_append(&txn, TXN__RANGES, 1, 1);
        VIEW_WRITE(&txn, txn, WITH_MESSAGE(outputs, output, .batch = buf_span(&batch)));
        answer_of(send_with(RAILGUN__BUS_TYPE__BUS_LOG_TXN, 5, buf_span(&meta), buf_span(&txn)),
                  is_good ? 0 : ERR_BAD_REQUEST);
    }
    LED->logd->options.keys_bytes = KEY_INDEX_RECORD_BYTES;
    answer_of(forward(PUT(&batch, "b", AFTER(10))), ERR_QUOTA);
    pass(10);
    FIRED("a");
}

TEST(timers_that_cannot_be_understood_are_kept_and_reported)
{
    LOCAL_BUF(batch);
    begin();
    PUT(&batch, "a", AFTER(1));
    PUT(&batch, "b", EVERY(5));
    PUT(&batch, "x", .not_before_us = 1);
    PUT(&batch, "z", TIMER(.cron = span_of("@daily"), .zone = span_of("Mars/Base")));
    answer_of(forward(buf_span(&batch)), 0);
    pass(5);
    FIRED("ba");
    expect_words(timers_state(LED).held, "lacks time zones such as 'Mars/Base'");
    told(CANCEL("z"));
    pass(5);
    FIRED("b");
    expect_words(timers_state(LED).held, "offset 3");
    told(CANCEL("x"));
    ck_assert_uint_eq(timers_state(LED).held.size, 0);
}

/* --- wrong clocks --- */

TEST(timers_ignore_one_wrong_clock_even_that_of_a_new_leader)
{
    begin();
    SET("a", AFTER(100));
    rig.node[1].hands.real_us = AT(YEAR_S);
    rig_restart(1, false, 0);
    fail_over(0);
    LED->leads_since_ms -= 60000;
    pass(1);
    expect_words(timers_state(LED).held, "clocks");
    hear(1, 0);
    ck_assert_uint_eq(due_us(SET("b", AFTER(100)), 0), AT(101));
    rig.node[1].hands.real_us = AT(1) + 900000;
    hear_all();
    rig_wait_ms(98500);
    settle();
    FIRED("");
    rig.node[1].hands.real_us = AT(-YEAR_S);
    hear_all();
    pass(2);
    FIRED("ab");
}

/* The leader knows the other clocks only to within 400 ms, and its own is off by `seconds`. */
static void hear_slowly(int64_t seconds)
{
    struct logd *logd = LED->logd;
    uint64_t now_us = steady_us(logd->steady);
    for (unsigned i = 1; i < RIG_NODES; i++) {
        unsigned other = (LEADER + i) % RIG_NODES;
        uint64_t real_us = rig.node[other].hands.real_us;
        clocks_lose(logd->clocks, other + 1);
        ck_assert(clocks_note(logd->clocks, other + 1, real_us - 400000, now_us - 800000, now_us));
        rig.node[LEADER].hands.real_us = real_us + (uint64_t) seconds * 1000000;
    }
    turn();
}

TEST(timers_are_not_early_if_a_wrong_leader_hears_the_others_slowly)
{
    begin();
    pass(1);
    hear_slowly(-3);
    uint64_t due = due_us(SET("a", AFTER(10)), 0);
    ck_assert_uint_ge(due, AT(11));
    hear_slowly(3);
    rig_wait_ms((due - AT(1)) / 1000 - 1);
    settle();
    FIRED("");
    pass(1);
    FIRED("a");
}

TEST(timers_continue_after_all_clocks_were_far_ahead)
{
    begin();
    SET("a", EVERY(60));
    set_clocks(YEAR_S);
    FIRED("a");
    SET("b", EVERY(60));
    set_clocks(10);
    FIRED("");
    pass(50);
    FIRED("ab");
    fail_over(0);
    pass(1);
    pass(60);
    FIRED("ab");
}

TEST(timers_repeat_no_run_after_all_clocks_were_behind)
{
    begin();
    SET("a", EVERY(DAY_S));
    pass(DAY_S + 100);
    FIRED("a");
    SET("b", EVERY(DAY_S));
    set_clocks(DAY_S - HOUR_S);
    expect_words(timers_state(LED).held, "went back");
    set_clocks(500 - YEAR_S);
    set_clocks(DAY_S + 200);
    FIRED("");
    pass(DAY_S);
    FIRED("ab");
}

/* --- all together --- */

enum { MIXED_TIMERS = 60 };

/* Commit a part of what is proposed, or change a leader. */
static void stir(struct prng *random)
{
    uint64_t log_group = RIG_STREAM + prng_below(random, RIG_STREAMS);
    rig_wait_ms(prng_below(random, 400));
    outputs_catalog_changed(LED->logd);
    turn();
    rig_flush(log_group);
    if (prng_below(random, 6) == 0) {
        rig_step_down(log_group, prng_below(random, rig_open_count(log_group) + 1), true);
        rig_elect(log_group, (unsigned) prng_below(random, RIG_NODES));
    } else {
        rig_commit(log_group, rig_open_count(log_group));
    }
    for (unsigned i = 0; i < RIG_NODES; i++) {
        rig_apply(i, log_group, UINT64_MAX);
    }
}

TEST(timers_fire_once_unless_cancelled_while_leaders_change)
{
    struct prng random;
    uint64_t sets[MIXED_TIMERS];
    uint64_t cancels[MIXED_TIMERS] = {0};
    prng_init(&random, test_seed());
    begin();
    for (unsigned i = 0; i < MIXED_TIMERS; i++) {
        sets[i] = SEND(STR_FORMAT(2, "%c", 'A' + i), AFTER(prng_below(&random, 3)));
        stir(&random);
        if (i >= 3 && i % 2 == 0) {
            cancels[i - 3] = CANCEL(STR_FORMAT(2, "%c", 'A' + i - 3));
        }
        stir(&random);
        stir(&random);
    }
    pass(10);
    pass(10);
    const char *names = fired();
    for (unsigned i = 0; i < MIXED_TIMERS; i++) {
        const char *run = strchr(names, (int) ('A' + i));
        bool is_cancelled = cancels[i] != 0 && rig.answers[cancels[i]].error == 0;
        ck_assert(!talk_is_open(sets[i]) && run == strrchr(names, (int) ('A' + i)));
        ck_assert_int_eq(run != NULL, rig.answers[sets[i]].error == 0 && !is_cancelled);
    }
}
