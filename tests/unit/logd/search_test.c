/* Reads with a filter, a key or last_per_key, and the summaries of keys. */
/* @rooms logd/readers */
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "logd/chunk/private.h"
#include "logd/keys/key_search.h"
#include "logd/keys/key_table.h"
#include "logd/keys/private.h"
#include "logd/keys/selection.h"
#include "logd/keys/summaries.h"
#include "logd/readers/search.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

static void publish_batch(struct node *node, uint64_t stream, const struct buf *batch)
{
    struct answer answer CLOSED_BY(answer_clear);
    struct payload *copy = payload_copy(buf_span(batch));
    struct slice body = {copy, payload_span(copy)};
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, stream, (struct span){0}, &body, &answer);
    slice_release(&body);
    ck_assert_int_eq(answer.status, 0);
}

/* Publish a record for each number, with the key "k.<number % keys>". */
static void publish(struct node *node, uint64_t stream, unsigned first, unsigned count,
                    unsigned keys)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    for (unsigned i = first; i < first + count; i++) {
        char key[16];
        (void) snprintf(key, sizeof(key), "k.%u", i % keys);
        batch_append(&batch, span_of("x"), (struct span){0}, span_of(key), (struct span){0});
    }
    publish_batch(node, stream, &batch);
}

struct query {
    uint64_t from; /* 0: the first record */
    const char *filter;
    const char *key;
    bool last;
    bool counts;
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
    pb_append_varint(&meta, READ__COUNT_MATCHES, query->counts);
    pb_append_varint(&meta, READ__MAX_RECORDS, query->records);
    pb_append_varint(&meta, READ__MAX_BYTES, query->bytes);
    pb_append_varint(&meta, READ__WAIT_MS, query->wait_ms);
    node_send(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, buf_span(&meta), NULL, answer);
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

static uint64_t read_for_keys(struct node *node)
{
    return *metrics_counter(node->metrics, "railgun_key_summaries_read_bytes_total", "");
}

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
    ck_assert_uint_eq(read_for_keys(node), 0);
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
    EXPECT("> 7", .key = "k.9", .last = true); /* their keys are still known */
    summaries_drop(stream);
    EXPECT("CORRUPT 4-5", .key = "k.2", .last = true);
    EXPECT("CORRUPT 4-5", .key = "k.9", .last = true);
    EXPECT("6 > 7", .key = "k.3", .last = true);
    EXPECT("2 > 4", .key = "k.2");
    EXPECT("CORRUPT 4-5", .last = true, .from = 3);
    ranges_destroy(&stream->corrupt); /* another replica has sent them */
    EXPECT("4 > 7", .key = "k.2", .last = true);
    EXPECT("1 4 6 > 7", .last = true);
}

/* --- summaries --- */

struct found {
    uint64_t count;
    uint64_t sum; /* of the offsets */
};

/* Read all pages. */
static struct found find_all(struct node *node, struct query query)
{
    struct found found = {0};
    while (query.from < node_stream(node, NODE_STREAM)->next_offset) {
        struct answer answer CLOSED_BY(answer_clear);
        struct hot_delivery page;
        struct hot_range run;
        send_query(node, &query, &answer);
        node_wait(node, &answer);
        if (answer.status == ERR_OVERLOADED) {
            continue;
        }
        ck_assert_int_eq(answer.status, 0);
        ck_assert_int_eq(hot_read_ok_read(buf_span(&answer.meta), &page), 0);
        found.count += meta_number(buf_span(&answer.meta), READ_OK__MATCHES);
        for (struct hot_runs runs = hot_runs_of(&page); hot_runs_next(&runs, &run);) {
            found.count += run.last - run.first + 1;
            found.sum += (run.first + run.last) * (run.last - run.first + 1) / 2;
        }
        query.from = page.next_offset;
    }
    return found;
}

#define FIND(...) find_all(node, (struct query){__VA_ARGS__})

/* Returns the number of files with summaries. With `damages`, each keeps only its first bytes. */
static size_t visit_files(const struct node *node, bool damages)
{
    LOCAL_BUF(pattern);
    glob_t files = {0};
    buf_printf(&pattern, "%s/keys/*", node->data_dir);
    size_t count = glob(buf_text(&pattern), 0, NULL, &files) == 0 ? files.gl_pathc : 0;
    for (size_t i = 0; i < count && damages; i++) {
        ck_assert(truncate(files.gl_pathv[i], 100) == 0 &&
                  truncate(files.gl_pathv[i], 1 << 20) == 0);
    }
    globfree(&files);
    return count;
}

static bool has_no_files(void *ud)
{
    return visit_files(ud, false) == 0;
}

static bool has_room_again(void *ud)
{
    uint64_t log_group = 0;
    return !summaries_lack_room(((struct node *) ud)->logd, &log_group);
}

/* Publish 20,000 keys, which are far more than the memory holds. */
static void publish_many(struct node *node)
{
    node->logd->options.keys_bytes = 64 << 10;
    for (unsigned i = 0; i < 20; i++) {
        publish(node, NODE_STREAM, 1 + i * 1000, 1000, UINT_MAX);
    }
}

TEST_WITH(node, more_keys_than_fit_into_memory_are_found_and_their_files_go_with_them)
{
    publish_many(node);
    EXPECT("5 > 20001", .key = "k.5", .last = true);
    EXPECT("> 20001", .key = "k.0", .last = true);
    ck_assert_uint_eq(FIND(.last = true).count, 20000);
    ck_assert_uint_eq(read_for_keys(node), 0);
    ck_assert_uint_le(shelf_memory(node_stream(node, NODE_STREAM)->summaries->items[0]->shelf),
                      96 << 10);
    ck_assert(!has_no_files(node) && visit_files(node, false) < 8);
    node_purge_all(node, NODE_STREAM);
    node_run_until(node, has_no_files, node);
}

TEST_WITH(node, a_lookup_in_many_summaries_takes_several_turns)
{
    struct range damaged;
    uint64_t offset;
    publish_many(node);
    struct stream *stream = node_stream(node, NODE_STREAM);
    stream->summaries->probes_max = 1;
    ck_assert_int_eq(key_search_newest(stream, span_of("k.0"), 0, &offset, &damaged),
                     ERR_OVERLOADED);
    EXPECT("5 > 20001", .key = "k.5", .last = true);
    EXPECT("> 20001", .key = "k.0", .last = true);
    publish(node, NODE_STREAM, 0, 2000, UINT_MAX);
    EXPECT("20001 > 22001", .key = "k.0", .last = true);
}

TEST_WITH(node, a_damaged_summary_is_made_again)
{
    publish_many(node);
    ck_assert_uint_ne(visit_files(node, true), 0);
    EXPECT("5000 > 20001", .key = "k.5000", .last = true);
    ck_assert_uint_ne(visit_files(node, true), 0);
    ck_assert_uint_eq(FIND(.filter = "k.*", .counts = true).count, 20000);
}

TEST_WITH(node, keys_without_room_on_the_disk_or_in_memory_are_reported_until_there_is_some)
{
    node->logd->chunks->reserve = INT64_MAX;
    publish_many(node);
    EXPECT("QUOTA 0-0", .key = "k.5", .last = true);
    ck_assert(!has_room_again(node));
    ck_assert_uint_eq(FIND(.key = "k.15000").sum, 15000);
    node->logd->chunks->reserve = 0;
    node_run_until(node, has_room_again, node);
    EXPECT("5 > 20001", .key = "k.5", .last = true);
    ck_assert_uint_ne(*metrics_counter(node->metrics, "railgun_key_tables_dropped_total", ""), 0);
    ck_assert_uint_ne(*metrics_counter(node->metrics, "railgun_key_tables_built_total", ""), 0);
}

TEST_WITH(node, summaries_that_nobody_has_used_leave_a_full_disk)
{
    publish_many(node);
    ck_assert(!has_no_files(node));
    node->logd->chunks->reserve = INT64_MAX;
    node_run_until(node, has_no_files, node);
    node->logd->chunks->reserve = 0;
    node->logd->options.keys_bytes = 64 << 20;
    EXPECT("5 > 20001", .key = "k.5", .last = true);
}

static uint64_t summarised(const struct summaries *summaries)
{
    uint64_t records = summaries->draft.count;
    for (size_t i = 0; i < summaries->count; i++) {
        records += summaries->items[i]->summary.records;
    }
    return records;
}

static bool is_tidy(void *ud)
{
    return ((const struct summaries *) ud)->tidy_from == 0;
}

TEST_WITH(node, the_hourly_check_erases_single_removed_keys_from_all_summaries)
{
    publish_many(node);
    struct summaries *summaries = node_stream(node, NODE_STREAM)->summaries;
    ck_assert_uint_gt(summaries->count, 1);
    uint64_t late = summaries->items[summaries->count - 1]->summary.first;
    node_purge(node, NODE_STREAM, 2);
    ck_assert_uint_eq(node_remove(node, NODE_STREAM, late, late), 1);
    ck_assert(test_in_time(summarised(summaries) == 20000)); /* the next tick may join summaries */
    summaries_removed(summaries->stream, 0, 0);
    summaries->erases_all = true;
    summaries->tidy_from = 1;
    node_run_until(node, is_tidy, summaries);
    ck_assert_uint_eq(summarised(summaries), 19998);
    ck_assert_uint_eq(FIND(.last = true).count, 19998);
}

TEST_WITH(node, a_record_whose_removal_was_never_logged_is_found_again)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    struct range damaged;
    uint64_t offset = 0;
    publish(node, NODE_STREAM, 1, 5, 3);
    summaries_drop(stream);
    removal_hide(stream, 4, 4);
    ck_assert(key_search_newest(stream, span_of("k.1"), 0, &offset, &damaged) == 0 && offset == 1);
    stream_follow(stream);
    stream_lead(stream, stream->term);
    EXPECT("4 > 6", .key = "k.1", .last = true);
}

static uint64_t fetches(struct node *node)
{
    return *metrics_counter(node->metrics, "railgun_ship_fetches_total", "");
}

TEST_WITH(shipping, after_a_restart_or_a_removal_only_the_wanted_records_leave_the_store)
{
    struct node *node = &shipping->node;
    publish(node, NODE_STREAM, 1, 5, 3);
    (void) shipping_fill(shipping);
    shipping_restart(shipping);
    uint64_t before = fetches(node);
    ck_assert_uint_eq(FIND(.key = "k.9", .last = true).count, 0);
    ck_assert_uint_eq(FIND(.filter = "*.9,other.#").count, 0);
    ck_assert_uint_eq(FIND(.filter = "k.*", .last = true, .counts = true).count, 3);
    ck_assert_uint_eq(fetches(node), before);
    ck_assert_uint_eq(FIND(.key = "k.1", .last = true).sum, 4);
    ck_assert_uint_eq(node_remove(node, NODE_STREAM, 4, 4), 1);
    ck_assert_uint_eq(FIND(.key = "k.1", .last = true).sum, 1);
    ck_assert_uint_eq(FIND(.filter = "k.2").sum, 2 + 5);
    ck_assert_uint_eq(read_for_keys(node), 0);
}

TEST_WITH(shipping, without_summaries_a_lookup_reads_back_to_its_key_and_only_once)
{
    struct node *node = &shipping->node;
    publish(node, NODE_STREAM, 1, 5, 3);
    uint64_t next = shipping_fill(shipping);
    publish(node, NODE_STREAM, 2, 1, 3);
    summaries_drop(node_stream(node, NODE_STREAM)); /* as after an upgrade */
    ck_assert_uint_eq(FIND(.key = "k.2", .last = true).sum, next);
    ck_assert_uint_le(read_for_keys(node), 5 << 20);
    ck_assert_uint_eq(FIND(.key = "k.1", .last = true).sum, 4);
    uint64_t before = read_for_keys(node);
    ck_assert_uint_eq(FIND(.key = "k.9", .last = true).count, 0);
    ck_assert_uint_eq(read_for_keys(node), before);
}

enum { ROUNDS = 30, ROUND_RECORDS = 500, MODEL_KEYS = 900 };

struct model {
    struct prng prng;
    char keys[MODEL_KEYS][320];                   /* the first one is empty */
    unsigned records[ROUNDS * ROUND_RECORDS + 1]; /* the key of each offset; 0: none, or removed */
    uint64_t next;
};

/* One key has so many offsets that they fill pages. */
static unsigned model_key(struct model *self)
{
    return prng_below(&self->prng, 2) == 0 ? 7 : (unsigned) prng_below(&self->prng, MODEL_KEYS);
}

static void model_change(struct model *self, struct node *node)
{
    LOCAL_BUF(batch);
    for (unsigned i = 0; i < ROUND_RECORDS; i++) {
        unsigned key = self->records[self->next++] = model_key(self);
        batch_append(&batch, span_of("x"), (struct span){0}, span_of(self->keys[key]),
                     (struct span){0});
    }
    publish_batch(node, NODE_STREAM, &batch);
    uint64_t first = 1 + prng_below(&self->prng, self->next - 1);
    uint64_t last = min_u64(first + prng_below(&self->prng, 400), self->next - 1);
    (void) node_remove(node, NODE_STREAM, first, last);
    memset(self->records + first, 0, (last - first + 1) * sizeof(unsigned));
    uint64_t event = prng_below(&self->prng, 12);
    if (event == 0) {
        node_stop(node);
        node_start(node);
    } else if (event == 1) {
        (void) visit_files(node, true);
    } else if (event == 2) {
        node_purge(node, NODE_STREAM, first / 4 + 1);
        memset(self->records, 0, (first / 4 + 1) * sizeof(unsigned));
    }
}

static void model_check(const struct model *self, struct node *node, struct query query)
{
    struct key_filter *filter = key_filter_new(span_or_empty(query.filter));
    struct found expected = {0};
    bool is_wanted[MODEL_KEYS] = {false};
    for (unsigned i = 1; i < MODEL_KEYS; i++) {
        is_wanted[i] = key_filter_matches(filter, span_of(self->keys[i])) &&
                       (query.key == NULL || query.key == self->keys[i]);
    }
    key_filter_destroy(&filter);
    for (uint64_t offset = self->next - 1; offset >= query.from; offset--) {
        if (is_wanted[self->records[offset]]) {
            is_wanted[self->records[offset]] = !query.last;
            expected.count++;
            expected.sum += query.counts ? 0 : offset;
        }
    }
    struct found found = find_all(node, query);
    ck_assert_msg(found.count == expected.count && found.sum == expected.sum,
                  "%" PRIu64 " instead of %" PRIu64 " for %s%s, last=%d", found.count,
                  expected.count, or_empty(query.key), or_empty(query.filter), query.last);
}

TEST_WITHIN(searches_find_what_a_scan_of_all_records_would, 120)
{
    static const char *const filters[] = {"3.#", "*.17", "1.*,2.8,5", "#.z1", "*.#", "7,4.*.*"};
    static struct model model = {.next = 1};
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.options.keys_bytes = 256 << 10;
    node_start(&node);
    prng_init(&model.prng, test_seed());
    for (unsigned i = 1; i < MODEL_KEYS; i++) { /* some are folded, and differ only at their ends */
        (void) snprintf(model.keys[i], sizeof(model.keys[i]),
                        i < 10    ? "%u"
                        : i < 840 ? "%u.%u"
                                  : "%u.%0250u.z%u",
                        i % 10, i < 840 ? i / 10 : 0, i >= 890 ? 1 : i);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        model_change(&model, &node);
        uint64_t first = node_stream(&node, NODE_STREAM)->first_offset;
        for (unsigned i = 0; i < 8; i++) {
            uint64_t bits = prng_next(&model.prng);
            unsigned key = model_key(&model);
            bool is_by_key = (bits & 1) != 0 && key != 0;
            model_check(
                &model, &node,
                (struct query){
                    .from =
                        first + ((bits & 2) != 0 ? prng_below(&model.prng, model.next - first) : 0),
                    .key = is_by_key ? model.keys[key] : NULL,
                    .filter = is_by_key ? NULL : filters[(bits >> 8) % 6],
                    .last = (bits & 4) != 0,
                    .counts = (bits & 8) != 0,
                    .records = (bits & 16) != 0 ? 300 : 0});
        }
    }
}

/* --- repeated questions --- */

enum { CHURN_KEYS = 6000, CHURN_STEPS = 400, CHURN_RECORDS = 150000 };

struct churn {
    struct prng prng;
    unsigned records[CHURN_RECORDS]; /* the key of each offset; 0: removed */
    uint64_t next;
};

static void churn_publish(struct churn *self, struct node *node, uint64_t count)
{
    LOCAL_BUF(batch);
    for (; count != 0 && self->next < CHURN_RECORDS; count--) {
        bool is_hot = prng_below(&self->prng, 4) == 0;
        unsigned key = is_hot ? 7 : 1 + (unsigned) prng_below(&self->prng, CHURN_KEYS - 1);
        self->records[self->next++] = key;
        batch_append(&batch, span_of("x"), (struct span){0},
                     span_of(STR_FORMAT(32, "%u.%u", key % 3, key)), (struct span){0});
    }
    if (batch.size != 0) {
        publish_batch(node, NODE_STREAM, &batch);
    }
}

static void churn_change(struct churn *self, struct node *node)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t first = stream->first_offset;
    uint64_t event = prng_below(&self->prng, 12);
    uint64_t few = prng_below(&self->prng, 20);
    uint64_t at = event == 0   ? first + prng_below(&self->prng, self->next - first)
                  : event == 1 ? self->next - 1 - few
                               : first + few;
    if (event <= 2) {
        uint64_t last = min_u64(at + prng_below(&self->prng, 3), self->next - 1);
        (void) node_remove(node, NODE_STREAM, at, last);
        memset(self->records + at, 0, (last - at + 1) * sizeof(unsigned));
    } else if (event == 3) {
        node_purge(node, NODE_STREAM, at + 1);
        memset(self->records, 0, (at + 1) * sizeof(unsigned));
    } else if (event == 4 && few < 4) {
        summaries_erase(stream);
        node_run_until(node, is_tidy, stream->summaries);
    } else if (event == 5) { /* the next records get no summary, as in a flood */
        stream->summaries->is_asked = false;
        stream->summaries->paused_until_ms = few < 10 ? UINT64_MAX : 0;
    } else {
        churn_publish(self, node, event == 6 ? few * 100 : few);
    }
}

/* `residues` has a bit for each first word that the query's filter matches. */
static void churn_check(const struct churn *self, struct node *node, struct query query,
                        unsigned residues)
{
    bool is_seen[CHURN_KEYS] = {true};
    struct found expected = {0};
    query.from = max_u64(query.from, node_stream(node, NODE_STREAM)->first_offset);
    for (uint64_t offset = self->next - 1; offset >= query.from; offset--) {
        unsigned key = self->records[offset];
        if (!is_seen[key] && (residues >> key % 3 & 1) != 0) {
            is_seen[key] = query.last;
            expected.count++;
            expected.sum += query.counts ? 0 : offset;
        }
    }
    struct found found = find_all(node, query);
    ck_assert_uint_eq(found.count, expected.count);
    ck_assert_uint_eq(found.sum, expected.sum);
}

TEST_WITHIN(repeated_questions_follow_publishes_removals_purges_and_erasures, 120)
{
    static struct churn churn = {.next = 1};
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node.options.keys_bytes = 1 << 20; /* so drafts end early */
    node_start(&node);
    prng_init(&churn.prng, test_seed());
    for (unsigned i = 0; i < 10; i++) {
        churn_publish(&churn, &node, 1000);
    }
    for (unsigned step = 0; step < CHURN_STEPS; step++) {
        churn_change(&churn, &node);
        uint64_t from = prng_below(&churn.prng, churn.next);
        churn_check(&churn, &node, (struct query){.last = true, .counts = true}, 7);
        churn_check(&churn, &node, (struct query){.filter = "2.*,1.#", .counts = true}, 6);
        if (prng_below(&churn.prng, 8) == 0) {
            churn_check(&churn, &node, (struct query){.from = from, .last = true}, 7);
            churn_check(&churn, &node, (struct query){.filter = "2.*,0.#,2.#", .last = true}, 5);
        }
    }
}

/* Count the matches in the whole stream. Returns the work that it took. */
static uint64_t work_of_count(struct node *node, struct read_view read, uint64_t expected)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    struct pick pick CLOSED_BY(pick_release) = {0};
    struct search search CLOSED_BY(search_release) = {0};
    uint64_t work = 0;
    uint64_t corrupt_last;
    read.count_matches = true;
    ck_assert_ptr_null(search_init(&search, &read));
    for (uint64_t at = stream->first_offset; at < stream->next_offset; search.scanned = 0) {
        ck_assert_int_eq(search_run(&search, stream, &at, 1, 1, &pick, &corrupt_last), 0);
        work += search.scanned;
    }
    ck_assert_uint_eq(search.matches, expected);
    return work;
}

TEST_WITH(node, a_repeated_count_costs_what_has_changed)
{
    enum { KEYS = 40000 };
    const struct read_view keys = {.last_per_key = true};
    const struct read_view matches = {.filter = span_of("*.*")};
    for (unsigned i = 0; i < KEYS; i += 1000) {
        publish(node, NODE_STREAM, 1 + i, 1000, UINT_MAX);
    }
    uint64_t first_work =
        min_u64(work_of_count(node, keys, KEYS), work_of_count(node, matches, KEYS));
    for (uint64_t i = 1; i <= 5; i++) {
        publish(node, NODE_STREAM, 20000, 1, UINT_MAX);
        node_purge(node, NODE_STREAM, i + 1);
        ck_assert_uint_eq(node_remove(node, NODE_STREAM, i * 7000, i * 7000), 1);
        ck_assert_uint_lt(work_of_count(node, keys, KEYS - 2 * i), first_work / 50);
        ck_assert_uint_lt(work_of_count(node, matches, KEYS - i), first_work / 50);
    }
}

/* --- surveys --- */

enum { WIDE_KEYS = 50000, WIDE_RECORDS = 120000, WIDE_STEP = 2048 };

/* A stream with long keys, so that a few thousand of them fill a summary. */
struct wide {
    struct prng prng;
    unsigned records[WIDE_RECORDS]; /* the key of each offset; 0: removed */
    uint64_t next;
};

/* With `is_random`, keys repeat, and one key has whole pages of offsets in the summaries. */
static void wide_publish(struct wide *self, struct node *node, unsigned count, bool is_random)
{
    LOCAL_BUF(batch);
    bool is_hot = is_random && prng_below(&self->prng, 8) == 0;
    for (unsigned i = 0; i < count * (is_hot ? 3 : 1) && self->next < WIDE_RECORDS; i++) {
        unsigned key = is_hot      ? 7
                       : is_random ? 1 + (unsigned) prng_below(&self->prng, WIDE_KEYS - 1)
                                   : (unsigned) self->next;
        self->records[self->next++] = key;
        const char *text = STR_FORMAT(300, "%u.%020u.%0*u", key % 3, key * 7919 % WIDE_KEYS,
                                      key % 50 == 0 ? 250 : 200, key);
        batch_append(&batch, span_of("x"), (struct span){0}, span_of(text), (struct span){0});
    }
    if (batch.size != 0) {
        publish_batch(node, NODE_STREAM, &batch);
    }
}

static void wide_change(struct wide *self, struct node *node)
{
    uint64_t first = node_stream(node, NODE_STREAM)->first_offset;
    uint64_t event = prng_below(&self->prng, 4);
    uint64_t at = first + prng_below(&self->prng, self->next - first - 20);
    if (event == 0) {
        (void) node_remove(node, NODE_STREAM, at, at + 19);
        memset(self->records + at, 0, 20 * sizeof(unsigned));
    } else if (event == 1) {
        node_purge(node, NODE_STREAM, first + 20);
        memset(self->records, 0, (first + 20) * sizeof(unsigned));
    } else {
        wide_publish(self, node, event == 2 ? 1000 : 3, true);
    }
}

/* Select the last records from `from` on, in at most `calls` turns. `found` gets a flag for each
 * offset. Returns the work, and raises *ret_step_max to the most work of a turn. */
static uint64_t select_last(struct node *node, struct key_query query, uint64_t from,
                            unsigned calls, bool *found, uint64_t *ret_step_max)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t end = query.before != 0 ? query.before : stream->next_offset;
    uint64_t work = 0;
    query.only_last = query.fills_gaps = true;
    for (; (from = offset_set_skip(removal_hidden(stream), from)) < end && calls != 0; calls--) {
        const struct selection *chosen;
        uint64_t corrupt_last;
        key_search_turn(stream);
        query.work = 0;
        int error = selection_get(stream, &query, from, &chosen, &corrupt_last);
        ck_assert(error == 0 || error == ERR_OVERLOADED);
        for (; error == 0 && from < chosen->end; from++) {
            found[from] = selection_next(chosen, from) == from;
        }
        work += query.work;
        *ret_step_max = max_u64(*ret_step_max, query.work);
    }
    return work;
}

TEST_WITHIN(the_last_records_of_four_times_the_keys_cost_about_four_times_as_much, 120)
{
    static struct wide wide = {.next = 1};
    static bool found[WIDE_RECORDS];
    struct node node CLOSED_BY(node_end);
    uint64_t work[2];
    uint64_t step_max[2] = {0};
    node_init(&node);
    node_start(&node);
    for (unsigned i = 0; i < 2; i++) {
        while (wide.next < (i == 0 ? 25000 : 100000)) {
            wide_publish(&wide, &node, 1000, false);
        }
        struct summaries *summaries = node_stream(&node, NODE_STREAM)->summaries;
        summaries->lookups_max = (uint64_t) WIDE_STEP * 4;
        summaries->revelations++; /* so that no cached selection is used */
        work[i] = select_last(&node, (struct key_query){0}, 1, UINT_MAX, found, &step_max[i]);
        ck_assert_ptr_null(memchr(found + 1, false, wide.next - 1));
    }
    ck_assert_uint_lt(work[1], work[0] * 5);
    ck_assert_uint_lt(step_max[1], step_max[0] * 3 / 2);
}

TEST_WITH(node, a_record_that_a_survey_has_outdated_returns_when_the_newer_record_is_removed)
{
    enum { OLDER = 15000, NEWER = 30001 };
    static struct wide wide = {.next = 1};
    static bool found[WIDE_RECORDS];
    uint64_t step_max = 0;
    while (wide.next < 40000) {
        if (wide.next == NEWER) {
            wide.next = OLDER; /* it is the next key */
            wide_publish(&wide, node, 1, false);
            wide.next = NEWER + 1;
        }
        wide_publish(&wide, node, 1000, false);
    }
    node_stream(node, NODE_STREAM)->summaries->lookups_max = WIDE_STEP;
    (void) select_last(node, (struct key_query){0}, 1, UINT_MAX, found, &step_max);
    ck_assert(!found[OLDER] && found[NEWER]);
    ck_assert_uint_eq(node_remove(node, NODE_STREAM, NEWER, NEWER), 1);
    found[NEWER] = false; /* select_last may pass over a removed record */
    (void) select_last(node, (struct key_query){0}, 1, UINT_MAX, found, &step_max);
    ck_assert(found[OLDER] && !found[NEWER]);
}

TEST_WITHIN(surveys_follow_the_changes_between_their_steps, 120)
{
    static struct wide wide = {.next = 1};
    static bool found[WIDE_RECORDS];
    struct node node CLOSED_BY(node_end);
    uint64_t step_max = 0;
    unsigned surveys = 0;
    node_init(&node);
    node_start(&node);
    prng_init(&wide.prng, test_seed());
    while (wide.next < 70000) {
        wide_publish(&wide, &node, 1000, true);
    }
    struct stream *stream = node_stream(&node, NODE_STREAM);
    stream->summaries->lookups_max = WIDE_STEP;
    for (unsigned round = 0; round < 12; round++) {
        struct key_filter *filter = key_filter_new(span_of(round % 3 == 1 ? "1.#" : ""));
        struct key_query query = {.filter = filter,
                                  .before = round % 4 == 3 ? wide.next - 9000 : 0};
        stream->summaries->revelations += round % 2;
        stream->summaries->survey_debt = 0;
        for (unsigned i = 0; i < 3; i++) {
            (void) select_last(&node, query, stream->first_offset, 25, found, &step_max);
            surveys += stream->summaries->survey_debt != 0;
            wide_change(&wide, &node);
        }
        (void) select_last(&node, query, stream->first_offset, UINT_MAX, found, &step_max);
        bool is_seen[WIDE_KEYS] = {true};
        uint64_t wrong = 0;
        for (uint64_t at = query.before != 0 ? query.before : wide.next; --at != 0;) {
            unsigned key = wide.records[at];
            bool is_folded = key % 50 == 0; /* then the filter may be left to the reader */
            bool is_last = !is_seen[key] && (filter == NULL || key % 3 == 1);
            wrong += key != 0 && found[at] != is_last && (is_last || is_seen[key] || !is_folded);
            is_seen[key] = true;
        }
        ck_assert_uint_eq(wrong, 0);
        key_filter_destroy(&filter);
    }
    ck_assert_uint_ge(surveys, 6);
}

TEST(the_hash_of_summaries_tells_pairs_of_small_numbers_apart)
{
    for (uint64_t i = 0; i < 1000; i++) {
        const uint64_t keys[2][2] = {{i, 1}, {i, 2}};
        ck_assert(summary_hash(span_make(keys[0], sizeof(keys[0]))) !=
                  summary_hash(span_make(keys[1], sizeof(keys[1]))));
    }
}

TEST_WITH(node, floods_of_keys_that_are_long_past_do_not_lengthen_the_next_pause)
{
    publish(node, NODE_STREAM, 1, 1, 1);
    struct summaries *summaries = node_stream(node, NODE_STREAM)->summaries;
    summaries->pauses = 12;
    summaries->calm_at_ms = UINT64_MAX;
    publish(node, NODE_STREAM, 2, 1, 1);
    ck_assert_uint_eq(summaries->pauses, 12);
    summaries->calm_at_ms = loop_now_ms(node->logd->loop);
    publish(node, NODE_STREAM, 3, 1, 1);
    ck_assert_uint_eq(summaries->pauses, 0);
}

TEST(a_key_table_keeps_the_newest_offsets)
{
    struct key_table *table = key_table_new();
    bool is_right = true;
    for (uint64_t i = 1; i <= 60000; i++) {
        uint64_t key = i % 40000;
        is_right &= key_table_put(table, span_make(&key, sizeof(key)), i);
        is_right &= key_table_put(table, span_make(&key, sizeof(key)), 1); /* a second scan */
    }
    for (uint64_t key = 1; key < 50000; key++) {
        is_right &=
            key_table_get(table, span_make(&key, sizeof(key))) == (key <= 20000  ? key + 40000
                                                                   : key < 40000 ? key
                                                                                 : 0);
    }
    ck_assert(is_right);
    ck_assert_uint_le(key_table_bytes(table), 40000 * 43);
    key_table_destroy(&table);
}
