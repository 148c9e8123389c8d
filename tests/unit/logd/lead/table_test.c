/* Tables: displacing, conditions, expiry, limits and memory, also across changes of the leader. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "logd/append/append.h"
#include "logd/base/origin.h"
#include "logd/stream/pick.h"
#include "logd/stream/retention.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { HOUR_MS = 3600000 };

static unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static struct stream *led(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static void configure(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    stream_spec_view_write(&bytes, &spec);
    rig_configure(RIG_STREAM, led()->version + 1, buf_span(&bytes));
    if (led()->next_proposed == 1) {
        rig_settle();
    }
}
#define STREAM(...) configure((struct stream_spec_view){__VA_ARGS__})
#define TABLE(...)  STREAM(.table = true, __VA_ARGS__)

/* Each word is a key. After it, "-" makes a tombstone, "!" sets `replaces`, "~" an expiry of an
 * hour, and "=" an ID. */
static struct slice batch_of(const char *text)
{
    LOCAL_BUF(batch);
    while (*text != '\0') {
        LOCAL_BUF(extras);
        struct span key = span_make(text, strcspn(text, "-!~= "));
        struct batch_record record = {.ttl_ms = HOUR_MS};
        for (text += key.size; *text != '\0' && strchr("-!~= ", *text) != NULL; text++) {
            record.is_null |= *text == '-';
            record.replaces |= *text == '!';
            record.has_ttl_ms |= *text == '~';
            record.id = *text == '=' ? key : record.id;
        }
        if (record.has_ttl_ms) { /* as in NATS; it makes the record larger */
            batch_header_append(&extras, span_of("ttl"), span_of("1h"));
        }
        batch_extras_append(&extras, &record);
        batch_append(&batch, span_of(record.is_null ? "" : "abc"), record.id, key,
                     buf_span(&extras));
    }
    struct payload *copy = payload_copy(buf_span(&batch));
    return (struct slice){copy, payload_span(copy)};
}

static uint64_t put_to(uint64_t log_group, const char *text, struct span expect)
{
    LOCAL_BUF(meta);
    struct slice batch CLOSED_BY(slice_release) = batch_of(text);
    pb_append_bytes(&meta, LOG_PUBLISH__EXPECT, expect);
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, log_group, buf_span(&meta),
                   &batch);
}

static uint64_t put(const char *text)
{
    return put_to(RIG_STREAM, text, span_of(""));
}

static uint64_t put_if(const char *text, uint64_t offset)
{
    LOCAL_BUF(expect);
    pb_append_varint(&expect, EXPECT__KEY_OFFSET, offset);
    return put_to(RIG_STREAM, text, buf_span(&expect));
}

/* The keys "k.FIRST" and so on. */
static uint64_t put_many(unsigned first, unsigned count)
{
    LOCAL_BUF(text);
    for (unsigned i = first; i < first + count; i++) {
        buf_printf(&text, "k.%u ", i);
    }
    return put(buf_text(&text));
}

static uint64_t ends(uint64_t ticket, int error)
{
    while (talk_is_open(ticket)) {
        rig_settle();
    }
    talk_expect(ticket, error);
    return ticket;
}

static void is_wrong(uint64_t ticket, uint64_t right)
{
    struct error_view error =
        error_view(buf_span(&rig.answers[ends(ticket, ERR_WRONG_OFFSET)].meta));
    ck_assert(error.has_key_offset);
    ck_assert_uint_eq(error.key_offset, right);
}

static void is_full(uint64_t ticket, const char *limit)
{
    struct span detail = error_view(buf_span(&rig.answers[ends(ticket, ERR_QUOTA)].meta)).detail;
    ck_assert_mem_eq(detail.data, limit, strlen(limit));
}

static uint64_t ask_read(struct read_view read)
{
    LOCAL_BUF(meta);
    read_view_write(&meta, &read);
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_READ, RIG_STREAM, buf_span(&meta), NULL);
}
#define READ(...) ask_read((struct read_view){__VA_ARGS__})
#define GET(name) READ(.key = span_of(name), .last_per_key = true)
#define ALL       READ(.filter = span_of("#"))

static const char *offsets_of(uint64_t ticket)
{
    static char text[1024];
    struct hot_delivery page;
    struct hot_range run;
    LOCAL_BUF(out);
    ck_assert_int_eq(hot_read_ok_read(buf_span(&rig.answers[ends(ticket, 0)].meta), &page), 0);
    for (struct hot_runs runs = hot_runs_of(&page); hot_runs_next(&runs, &run);) {
        for (; run.first <= run.last; run.first++) {
            buf_printf(&out, "%s%" PRIu64, out.size != 0 ? " " : "", run.first);
        }
    }
    (void) snprintf(text, sizeof(text), "%s", buf_text(&out));
    return text;
}
#define FINDS(ticket, text) ck_assert_str_eq(offsets_of(ticket), text)

static uint64_t remove_one(uint64_t offset)
{
    LOCAL_BUF(meta);
    size_t range = pb_begin(&meta, REMOVE__RANGES);
    VIEW_WRITE(&meta, offset_range, .first = offset, .last = offset);
    pb_end(&meta, range);
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_REMOVE, RIG_STREAM, buf_span(&meta), NULL);
}

/* What is in flight is committed, and nothing else is logged. The new leader has not scanned. */
static void fail_over(void)
{
    unsigned next = (leader() + 1) % RIG_NODES;
    rig_step_down(RIG_STREAM, rig_open_count(RIG_STREAM), true);
    rig_elect(RIG_STREAM, next);
}

static void pass_ms(uint64_t ms)
{
    rig_wait_ms(ms);
    rig_flush(RIG_STREAM);
    logd_mark_dirty(led()->logd, led()); /* its timer follows another clock */
    rig_flush(RIG_STREAM);
}

static void await_removal(uint64_t offset)
{
    while (!offset_set_has(removal_hidden(led()), offset)) {
        rig_settle();
    }
}

TEST(table_keeps_the_newest_records_of_each_key)
{
    TABLE(.per_key = 2);
    ends(put("a b a a c c c!"), 0);
    FINDS(ALL, "2 3 4 7");
    FINDS(READ(.filter = span_of("a")), "3 4");
    FINDS(READ(.key = span_of("a"), .max_bytes = 1), "3");
    FINDS(READ(.last_per_key = true), "2 4 7");
    FINDS(GET("d"), "");
    ck_assert_uint_eq(talk_number(GET("a"), READ_OK__TABLE), 1);
    ck_assert_uint_eq(talk_number(READ(.count_matches = true), READ_OK__MATCHES), 4);
    uint64_t count = READ(.count_matches = true, .filter = span_of("a,c"), .last_per_key = true);
    ck_assert_uint_eq(talk_number(count, READ_OK__MATCHES), 2);
    ck_assert_uint_eq(talk_number(count, READ_OK__BASE_OFFSET), 4);
    ends(talk_purge(leader(), 4), 0);
    ck_assert_uint_eq(table_peek(led())->keys, 2);
    TABLE(.per_key = 1);
    ends(put("a"), 0);
    FINDS(ALL, "7 8");
}

TEST(table_answers_only_after_the_scan_of_a_new_leader)
{
    TABLE(.per_key = 1);
    put("a a");
    fail_over();
    table_drop(led());
    put("b");
    ck_assert_uint_eq(led()->next_proposed, 4);
    uint64_t plain = READ(.max_records = 1);
    uint64_t get = GET("a");
    is_wrong(put_if("a", 0), 2);
    FINDS(plain, "2");
    FINDS(get, "2");
}

static void put_thousands(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        ends(put_many(1000 * i, 1000), 0);
    }
}

/* A request waits only so long for a scan. On a slow machine, it must be repeated. */
static bool gives_up(uint64_t ticket)
{
    while (talk_is_open(ticket)) {
        rig_settle();
    }
    bool is_refused = rig.answers[ticket].error == ERR_OVERLOADED;
    talk_expect(ticket, is_refused ? ERR_OVERLOADED : 0);
    return is_refused;
}

TEST(table_hides_its_index_until_a_large_removal_has_left_it)
{
    TABLE(.per_key = 2);
    ends(put("a"), 0);
    put_thousands(70);
    ends(put("a"), 0);
    removal_hide(led(), 2, 70002);
    ck_assert_ptr_null(table_peek(led()));
    ck_assert_int_eq(table_prepare_removal(led(), false), ERR_AGAIN);
    uint64_t get = GET("k.69999");
    while (gives_up(put("a"))) { /* the removed record must not count for per_key */
    }
    ends(put_if("k.69998", 0), 0);
    FINDS(gives_up(get) ? GET("k.69999") : get, "");
    FINDS(ALL, "1 70003 70004");
    while (key_index_is_untidy(table_peek(led()))) {
        rig_settle();
    }
    ck_assert_uint_lt(key_index_bytes(table_peek(led())), 4096);
}

TEST(table_is_purged_again_during_a_large_removal)
{
    TABLE(.per_key = 1);
    put_thousands(70);
    ends(put("a b a"), 0);
    removal_hide(led(), 1, 70000);
    ck_assert(table_is_scanning(led()) && !table_lacks_records(led()));
    LOCAL_BUF(purge);
    VIEW_WRITE(&purge, purge, .keep = 1);
    ends(rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PURGE, RIG_STREAM, buf_span(&purge), NULL),
         0);
    FINDS(ALL, "70003");
}

static void check_conditions(void)
{
    uint64_t first = put_if("a", 0);
    uint64_t other = put_if("b=", 0);
    ck_assert_uint_eq(led()->next_proposed, 3); /* different keys do not wait for each other */
    is_wrong(put_if("a", 0), 1);
    ends(first, 0);
    ends(other, 0);
    ends(put_if("b=", 0), 0); /* a duplicate */
    is_wrong(put_if("c", 1), 0);
    ends(put_if("a-", 1), 0);
    ends(put_if("a-", 3), 0);
    ends(put_if("a", 0), 0);
    remove_one(2);
    rig_flush(RIG_STREAM);
    is_wrong(put_if("b", 2), 0);
    LOCAL_BUF(each);
    pb_append_varint(&each, EXPECT__KEY_OFFSETS, 0);
    pb_append_varint(&each, EXPECT__KEY_OFFSETS, 5);
    ends(put_to(RIG_STREAM, "c a", buf_span(&each)), 0);
    is_wrong(put_to(RIG_STREAM, "d a", buf_span(&each)), 7);
    ck_assert_uint_eq(talk_number(rig.last_ticket, ERROR__RECORD), 1);
    ends(put_to(RIG_STREAM, "d", buf_span(&each)), ERR_BAD_REQUEST);
    talk_purge(leader(), 8);
    is_wrong(put_if("a", 7), 0);
}

TEST(table_conditions_wait_for_what_is_in_flight)
{
    TABLE(.per_key = 1, WITH_MESSAGE(dedup, dedup_spec, .mode = 1, .window_ms = HOUR_MS));
    check_conditions();
}

TEST(table_conditions_also_work_in_other_streams)
{
    STREAM(WITH_MESSAGE(dedup, dedup_spec, .mode = 1, .window_ms = HOUR_MS));
    check_conditions();
    ends(put("a!"), ERR_BAD_REQUEST);
    ends(put("a~"), ERR_BAD_REQUEST);
    ends(put("a a a"), 0);
    ends(remove_one(10), 0);
    FINDS(READ(.last_per_key = true), "9");
    removal_hide(led(), 9, 9);
    is_wrong(put_if("a", 9), 8);
}

TEST(table_removal_never_brings_displaced_records_back)
{
    TABLE(.per_key = 2);
    ends(put("a a"), 0);
    put("a");
    ends(remove_one(2), 0);
    fail_over();
    FINDS(ALL, "3");
}

TEST(table_settings_never_bring_displaced_records_back)
{
    TABLE(.per_key = 1);
    put("a a");
    TABLE(.per_key = 5);
    while (led()->spec.per_key != 5) {
        rig_flush(RIG_STREAM);
        rig_commit(RIG_STREAM, 1);
        rig_apply(0, RIG_STREAM, UINT64_MAX);
    }
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, 1);
    ends(put("a"), 0);
    FINDS(ALL, "2 3");
}

TEST(table_gives_each_record_to_consumers_that_wait)
{
    TABLE(.per_key = 1);
    ends(talk_attach(leader(), 1, TALK_GROUP, span_of("")), 0);
    uint64_t watch = READ(.filter = span_of("a"), .wait_ms = 60000);
    uint64_t other = READ(.key = span_of("c"), .wait_ms = 60000);
    ends(put("b"), 0);
    rig_settle();
    ck_assert(list_is_empty(&led()->readers)); /* they cost nothing */
    put("a b a");
    rig_commit(RIG_STREAM, rig_open_count(RIG_STREAM));
    rig_apply(leader(), RIG_STREAM, UINT64_MAX);
    FINDS(ALL, "3 4");
    FINDS(watch, "2 4");
    ck_assert(rig.deliveries[1].first == 2 && rig.deliveries[1].last == 4);
    fail_over();
    talk_expect(other, ERR_NOT_LEADER);
}

TEST(table_refuses_a_key_that_is_too_long_for_a_get)
{
    char key[4098] = {0};
    memset(key, 'k', 4097);
    TABLE(.per_key = 1);
    ends(put(key), ERR_TOO_LARGE);
    ends(put(key + 1), 0);
    FINDS(GET(key + 1), "1");
}

TEST(table_expiry_of_a_tombstone_takes_the_older_records)
{
    TABLE(.per_key = 5);
    ends(put("a a-~ b~ c"), 0);
    pass_ms(HOUR_MS - 1000);
    rig_settle();
    FINDS(ALL, "1 2 3 4");
    fail_over();
    pass_ms(2000);
    await_removal(2);
    FINDS(ALL, "4");
}

TEST(table_expiry_counts_the_time_that_most_machines_were_off)
{
    TABLE(.per_key = 1);
    ends(put("a~"), 0);
    rig_step_down(RIG_STREAM, 0, true);
    rig_step_down(RIG_DEAD, 0, true);
    for (unsigned i = 0; i < RIG_NODES; i++) { /* the next leader's clock jumps ahead meanwhile */
        rig_restart(i, false, i == 1 ? 100 * HOUR_MS : HOUR_MS / 2);
    }
    rig_elect(RIG_STREAM, 1);
    rig_elect(RIG_DEAD, 1);
    pass_ms(HOUR_MS / 2 - 1000);
    FINDS(GET("a"), "1");
    rig_settle();
    FINDS(GET("a"), "1");
    pass_ms(3000);
    ck_assert_uint_gt(stream_age_us(led(), led()->last_ts_us) / 1000, HOUR_MS);
    await_removal(1);
}

TEST(table_expiry_writes_tombstones_but_spares_a_renewed_key)
{
    TABLE(.per_key = 1, .max_age_ms = HOUR_MS, .tombstone_ms = 1000);
    ends(put("a b"), 0);
    pass_ms(HOUR_MS - 1000);
    put_if("b", 2);
    pass_ms(2000);
    await_removal(1);
    FINDS(ALL, "3 4");
    FINDS(GET("a"), "4");
    pass_ms(2000);
    await_removal(4);
    FINDS(ALL, "3");
    ck_assert_uint_eq(led()->first_offset, 1);
}

/* What a read from this offset on says about tombstones that are gone. */
static uint64_t forgotten_for(uint64_t offset)
{
    uint64_t read =
        ends(READ(WITH_MESSAGE(start, start, .offset = offset), .last_per_key = true), 0);
    return read_ok_view(buf_span(&rig.answers[read].meta)).forgotten_below;
}

static uint64_t delete_keys(const char *text)
{
    LOCAL_BUF(meta);
    struct slice batch CLOSED_BY(slice_release) = batch_of(text);
    VIEW_WRITE(&meta, log_publish, .deletes = true);
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM, buf_span(&meta),
                   &batch);
}

TEST(table_on_a_full_disk_expires_and_deletes)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS);
    ends(put("a~ b"), 0);
    rig.is_full = true;
    pass_ms(HOUR_MS + 1000);
    await_removal(1);
    ends(put("c"), ERR_STORAGE_FULL);
    ends(delete_keys("b-"), 0);
    FINDS(ALL, "3 4");
    ck_assert_uint_eq(forgotten_for(3), 0);
}

TEST(table_without_a_reserve_expires_without_tombstones_and_tells_its_watchers)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS);
    ends(put("a~ b~ c~ d"), 0);
    rig.is_full = true;
    led()->removal.reserve_bytes = UINT32_MAX;
    ends(delete_keys("d-"), ERR_STORAGE_FULL);
    pass_ms(HOUR_MS + 1000);
    await_removal(2);
    FINDS(ALL, "4 5 6");
    ck_assert_uint_eq(forgotten_for(6), 7);
}

TEST(table_writes_all_tombstones_once_the_disk_has_room_again)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS);
    ends(put("a~ b~ c~ d"), 0);
    led()->removal.reserve_bytes = UINT32_MAX; /* and no record has come since */
    pass_ms(HOUR_MS + 1000);
    await_removal(3);
    FINDS(ALL, "4 5 6 7");
    ck_assert_uint_eq(forgotten_for(5), 0);
}

TEST(table_tells_a_reader_of_deletions_that_it_cannot_get_any_more)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS);
    ends(put("a b a- b- b"), 0);
    ck_assert_uint_eq(forgotten_for(2), 0);
    pass_ms(HOUR_MS + 1000);
    await_removal(3);
    rig_step_down(RIG_STREAM, 0, true);
    rig_restart(1, false, 0);
    rig_elect(RIG_STREAM, 1);
    ck_assert_uint_eq(forgotten_for(3), 4);
    ck_assert_uint_eq(forgotten_for(4), 0);
}

TEST(table_limits_do_not_count_tombstones)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS, .max_records = 2, .max_bytes = 8);
    ends(put("a b b- c c- d"), 0);
    FINDS(ALL, "1 3 5 6");
    retention_look(led());
    rig_settle();
    FINDS(ALL, "1 3 5 6");
    ends(put("e"), 0);
    retention_look(led());
    rig_settle();
    FINDS(ALL, "3 5 6 7");
}

TEST(table_limits_count_a_history_whose_tombstone_never_expires)
{
    TABLE(.per_key = 5, .max_records = 3);
    ends(put("a b b- c- d"), 0);
    retention_look(led());
    rig_settle();
    FINDS(ALL, "2 3 4 5");
}

TEST(table_that_is_full_gives_up_the_history_of_deleted_keys)
{
    TABLE(.per_key = 5, .tombstone_ms = HOUR_MS, .refuse_when_full = true, .max_records = 3);
    ends(put("a b b"), 0);
    is_full(put("c"), "max_records:");
    ends(put("b-"), 0);
    FINDS(ALL, "1 2 3 4");
    ends(put("c"), 0);
    await_removal(2);
    FINDS(ALL, "1 3 4 5");
    ends(remove_one(4), 0); /* the key has a value again */
    is_full(put("d"), "max_records:");
}

TEST(table_tombstones_give_their_memory_to_the_values_of_any_table)
{
    TABLE(.per_key = 1, .tombstone_ms = HOUR_MS);
    uint64_t full;
    led()->logd->options.keys_bytes = UINT64_C(8) * KEY_INDEX_RECORD_BYTES;
    ends(put("a b- c- d- e- f- g- h-"), 0);
    ck_assert_uint_eq(tables_count_full(led()->logd->tables, &full), 0);
    LOCAL_BUF(config);
    VIEW_WRITE(&config, entry_config, .name = span_of("scores"), .version = 2,
               WITH_MESSAGE(spec, stream_spec, .table = true));
    stream_want_config(rig_stream(0, RIG_DEAD), buf_span(&config));
    ends(put_to(RIG_DEAD, "a b c d e", span_of("")), 0);
    await_removal(2);
    FINDS(ALL, "1 7 8");
    ck_assert_uint_eq(forgotten_for(2), 7);
}

TEST(table_that_requires_ids_takes_tombstones_without_one)
{
    TABLE(.per_key = 1, WITH_MESSAGE(dedup, dedup_spec, .mode = 2, .window_ms = HOUR_MS));
    ends(put("a= a- b= b-"), 0);
    ends(put("a- c"), ERR_BAD_REQUEST);
}

TEST(table_with_damage_refuses_conditions_until_the_repair)
{
    TABLE(.per_key = 5);
    put("a");
    ends(put("a-~ b"), 0);
    tail_drop(led()->logd->tail, &led()->tail);
    led()->corrupt = ranges_new();
    ranges_set(led()->corrupt, 1, 1, CORRUPT_LOST);
    table_drop(led());
    ends(put_if("b", 3), ERR_CORRUPT);
    ends(GET("c"), ERR_CORRUPT);
    FINDS(GET("b"), "3");
    ck_assert_int_eq(table_prepare_removal(led(), true), ERR_CORRUPT);
    pass_ms(HOUR_MS + 1000);
    rig_settle();
    ranges_destroy(&led()->corrupt);
    ends(put_if("b", 3), 0);
    await_removal(2);
    FINDS(ALL, "3 4");
}

static void output_done(void *ud, int error, const uint64_t *offsets, uint32_t count)
{
    (void) offsets;
    (void) count;
    *(int *) ud = error;
}

TEST(table_that_is_full_takes_only_what_does_not_enlarge_it)
{
    TABLE(.per_key = 1, .refuse_when_full = true, .max_records = 2);
    put("a a b");
    is_full(put("c"), "max_records:");
    is_full(put("a a c"), "max_records:");
    put("a");
    put("b");
    ck_assert_uint_eq(led()->next_proposed, 6);
    TABLE(.per_key = 1, .refuse_when_full = true, .max_bytes = 1);
    is_full(put("a~"), "max_bytes:");
    ends(put("a-~!"), 0);
    int error = 1;
    struct slice batch CLOSED_BY(slice_release) = batch_of("b c");
    append_outputs(
        led()->logd->append, led(),
        &(struct forward_view){.sender = span_of("sixteen bytes id"), .first = 1, .last = 1},
        &batch, output_done, &error);
    rig_settle();
    ck_assert_int_eq(error, 0);
    FINDS(ALL, "6 7 8");
    STREAM(.refuse_when_full = true, .max_records = 4);
    uint64_t last = put("a");
    is_full(put("a"), "max_records:");
    ends(last, 0);
    STREAM(.refuse_when_full = true, .max_bytes = 24);
    ends(put("a"), 0);
    is_full(put("a"), "max_bytes:");
}

TEST(table_limits_count_only_kept_records)
{
    TABLE(.per_key = 1, .max_bytes = 12, .max_records = 4);
    put("a b b b b b b");
    fail_over();
    table_drop(led());
    retention_look(led());
    ends(put("c"), 0);
    retention_look(led());
    rig_settle();
    FINDS(ALL, "1 7 8");
    ends(put("d"), 0);
    retention_look(led());
    rig_settle();
    FINDS(ALL, "7 8 9");
}

TEST(table_memory_is_limited_and_shared_between_namespaces)
{
    TABLE(.per_key = 1);
    uint64_t full;
    rig.node[0].logd->options.keys_bytes = UINT64_C(100) * KEY_INDEX_RECORD_BYTES;
    rig.node[1].logd->options.keys_bytes = UINT64_C(40) * KEY_INDEX_RECORD_BYTES;
    ends(put_many(1, 100), 0);
    is_full(put("a"), "memory.keys:");
    ends(put("k.1 k.2-"), 0);
    LOCAL_BUF(config);
    VIEW_WRITE(&config, entry_config, .name = span_of("games/scores"), .version = 2,
               WITH_MESSAGE(spec, stream_spec, .table = true));
    stream_want_config(rig_stream(0, RIG_DEAD), buf_span(&config));
    ends(put_to(RIG_DEAD, "a b", span_of("")), 0);
    ck_assert(tables_count_full(led()->logd->tables, &full) == 1 && full == RIG_STREAM);
    fail_over();
    ends(GET("k.1"), ERR_QUOTA);
    is_full(put("a"), "memory.keys:");
    ends(READ(.key = span_of("k.50")), ERR_QUOTA);
    ends(talk_purge(leader(), 50), 0);
    FINDS(GET("k.1"), "101");
}

static uint64_t remove_many(uint64_t keep)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, remove, .filter = span_of("k.*"), .keep = keep);
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_REMOVE, RIG_STREAM, buf_span(&meta), NULL);
}

TEST(table_too_large_shows_no_displaced_record_and_can_shrink)
{
    STREAM(.table = false);
    rig.node[0].logd->options.keys_bytes = UINT64_C(40) * KEY_INDEX_RECORD_BYTES;
    put("a");
    ends(put_many(1, 100), 0);
    ends(put("a"), 0);
    TABLE(.per_key = 1);
    rig_settle();
    ends(READ(.wait_ms = 0), ERR_QUOTA);
    ends(remove_one(102), ERR_QUOTA);
    ends(remove_many(1), ERR_QUOTA);
    LOCAL_BUF(purge);
    VIEW_WRITE(&purge, purge, .keep = 1);
    ends(rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PURGE, RIG_STREAM, buf_span(&purge), NULL),
         ERR_QUOTA);
    ends(talk_attach(leader(), 1, TALK_GROUP, span_of("")), 0);
    rig_settle();
    ck_assert_uint_eq(rig.deliveries[0].last, 0);
    ends(remove_many(0), 0);
    FINDS(ALL, "102");
    ck_assert_uint_eq(rig.deliveries[0].first, 102);
}

TEST(table_reads_an_extent_only_once_for_all_its_records)
{
    TABLE(.per_key = 1);
    struct logd *logd = led()->logd;
    for (unsigned i = 1; i <= 100; i++) {
        put_many(i, 1);
    }
    ends(put_many(101, 2000), 0);
    tail_drop(logd->tail, &led()->tail);
    uint64_t reads = *logd->count.cold_reads;
    for (uint64_t offset = 1, last; offset <= 2100; offset++) {
        struct stream_page page;
        LOCAL_BUF(key);
        buf_printf(&key, "k.%" PRIu64, offset);
        ck_assert_int_eq(single_read(led(), offset, &page, &last), 0);
        struct page_walk walk = page_walk_begin(&page);
        ck_assert(page_walk_next(&walk) && span_equal(walk.key, buf_span(&key)) && walk.ts_us != 0);
        stream_page_release(&page);
    }
    ck_assert_uint_eq(*logd->count.cold_reads, reads + 1);
}

enum { MODEL_KEYS = 150, MODEL_RECORDS = 4000 };

/* `keys` has the key at each offset; 0: it is not kept. */
static void compare_key(const struct key_index *index, const uint8_t *keys, uint8_t key,
                        uint64_t from)
{
    const struct key_record *record =
        key_index_from(index, key_hash((uint64_t[]){1, 2}, span_make(&key, 1)), from);
    for (uint64_t offset = from; offset < MODEL_RECORDS; offset++) {
        if (keys[offset] == key) {
            ck_assert(record != NULL && record->offset == offset);
            record = key_index_newer(index, record);
        }
    }
    ck_assert_ptr_null(record);
}

static uint64_t count_deleted(const struct key_index *index)
{
    uint64_t count = 0;
    for (const struct key_record *record = key_index_at(index, 0); record != NULL;
         record = key_index_next(index, record)) {
        count += record->is_tombstone && key_index_newer(index, record) == NULL;
    }
    return count;
}

TEST(table_index_agrees_with_a_plain_list)
{
    struct key_index index CLOSED_BY(key_index_release) = {0};
    uint8_t keys[MODEL_RECORDS] = {0};
    for (uint64_t offset = 1; offset < MODEL_RECORDS; offset++) {
        uint64_t dice = hash_bytes(span_make(&offset, sizeof(offset)), 7);
        uint8_t key = keys[offset] = (uint8_t) (1 + dice % MODEL_KEYS);
        struct key_record record = {.offset = offset,
                                    .has_key = true,
                                    .replaces = dice % 7 == 0,
                                    .is_tombstone = offset % 3 == 0,
                                    .hash = key_hash((uint64_t[]){1, 2}, span_make(&key, 1))};
        ck_assert(key_index_put(&index, &record, 3, NULL));
        for (uint64_t at = offset, count = 0; at > 0; at--) {
            keys[at] = keys[at] == key && ++count > (record.replaces ? 1 : 3) ? 0 : keys[at];
        }
        uint64_t last = offset - (dice >> 32) % 400 % offset;
        uint64_t first = offset % 500 == 0 ? 0 : last;
        key_index_remove(&index, first, last);
        memset(keys + first, 0, last - first + 1);
        compare_key(&index, keys, key, 0);
        compare_key(&index, keys, (uint8_t) (1 + offset % MODEL_KEYS), last);
        ck_assert_uint_eq(index.deleted_keys, count_deleted(&index));
    }
}
