/* Message IDs: which records are stored once, how duplicates are answered, and which IDs are known
 * after a restart. */
#include <inttypes.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "logd/append/append.h"
#include "logd/ids/private.h"
#include "logd/ids/cold.h"
#include "logd/ids/copy.h"
#include "logd/ids/run.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/wished.h"

/* --- duplicates --- */

TEST(an_id_is_stored_once_and_a_duplicate_gets_the_original_offset)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    SAYS(wished_publish(&node, "a=1 b=2 =3"), "+3@1");
    SAYS(wished_publish(&node, "a=1 b=2 =3"), "+1@4 0=DUPLICATE@1 1=DUPLICATE@2");
    SAYS(wished_publish(&node, "a=1"), "+0@0 0=DUPLICATE@1");
    SAYS(wished_publish(&node, "c=4 a=1 d=5"), "+2@5 1=DUPLICATE@1");
    SAYS(wished_publish(&node, "e=6 f=7 e=6 f=7 g=8"), "+3@7 2=DUPLICATE@7 3=DUPLICATE@8");
    SAYS(wished_stored(&node), "1 2 3 3 4 5 6 7 8");
}

TEST(a_stream_may_reject_duplicates)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .reject = true});
    SAYS(wished_publish(&node, "a=1 b=2"), "+2@1");
    SAYS(wished_publish(&node, "c=3 b=2"), "DUPLICATE_ID @2");
    SAYS(wished_publish(&node, "c=3"), "+1@3"); /* the refused batch has stored nothing */
    SAYS(wished_publish_each(&node, "d=4 b=2 e=5"), "+2@4 1=DUPLICATE_ID@2");
    SAYS(wished_stored(&node), "1 2 3 4 5");
}

TEST(an_id_with_another_payload_is_an_error_and_never_stored)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    SAYS(wished_publish(&node, "a=1 b=2"), "+2@1");
    SAYS(wished_publish(&node, "c=3 b=other"), "DUPLICATE_MISMATCH @2");
    SAYS(wished_publish(&node, "x=1 x=2"), "DUPLICATE_MISMATCH");
    SAYS(wished_publish_each(&node, "c=3 b=other d=4"), "+2@3 1=DUPLICATE_MISMATCH@2");
    SAYS(wished_stored(&node), "1 2 3 4");
}

TEST(a_stream_may_require_ids)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = REQUIRED});
    SAYS(wished_publish(&node, "a=1 =2"), "BAD_REQUEST");
    SAYS(wished_publish(&node, "=2"), "BAD_REQUEST");
    SAYS(wished_publish_each(&node, "a=1 =2 b=3"), "+2@1 1=BAD_REQUEST");
    SAYS(wished_publish(&node, "a=1 c=4"), "+1@3 0=DUPLICATE@1");
}

/* All publishes are sent together, so the first one is not durable yet when the others come. */
TEST(a_duplicate_of_a_record_in_flight_waits_for_it_and_order_is_kept)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    static const char *const sent[] = {"a=1 b=2", "c=3 a=1", "=4", "a=1", "c=3 =5"};
    static const char *const said[] = {"+2@1", "+1@3 1=DUPLICATE@1", "+1@4", "+0@0 0=DUPLICATE@1",
                                       "+1@5 0=DUPLICATE@3"};
    enum { COUNT = sizeof(sent) / sizeof(sent[0]) };
    struct answer answers[COUNT];
    struct buf meta = {0};
    for (unsigned i = 0; i < COUNT; i++) {
        wished_send(&node, sent[i], &meta, &answers[i]);
    }
    for (unsigned i = 0; i < COUNT; i++) {
        node_wait(&node, &answers[i]);
        SAYS(wished_answer(&answers[i]), said[i]);
        answer_clear(&answers[i]);
    }
    ck_assert_uint_gt(*node.logd->count.waited, 0);
    ck_assert_uint_eq(append_open_count(node.logd->append), 0);
    SAYS(wished_stored(&node), "1 2 3 4 5");
}

TEST(ids_of_records_that_did_not_fit_into_the_journal_are_forgotten)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.options.journal.queue_bytes_max = 64 << 10;
    snapshot_begin(&node.changes, 7, false);
    wish_encode(&(struct wish){.mode = OPTIONAL}, 1, &node.changes);
    node_start(&node);
    enum { COUNT = 200 };
    static struct answer answers[COUNT];
    char *large = mem_new(4001);
    memset(large, 'x', 4000);
    for (unsigned i = 0; i < COUNT; i++) {
        char id[16];
        struct buf batch = {0};
        int size = snprintf(id, sizeof(id), "%u", i % (COUNT / 2));
        batch_append(&batch, span_make(large, 4000), span_make(id, (size_t) size), (struct span){0},
                     (struct span){0});
        struct payload *payload = payload_copy(buf_span(&batch));
        struct slice slice = {payload, payload_span(payload)};
        node_send(&node, PUBLISH, NODE_STREAM, (struct span){0}, &slice, &answers[i]);
        slice_release(&slice);
        buf_release(&batch);
    }
    for (unsigned i = 0; i < COUNT; i++) {
        char wanted[64];
        node_wait(&node, &answers[i]);
        if (i < COUNT / 2) {
            (void) snprintf(wanted, sizeof(wanted), "+1@%u", i + 1);
        } else {
            (void) snprintf(wanted, sizeof(wanted), "+0@0 0=DUPLICATE@%u", i - COUNT / 2 + 1);
        }
        SAYS(wished_answer(&answers[i]), wanted);
        answer_clear(&answers[i]);
    }
    ck_assert_uint_eq(stream_next_offset(node_stream(&node, NODE_STREAM)), COUNT / 2 + 1);
    mem_free(large);
}

/* --- the window --- */

TEST(an_id_may_come_again_when_its_window_has_passed)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 10000});
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    wished_time.real_us += 9999999;
    SAYS(wished_publish(&node, "a=1"),
         "+0@0 0=DUPLICATE@1"); /* a duplicate does not restart the window */
    wished_time.real_us += 1;
    SAYS(wished_publish(&node, "a=1"), "+1@2");
    SAYS(wished_publish(&node, "a=1"), "+0@0 0=DUPLICATE@2");
}

TEST(a_duplicate_may_restart_the_window_of_its_id)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 10000, .refresh = true});
    SAYS(wished_publish(&node, "a=1 b=2"), "+2@1");
    wished_time.real_us += 8000000;
    SAYS(wished_publish(&node, "a=1 c=3"), "+1@3 0=DUPLICATE@1");
    wished_restart(&node, false);
    wished_time.real_us += 8000000;
    SAYS(wished_publish(&node, "a=1"), "+0@0 0=DUPLICATE@1");
    wished_restart(&node, true);
    wished_time.real_us += 8000000;
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+2@4 0=DUPLICATE@1");
    wished_time.real_us += 10000000;
    SAYS(wished_publish(&node, "a=1"), "+1@6");
}

TEST(an_id_may_be_remembered_forever)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 1000, .for_ever = true});
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    wished_time.real_us += UINT64_C(10) * 365 * 86400 * 1000000;
    SAYS(wished_publish(&node, "a=1 b=2"), "+1@2 0=DUPLICATE@1");
    wished_restart(&node, true);
    SAYS(wished_publish(&node, "a=1 b=2"), "+0@0 0=DUPLICATE@1 1=DUPLICATE@2");
}

TEST(a_full_window_refuses_new_ids_until_the_oldest_expire)
{
    struct node node CLOSED_BY(node_end);
    struct buf meta = {0};
    struct answer answer;
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 10000, .max_ids = 3});
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    wished_time.real_us += 4000000;
    SAYS(wished_publish(&node, "b=2 c=3"), "+2@2");
    wished_send(&node, "d=4", &meta, &answer);
    node_wait(&node, &answer);
    ck_assert_int_eq(answer.status, ERR_DEDUP_FULL);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), 4), 6001);
    answer_clear(&answer);
    SAYS(wished_publish(&node, "a=1 =x"), "+1@4 0=DUPLICATE@1");
    SAYS(wished_publish_each(&node, "d=4 =y e=5"), "+1@5 0=DEDUP_FULL 2=DEDUP_FULL");
    wished_time.real_us += 6000000;
    SAYS(wished_publish_each(&node, "d=4 e=5"), "+1@6 1=DEDUP_FULL");
    SAYS(wished_publish(&node, "d=4"), "+0@0 0=DUPLICATE@6");
}

TEST(a_full_window_may_forget_the_oldest_ids)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .max_ids = 3, .shrink = true});
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+3@1");
    SAYS(wished_publish(&node, "d=4"), "+1@4");
    ck_assert_uint_eq(*metrics_counter(node.metrics, "railgun_dedup_shrunk_total", ""), 1);
    for (unsigned i = 0; i < 2; i++) {
        SAYS(wished_publish(&node, "b=2 c=3 d=4"),
             "+0@0 0=DUPLICATE@2 1=DUPLICATE@3 2=DUPLICATE@4");
        wished_restart(&node, i == 0);
    }
    SAYS(wished_publish(&node, "a=1"), "+1@5");
    SAYS(wished_publish(&node, "1=1 2=1 3=1 4=1 5=1"), "+5@6");
    SAYS(wished_publish(&node, "2=1 3=1 4=1 5=1"),
         "+1@11 1=DUPLICATE@8 2=DUPLICATE@9 3=DUPLICATE@10");
}

TEST(ids_are_remembered_after_a_restart_and_without_the_database)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    SAYS(wished_publish(&node, "a=1 b=2 =3"), "+3@1");
    wished_time.real_us += 1000;
    SAYS(wished_publish(&node, "c=4"), "+1@4");
    uint64_t count = ids_count(node_stream(&node, NODE_STREAM)->ids);
    for (unsigned i = 0; i < 4; i++) {
        wished_restart(&node, i % 2 == 0);
        ck_assert_uint_eq(ids_count(node_stream(&node, NODE_STREAM)->ids), count);
        SAYS(wished_publish(&node, "a=1 b=2 c=4"),
             "+0@0 0=DUPLICATE@1 1=DUPLICATE@2 2=DUPLICATE@4");
        SAYS(wished_publish(&node, "a=2"), "DUPLICATE_MISMATCH @1");
    }
}

/* --- asking and forgetting --- */

static uint64_t dedup_ask(struct node *node, const char *id, bool forget, bool all, uint32_t field)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    if (id != NULL) {
        pb_append_bytes(&meta, 2, span_of(id));
    }
    pb_append_varint(&meta, 3, forget);
    pb_append_varint(&meta, 4, all);
    node_ask(node, DEDUP, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    uint64_t number = meta_number(buf_span(&answer.meta), field);
    return number;
}

TEST(ids_can_be_looked_up_and_forgotten)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+3@1");
    ck_assert_uint_eq(dedup_ask(&node, NULL, false, false, 1), 3);
    ck_assert_uint_eq(dedup_ask(&node, "b", false, false, 8), 2);
    ck_assert_uint_eq(dedup_ask(&node, "x", false, false, 7), 0);
    ck_assert_uint_eq(dedup_ask(&node, "b", true, false, 10), 1);
    ck_assert_uint_eq(dedup_ask(&node, "b", true, false, 10), 0);
    ck_assert_uint_eq(dedup_ask(&node, "b", false, false, 7), 0);
    wished_restart(&node, true);
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+1@4 0=DUPLICATE@1 2=DUPLICATE@3");
    wished_restart(&node, false);
    ck_assert_uint_eq(dedup_ask(&node, NULL, true, true, 10), 3);
    SAYS(wished_publish(&node, "a=1"), "+1@5");
    for (unsigned i = 0; i < 2; i++) {
        wished_restart(&node, i == 0);
        ck_assert_uint_eq(dedup_ask(&node, NULL, false, false, 1), 1);
        ck_assert_uint_eq(dedup_ask(&node, "b", false, false, 7), 0);
    }
    SAYS(wished_publish(&node, "a=1 b=2 c=3"), "+2@6 0=DUPLICATE@5");
}

TEST(bad_requests_about_ids_are_refused)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    static const struct {
        const char *id;
        bool forget;
        bool all;
    } bad[] = {{NULL, true, false}, {"a", true, true}, {"", false, false}, {NULL, false, true}};
    for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        struct buf meta = {0};
        struct answer answer;
        if (bad[i].id != NULL) {
            pb_append_bytes(&meta, 2, span_of(bad[i].id));
        }
        pb_append_varint(&meta, 3, bad[i].forget);
        pb_append_varint(&meta, 4, bad[i].all);
        node_ask(&node, DEDUP, NODE_STREAM, buf_span(&meta), NULL, &answer);
        ck_assert_int_eq(answer.status, ERR_BAD_REQUEST);
        answer_clear(&answer);
        buf_release(&meta);
    }
}

/* Change the wall clock, while no time passes. */
static void set_clock(int64_t by_us)
{
    wished_time.real_us += (uint64_t) by_us;
    wished_time.wrong_us += (uint64_t) by_us;
}

/* An ID must be known for exactly one minute although the clock was set, whether or not anything is
 * stored meanwhile. */
static void check_window(int64_t by_us, bool store, bool restart)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 60000});
    set_clock(by_us);
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    wished_time.real_us += 10000000;
    set_clock(-2 * by_us);
    if (store) {
        SAYS(wished_publish(&node, "b=1"), "+1@2");
    } else {
        ck_assert_uint_eq(dedup_ask(&node, "a", false, false, 7), 1);
    }
    set_clock(by_us);
    if (restart) {
        wished_restart(&node, false);
    }
    wished_time.real_us += 49000000;
    SAYS(wished_publish(&node, "a=1"), "+0@0 0=DUPLICATE@1");
    if (restart) {
        wished_restart(&node, true);
    }
    wished_time.real_us += 2000000;
    SAYS(wished_publish(&node, "a=1"), store ? "+1@3" : "+1@2");
    ck_assert_uint_eq(dedup_ask(&node, "a", false, false, 1), store ? 2 : 1);
}

TEST(an_id_is_remembered_for_its_window_even_if_the_clock_is_set)
{
    const int64_t year_us = INT64_C(365) * 86400 * 1000000;
    for (unsigned i = 0; i < 4; i++) {
        check_window(year_us, i % 2 == 0, i < 2);
        check_window(-year_us, i % 2 == 0, i < 2);
        check_window(5000000, i % 2 == 0, i < 2);
        check_window(-5000000, i % 2 == 0, i < 2);
    }
}

TEST(reading_writes_nothing_to_the_log_even_if_the_clock_was_set)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 60000});
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    const struct replica *log = node_stream(&node, NODE_STREAM)->replica;
    uint64_t last_index = replica_last_index(log);
    for (int by = -1; by <= 1; by += 2) {
        set_clock(by * INT64_C(86400000000));
        ck_assert_uint_eq(dedup_ask(&node, "a", false, false, 7), 1);
        ck_assert_uint_eq(replica_last_index(log), last_index);
        set_clock(-by * INT64_C(86400000000));
    }
}

/* --- records that the daemon itself publishes --- */

struct own {
    bool done;
    int error;
    uint64_t offsets[8];
    uint32_t count;
};

static void own_done(void *ud, int error, const uint64_t *offsets, uint32_t count)
{
    struct own *own = ud;
    own->done = true;
    own->error = error;
    own->count = count;
    memcpy(own->offsets, offsets, count * sizeof(*offsets));
}

static bool own_is_done(void *ud)
{
    const struct own *own = ud;
    return own->done;
}

TEST(a_batch_of_the_daemon_itself_gets_the_offsets_of_duplicates)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .fence = "A"});
    static const uint64_t wanted[2][3] = {{1, 2, 3}, {2, 4, 1}};
    static const char *const texts[] = {"a=1 b=2 c=3", "b=2 d=4 a=1"};
    for (unsigned i = 0; i < 2; i++) {
        struct own own = {0};
        struct slice batch = wished_batch(texts[i]);
        append_own(node.logd->append, node_stream(&node, NODE_STREAM), &batch, own_done, &own);
        slice_release(&batch);
        node_run_until(&node, own_is_done, &own);
        ck_assert_int_eq(own.error, 0);
        ck_assert_uint_eq(own.count, 3);
        ck_assert_mem_eq(own.offsets, wanted[i], sizeof(wanted[i]));
    }
}

/* Returns "id=payload". The ID begins with the ID of this node's stream, like those of dead
 * letters. */
static const char *letter(struct node *node, const char *rest)
{
    static char text[128];
    uuid_format(&node_stream(node, NODE_STREAM)->id, text);
    (void) snprintf(text + UUID_TEXT_SIZE - 1, sizeof(text) - UUID_TEXT_SIZE + 1, "%s", rest);
    return text;
}

TEST(clients_cannot_use_ids_of_dead_letters)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    static const char *const refused[] = {"/g/1=x", "/g/1/2=x", "/a.group/18446744073709551615=x"};
    for (unsigned i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        SAYS(wished_publish(&node, letter(&node, refused[i])), "BAD_REQUEST");
    }
    char text[256];
    (void) snprintf(text, sizeof(text), "a=1 %s b=2", letter(&node, "/g/1=x"));
    SAYS(wished_publish_each(&node, text), "+2@1 1=BAD_REQUEST");

    struct own own = {0};
    struct slice batch = wished_batch(letter(&node, "/g/1=own"));
    append_own(node.logd->append, node_stream(&node, NODE_STREAM), &batch, own_done, &own);
    slice_release(&batch);
    node_run_until(&node, own_is_done, &own);
    ck_assert_int_eq(own.error, 0);
    ck_assert_uint_eq(own.offsets[0], 3);

    wished_restart(&node, true);
    SAYS(wished_publish(&node, letter(&node, "/g/1=own")), "BAD_REQUEST");
    own = (struct own){0};
    batch = wished_batch(letter(&node, "/g/1=own"));
    append_own(node.logd->append, node_stream(&node, NODE_STREAM), &batch, own_done, &own);
    slice_release(&batch);
    node_run_until(&node, own_is_done, &own);
    ck_assert_uint_eq(own.offsets[0], 3);
}

TEST(clients_can_use_ids_that_only_look_like_those_of_dead_letters)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    static const char *const taken[] = {"/g/=1", "/g/1x=2", "/1=3", "//g=4", "/g=5", "=6"};
    for (unsigned i = 0; i < sizeof(taken) / sizeof(taken[0]); i++) {
        char said[16];
        (void) snprintf(said, sizeof(said), "+1@%u", i + 1);
        SAYS(wished_publish(&node, letter(&node, taken[i])), said);
    }
    SAYS(wished_publish(&node, "550e8400-e29b-41d4-a716-446655440000/step/3=7"), "+1@7");
}

/* --- in the database --- */

static struct ids *node_ids(struct node *node)
{
    return node_stream(node, NODE_STREAM)->ids;
}

/* Publish records "<number>" with the IDs "<number>", in batches. */
static void publish_numbers(struct node *node, unsigned from, unsigned to, const char *wanted)
{
    while (from < to) {
        struct buf text = {0};
        for (unsigned i = 0; i < 100 && from < to; i++, from++) {
            buf_printf(&text, "%u=%u ", from, from);
        }
        const char *said = wished_publish(node, buf_text(&text));
        ck_assert_msg(strncmp(said, wanted, strlen(wanted)) == 0, "%s", said);
        buf_release(&text);
    }
}

static bool spill_is_over(void *ud)
{
    struct node *node = ud;
    return node->logd->ids->spill == NULL && list_is_empty(&node->logd->ids->drops);
}

static bool memory_is_kept(void *ud)
{
    struct node *node = ud;
    return spill_is_over(ud) && ids_pool_memory(node->logd->ids) <= node->options.ids_bytes;
}

enum { SMALL_BYTES = 64 << 10 };

TEST(ids_that_do_not_fit_into_memory_are_found_in_the_database)
{
    struct node node CLOSED_BY(node_end);
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES);
    publish_numbers(&node, 0, 8000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    ck_assert_uint_eq(ids_count(node_ids(&node)), 8000);
    ck_assert_uint_lt(ids_hot_count(ids_hot(node_ids(&node))), 2000);
    publish_numbers(&node, 0, 8000, "+0@0 0=DUPLICATE@");
    SAYS(wished_publish(&node, "17=x"), "DUPLICATE_MISMATCH @18");
    for (unsigned i = 0; i < 3; i++) {
        wished_restart(&node, i == 1);
        ck_assert_uint_eq(ids_count(node_ids(&node)), 8000);
        ck_assert_uint_le(ids_pool_memory(node.logd->ids), SMALL_BYTES);
        publish_numbers(&node, 0, 8000, "+0@0 0=DUPLICATE@");
    }
    publish_numbers(&node, 8000, 9000, "+100@");
}

/* The IDs soon need more memory than the limit allows, so logd moves them to the database. Moved
 * IDs still need a little memory. At the end, this alone exceeds the limit. */
TEST_WITHIN(no_id_is_refused_because_the_memory_for_ids_is_small, 60)
{
    enum { ROUNDS = 4, BATCHES = 50, IDS = 100 };
    static struct answer answers[BATCHES];
    struct node node CLOSED_BY(node_end);
    struct buf meta = {0};
    unsigned id = 0;
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES / 4);
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < BATCHES; i++) {
            struct buf text = {0};
            for (unsigned end = id + IDS; id < end; id++) {
                buf_printf(&text, "%u=%u ", id, id);
            }
            wished_send(&node, buf_text(&text), &meta, &answers[i]);
            buf_release(&text);
        }
        for (unsigned i = 0; i < BATCHES; i++) {
            char wanted[32];
            (void) snprintf(wanted, sizeof(wanted), "+%u@%u", IDS, (round * BATCHES + i) * IDS + 1);
            node_wait(&node, &answers[i]);
            SAYS(wished_answer(&answers[i]), wanted);
            answer_clear(&answers[i]);
        }
    }
    node_run_until(&node, spill_is_over, &node);
    ck_assert_uint_gt(node_ids(&node)->cold_memory, SMALL_BYTES / 4);
    /* there are few runs, because each one makes lookups slower */
    ck_assert_uint_lt(node_ids(&node)->next_run, id / 100);
    publish_numbers(&node, 0, id, "+0@0 0=DUPLICATE@");
}

TEST(ids_in_the_database_expire)
{
    struct node node CLOSED_BY(node_end);
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 10000}, SMALL_BYTES);
    for (unsigned i = 0; i < 10; i++) {
        publish_numbers(&node, i * 1000, i * 1000 + 1000, "+100@");
        wished_time.real_us += 1000000;
    }
    node_run_until(&node, memory_is_kept, &node);
    wished_time.real_us += 2500000; /* IDs 0 to 2,999 have expired, 3,000 has not */
    SAYS(wished_publish(&node, "2999=2999 3000=3000"), "+1@10001 1=DUPLICATE@3001");
    wished_restart(&node, false);
    SAYS(wished_publish(&node, "2998=2998 3000=3000"), "+1@10002 1=DUPLICATE@3001");
    wished_time.real_us += 10000000;
    SAYS(wished_publish(&node, "x=y"), "+1@10003");
    ck_assert_uint_eq(ids_count(node_ids(&node)), 1);
    node_run_until(&node, spill_is_over, &node);
    wished_restart(&node, false);
    ck_assert_uint_eq(ids_count(node_ids(&node)), 1);
}

TEST(ids_in_the_database_can_be_forgotten)
{
    struct node node CLOSED_BY(node_end);
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES);
    publish_numbers(&node, 0, 5000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    ck_assert_uint_eq(dedup_ask(&node, "7", true, false, 10), 1);
    ck_assert_uint_eq(dedup_ask(&node, "7", false, false, 7), 0);
    ck_assert_uint_eq(dedup_ask(&node, "8", false, false, 8), 9);
    wished_restart(&node, false);
    SAYS(wished_publish(&node, "7=7 8=8"), "+1@5001 1=DUPLICATE@9");
    wished_restart(&node, true);
    SAYS(wished_publish(&node, "7=7 8=8"), "+0@0 0=DUPLICATE@5001 1=DUPLICATE@9");
    ck_assert_uint_gt(dedup_ask(&node, NULL, true, true, 10), 4000);
    publish_numbers(&node, 0, 1000, "+100@");
}

/* --- copying to another node --- */

enum { COPY_GROUP = 77, DAMAGED = 300, COPY_PIECE_BYTES = 256 << 10 };

TEST(a_copy_of_ids_begins_again_when_one_is_forgotten)
{
    struct node node CLOSED_BY(node_end);
    struct buf rows CLOSED_BY(buf_release) = {0};
    struct ids_place_view place = {0};
    bool is_last;
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES);
    publish_numbers(&node, 0, 5000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    ck_assert_int_eq(ids_copy_read(node_ids(&node), 1, &place, &rows, &is_last), 0);
    ck_assert_int_eq(ids_copy_read(node_ids(&node), 1, &place, &rows, &is_last), 0);
    ck_assert_uint_eq(dedup_ask(&node, "7", true, false, 10), 1);
    ck_assert_int_eq(ids_copy_read(node_ids(&node), 1, &place, &rows, &is_last), ERR_AGAIN);
}

/* Copy the IDs in the database in pieces of one row, and store each piece `times` times. */
static void check_copy_by_rows(unsigned times)
{
    struct node node CLOSED_BY(node_end);
    struct buf rows CLOSED_BY(buf_release) = {0};
    struct ids_place_view place = {0};
    bool is_last = false;
    size_t used = COPY_PIECE_BYTES - 1;
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES);
    publish_numbers(&node, 0, 5000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    struct ids_pool *pool = node.logd->ids;
    while (!is_last) {
        struct ids_place_view before = place;
        buf_reset(&rows);
        (void) buf_reserve(&rows, used);
        buf_advance(&rows, used);
        ck_assert_int_eq(ids_copy_read(node_ids(&node), 1, &place, &rows, &is_last), 0);
        ck_assert(is_last || place.run != before.run || place.part != before.part);
        struct span row = span_make(rows.data + used, rows.size - used);
        for (unsigned i = 0; i < times; i++) {
            ck_assert_int_eq(ids_copy_write(pool, COPY_GROUP, row), 0);
        }
    }
    uint64_t count = 0;
    LIST_FOREACH (&pool->copied, item) {
        count += LIST_ENTRY(item, struct ids_run, link)->count;
    }
    ck_assert_uint_gt(count, 0);
    ck_assert_uint_eq(count, node_ids(&node)->cold_count);
}

TEST(a_copy_of_ids_sends_each_row_once)
{
    check_copy_by_rows(1);
}

TEST(a_row_of_ids_that_an_older_version_repeats_counts_once)
{
    check_copy_by_rows(2);
}

TEST(damaged_copies_of_ids_do_no_harm)
{
    struct node node CLOSED_BY(node_end);
    struct buf rows CLOSED_BY(buf_release) = {0};
    struct ids_place_view place = {0};
    struct prng prng;
    bool is_last;
    prng_init(&prng, 1);
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL}, SMALL_BYTES);
    publish_numbers(&node, 0, 2000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    ck_assert_int_eq(ids_copy_read(node_ids(&node), 1, &place, &rows, &is_last), 0);
    struct ids_pool *pool = node.logd->ids;
    ck_assert_int_eq(ids_copy_write(pool, COPY_GROUP, buf_span(&rows)), 0);
    for (unsigned i = 0; i < DAMAGED; i++) {
        uint8_t *byte = rows.data + prng_below(&prng, i % 2 == 0 ? 64 : rows.size);
        uint8_t right = *byte;
        size_t size = i % 3 == 0 ? prng_below(&prng, rows.size) : rows.size;
        *byte = (uint8_t) prng_below(&prng, 256);
        int error = ids_copy_write(pool, COPY_GROUP, span_make(rows.data, size));
        ck_assert(error == 0 || error == ERR_BAD_FORMAT);
        *byte = right;
    }
    ck_assert(!node.failed);
    wished_restart(&node, false); /* without a snapshot, the copies are dropped */
    ck_assert(list_is_empty(&node.logd->ids->copied));
    publish_numbers(&node, 0, 2000, "+0@0 0=DUPLICATE@");
}

TEST(a_full_window_forgets_the_oldest_ids_in_the_database)
{
    struct node node CLOSED_BY(node_end);
    wished_small_start(&node, &(struct wish){.mode = OPTIONAL, .max_ids = 4000, .shrink = true},
                       SMALL_BYTES);
    publish_numbers(&node, 0, 10000, "+100@");
    node_run_until(&node, memory_is_kept, &node);
    uint64_t count = ids_count(node_ids(&node));
    ck_assert_uint_le(count, 4000);
    ck_assert_uint_gt(count, 3800);
    publish_numbers(&node, 6300, 10000, "+0@0 0=DUPLICATE@");
    publish_numbers(&node, 0, 1000, "+100@");
}

/* --- purge and retention --- */

static void purge_before(struct node *node, uint64_t before, bool forget_ids)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    pb_append_varint(&meta, 2, before);
    pb_append_varint(&meta, 4, forget_ids);
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
}

TEST(a_purge_forgets_ids_only_on_request)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    SAYS(wished_publish(&node, "a=1 b=2 c=3 d=4"), "+4@1");
    purge_before(&node, 3, false);
    for (unsigned i = 0; i < 2; i++) {
        SAYS(wished_publish(&node, "a=1 d=4"), "+0@0 0=DUPLICATE@1 1=DUPLICATE@4");
        wished_restart(&node, i == 0);
    }
    purge_before(&node, 4, true);
    for (unsigned i = 0; i < 2; i++) {
        wished_restart(&node, i == 0);
        ck_assert_uint_eq(dedup_ask(&node, "a", false, false, 7), 0);
        SAYS(wished_publish(&node, "d=4"), "+0@0 0=DUPLICATE@4");
    }
    SAYS(wished_publish(&node, "a=1 b=2 c=3 d=4"), "+3@5 3=DUPLICATE@4");
}

static bool a_file_is_released(void *ud)
{
    struct node *node = ud;
    struct journal_stats stats = journal_stats_read(node->logd->journal);
    return stats.first_seq > 2;
}

static bool files_are_written(void *ud)
{
    return !list_is_linked(&node_ids(ud)->files_link);
}

static void check_ids_outlive_files(unsigned mode)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.options.journal.file_bytes = 1 << 20;
    node.options.limits.batch_bytes_max = 256 << 10;
    node.options.release_ms = 1;
    snapshot_begin(&node.changes, 7, false);
    wish_encode(&(struct wish){.mode = mode}, 1, &node.changes);
    node_start(&node);
    publish_numbers(&node, 0, 1000, "+100@");
    char *large = mem_new(100001);
    struct buf text = {0};
    memset(large, 'x', 100000);
    for (unsigned i = 0; i < 40; i++) { /* fill some more files */
        buf_reset(&text);
        buf_printf(&text, "large%u=%s", i, large);
        ck_assert_int_eq(strncmp(wished_publish(&node, buf_text(&text)), "+1@", 3), 0);
    }
    purge_before(&node, 1030, false);
    node_run_until(&node, a_file_is_released, &node);
    publish_numbers(&node, 0, 1000, "+0@0 0=DUPLICATE@");
    /* these IDs are in the database */
    ck_assert_uint_gt(dedup_ask(&node, NULL, false, false, 3), 900);
    wished_restart(&node, false);
    publish_numbers(&node, 0, 1000, "+0@0 0=DUPLICATE@");
    ck_assert_uint_eq(dedup_ask(&node, "large39", false, false, 8), 1040);
    ck_assert_uint_eq(dedup_ask(&node, "large5", false, false, 8), 1006);
    ck_assert_uint_eq(dedup_ask(&node, "large5", true, false, 10), 1);
    node_run_until(&node, files_are_written, &node);
    for (unsigned i = 0; i < 2; i++) {
        wished_restart(&node, true);
        publish_numbers(&node, 0, 1000, "+0@0 0=DUPLICATE@");
        ck_assert_uint_eq(dedup_ask(&node, "large39", false, false, 8), 1040);
        ck_assert_uint_eq(dedup_ask(&node, "large5", false, false, 7), 0);
    }
    ck_assert_uint_gt(dedup_ask(&node, NULL, true, true, 10), 1000);
    ck_assert_int_eq(unlinkat(node.logd->dir_fd, "ids", AT_REMOVEDIR), 0); /* it is empty */
    buf_release(&text);
    mem_free(large);
}

TEST(ids_outlive_the_journal_files_of_their_records_and_the_database)
{
    check_ids_outlive_files(OPTIONAL);
}

TEST(ids_of_a_default_stream_outlive_journal_files_and_the_database)
{
    check_ids_outlive_files(IDS_AUTO);
}

/* --- random batches, compared with a model --- */

enum { MODEL_IDS = 300, MODEL_WINDOW_US = 3000000 };

struct model {
    uint64_t offset[MODEL_IDS];
    uint64_t ts_us[MODEL_IDS];
    uint64_t next;
};

/* Make a random batch of IDs, and the expected answer. */
static void model_batch(struct model *model, struct prng *prng, char text[1024], char wanted[2048])
{
    char remarks[1024] = "";
    size_t at = 0;
    size_t remark = 0;
    uint64_t base = model->next;
    uint64_t count = 1 + prng_below(prng, 12);
    for (uint64_t i = 0; i < count; i++) {
        uint64_t id = prng_below(prng, MODEL_IDS);
        at += (size_t) snprintf(text + at, 1024 - at, "id%" PRIu64 "=p%" PRIu64 " ", id, id);
        if (model->offset[id] != 0 && model->ts_us[id] + MODEL_WINDOW_US > wished_time.real_us) {
            remark += (size_t) snprintf(remarks + remark, sizeof(remarks) - remark,
                                        " %" PRIu64 "=DUPLICATE@%" PRIu64, i, model->offset[id]);
        } else {
            model->offset[id] = model->next++;
            model->ts_us[id] = wished_time.real_us;
        }
    }
    (void) snprintf(wanted, 2048, "+%" PRIu64 "@%" PRIu64 "%s", model->next - base,
                    model->next != base ? base : 0, remarks);
}

static void model_run(unsigned mode, uint64_t ids_bytes)
{
    uint64_t seed = test_seed();
    struct prng prng;
    prng_init(&prng, seed);
    struct node node CLOSED_BY(node_end);
    struct model model = {.next = 1};
    wished_small_start(&node, &(struct wish){.mode = mode, .window_ms = MODEL_WINDOW_US / 1000},
                       ids_bytes);
    unsigned steps = test_slowness() > 1 ? 150 : 600;
    for (unsigned i = 0; i < steps; i++) {
        char text[1024] = "";
        char wanted[2048];
        wished_time.real_us += prng_below(&prng, 200000);
        model_batch(&model, &prng, text, wanted);
        SAYS(wished_publish(&node, text), wanted);
        if (prng_below(&prng, 60) == 0) {
            wished_restart(&node, prng_below(&prng, 2) == 0);
        }
    }
}

TEST_WITHIN(a_stream_with_ids_agrees_with_a_model_over_restarts, 60)
{
    model_run(REQUIRED, 1 << 20);
}

TEST_WITHIN(a_stream_with_ids_in_the_database_agrees_with_a_model_over_restarts, 60)
{
    model_run(REQUIRED, 5000);
}

TEST_WITHIN(a_default_stream_agrees_with_a_model_over_restarts, 60)
{
    model_run(IDS_AUTO, 5000);
}

TEST(a_window_that_was_restarted_outlives_the_record_and_the_database)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL, .window_ms = 60000, .refresh = true});
    node_seal_early(&node.options);
    wished_restart(&node, false);
    SAYS(wished_publish(&node, "a=1"), "+1@1");
    while (!a_file_is_released(&node)) {
        (void) node_publish(&node, NODE_STREAM, 1, 100, 1000);
    }
    node_purge_all(&node, NODE_STREAM);
    for (unsigned i = 0; i < 4; i++) {
        wished_time.real_us += 40000000;
        SAYS(wished_publish(&node, "a=1"), "+0@0 0=DUPLICATE@1");
        wished_restart(&node, i % 2 != 0);
    }
}
