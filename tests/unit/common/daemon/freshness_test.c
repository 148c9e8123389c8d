/* What a daemon concludes from the revisions of others. One freshness has the newest catalogue and
 * writes the messages; the other one lags. */
#include "common/daemon/freshness.h"

#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"

enum { FIRST = 10, ORDERS = 1024, OTHER = 1025 };

struct pair {
    struct loop *loop;
    struct bus *bus;
    struct freshness *newest;
    struct freshness *lagging;
    int answers;
    bool has_revision;
};

static void on_change(void *ud)
{
    (void) ud;
}

static void on_done(void *ud, bool has_revision)
{
    struct pair *self = ud;
    self->answers++;
    self->has_revision = has_revision;
}

static void apply(struct freshness *to, uint64_t revision, uint32_t field, uint64_t number)
{
    struct buf changes CLOSED_BY(buf_release) = {0};
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, revision);
    if (field == CATALOG_CHANGES__STREAMS) {
        size_t item = pb_begin(&changes, field);
        pb_append_varint(&changes, CATALOG_STREAM__LOG_GROUP, number);
        pb_end(&changes, item);
    } else {
        pb_append_varint(&changes, field, number);
    }
    if (field == CATALOG_CHANGES__RESET) {
        pb_append_varint(&changes, CATALOG_CHANGES__USERS_CHECKSUM, 5);
    }
    freshness_apply(to, buf_span(&changes));
}

static void pair_begin(struct pair *self)
{
    *self = (struct pair){.loop = loop_new()};
    ck_assert_int_eq(bus_open(&(struct bus_options){.run_dir = test_folder(), .name = "logd-0"},
                              self->loop, &(struct bus_handlers){0}, &self->bus),
                     0);
    struct freshness_options options = {
        .loop = self->loop, .bus = self->bus, .on_change = on_change};
    self->newest = freshness_new(&options);
    self->lagging = freshness_new(&options);
    apply(self->newest, FIRST, CATALOG_CHANGES__RESET, 1);
    apply(self->lagging, FIRST, CATALOG_CHANGES__RESET, 1);
}

static void pair_end(struct pair *self)
{
    bus_close(&self->bus);
    freshness_destroy(&self->newest);
    freshness_destroy(&self->lagging);
    loop_destroy(&self->loop);
}

static void greet(struct pair *self)
{
    struct buf seen CLOSED_BY(buf_release) = {0};
    freshness_put_question(self->newest, 0, &seen);
    pb_append_varint(&seen, LOG_SEEN__IS_FIRST, 1);
    freshness_hear(self->lagging, buf_span(&seen));
}

static void ask(struct pair *self)
{
    struct buf seen CLOSED_BY(buf_release) = {0};
    freshness_put_question(self->newest, 0, &seen);
    freshness_wait(self->lagging, buf_span(&seen), on_done, self);
}

TEST_WITH(pair, a_change_that_arrives_in_time_stops_nothing)
{
    apply(pair->newest, FIRST + 1, CATALOG_CHANGES__STREAMS, ORDERS);
    ask(pair);
    ck_assert_int_eq(pair->answers, 0);
    ck_assert(!freshness_lacks_stream(pair->lagging, ORDERS));
    apply(pair->lagging, FIRST + 1, CATALOG_CHANGES__STREAMS, ORDERS);
    ck_assert(pair->answers == 1 && pair->has_revision);
}

TEST_WITH(pair, a_daemon_has_stopped_when_it_answers_without_the_change_and_then_answers_at_once)
{
    apply(pair->newest, FIRST + 1, CATALOG_CHANGES__STREAMS, ORDERS);
    ask(pair);
    while (pair->answers == 0) {
        loop_turn(pair->loop);
    }
    ck_assert(!pair->has_revision && freshness_is_stuck(pair->lagging));
    ck_assert(freshness_lacks_stream(pair->lagging, ORDERS));
    ck_assert(!freshness_lacks_stream(pair->lagging, OTHER));
    ck_assert(!freshness_lacks_users(pair->lagging));
    ck_assert(!freshness_is_leased(pair->lagging));

    apply(pair->newest, FIRST + 2, CATALOG_CHANGES__USERS_CHECKSUM, 7);
    ask(pair);
    ck_assert(pair->answers == 2 && !pair->has_revision);
    ck_assert(freshness_lacks_users(pair->lagging));

    apply(pair->lagging, FIRST + 2, CATALOG_CHANGES__USERS_CHECKSUM, 7);
    ck_assert(!freshness_lacks_stream(pair->lagging, ORDERS));
    ck_assert(!freshness_is_stuck(pair->lagging) && freshness_is_leased(pair->lagging));
}

TEST_WITH(pair, a_new_session_stops_at_once_what_has_changed_meanwhile)
{
    apply(pair->newest, FIRST + 1, CATALOG_CHANGES__STREAMS, OTHER);
    apply(pair->lagging, FIRST + 1, CATALOG_CHANGES__STREAMS, OTHER);
    apply(pair->newest, FIRST + 2, CATALOG_CHANGES__STREAMS_DELETED, ORDERS);
    greet(pair);
    ck_assert(freshness_lacks_stream(pair->lagging, ORDERS));
    ck_assert(!freshness_lacks_stream(pair->lagging, OTHER));
}

TEST_WITH(pair, all_streams_stop_if_nobody_can_say_which_have_changed)
{
    uint64_t revision = FIRST;
    for (uint64_t i = 1; i <= 100; i++) { /* none is missed if it hears of each */
        apply(pair->newest, ++revision, CATALOG_CHANGES__STREAMS, OTHER + i);
        greet(pair);
    }
    ck_assert(freshness_lacks_stream(pair->lagging, OTHER + 1));
    ck_assert(!freshness_lacks_stream(pair->lagging, ORDERS));
    for (uint64_t i = 1; i <= 100; i++) {
        apply(pair->newest, ++revision, CATALOG_CHANGES__STREAMS, OTHER + i);
    }
    greet(pair);
    ck_assert(freshness_lacks_stream(pair->lagging, ORDERS));

    const uint32_t unnamed[] = {CATALOG_CHANGES__RESET, CATALOG_CHANGES__GROUPS_DELETED};
    for (size_t i = 0; i < 2; i++) {
        apply(pair->lagging, revision, CATALOG_CHANGES__RESET, 1);
        ck_assert(!freshness_lacks_stream(pair->lagging, ORDERS));
        apply(pair->newest, ++revision, unnamed[i], 1);
        greet(pair);
        ck_assert(freshness_lacks_stream(pair->lagging, ORDERS));
    }
}
