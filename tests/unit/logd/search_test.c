/* Reads with a filter, a key or last_per_key, and the tables of last records. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "logd/keys/key_table.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { OTHER_STREAM = 2000 };

/* Publish a record for each number, with the key "k.<number % keys>". */
static void publish(struct node *node, uint64_t stream, unsigned first, unsigned count,
                    unsigned keys)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    for (unsigned i = first; i < first + count; i++) {
        char key[16];
        (void) snprintf(key, sizeof(key), "k.%u", i % keys);
        batch_append(&batch, span_of("x"), (struct span){0}, span_of(key), (struct span){0});
    }
    struct payload *copy = payload_copy(buf_span(&batch));
    struct slice body = {copy, payload_span(copy)};
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, stream, (struct span){0}, &body, &answer);
    slice_release(&body);
    ck_assert_int_eq(answer.status, 0);
}

struct query {
    uint64_t stream; /* 0: NODE_STREAM */
    uint64_t from;   /* 0: the first record */
    const char *filter;
    const char *key;
    bool last;
    uint64_t records;
    uint64_t bytes;
    uint64_t wait_ms;
};

static void send_query(struct node *node, const struct query *query, struct answer *answer)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t start = pb_begin(&meta, READ__START);
    pb_append_varint(&meta, START__OFFSET, query->from);
    pb_end(&meta, start);
    pb_append_bytes(&meta, READ__FILTER, span_of(query->filter != NULL ? query->filter : ""));
    pb_append_bytes(&meta, READ__KEY, span_of(query->key != NULL ? query->key : ""));
    pb_append_varint(&meta, READ__LAST_PER_KEY, query->last);
    pb_append_varint(&meta, READ__MAX_RECORDS, query->records);
    pb_append_varint(&meta, READ__MAX_BYTES, query->bytes);
    pb_append_varint(&meta, READ__WAIT_MS, query->wait_ms);
    node_send(node, RAILGUN__BUS_TYPE__BUS_LOG_READ,
              query->stream != 0 ? query->stream : NODE_STREAM, buf_span(&meta), NULL, answer);
}

/* The answer as text: its offsets and "> NEXT", or the error with its range. Clears it. */
static const char *text_of(struct answer *answer)
{
    static char text[256];
    struct buf out CLOSED_BY(buf_release) = {0};
    struct hot_delivery page;
    struct hot_range run = {0};
    if (answer->status != 0) {
        (void) hot_range_read(meta_bytes(buf_span(&answer->meta), ERROR__RANGE), &run);
        buf_printf(&out, "%s %" PRIu64 "-%" PRIu64, err_name(answer->status), run.first, run.last);
    } else {
        ck_assert(hot_read_ok_read(buf_span(&answer->meta), &page) == 0 && page.is_filtered);
        for (struct hot_runs runs = hot_runs_of(&page); hot_runs_next(&runs, &run);) {
            for (; run.first <= run.last; run.first++) {
                buf_printf(&out, "%" PRIu64 " ", run.first);
            }
        }
        buf_printf(&out, "> %" PRIu64, page.next_offset);
    }
    (void) snprintf(text, sizeof(text), "%s", buf_text(&out));
    answer_clear(answer);
    return text;
}

static const char *ask(struct node *node, const struct query *query)
{
    struct answer answer;
    for (bool first = true; first || answer.status == ERR_OVERLOADED; first = false) {
        if (!first) {
            answer_clear(&answer); /* the keys are being collected */
        }
        send_query(node, query, &answer);
        node_wait(node, &answer);
    }
    return text_of(&answer);
}

#define EXPECT(text, ...)                                                                          \
    do {                                                                                           \
        const char *got_ = ask(node, &(struct query){__VA_ARGS__});                                \
        ck_assert_str_eq(got_, text);                                                              \
    } while (0)

TEST_WITH(node, a_filtered_page_has_the_matching_records_and_says_where_to_go_on)
{
    publish(node, NODE_STREAM, 1, 6, 4);
    (void) node_publish(node, NODE_STREAM, 7, 2, 10); /* without keys */
    publish(node, NODE_STREAM, 9, 3, 4);
    EXPECT("1 2 5 6 9 10 > 12", .filter = "k.1,*.2");
    EXPECT("5 6 > 7", .filter = "k.1,*.2", .from = 3, .records = 2);
    EXPECT("1 > 5", .key = "k.1", .bytes = 1);
    EXPECT("6 7 8 9 > 10", .filter = "#", .from = 6, .records = 4);
    EXPECT("> 12", .key = "k.*");
    EXPECT("> 12", .key = "k.1", .from = 12);
    EXPECT("OUT_OF_RANGE 0-0", .key = "k.1", .from = 13);
    EXPECT("BAD_REQUEST 0-0", .filter = "k*");
}

TEST_WITH(node, one_request_scans_only_a_part_of_a_long_stream)
{
    for (uint64_t i = 0; i < 10; i++) {
        (void) node_publish(node, NODE_STREAM, 1 + i * 10, 10, 60000);
    }
    publish(node, NODE_STREAM, 1, 1, 2);
    const char *page = ask(node, &(struct query){.key = "k.1", .wait_ms = 60000});
    ck_assert_msg(page[0] == '>' && strcmp(page, "> 1") != 0 && strlen(page) < 5, "%s", page);
}

TEST_WITH(node, a_waiting_read_is_answered_only_by_a_record_that_matches)
{
    struct answer answer;
    publish(node, NODE_STREAM, 1, 2, 10);
    send_query(node, &(struct query){.filter = "*.5", .wait_ms = 60000}, &answer);
    publish(node, NODE_STREAM, 3, 2, 10);
    publish(node, NODE_STREAM, 5, 2, 10);
    node_wait(node, &answer);
    const char *page = text_of(&answer);
    ck_assert_str_eq(page, "5 > 7");
    EXPECT("> 7", .filter = "*.9", .wait_ms = 1);
}

TEST_WITH(node, the_last_record_of_a_key_follows_publishes_and_purges)
{
    EXPECT("> 1", .key = "k.1", .last = true);
    publish(node, NODE_STREAM, 1, 7, 3);
    EXPECT("7 > 8", .key = "k.1", .last = true);
    EXPECT("> 8", .key = "k.3", .last = true);
    (void) node_publish(node, NODE_STREAM, 8, 1, 10);
    publish(node, NODE_STREAM, 3, 1, 3);
    EXPECT("5 7 9 > 10", .last = true);
    EXPECT("7 > 8", .last = true, .filter = "k.0,k.1", .records = 1);
    EXPECT("> 10", .last = true, .key = "k.2", .from = 6);
    node_purge(node, NODE_STREAM, 6);
    EXPECT("> 10", .key = "k.2", .last = true);
    EXPECT("7 9 > 10", .last = true);
    ck_assert_uint_eq(*metrics_counter(node->metrics, "railgun_key_tables_built_total", ""), 1);
}

TEST_WITH(node, a_key_whose_newer_record_may_be_damaged_has_no_answer)
{
    publish(node, NODE_STREAM, 1, 3, 10);
    publish(node, NODE_STREAM, 2, 2, 10); /* offsets 4 and 5 */
    publish(node, NODE_STREAM, 3, 1, 10);
    struct stream *stream = node_stream(node, NODE_STREAM);
    tail_shrink(node->logd->tail, 0);
    stream_mark_corrupt(stream, 4, 5);
    EXPECT("CORRUPT 4-5", .key = "k.2", .last = true);
    EXPECT("CORRUPT 4-5", .key = "k.9", .last = true);
    EXPECT("6 > 7", .key = "k.3", .last = true);
    EXPECT("2 > 4", .key = "k.2");
    EXPECT("CORRUPT 4-5", .last = true, .from = 3);
    ranges_destroy(&stream->corrupt); /* another replica has sent them */
    EXPECT("4 > 7", .key = "k.2", .last = true);
    EXPECT("1 4 6 > 7", .last = true);
}

TEST(tables_share_their_memory_and_one_that_cannot_fit_is_refused)
{
    struct node one CLOSED_BY(node_end);
    struct node *node = &one;
    node_init(node);
    node->options.keys_bytes = 50 << 10;
    snapshot_begin(&node->changes, node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&node->changes, OTHER_STREAM, 1, (struct span){0});
    node_start(node);
    const uint64_t *built = metrics_counter(node->metrics, "railgun_key_tables_built_total", "");
    publish(node, NODE_STREAM, 1, 900, 10000);
    publish(node, OTHER_STREAM, 1, 900, 10000);
    EXPECT("5 > 901", .key = "k.5", .last = true);
    EXPECT("5 > 901", .key = "k.5", .last = true, .stream = OTHER_STREAM);
    ck_assert_ptr_null(node_stream(node, NODE_STREAM)->last_keys);
    publish(node, NODE_STREAM, 901, 2000, 10000);
    EXPECT("QUOTA 0-0", .key = "k.5", .last = true);
    EXPECT("QUOTA 0-0", .last = true);
    ck_assert_uint_eq(*built, 3); /* the refusal is remembered */
    node_purge(node, NODE_STREAM, 2500);
    EXPECT("2600 > 2901", .key = "k.2600", .last = true);
}

TEST_WITH(shipping, keys_are_found_among_records_that_only_the_store_has)
{
    struct node *node = &shipping->node;
    char expected[32];
    publish(node, NODE_STREAM, 1, 5, 3);
    (void) snprintf(expected, sizeof(expected), "4 > %" PRIu64, shipping_fill(shipping));
    ck_assert(shipping_is_away(shipping, 4));
    EXPECT(expected, .key = "k.1", .last = true);
    ck_assert(strncmp(ask(node, &(struct query){.filter = "k.2"}), "2 5 > ", 6) == 0);
}

TEST(a_key_table_keeps_the_newest_offsets_and_forgets_removed_keys)
{
    struct key_table *table = key_table_new();
    bool is_right = true;
    for (uint64_t i = 1; i <= 60000; i++) {
        uint64_t key = i % 40000;
        is_right &= key_table_put(table, span_make(&key, sizeof(key)), i, 1);
        is_right &= key_table_put(table, span_make(&key, sizeof(key)), 1, 1); /* a second scan */
    }
    for (uint64_t key = 1; key < 50000; key++) {
        is_right &=
            key_table_get(table, span_make(&key, sizeof(key))) == (key <= 20000  ? key + 40000
                                                                   : key < 40000 ? key
                                                                                 : 0);
    }
    ck_assert(is_right && key_table_lowest(table, 1) == 20001);
    ck_assert_uint_le(key_table_bytes(table), 40000 * 43);
    for (uint64_t i = 60001; i <= 160000; i++) {
        is_right &= key_table_put(table, span_make(&i, sizeof(i)), i, i - 1000);
    }
    ck_assert(is_right && key_table_bytes(table) < 100000);
    key_table_destroy(&table);
}
