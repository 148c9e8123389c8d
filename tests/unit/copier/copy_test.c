/* The rules of copying, with a source like Kafka and a copy in memory. A stream is a text: each
 * letter is a record with that key. A dot is an offset without a record. A digit is a tombstone:
 * 1 for the key a, 2 for b. */
#include "client/conn/call.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "common/wire/mirror.h"
#include "copier/copy.h"
#include "tests/lib/test.h"

enum { SECOND_US = 1000000, TEXT_SIZE = 100 };

static struct {
    const char *text;
    const char *after_read; /* it becomes this text right after the next read */
    const char *at_state;   /* the same, right before the next state */
    bool then_reconnects;
    const char *id;
    uint64_t first, floor, per_key, lag_max_ms, connection, since_us, peeks;
    int64_t replica;
    uint64_t page_max; /* offsets */
    bool shows_removals, lacks_state;
    uint64_t erasure, keep_from;
    uint64_t erased; /* as the last request for a state has confirmed it */
} far;

static struct {
    char text[TEXT_SIZE];
    char id[TEXT_SIZE];
    uint64_t floor, per_key, per_key_of_page;
    bool has_problem;
    struct copy_info_view info;
    uint64_t erasures, erasures_done, erasure_polls;
    char text_at_erasure[TEXT_SIZE];
    bool cannot_erase;
} home;

static uint64_t now_us;
static struct copy copy;

static uint64_t end_of(const char *text)
{
    return strlen(text) + 1;
}

static void append(struct buf *batch, const char *text, uint64_t offset)
{
    bool is_null = text[offset - 1] <= '9';
    char key = (char) (is_null ? text[offset - 1] - '1' + 'a' : text[offset - 1]);
    LOCAL_BUF(extras);
    VIEW_WRITE(&extras, record, .is_null = is_null);
    batch_append(batch, span_of(is_null ? "" : "v"), span_of(""), span_make(&key, 1),
                 buf_span(&extras));
}

/* --- the source --- */

static int far_open(struct source *source, const char *name, struct reader **ret_reader,
                    struct buf *why)
{
    (void) source, (void) name, (void) why;
    *ret_reader = (void *) &far;
    return 0;
}

static void far_close(struct reader *reader)
{
    (void) reader;
}

static uint64_t far_connection(struct reader *reader)
{
    (void) reader;
    return far.connection;
}

static int far_describe(struct reader *reader, struct source_info *info, struct buf *why)
{
    (void) reader, (void) why;
    *info = (struct source_info){
        .first = far.first, .end = end_of(far.text), .lag_max_ms = far.lag_max_ms};
    buf_append_text(&info->id, far.id);
    VIEW_WRITE(&info->spec, stream_spec, .per_key = far.per_key);
    return 0;
}

static int far_state(struct reader *reader, uint64_t since_us, struct source_state *state,
                     struct buf *why)
{
    (void) reader;
    far.since_us = since_us;
    far.text = far.at_state != NULL ? far.at_state : far.text;
    far.at_state = NULL;
    if (far.lacks_state) {
        buf_append_text(why, "no coordinator");
        return ERR_TIMEOUT;
    }
    far.erased = state->copier.erased;
    *state = (struct source_state){.first = far.first,
                                   .end = end_of(far.text),
                                   .erasure = far.erasure,
                                   .keep_from = far.keep_from};
    VIEW_WRITE(&state->groups, source_state,
               WITH_MESSAGE(groups, source_group, .name = span_of("g"), .floor = far.floor));
    for (uint64_t offset = 1; far.shows_removals && offset < state->end; offset++) {
        if (far.text[offset - 1] == '.') {
            (void) offset_set_add(&state->removed, offset, offset);
        }
    }
    return 0;
}

static void far_fill(struct page *page, uint64_t below, uint32_t count_max)
{
    while (page->next < min_u64(below, end_of(far.text)) && page->count < count_max) {
        if (far.text[page->next - 1] == '.') {
            page->next++;
        } else {
            append(&page->batch, far.text, page->next);
            page_add(page, page->next, 1);
        }
    }
}

static int far_read(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why)
{
    (void) reader, (void) bytes_max, (void) why;
    far_fill(page, page->from + far.page_max, TEXT_SIZE);
    page->replica = far.replica + 1;
    page->is_at_end = page->next >= end_of(far.text);
    if (far.after_read != NULL) {
        far.text = far.after_read;
        far.after_read = NULL;
        far.connection += far.then_reconnects;
    }
    return 0;
}

static int far_peek(struct reader *reader, uint64_t below, struct page *page, struct buf *why)
{
    (void) reader, (void) why;
    far.peeks++;
    far_fill(page, below, 1);
    return 0;
}

/* --- the site of the copy; these functions replace those of the library --- */

static int home_store(struct restore_view page)
{
    if (page.batch.size != 0 && memchr(page.batch.data, 'X', page.batch.size) != NULL) {
        return ERR_TOO_LARGE;
    }
    ck_assert_uint_eq(page.base_offset, end_of(home.text));
    home.per_key_of_page = home.per_key;
    for (struct batch_record record;;) {
        uint64_t skip;
        if (page.skips.count != 0 && view_next_number(&page.skips, &skip)) {
            memset(home.text + strlen(home.text), '.', skip);
        }
        if (batch_next(&page.batch, &record) != 1) {
            return 0;
        }
        home.text[strlen(home.text)] =
            (char) (record.key.data[0] + (record.is_null ? '1' - 'a' : 0));
    }
}

static int home_copy(struct copy_view ask, struct buf *out)
{
    struct source_state_view state = source_state_view(ask.state);
    struct copy_info_view *info = &home.info;
    LOCAL_OFFSET_SET(removed);
    int result = ask.has_page ? home_store(restore_view(ask.page)) : 0;
    ck_assert_int_eq(offset_set_read(&removed, state.removed), 0);
    for (uint64_t offset = 1; offset < max_u64(end_of(home.text), state.first_offset); offset++) {
        if (offset < state.first_offset || offset_set_has(&removed, offset)) {
            home.text[offset - 1] = '.';
        }
    }
    VIEW_EACH (source_group, group, state.groups) {
        home.floor = group.floor;
    }
    if (ask.has_source_id) {
        info->source_id = span_of(memcpy(home.id, ask.source_id.data, ask.source_id.size));
    }
    home.has_problem = ask.has_problem ? ask.problem.size != 0 : home.has_problem;
    info->epoch += ask.begins;
    info->diverged |= ask.diverged;
    info->frozen = ask.has_state_us ? state.frozen : info->frozen;
    info->verified = max_u64(info->verified, ask.verified);
    info->agreed_us = max_u64(info->agreed_us, ask.agreed_us);
    info->complete_us = max_u64(info->complete_us, ask.complete_us);
    info->source_erasure = ask.has_erasure ? ask.source_erasure : info->source_erasure;
    info->erasure = ask.has_erasure ? ask.erasure : info->erasure;
    info->now_us = now_us;
    info->lag_ms = (now_us - info->complete_us) / 1000;
    VIEW_WRITE(out, copy_ok, .next_offset = end_of(home.text), .copy_view = info);
    return result;
}

static void home_read(struct read_view read, struct buf *out)
{
    LOCAL_BUF(batch);
    uint64_t offset = start_view(read.start).offset;
    ck_assert_uint_lt(offset, end_of(home.text));
    char key = home.text[offset - 1];
    if (key != '.' && (!read.has_key || read.key.data[0] == (uint8_t) key)) {
        append(&batch, home.text, offset);
    }
    VIEW_WRITE(out, read_ok, .base_offset = offset, .count = batch.size != 0,
               .next_offset = offset + 1, .batch = buf_span(&batch));
}

int call_ask_locked(struct rg_client *client, struct call *call, uint32_t ok_field)
{
    (void) client, (void) ok_field;
    struct span body = buf_span(&call->body);
    LOCAL_BUF(out);
    int result = call->field == RAILGUN__FRAME__BODY_COPY ? home_copy(copy_view(body), &out) : 0;
    if (call->field == RAILGUN__FRAME__BODY_READ) {
        home_read(read_view(body), &out);
    } else if (call->field == RAILGUN__FRAME__BODY_ENSURE && ensure_view(body).has_stream) {
        home.per_key = stream_spec_view(ensure_view(body).stream).per_key;
    } else if (call->field == RAILGUN__FRAME__BODY_ERASE && home.cannot_erase) {
        result = ERR_UNSUPPORTED;
    } else if (call->field == RAILGUN__FRAME__BODY_ERASE) {
        memcpy(home.text_at_erasure, home.text, TEXT_SIZE);
        VIEW_WRITE(&out, erase_ok, .erasure = ++home.erasures);
    } else if (call->field == RAILGUN__FRAME__BODY_ERASURES) {
        home.erasure_polls++;
        VIEW_WRITE(&out, erasures_ok, .done = home.erasures_done);
    }
    if (out.size != 0) {
        struct payload *answer = payload_copy(buf_span(&out));
        call->ret_body = (struct slice){answer, payload_span(answer)};
    }
    return result;
}

uint64_t client_now_us(void)
{
    return now_us;
}

/* --- the tests --- */

void test_begin(void)
{
    static const struct source_type type = {.id_is_stable = true,
                                            .is_costly_to_describe = true,
                                            .open = far_open,
                                            .close = far_close,
                                            .connection = far_connection,
                                            .describe = far_describe,
                                            .state = far_state,
                                            .read = far_read,
                                            .peek = far_peek};
    static struct rg_client client = {.lock = PTHREAD_MUTEX_INITIALIZER,
                                      .limits.frame_bytes_max = 1 << 20};
    static struct mirror mirror = {.type = &type, .home = &client};
    static char name[] = "s";
    mirror.erasures.done = 0;
    copy = (struct copy){.mirror = &mirror, .name = name};
    memset(&home, 0, sizeof(home));
    memset(&far, 0, sizeof(far));
    far.id = "";
    far.first = 1;
    far.page_max = TEXT_SIZE;
}

void test_end(void)
{
    copy_reset(&copy);
}

/* After so many seconds, the source has this text. One turn must give the copy the other. */
static void turn(uint64_t seconds, const char *source, const char *expected)
{
    now_us += seconds * SECOND_US;
    far.text = source;
    copy.sight = (struct sight){
        .job = JOB_FILL, .stamp_us = now_us, .since_us = now_us, .end = end_of(source)};
    copy_turn(&copy);
    ck_assert_str_eq(home.text, expected);
}

TEST(a_copy_goes_on_only_if_the_last_common_record_is_equal)
{
    static const struct {
        const char *source;
        bool is_same;
    } rows[] = {
        {"ab.cdefgh..z", true},  {"ab.........z", true},  {"...........z", true},
        {"...c.e.....z", true},  {"ab.cdefgQ..z", false}, {"ab.cdefgh.Qz", false},
        {"aQ.........z", false}, {"ab.cdQ.....z", false}, {"ab.cdefgh", false},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        test_begin();
        turn(1, "ab.cdefgh..", "ab.cdefgh..");
        turn(1, rows[i].source, rows[i].is_same ? "ab.cdefgh..z" : "ab.cdefgh..");
        ck_assert_msg(home.info.diverged != rows[i].is_same, "%s", rows[i].source);
        test_end();
    }
}

TEST(a_source_with_another_identity_is_not_joined)
{
    far.id = "old";
    turn(1, "ab", "ab");
    far.id = "new";
    turn(1, "abc", "ab");
    ck_assert(home.info.diverged);
}

TEST(a_change_during_a_read_is_noticed)
{
    far.after_read = "cd";
    turn(1, "ab", "");
    turn(1, "cd", "cd");
    far.after_read = "xyz";
    turn(1, "cde", "cd");
    ck_assert(home.info.diverged);
}

TEST(a_page_beyond_the_end_that_a_former_leader_reports_must_wait)
{
    turn(1, "a", "a");
    far.after_read = "a";
    turn(1, "ab", "a");
    turn(1, "a", "a");
    turn(1, "ab", "ab");
    ck_assert(!home.info.diverged);
}

TEST(a_page_is_dropped_with_its_connection)
{
    turn(1, "ab", "ab");
    far.after_read = "abz";
    far.then_reconnects = true;
    turn(1, "abc", "ab");
    turn(1, "abz", "abz");
}

TEST(a_state_is_dropped_with_its_connection)
{
    far.page_max = 2;
    far.floor = 4;
    turn(1, "abcd", "ab");
    far.floor = 1;
    far.connection++;
    turn(1, "abyz", "abyz");
    ck_assert_uint_eq(home.floor, 1);
}

TEST(a_state_is_read_before_the_histories_are_compared)
{
    far.shows_removals = true;
    turn(1, "ab", "ab");
    far.at_state = ".x";
    far.floor = 2;
    turn(5, "ab", "ab");
    ck_assert(home.info.diverged && home.floor == 0);
}

TEST(positions_and_lag_wait_for_their_records)
{
    far.page_max = 2;
    far.floor = 3;
    turn(1, "abcd", "ab");
    ck_assert(home.floor == 0 && home.info.complete_us == 0);
    uint64_t asked_us = now_us;
    far.floor = 6;
    turn(9, "abcdef", "abcd");
    ck_assert(home.floor == 3 && home.info.complete_us == asked_us);
}

TEST(without_a_state_records_are_copied_but_the_copy_is_not_complete)
{
    far.lacks_state = true;
    for (int i = 0; i < 9; i++) {
        turn(1, "ab", "ab");
    }
    ck_assert(home.has_problem && home.info.complete_us == 0);
    far.lacks_state = false;
    turn(1, "ab", "ab");
    ck_assert(!home.has_problem && home.info.complete_us == now_us);
}

TEST(a_busy_key_never_vanishes)
{
    far.per_key = 1;
    far.page_max = 1;
    far.shows_removals = true;
    turn(1, "a", "a");
    turn(5, ".ba", "ab");
    turn(1, ".b.a", "ab.");
    turn(5, ".b.a", ".b.a");
}

TEST(settings_come_before_their_page_and_retention_after_it)
{
    far.per_key = 1;
    turn(1, "a", "a");
    far.per_key = 0;
    far.first = 2;
    turn(1, ".aa", ".aa");
    ck_assert_uint_eq(home.per_key_of_page, 0);
}

TEST(retention_may_pass_a_copy_of_kafka_only_for_a_minute)
{
    turn(1, "a", "a");
    far.first = 3;
    turn(59, "..c", "..c");
    turn(5, "..c", "..c");
    far.first = 5;
    turn(61, "....e", "..c");
    ck_assert(home.info.diverged);
}

TEST(an_identity_lets_retention_pass_a_copy)
{
    far.id = "id";
    turn(1, "a", "a");
    ck_assert_str_eq(home.id, "id");
    turn(1, "ab", "ab");
    turn(1, "abc", "abc");
    far.first = 5;
    turn(999, "....e", "....e");
    far.id = ""; /* the next copier cannot see it */
    turn(1, "....ef", "....ef");
}

TEST(an_erasure_is_confirmed_only_when_the_site_of_the_copy_has_finished_its_own)
{
    far.shows_removals = true;
    turn(1, "abc", "abc");
    far.erasure = 77;
    turn(5, "a.c", "a.c");
    ck_assert_str_eq(home.text_at_erasure, "a.c");
    turn(5, "a.c", "a.c");
    turn(0, "a.c", "a.c");
    ck_assert(far.erased == 0 && home.erasure_polls == 1);
    copy_reset(&copy); /* the copier starts again */
    turn(1, "a.c", "a.c");
    ck_assert_uint_eq(far.erased, 0);
    home.erasures_done = 1;
    turn(1, "a.c", "a.c");
    ck_assert(far.erased == 77 && home.erasures == 1);
}

TEST(a_table_begins_an_erasure_only_when_it_has_caught_up)
{
    far.per_key = 1;
    far.page_max = 1;
    far.shows_removals = true;
    turn(1, "a", "a");
    far.erasure = 77;
    far.after_read = ".bcd";
    turn(5, ".bc", "ab");
    turn(1, ".bcd", "abc");
    ck_assert_uint_eq(home.erasures, 0);
    turn(5, ".bcd", ".bcd");
    ck_assert_str_eq(home.text_at_erasure, ".bcd");
}

TEST(an_erasure_waits_for_the_kept_jobs_that_are_older_than_it)
{
    far.shows_removals = true;
    turn(1, "abc", "abc");
    far.erasure = 77;
    far.keep_from = 2;
    turn(5, "a..", "abc");
    ck_assert_uint_eq(home.erasures, 0);
    far.keep_from = 4;
    turn(5, "a..d", "a..d");
    ck_assert_str_eq(home.text_at_erasure, "a..d");
}

TEST(a_site_that_cannot_erase_says_so_and_confirms_nothing)
{
    LOCAL_BUF(remarks);
    far.shows_removals = home.cannot_erase = true;
    far.erasure = 77;
    turn(1, "a.c", "a.c");
    turn(5, "a.cd", "a.cd");
    ck_assert_int_eq(copy_collect_remarks(&copy, &remarks), 0);
    ck_assert_ptr_nonnull(memmem(remarks.data, remarks.size, "level 7", 7));
    ck_assert(far.erased == 0 && !home.has_problem);
    home.cannot_erase = false;
    turn(5, "a.cd", "a.cd");
    ck_assert_uint_eq(home.erasures, 1);
}

static void copy_compacted(const char *text)
{
    far.per_key = 1;
    far.lag_max_ms = 100000;
    turn(1, text, text);
    ck_assert(!sweep_is_in_doubt(&copy));
}

TEST(a_copy_that_may_miss_tombstones_loses_their_values)
{
    copy_compacted("ab");
    turn(101, ".b.c", "ab.c");
    turn(10, ".b.c", ".b.c");
    ck_assert(home.info.frozen == 1 && !home.info.diverged);
}

TEST(no_tombstone_is_missed_without_a_gap_or_while_only_positions_lag)
{
    copy_compacted("a");
    turn(200, "ab", "ab");
    ck_assert(!sweep_is_in_doubt(&copy));
    far.lacks_state = true;
    turn(60, "ab.c", "ab.c");
    turn(60, "ab.c.d", "ab.c.d");
    ck_assert(!sweep_is_in_doubt(&copy));
}

TEST(a_doubt_outlives_its_copier_and_delays_the_promotion)
{
    copy_compacted("ab");
    far.replica++;
    turn(1, "a..c", "ab.c");
    ck_assert(sweep_is_in_doubt(&copy));
    copy_reset(&copy);
    far.page_max = 1;
    turn(1, "a..c", "ab.c");
    turn(10, "a..c", "ab.c");
    for (int i = 0; i < 3; i++) {
        ck_assert_uint_eq(home.info.frozen, 0);
        turn(10, "a..c", "a..c");
    }
    ck_assert_uint_eq(home.info.frozen, 1);
}

TEST(a_sweep_keeps_tombstones_and_waits_for_newer_values)
{
    copy_compacted("a1bc");
    copy_reset(&copy);
    far.page_max = 1;
    turn(1, "a1bc", "a1bc");
    turn(1, "a1bc", "a1bc");
    turn(1, "..bc", "a1bc");
    turn(1, "...cdb", "a1bcd");
    turn(1, "...cdb", "a1.cdb");
}

TEST(a_doubt_lasts_while_a_replica_has_a_tombstone_that_the_copy_lacks)
{
    copy_compacted("a");
    turn(101, "..c", "a.c");
    far.replica++;
    for (int i = 0; i < 4; i++) {
        turn(10, "a1c", "a.c");
    }
    ck_assert_uint_eq(home.info.frozen, 0);
    turn(10, "..c", "..c");
    ck_assert_uint_eq(home.info.frozen, 1);
}

TEST(a_sweep_that_is_slower_than_the_tombstones_is_repeated)
{
    copy_compacted("a");
    turn(101, "..c", "a.c");
    far.replica++;
    far.page_max = 1;
    turn(1, "a1c", "a.c");
    turn(1, "a1c", "a.c");
    ck_assert_uint_eq(copy.sweep.at, 2);
    far.page_max = TEXT_SIZE;
    turn(101, "..c", "a.c");
    turn(1, "..c", "..c");
    ck_assert(!sweep_is_in_doubt(&copy));
}

TEST(a_lost_connection_brings_no_doubt_and_does_not_restart_a_sweep)
{
    copy_compacted("ab");
    far.connection++;
    turn(1, "ab.c", "ab.c");
    ck_assert(!sweep_is_in_doubt(&copy));
    far.connection++;
    turn(61, "a..c.d", "ab.c.d");
    far.page_max = 1;
    turn(1, "a..c.d", "ab.c.d");
    far.after_read = "a..c.d";
    far.then_reconnects = true;
    turn(1, "a..c.d", "ab.c.d");
    turn(1, "a..c.d", "ab.c.d");
    turn(1, "a..c.d", "a..c.d");
}

TEST(verifying_waits_for_a_sweep)
{
    copy_compacted("ab");
    home.info.verified = copy.info.verified = 1;
    turn(101, ".b.c", "ab.c");
    turn(1, ".b.c", ".b.c");
    ck_assert_uint_eq(home.info.verified, MIRROR_VERIFIED);
}

TEST(an_idle_partition_is_compared_only_before_a_change)
{
    for (int change = 0; change < 4; change++) {
        test_begin();
        copy.mirror->jobs = change < 2 ? 1 : 1000;
        turn(1, "a", "a");
        far.peeks = 0;
        turn(50, "a", "a");
        turn(20, "a", "a");
        ck_assert_uint_eq(far.peeks, 0);
        far.floor = change % 2 == 0;
        turn(5, change % 2 == 0 ? "x" : "xy", "a");
        ck_assert(home.info.diverged && home.floor == 0);
        copy.mirror->jobs = 0;
        test_end();
    }
}

TEST(a_late_turn_shares_the_positions_of_its_period_unless_the_connection_is_new)
{
    turn(1, "a", "a");
    copy.period.since_us = now_us + STATE_US;
    turn(7, "a", "a");
    ck_assert_uint_eq(far.since_us, copy.period.since_us);
    far.connection++;
    turn(1, "a", "a");
    ck_assert_uint_eq(far.since_us, now_us);
}

TEST(a_source_counts_as_frozen_after_ten_still_seconds)
{
    turn(1, "a", "a");
    far.floor = 1;
    turn(10, "a", "a");
    ck_assert_uint_eq(home.info.frozen, 0);
    turn(10, "ab", "ab");
    turn(5, "ab", "ab");
    ck_assert_uint_eq(home.info.frozen, 0);
    turn(5, "ab", "ab");
    ck_assert_uint_eq(home.info.frozen, 1);
}

TEST(remarks_without_room_still_say_that_streams_are_missing)
{
    LOCAL_BUF(one);
    LOCAL_BUF(all);
    remarks_add(&one, REMARK(MISSING), "the quota is used up");
    for (int i = 0; i < 100000; i++) {
        remarks_append(&all, "orders", buf_span(&one));
    }
    remarks_pack(&all, MIRROR_REMARKS_BYTES_MAX);
    struct view_list items = remarks_view(buf_span(&all)).items;
    struct remark_view last = remark_view(view_last_bytes(items));
    ck_assert(all.size <= MIRROR_REMARKS_BYTES_MAX && items.count > 10000);
    ck_assert(last.kind == REMARK(MISSING) && !last.has_stream);
}

TEST(a_copy_stops_right_before_a_record_beyond_its_limits)
{
    turn(1, "abc..Xd", "abc..");
    ck_assert(home.has_problem && home.info.complete_us == 0);
    home.text[5] = '.';
    home.info.skipped = 6;
    copy.epoch = 0;
    turn(1, "abc..Xd", "abc...d");
    ck_assert(!home.has_problem);
}

TEST(verifying_finds_what_compaction_does_not_explain)
{
    static const struct {
        const char *source;
        uint64_t wrong;
    } rows[] = {{"ab.caz", 0}, {".b.caz", 0}, {"abccaz", 0},
                {"a..caz", 2}, {"abQcaz", 3}, {"ab.Qaz", 4}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        test_begin();
        far.per_key = 1;
        turn(1, "ab.caz", "ab.caz");
        far.page_max = 2;
        for (home.info.verified = 1; home.info.verified < MIRROR_VERIFIED;) {
            turn(1, rows[i].source, "ab.caz");
        }
        ck_assert_uint_eq(home.info.verified - MIRROR_VERIFIED, rows[i].wrong);
        test_end();
    }
}
