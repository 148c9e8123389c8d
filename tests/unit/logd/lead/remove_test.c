/* Remove, and what readers and groups see afterwards. The record at offset N has the ID "N", and
 * the key "k.R", where R is N modulo KEYS. */
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "logd/consumers/groups.h"
#include "logd/keys/summaries.h"
#include "logd/stream/retention.h"
#include "logd/stream/trim.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { CONSUMER = 5, KEYS = 4 };
enum { SHARED, STRICT, KEYED, FILTERED, WITHOUT_SKIPS };

static struct buf meta; /* of the next request */

static unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static struct stream *stream(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static uint64_t post(uint16_t type)
{
    uint64_t ticket = rig_ask(leader(), type, RIG_STREAM, buf_span(&meta), NULL);
    buf_release(&meta);
    return ticket;
}

static struct span await(uint64_t ticket, int error)
{
    for (unsigned i = 0; i < 100 && (i == 0 || talk_is_open(ticket)); i++) {
        rig_settle();
    }
    talk_expect(ticket, error);
    return buf_span(&rig.answers[ticket].meta);
}

#define POST(type, view, ...)                                                                      \
    __extension__({                                                                                \
        VIEW_WRITE(&meta, view, __VA_ARGS__);                                                      \
        post(RAILGUN__BUS_TYPE__BUS_LOG_##type);                                                   \
    })
#define POST_REMOVE(...) POST(REMOVE, remove, __VA_ARGS__)
#define REMOVE(...)      remove_ok_view(await(POST_REMOVE(__VA_ARGS__), 0))
#define READ(...)        read_ok_view(await(POST(READ, read, __VA_ARGS__), 0))
#define RANGE(from, to)  WITH_MESSAGE(ranges, offset_range, .first = (from), .last = (to))

static uint64_t post_records(uint32_t count, struct span extras)
{
    LOCAL_BUF(batch);
    for (unsigned at = (unsigned) stream()->next_proposed; count-- != 0; at++) {
        char id[16];
        char key[16];
        (void) snprintf(id, sizeof(id), "%u", at);
        (void) snprintf(key, sizeof(key), "k.%u", at % KEYS);
        batch_append(&batch, span_of("12345678"), span_of(id), span_of(key), extras);
    }
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(&batch));
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM, (struct span){0},
                   &(struct slice){payload, payload_span(payload)});
}

static void publish(uint32_t count)
{
    (void) await(post_records(count, (struct span){0}), 0);
}

static uint64_t remove_range(uint64_t first, uint64_t last)
{
    return REMOVE(RANGE(first, last)).removed;
}

static bool is_removed(uint64_t offset)
{
    return offset_set_has(removal_hidden(stream()), offset);
}

static void configure(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    spec.dedup = stream_spec_view(entry_config_view(buf_span(&stream()->config)).spec).dedup;
    stream_spec_view_write(&bytes, &spec);
    rig_configure(RIG_STREAM, stream()->version + 1, buf_span(&bytes));
    rig_settle();
}

static void hand_over(void)
{
    unsigned next = (leader() + 1) % RIG_NODES;
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, next);
    rig_settle();
}

/* --- the request --- */

TEST(remove_gives_all_replicas_the_same_set_and_keeps_the_last_id)
{
    LOCAL_BUF(id);
    publish(10);
    ck_assert_uint_eq(remove_range(1, 2) + remove_range(2, 3) + remove_range(10, 10), 4);
    rig_restart(1, true, 0);
    rig_restart(2, false, 0);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        hand_over();
        struct stream_info_view info =
            stream_info_view(await(post(RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO), 0));
        ck_assert(info.first_offset == 1 && info.first_kept == 4);
        ck_assert(info.records == 6 && info.removed == 4);
        stream_read_last_id(stream(), &id);
        ck_assert_str_eq(buf_text(&id), "10");
    }
}

TEST(remove_refuses_what_makes_no_sense)
{
    struct span key = span_of("k.1");
    publish(4);
    (void) await(POST_REMOVE(.keep = 1), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(RANGE(3, 2)), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(RANGE(1, 2), .key = key), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(RANGE(1, 2), .keep = 1), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(.key = key, WITH(before, 0)), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(.key = key, .resume = key), ERR_BAD_REQUEST);
    (void) await(POST_REMOVE(.key = key, .stream_id = key), ERR_STREAM_CHANGED);
    (void) await(POST_REMOVE(RANGE(4, 5)), ERR_OUT_OF_RANGE);
    ck_assert_uint_eq(removal_hidden(stream())->total, 0);
}

TEST(remove_by_key_heeds_before_and_keep_and_waits_for_earlier_publishes)
{
    (void) post_records(20, (struct span){0});
    ck_assert_uint_eq(REMOVE(.key = span_of("k.1"), .before = 9).removed, 2);
    ck_assert_uint_eq(REMOVE(.key = span_of("k.1"), .keep = 4).removed, 0);
    (void) POST_REMOVE(RANGE(17, 17));
    ck_assert_uint_eq(REMOVE(.key = span_of("k.1"), .keep = 1).removed, 1);
    ck_assert(is_removed(9) && !is_removed(13));
}

TEST(remove_by_filter_goes_on_where_it_stopped)
{
    struct remove_ok_view ok = {0};
    unsigned requests = 0;
    uint64_t total = 0;
    for (unsigned i = 0; i < 40; i++) {
        publish(1000);
    }
    do {
        ok = REMOVE(.filter = span_of("k.1,k.2"), .keep = 9001, .resume = ok.resume);
        total += ok.removed;
        ck_assert_uint_lt(++requests, 10);
    } while (ok.resume.size != 0);
    ck_assert_uint_eq(total, 10999);
    ck_assert(requests > 1 && is_removed(21997) && !is_removed(21998));
}

TEST(remove_is_answered_when_it_is_applied_or_cut)
{
    publish(4);
    uint64_t kept = POST_REMOVE(RANGE(1, 1));
    uint64_t cut = POST_REMOVE(RANGE(2, 2));
    rig_flush(RIG_STREAM);
    uint64_t waiting = POST_REMOVE(RANGE(3, 3));
    rig_step_down(RIG_STREAM, 1, false);
    rig_elect(RIG_STREAM, 1);
    (void) await(kept, 0);
    talk_expect(cut, ERR_NOT_LEADER);
    talk_expect(waiting, ERR_NOT_LEADER);
    ck_assert_uint_eq(removal_hidden(stream())->total, 1);
}

TEST(remove_in_a_table_brings_no_displaced_record_back)
{
    configure((struct stream_spec_view){.table = true, .per_key = 2});
    publish(8);
    uint64_t ticket = POST_REMOVE(RANGE(5, 5));
    (void) post_records(1, (struct span){0}); /* displaces 1 */
    (void) await(ticket, 0);
    ck_assert(is_removed(1));
    hand_over();
    ck_assert_uint_eq(READ(.key = span_of("k.1")).base_offset, 9);
}

/* --- readers and counts --- */

TEST(reads_pass_over_removed_records)
{
    publish(100);
    (void) REMOVE(.filter = span_of("k.0,k.1"));
    struct read_ok_view page = READ(.max_records = 100);
    ck_assert(page.base_offset == 2 && page.count == 2 && page.next_offset == 4);
    page = READ(.takes_skips = true);
    ck_assert(page.count == 50 && page.next_offset == 101 && !page.filtered);
    page = READ(WITH_MESSAGE(start, start, .offset = 100));
    ck_assert(page.count == 0 && page.next_offset == 101);
    page = READ(WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_LAST_N, .offset = 3));
    ck_assert_uint_eq(page.base_offset, 95);
    uint64_t waits = POST(READ, read, WITH_MESSAGE(start, start, .offset = 100), .wait_ms = 9000);
    publish(1);
    ck_assert_uint_eq(read_ok_view(await(waits, 0)).base_offset, 101);
}

TEST(a_search_by_time_finds_no_removed_record)
{
    struct read_ok_view page = {0};
    for (unsigned i = 0; i < 4; i++) {
        rig_wait_ms(10);
        publish(1);
    }
    (void) REMOVE(.filter = span_of("k.0,k.1"));
    ck_assert_uint_eq(READ(.reaches_ms = 1).base_offset, 2);
    for (unsigned i = 0; i < 5 && page.count == 0; i++) {
        page = READ(.highest = true);
    }
    ck_assert_uint_eq(page.base_offset, 3);
}

TEST(limits_and_purges_do_not_count_removed_records)
{
    publish(20);
    (void) remove_range(6, 18);
    configure((struct stream_spec_view){.max_records = 5});
    retention_look(stream());
    rig_settle();
    ck_assert_uint_eq(stream()->first_offset, 3);
    ck_assert_uint_eq(purge_ok_view(await(POST(PURGE, purge, .keep = 3), 0)).first_offset, 5);
    ck_assert_uint_eq(purge_ok_view(await(POST(PURGE, purge, .keep = 1), 0)).purged, 2);
}

/* --- groups --- */

static bool tells_busy; /* of the next consumer */

static void attach_with(unsigned kind, struct group_spec_view spec, uint64_t max_distance)
{
    LOCAL_BUF(bytes);
    spec.mode = kind == KEYED ? RAILGUN__GROUP_SPEC__MODE__MODE_KEYED : kind == STRICT;
    spec.filter = span_of(kind == FILTERED ? "k.*" : "");
    group_spec_view_write(&bytes, &spec);
    VIEW_WRITE(&bytes, group_spec,
               WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("dead"), WITH(max_failed, 0),
                            .max_distance = max_distance));
    (void) await(POST(ATTACH, log_attach, .consumer = CONSUMER, .group_id = TALK_GROUP,
                      .group = span_of("g"), .spec = buf_span(&bytes), .credit_messages = 1 << 20,
                      .credit_bytes = 1 << 30, .takes_skips = kind != WITHOUT_SKIPS,
                      .tells_busy = tells_busy),
                 0);
}

static void attach(unsigned kind)
{
    attach_with(kind, (struct group_spec_view){.max_in_flight = 8, .max_waiting = 12}, 0);
}

static struct group_info_view group_info(void)
{
    return group_info_view(await(POST(GROUP_INFO, log_group_ref, .group_id = TALK_GROUP), 0));
}

static void expect_delivered(const char *offsets)
{
    LOCAL_BUF(text);
    rig_settle();
    for (size_t i = 0; i < rig.delivery_count; i++) {
        for (uint64_t at = rig.deliveries[i].first; at <= rig.deliveries[i].last; at++) {
            buf_printf(&text, "%s%u", text.size != 0 ? " " : "", (unsigned) at);
        }
    }
    rig.delivery_count = 0;
    ck_assert_str_eq(buf_text(&text), offsets);
}

TEST(removed_runs_fill_neither_pages_nor_the_limit_of_holes)
{
    publish(400);
    (void) REMOVE(.filter = span_of("k.0,k.2"));
    ck_assert_uint_eq(group_info().lag, 200);
    attach_with(SHARED, (struct group_spec_view){.max_holes = 4}, 0);
    ck_assert_uint_eq(rig.frames_with_skips, 1);
    publish(1);
    ck_assert_uint_eq(group_info().in_flight, 201);
}

TEST(removed_records_do_not_count_for_the_distance)
{
    publish(100);
    (void) remove_range(2, 96);
    attach_with(SHARED, (struct group_spec_view){0}, 3);
    (void) await(talk_ack(0, CONSUMER, 98, 98), 0);
    ck_assert_uint_eq(group_info().dead, 0);
    (void) await(talk_ack(0, CONSUMER, 99, 99), 0);
    ck_assert_uint_eq(group_info().dead, 1);
}

TEST(a_held_message_blocks_its_key_although_it_is_removed)
{
    publish(9);
    attach(KEYED);
    expect_delivered("1 2 3 4");
    (void) REMOVE(.key = span_of("k.1"), .keep = 1);
    expect_delivered("");
    ck_assert_uint_eq(group_info().lag, 7); /* the removed one does not count */
    (void) talk_ack(0, CONSUMER, 1, 1);
    expect_delivered("9");
}

#define TELL(type, view, ...)                                                                      \
    __extension__({                                                                                \
        LOCAL_BUF(told);                                                                           \
        VIEW_WRITE(&told, view, __VA_ARGS__);                                                      \
        rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_##type, CONSUMER, buf_span(&told), NULL);     \
    })

/* As a library that is at work on the first message. */
static void return_unseen(uint64_t last, uint64_t credit)
{
    (void) await(TELL(EXTEND, extend, RANGE(1, 1), .busy = true), 0);
    (void) await(TELL(END_CREDIT, credit, .messages = 0), 0);
    LOCAL_BUF(range);
    VIEW_WRITE(&range, offset_range, .first = 2, .last = last);
    (void) await(TELL(ACK, ack,
                      WITH_MESSAGE(nacks, nack, .range = buf_span(&range), .no_count = true,
                                   .unseen = true)),
                 0);
    (void) await(TELL(EXTEND, extend, WITH(busy, false)), 0);
    rig_wait_ms(10);
    expect_delivered("");
    struct member *member =
        members_find(logd_members(stream()->logd), &rig.link[leader()], CONSUMER);
    LOCAL_BUF(more);
    VIEW_WRITE(&more, credit, .messages = credit, .bytes = 1 << 20);
    member_handle_credit(member, &(struct bus_message){.meta = buf_span(&more)});
}

static void give_back_and_withdraw(unsigned kind)
{
    publish(4);
    tells_busy = true;
    attach(kind);
    expect_delivered("1 2 3 4");
    (void) await(talk_control(0, TALK_GROUP, RAILGUN__GROUP_CONTROL__OP__PAUSE, 0), 0);
    return_unseen(4, 1);
    (void) await(talk_control(0, TALK_GROUP, RAILGUN__GROUP_CONTROL__OP__RESUME, 0), 0);
    expect_delivered("2");
    return_unseen(2, 3);
    expect_delivered("2 3 4");
    (void) remove_range(3, 3);
    ck_assert_uint_eq(rig.withdrawn, 1);
    return_unseen(4, 3);
    expect_delivered("2 4");
    ck_assert_uint_eq(group_info().redelivered_total + group_info().check_errors + rig.cancelled,
                      0);

    ck_assert_int_eq(
        trim_propose(stream(), &(struct entry_trim_view){.first_offset = 2}, &(uint64_t){0}), 0);
    rig_settle();
    ck_assert_uint_eq(rig.withdrawn, 1); /* that was retention */
    (void) await(talk_purge(0, 5), 0);
    ck_assert_uint_eq(rig.withdrawn, 3);
}

TEST(a_shared_group_takes_unseen_messages_back_in_order_and_tells_of_withdrawn_ones)
{
    give_back_and_withdraw(SHARED);
}

TEST(a_strict_group_takes_unseen_messages_back_in_order_and_tells_of_withdrawn_ones)
{
    give_back_and_withdraw(STRICT);
}

TEST(a_keyed_group_takes_unseen_messages_back_in_order_and_tells_of_withdrawn_ones)
{
    give_back_and_withdraw(KEYED);
}

TEST(a_filtered_group_takes_unseen_messages_back_in_order_and_tells_of_withdrawn_ones)
{
    give_back_and_withdraw(FILTERED);
}

TEST(removed_records_are_no_gap_when_they_are_trimmed)
{
    publish(20);
    attach(SHARED);
    (void) await(talk_ack(0, CONSUMER, 2, 3), 0);
    (void) remove_range(3, 17);
    (void) await(talk_purge(0, 20), 0);
    ck_assert_uint_eq(group_info().gap_records, 3);
    hand_over();
    ck_assert_uint_eq(group_info().gap_records, 3);
}

/* Without a member, the group has not passed over them. */
TEST(removed_records_are_no_gap_for_a_group_that_has_not_reached_them)
{
    publish(3);
    attach(SHARED);
    (void) await(talk_ack(0, CONSUMER, 2, 3), 0);
    (void) rig_ask(0, RAILGUN__BUS_TYPE__BUS_LOG_DETACH, CONSUMER, (struct span){0}, NULL);
    publish(17);
    (void) remove_range(3, 17);
    (void) await(talk_purge(0, 20), 0);
    ck_assert_uint_eq(group_info().gap_records, 3);
    hand_over();
    ck_assert_uint_eq(group_info().gap_records, 3);
}

TEST(a_replay_reads_the_copy_of_a_removed_record)
{
    publish(4);
    attach(FILTERED);
    expect_delivered("1 2 3 4");
    (void) await(talk_nack(0, CONSUMER, 1, 4, 0, true), 0);
    (void) remove_range(2, 3);
    (void) talk_dead_letters(0, TALK_GROUP, RAILGUN__DEAD_LETTERS__OP__REPLAY);
    expect_delivered("1 2 3 4");
    (void) await(talk_nack(0, CONSUMER, 1, 4, 0, true), 0);
    ck_assert_uint_eq(group_info().dead, 4);

    rig_step_down(RIG_DEAD, 0, true); /* a copy on another node is removed, too */
    rig_elect(RIG_DEAD, 1);
    removal_hide(rig_stream(1, RIG_DEAD), 6, 6);
    (void) talk_dead_letters(0, TALK_GROUP, RAILGUN__DEAD_LETTERS__OP__REPLAY);
    for (unsigned i = 0; i < 10; i++) {
        rig_wait_ms(200);
        rig_settle();
    }
    expect_delivered("1 3 4");
}

/* Of 10 messages, make 2, 4, 5 and 9 dead letters, acknowledge the others, and replay. */
static void replay_scattered(unsigned kind, bool removes)
{
    publish(10);
    attach_with(kind, (struct group_spec_view){0}, 0);
    expect_delivered("1 2 3 4 5 6 7 8 9 10");
    for (uint64_t at = 1; at <= 10; at++) {
        bool dies = at == 2 || at == 4 || at == 5 || at == 9;
        (void) await(dies ? talk_nack(0, CONSUMER, at, at, 0, true) : talk_ack(0, CONSUMER, at, at),
                     0);
    }
    if (removes) {
        (void) remove_range(4, 4);
        (void) await(talk_purge(0, 3), 0);
    }
    (void) await(talk_dead_letters(0, TALK_GROUP, RAILGUN__DEAD_LETTERS__OP__REPLAY), 0);
    rig_settle();
}

static void expect_scattered(size_t frames_with_skips)
{
    ck_assert_uint_eq(rig.frames_with_skips, frames_with_skips);
    ck_assert_uint_eq(rig.delivery_count, 3);
    for (size_t i = 0; i < rig.delivery_count; i++) {
        ck_assert_uint_eq(rig.deliveries[i].attempt, 2);
    }
    expect_delivered("2 4 5 9");
    ck_assert_uint_eq(group_info().in_flight, 4);
    (void) await(talk_ack(0, CONSUMER, 2, 9), 0);
    ck_assert_uint_eq(group_info().floor, 10);
    ck_assert_uint_eq(group_info().dead, 0);
}

TEST(scattered_replayed_letters_share_a_page)
{
    replay_scattered(SHARED, false);
    expect_scattered(1);
}

TEST(scattered_replayed_letters_share_a_page_in_strict_order)
{
    replay_scattered(STRICT, false);
    expect_scattered(1);
}

TEST(scattered_replayed_letters_share_a_page_with_copies_of_lost_records)
{
    replay_scattered(SHARED, true);
    expect_scattered(1);
}

TEST(scattered_replayed_letters_come_in_whole_pages_to_a_member_without_skips)
{
    replay_scattered(WITHOUT_SKIPS, false);
    expect_scattered(0);
}

TEST(other_retries_keep_their_order_beside_scattered_replayed_letters)
{
    replay_scattered(SHARED, false);
    publish(3);
    expect_delivered("2 4 5 9 11 12 13");
    (void) await(talk_nack(0, CONSUMER, 11, 11, 1000, false), 0);
    (void) await(talk_nack(0, CONSUMER, 12, 12, 3000, false), 0);
    (void) await(talk_nack(0, CONSUMER, 13, 13, 2000, false), 0);
    rig_wait_ms(4000);
    expect_delivered("11 13 12");
    ck_assert_uint_eq(rig.frames_with_skips, 1);
}

TEST(a_dead_letter_has_nothing_that_would_remove_records)
{
    LOCAL_BUF(extras);
    struct stream_page page CLOSED_BY(stream_page_release) = {0};
    struct batch_record record = {.replaces = true, .has_ttl_ms = true, .ttl_ms = 99000};
    uint64_t last;
    configure((struct stream_spec_view){.table = true});
    batch_extras_append(&extras, &record);
    (void) await(post_records(1, buf_span(&extras)), 0);
    attach(SHARED);
    (void) await(talk_nack(0, CONSUMER, 1, 1, 0, true), 0);
    ck_assert_int_eq(stream_read(rig_stream(0, RIG_DEAD), 1, 1, 1, &page, &last), 0);
    struct span rest = page.batch.bytes;
    ck_assert(batch_next(&rest, &record) == 1 && !record.replaces && !record.has_ttl_ms);
}

TEST(remove_gives_up_damaged_records)
{
    publish(2);
    publish(2);
    publish(2);
    tail_drop(stream()->logd->tail, &stream()->tail);
    stream_mark_corrupt(stream(), 3, 4);
    ranges_set(stream()->corrupt, 3, 4, CORRUPT_LOST);
    attach(SHARED);
    expect_delivered("1 2 5 6");
    (void) talk_ack(0, CONSUMER, 1, 6);
    summaries_drop(stream()); /* so their keys are unknown */
    (void) await(POST_REMOVE(.key = span_of("k.1")), ERR_CORRUPT);
    ck_assert_uint_eq(remove_range(3, 4), 2);
    ck_assert_uint_eq(group_info().floor, 6);
    ck_assert_uint_eq(streams_lost_records(stream()->logd), 0);
}

/* --- random work --- */

enum { STEPS = 150, OFFSETS_MAX = 12 * STEPS };
enum fate { OPEN, HELD, DONE };

struct work {
    unsigned kind;
    struct prng prng;
    uint64_t epoch;
    enum fate fates[OFFSETS_MAX];
};

static void take_deliveries(struct work *self)
{
    uint64_t step = self->kind == KEYED ? KEYS : self->kind == STRICT ? 1 : OFFSETS_MAX;
    self->epoch = group_info().epoch;
    for (size_t i = 0; i < rig.delivery_count; i++) {
        for (uint64_t at = rig.deliveries[i].first; at <= rig.deliveries[i].last; at++) {
            ck_assert(self->fates[at] == OPEN && !is_removed(at));
            self->fates[at] = HELD;
            bool is_in_order = true;
            for (uint64_t back = step; back < at; back += step) {
                enum fate fate = self->fates[at - back];
                is_in_order &= fate == DONE || (fate == HELD ? step == 1 : is_removed(at - back));
            }
            ck_assert_msg(is_in_order, "%u is too early", (unsigned) at);
        }
    }
    rig.delivery_count = 0;
}

static void give_back(struct work *self, uint64_t first, uint64_t last)
{
    for (uint64_t at = first; at <= last; at++) {
        self->fates[at] = self->fates[at] == HELD ? OPEN : self->fates[at];
    }
}

/* Report on one of the oldest held messages. Returns its offset. */
static uint64_t report(struct work *self, bool is_ack)
{
    uint64_t at = 1;
    LOCAL_BUF(ack);
    while (at < stream()->next_offset &&
           (self->fates[at] != HELD || (self->kind != STRICT && prng_below(&self->prng, 2) == 0))) {
        at++;
    }
    if (self->fates[at] == HELD && is_ack) {
        self->fates[at] = DONE;
        VIEW_WRITE(&ack, ack, RANGE(at, at));
    } else if (self->fates[at] == HELD) {
        give_back(self, at, self->kind == STRICT ? OFFSETS_MAX - 1 : at);
        size_t nack = pb_begin(&ack, ACK__NACKS);
        range_append(&ack, NACK__RANGE, at, at);
        pb_append_varint(&ack, NACK__DELAY_MS, 200 * prng_below(&self->prng, 3));
        pb_end(&ack, nack);
    }
    VIEW_WRITE(&ack, ack, .sync = true, .epoch = self->epoch);
    (void) rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ACK, CONSUMER, buf_span(&ack), NULL);
    return at;
}

static void work_at_random(unsigned kind)
{
    struct work self = {.kind = kind};
    uint64_t near = 1;
    prng_init(&self.prng, kind);
    attach(kind);
    for (unsigned step = 0; step < STEPS || group_info().floor + 1 < stream()->next_offset;
         step++) {
        uint64_t dice = step < STEPS ? prng_below(&self.prng, 20) : 19;
        uint64_t first = near + prng_below(&self.prng, 30);
        ck_assert_uint_lt(step, OFFSETS_MAX);
        if (dice < 2) {
            publish(12);
        } else if (dice < 8 && first + dice / 2 - 1 < stream()->next_offset) {
            (void) remove_range(first, first + dice / 2 - 1);
        } else if (dice == 8 && kind != STRICT) { /* that would wait for its former member */
            hand_over();
            give_back(&self, 1, OFFSETS_MAX - 1);
            attach(kind);
        } else {
            near = report(&self, dice > 11);
            rig_wait_ms(60);
        }
        take_deliveries(&self);
    }
    for (uint64_t at = 1; at < stream()->next_offset; at++) {
        ck_assert(self.fates[at] == DONE || (self.fates[at] == OPEN && is_removed(at)));
    }
    struct group_info_view info = group_info();
    ck_assert(info.lag == 0 && info.gap_records == 0 && info.check_errors == 0 && info.dead == 0);
}

TEST(a_shared_group_gets_all_but_the_removed_records)
{
    work_at_random(SHARED);
}

TEST(a_strict_group_gets_all_but_the_removed_records)
{
    work_at_random(STRICT);
}

TEST(a_keyed_group_gets_all_but_the_removed_records)
{
    work_at_random(KEYED);
}

TEST(a_filtered_group_gets_all_but_the_removed_records)
{
    work_at_random(FILTERED);
}

TEST(a_consumer_without_skips_gets_all_but_the_removed_records)
{
    work_at_random(WITHOUT_SKIPS);
    ck_assert_uint_eq(rig.frames_with_skips, 0);
}
