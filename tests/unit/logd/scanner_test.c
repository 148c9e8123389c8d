/* A trace searches in a thread of its own, and finds the same records as the loop would. */
/* @rooms logd/readers */
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/wire/record_walk.h"
#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"
#include "logd/stream/read_rate.h"
#include "tests/unit/common/packed/sample.h"
#include "tests/unit/logd/shipping.h"

enum { BATCH = 100, BATCHES = 40, END = 1 + BATCHES * BATCH };

/* It is in the payloads at the offsets 77 and 770 to 779. */
#define NEEDLE "r-77"

struct hay {
    struct node node;
    struct fs_ops ops;
    atomic_uint thread_reads;
    atomic_bool fails; /* for the thread */
    atomic_bool stops; /* the thread waits for `goes_on` before its next read */
    sem_t goes_on;
};

static ssize_t read_file(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    struct hay *self = ud;
    char name[16] = "";
    (void) pthread_getname_np(pthread_self(), name, sizeof(name));
    if (strcmp(name, "trace-1") != 0) {
        return pread(fd, data, size, (off_t) position);
    }
    bool stops = atomic_exchange(&self->stops, false);
    self->thread_reads++;
    if (stops) {
        (void) sem_wait(&self->goes_on);
    }
    return self->fails ? node_read_nothing(NULL, fd, data, size, position)
                       : pread(fd, data, size, (off_t) position);
}

static void hay_begin(struct hay *self)
{
    memset(self, 0, sizeof(*self));
    self->ops = (struct fs_ops){.ud = self, .pread = read_file};
    ck_assert_int_eq(sem_init(&self->goes_on, 0, 0), 0);
    node_init(&self->node);
    struct logd_options *options = &self->node.options;
    node_seal_early(options);
    options->seals = false;
    options->tail_bytes = 0;
    options->cold_bytes = 0;
    options->scan_late_ms = 0; /* so that a busy machine changes no count */
    options->journal.ops = options->chunk_ops = &self->ops;
    node_start(&self->node);
    for (uint64_t first = 1; first < END; first += BATCH) {
        (void) node_publish(&self->node, NODE_STREAM, first, BATCH, 1000);
    }
}

static void hay_end(struct hay *self)
{
    (void) sem_post(&self->goes_on);
    node_end(&self->node);
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = node_stream(ud, NODE_STREAM);
    return stream->extents.first_offset == stream->next_offset;
}

static void seal(struct node *node)
{
    node->logd->options.seals = true;
    sealer_look(node->logd->sealer);
    node_run_until(node, is_sealed, node);
    node->logd->options.seals = false;
    cold_drop(node->logd->cold, NODE_STREAM);
}

struct query {
    const char *value;
    uint64_t offset; /* 0: the first record */
    uint64_t before_us;
    uint32_t records_max;
    const char *filter; /* with a filter, the loop searches */
};

static void send_query(struct node *node, struct query query, struct answer *answer)
{
    LOCAL_BUF(meta);
    LOCAL_BUF(sought);
    VIEW_WRITE(&sought, sought, .value = span_of(query.value), .in_payload = true,
               .before_us = query.before_us);
    VIEW_WRITE(&meta, read, WITH_MESSAGE(start, start, .offset = query.offset),
               .max_records = query.records_max, .takes_skips = true, .sought = buf_span(&sought),
               .filter = span_of(query.filter != NULL ? query.filter : ""));
    node_send(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, buf_span(&meta), NULL, answer);
}

struct found {
    struct buf offsets; /* as text, with the damaged ranges */
    struct buf records; /* their times and bytes */
    uint64_t searched;
};

static void found_release(struct found *self)
{
    buf_release(&self->offsets);
    buf_release(&self->records);
}

/* Wait for the answer, and add it. Returns where the search goes on; 0: it has ended. */
static uint64_t take_answer(struct node *node, struct answer *answer, struct found *found)
{
    node_wait(node, answer);
    if (answer->status == ERR_CORRUPT) {
        struct offset_range_view range =
            offset_range_view(error_view(buf_span(&answer->meta)).range);
        buf_printf(&found->offsets, "damaged %" PRIu64 "-%" PRIu64 " ", range.first, range.last);
        return range.last + 1;
    }
    ck_assert_int_eq(answer->status, 0);
    struct read_ok_view page = read_ok_view(buf_span(&answer->meta));
    for (struct record_walk walk = record_walk_of_page(&page, answer->body.bytes);
         record_walk_next(&walk);) {
        buf_printf(&found->offsets, "%" PRIu64 " ", walk.offset);
        buf_printf(&found->records, "%" PRIu64, walk.ts_us);
        buf_append(&found->records, walk.record.raw);
    }
    found->searched += page.searched;
    return page.next_offset < page.end_offset ? page.next_offset : 0;
}

static void search_on(struct node *node, struct query query, struct found *found)
{
    do {
        struct answer answer CLOSED_BY(answer_clear);
        send_query(node, query, &answer);
        query.offset = take_answer(node, &answer, found);
    } while (query.offset != 0);
}

/* Returns the number of searched records. */
static uint64_t expect(struct node *node, struct query query, const char *offsets)
{
    struct found found CLOSED_BY(found_release) = {0};
    search_on(node, query, &found);
    ck_assert_str_eq(buf_text(&found.offsets), offsets);
    return found.searched;
}

static bool has_read(void *ud)
{
    const struct hay *self = ud;
    return self->thread_reads != 0;
}

/* Begin a search, and let the thread stop before its first read. */
static void begin_stopped(struct hay *self, uint64_t offset, struct answer *answer)
{
    self->stops = true;
    send_query(&self->node, (struct query){.value = NEEDLE, .offset = offset}, answer);
    node_run_until(&self->node, has_read, self);
}

/* Let that search go on to the stream's end. */
static void expect_rest(struct hay *self, struct answer *answer, const char *offsets)
{
    struct found found CLOSED_BY(found_release) = {0};
    (void) sem_post(&self->goes_on);
    uint64_t next = take_answer(&self->node, answer, &found);
    if (next != 0) {
        search_on(&self->node, (struct query){.value = NEEDLE, .offset = next}, &found);
    }
    ck_assert_str_eq(buf_text(&found.offsets), offsets);
}

static const char ALL[] = "77 770 771 772 773 774 775 776 777 778 779 ";

TEST_WITH(hay, a_thread_searches_the_journal_and_chunks_and_the_loop_reads_no_record)
{
    struct node *node = &hay->node;
    for (int is_in_chunks = 0; is_in_chunks < 2; is_in_chunks++) {
        uint64_t loop_reads = *node->logd->count.cold_reads;
        ck_assert_uint_eq(expect(node, (struct query){.value = NEEDLE}, ALL), END - 1);
        ck_assert_uint_eq(expect(node, (struct query){.value = NEEDLE, .records_max = 2}, ALL),
                          END - 1);
        (void) expect(node, (struct query){.value = NEEDLE, .offset = 778}, "778 779 ");
        (void) expect(node, (struct query){.value = "r-4000"}, "4000 ");
        ck_assert_uint_eq(*node->logd->count.cold_reads, loop_reads);
        seal(node);
    }
}

TEST_WITH(hay, a_search_ends_before_the_first_record_that_is_too_new)
{
    struct node *node = &hay->node;
    uint64_t before_us = stream_ts_us(node_stream(node, NODE_STREAM), 770);
    ck_assert_uint_eq(expect(node, (struct query){.value = NEEDLE, .before_us = before_us}, "77 "),
                      700);
}

TEST_WITH(hay, removed_matches_do_not_fill_the_pages_of_a_search)
{
    struct found found CLOSED_BY(found_release) = {0};
    (void) node_remove(&hay->node, NODE_STREAM, 2, BATCH - 1);
    struct answer answer CLOSED_BY(answer_clear);
    send_query(&hay->node, (struct query){.value = "r-", .records_max = 3}, &answer);
    ck_assert_uint_eq(take_answer(&hay->node, &answer, &found), 102);
    ck_assert_str_eq(buf_text(&found.offsets), "1 100 101 ");
}

TEST_WITH(hay, the_thread_and_the_loop_find_the_same_in_packed_batches_and_among_blanks)
{
    struct node *node = &hay->node;
    struct prng lot;
    prng_init(&lot, test_seed());
    for (int i = 0; i < 30; i++) {
        struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, 100, 1000, SAMPLE_MS);
        struct answer answer CLOSED_BY(answer_clear);
        struct payload *copy = payload_copy(buf_span(i % 3 != 0 ? &sample.packed : &sample.plain));
        struct slice body CLOSED_BY(slice_release) = {copy, payload_span(copy)};
        LOCAL_BUF(meta);
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM,
                 VIEW_WRITE(&meta, log_publish, .large = true), &body, &answer);
        ck_assert_int_eq(answer.status, 0);
    }
    for (int is_in_chunks = 0; is_in_chunks < 2; is_in_chunks++) {
        for (int i = 0; i < 20; i++) {
            uint64_t first = END + prng_below(&lot, 2800);
            (void) node_remove(node, NODE_STREAM, first, first + prng_below(&lot, 100));
        }
        struct found by_thread CLOSED_BY(found_release) = {0};
        struct found by_loop CLOSED_BY(found_release) = {0};
        uint64_t unpacked = *node->logd->count.unpacked;
        search_on(node, (struct query){.value = "k.c", .records_max = 7}, &by_thread);
        ck_assert_uint_le(*node->logd->count.unpacked, unpacked + 2); /* only a small rest */
        search_on(node, (struct query){.value = "k.c", .filter = "k.*"}, &by_loop);
        ck_assert_uint_gt(by_loop.offsets.size, 0);
        ck_assert_str_eq(buf_text(&by_thread.offsets), buf_text(&by_loop.offsets));
        ck_assert(span_equal(buf_span(&by_thread.records), buf_span(&by_loop.records)));
        seal(node);
    }
}

TEST_WITH(hay, records_that_are_removed_or_purged_during_a_search_do_not_match)
{
    struct answer answer CLOSED_BY(answer_clear);
    begin_stopped(hay, 1, &answer);
    (void) node_remove(&hay->node, NODE_STREAM, 771, 778);
    node_purge(&hay->node, NODE_STREAM, 78);
    expect_rest(hay, &answer, "770 779 ");
}

TEST_WITH(hay, a_journal_file_that_is_reused_during_a_search_is_no_damage)
{
    struct answer answer CLOSED_BY(answer_clear);
    begin_stopped(hay, 1, &answer);
    seal(&hay->node);
    for (uint64_t first = END; first < END + 3000; first += BATCH) {
        (void) node_publish(&hay->node, NODE_STREAM, first, BATCH, 1000);
    }
    expect_rest(hay, &answer, ALL);
    ck_assert_uint_eq(*hay->node.logd->count.corrupt_ranges, 0);
}

static bool has_no_chunks(void *ud)
{
    const struct node *node = ud;
    return chunks_files(node->logd->chunks) == 0;
}

TEST_WITH(hay, a_chunk_that_is_deleted_during_a_search_is_no_damage)
{
    struct answer answer CLOSED_BY(answer_clear);
    seal(&hay->node);
    begin_stopped(hay, 1, &answer);
    node_purge_all(&hay->node, NODE_STREAM);
    node_run_until(&hay->node, has_no_chunks, &hay->node);
    (void) node_publish(&hay->node, NODE_STREAM, 77, 1, 10);
    expect_rest(hay, &answer, "4001 ");
    ck_assert_uint_eq(*hay->node.logd->count.corrupt_ranges, 0);
}

TEST_WITH(hay, the_loop_searches_what_the_thread_cannot_read)
{
    hay->fails = true;
    ck_assert_uint_eq(expect(&hay->node, (struct query){.value = NEEDLE}, ALL), END - 1);
    ck_assert_uint_gt(hay->thread_reads, 0);
}

TEST_WITH(hay, a_search_reports_damage_and_goes_on_behind_it)
{
    const struct extent *extent = cold_extent(&node_stream(&hay->node, NODE_STREAM)->extents, 301);
    ck_assert_uint_eq(extent->base, 201);
    node_damage(&hay->node, extent->position + extent->bytes - 500);
    for (int is_known = 0; is_known < 2; is_known++) {
        (void) expect(&hay->node, (struct query){.value = NEEDLE},
                      "77 damaged 301-400 770 771 772 773 774 775 776 777 778 779 ");
    }
}

TEST_WITH(hay, a_search_ends_although_the_idle_thread_never_runs)
{
    hay->node.logd->options.scan_late_ms = 1;
    hay->stops = true;
    ck_assert_uint_eq(expect(&hay->node, (struct query){.value = NEEDLE, .records_max = 4}, ALL),
                      END - 1);
}

TEST_WITH(hay, beside_publishers_the_loop_takes_over_more_than_one_turn_of_a_late_search)
{
    struct node *node = &hay->node;
    struct found found CLOSED_BY(found_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    node_stop(node); /* forget what the stream has earned */
    node->options.scan_late_ms = 1;
    node_start(node);
    hay->stops = true;
    read_rate_note_new(node_stream(node, NODE_STREAM), 1);
    send_query(node, (struct query){.value = "r-3500"}, &answer);
    (void) take_answer(node, &answer, &found);
    ck_assert_str_eq(buf_text(&found.offsets), "3500 ");
    ck_assert_uint_ge(found.searched, 3500);
}

TEST_WITH(hay, searches_end_without_the_thread_when_their_stream_is_deleted)
{
    struct answer running CLOSED_BY(answer_clear);
    struct answer queued CLOSED_BY(answer_clear);
    struct node *node = &hay->node;
    begin_stopped(hay, 1, &running);
    send_query(node, (struct query){.value = NEEDLE}, &queued);
    (void) node_publish(node, NODE_STREAM, END, 1, 10); /* logd has got the query by then */
    stream_set_closed(node_stream(node, NODE_STREAM), true);
    node_wait(node, &running);
    node_wait(node, &queued);
    ck_assert(running.status == ERR_STREAM_DELETED && queued.status == ERR_STREAM_DELETED);

    /* The next search waits for the abandoned job, and does not get that job's matches. */
    struct answer next CLOSED_BY(answer_clear);
    stream_set_closed(node_stream(node, NODE_STREAM), false);
    send_query(node, (struct query){.value = NEEDLE, .offset = 775}, &next);
    (void) node_publish(node, NODE_STREAM, END + 1, 1, 10);
    expect_rest(hay, &next, "775 776 777 778 779 ");
}

TEST_WITH(shipping, a_search_gets_evicted_records_from_the_object_store)
{
    uint64_t end = shipping_fill(shipping);
    ck_assert(shipping_is_away(shipping, 1));
    struct found found CLOSED_BY(found_release) = {0};
    search_on(&shipping->node, (struct query){.value = "r-1."}, &found);
    ck_assert_str_eq(buf_text(&found.offsets), "1 ");
    ck_assert_uint_eq(found.searched, end - 1);
}
