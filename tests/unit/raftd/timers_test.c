/* catalog: a stream and its table of timers; the settings for priorities and rates. */
#include "raftd/catalog/catalog.h"

#include "common/base/err.h"
#include "common/chunk/relatives.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

#define STREAM(name, ...) put(catalog, name, &(struct stream_spec_view){__VA_ARGS__}, NULL)
#define GROUP(name, ...)  put(catalog, name, NULL, &(struct group_spec_view){__VA_ARGS__})
#define TABLE(field)      find_stream(catalog, "jobs._timers")->spec.numbers[SPEC_STREAM_##field]

enum {
    CLOSING = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING,
    FROZEN = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES,
};

/* Ensure a stream or its group "g", with a higher version. */
static int put(struct catalog *catalog, const char *name, struct stream_spec_view *stream,
               struct group_spec_view *group)
{
    LOCAL_BUF(command);
    const struct uuid id = {{(uint8_t) catalog_revision(catalog)}};
    struct ensure_view ensure = {
        .kind = group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM,
        .name = span_of(name),
        .group = span_of(group != NULL ? "g" : ""),
        .version = catalog_revision(catalog),
        .allow_data_loss = true,
        .stream_view = stream,
        .group_spec_view = group,
    };
    VIEW_WRITE(&command, catalog_command, .fresh_id = uuid_span(&id),
               WITH_MESSAGE(ensure, catalog_ensure, .namespace_ = span_of("default"),
                            .ensure_view = &ensure));
    return apply(catalog, &command);
}

static int delete_at(struct catalog *catalog, const char *name, uint64_t now_us)
{
    LOCAL_BUF(command);
    command_delete_stream_at(&command, name, now_us);
    return apply(catalog, &command);
}

static int undelete(struct catalog *catalog, const char *name, const struct uuid *id)
{
    LOCAL_BUF(command);
    command_undelete(&command, name, id);
    return apply(catalog, &command);
}

static struct catalog *at_level_6(void)
{
    LOCAL_BUF(command);
    struct catalog *catalog = catalog_bootstrapped();
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(mode, catalog_mode_change, .level = CLUSTER_LEVEL_SIX));
    ck_assert_int_eq(apply(catalog, &command), 0);
    return catalog;
}

TEST(a_table_of_timers_comes_changes_and_goes_with_its_stream)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    ck_assert_int_eq(STREAM("jobs", .timers = true, .max_age_ms = 5, .max_records = 5), 0);
    const struct catalog_stream *table = find_stream(catalog, "jobs._timers");
    ck_assert(!relatives_are(&table->id, &find_stream(catalog, "jobs")->id));
    ck_assert(TABLE(PER_KEY) == 1 && TABLE(MAX_AGE) == 0 && TABLE(MAX_RECORDS) == 0);
    ck_assert_int_eq(STREAM("jobs._p1", .max_records = 5), 0);
    ck_assert_ptr_nonnull(find_stream(catalog, "jobs._timers._p1"));
    ck_assert_int_eq(STREAM("jobs", .record_max_bytes = 900, .partitions = 2, .replicas = 3), 0);
    ck_assert(TABLE(RECORD_MAX_BYTES) == 900 && TABLE(PARTITIONS) == 2 && TABLE(REPLICAS) == 3);
    const uint32_t steps[] = {CLOSING, FROZEN, 0};
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(STREAM("jobs", WITH(frozen, steps[i])), 0);
        ck_assert(TABLE(FROZEN) == steps[i] && TABLE(EPOCHS_ABOVE) == i + 1 && table->version == 2);
        ck_assert_int_eq(STREAM("jobs._timers", WITH(frozen, steps[i])), 0);
    }
    ck_assert_int_eq(STREAM("jobs", WITH(timers, false)), 0);
    ck_assert(find_stream(catalog, "jobs._timers") == NULL && catalog_deleted_count(catalog) == 0);
}

TEST(nothing_that_would_lose_timers_is_accepted)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    ck_assert_int_eq(STREAM("jobs", .timers = true), 0);
    ck_assert_int_eq(STREAM("jobs", .fence = span_of("f")), ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("jobs._timers", .max_age_ms = 1), ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("jobs._timers", .timers = true), ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("jobs._timers", .timers_of = span_of("x")), ERR_IMMUTABLE);
    ck_assert_int_eq(STREAM("jobs._timers._p1", .table = true), ERR_BAD_CONFIG);
    ck_assert_int_eq(GROUP("jobs._timers", .max_holes = 1), ERR_BAD_CONFIG);
    ck_assert_int_eq(delete_at(catalog, "jobs._timers", 1), ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("x._timers", .timers_of = span_of("jobs"), .restoring = true),
                     ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("a.b.c.d.e.f.g.h.i.j.k.l.m.n.o.p", .timers = true), ERR_BAD_CONFIG);
    ck_assert_uint_eq(catalog_stream_count(catalog), 2);
}

TEST(a_stream_that_only_has_the_name_of_a_table_of_timers_is_left_alone)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    ck_assert_int_eq(STREAM("jobs._timers", .max_records = 7), 0);
    ck_assert_int_eq(STREAM("jobs", .timers = true), ERR_BAD_CONFIG);
    ck_assert_int_eq(STREAM("jobs", WITH(timers, false)), 0);
    ck_assert_int_eq(delete_at(catalog, "jobs", 1), 0);
    ck_assert_uint_eq(TABLE(MAX_RECORDS), 7);
    ck_assert_int_eq(delete_at(catalog, "jobs._timers", 2), 0);
    ck_assert_int_eq(STREAM("jobs", .timers = true), ERR_BAD_CONFIG);
}

TEST(each_deleted_stream_returns_with_its_own_timers_or_none)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    struct uuid ids[3];
    uint64_t tables[3];
    LOCAL_BUF(command);
    for (uint64_t i = 0; i < 3; i++) {
        ck_assert_int_eq(STREAM("jobs", .timers = true), 0);
        ids[i] = find_stream(catalog, "jobs")->id;
        tables[i] = find_stream(catalog, "jobs._timers")->log_group;
        ck_assert_int_eq(delete_at(catalog, "jobs", 100 + i), 0);
        ck_assert_uint_eq(catalog_stream_count(catalog), 0);
    }
    ck_assert_int_eq(undelete(catalog, "jobs._timers", &find_deleted(catalog, "jobs._timers")->id),
                     ERR_BAD_CONFIG);
    ck_assert_int_eq(undelete(catalog, "jobs", &ids[1]), 0);
    ck_assert_uint_eq(find_stream(catalog, "jobs._timers")->log_group, tables[1]);
    command_delete_stream(&command, "jobs");
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_reap(&command, tables[0], UINT64_C(1) << 60);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_int_eq(undelete(catalog, "jobs", &ids[0]), 0);
    ck_assert_ptr_null(find_stream(catalog, "jobs._timers"));
    ck_assert_uint_eq(find_stream(catalog, "jobs")->spec.numbers[SPEC_STREAM_TIMERS], 0);
}

TEST(a_mirror_makes_promotes_and_returns_the_table_of_timers_by_itself)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    const struct span mirror = span_of("m");
    ck_assert_int_eq(STREAM("jobs", .timers = true, .copy_of = mirror), 0);
    ck_assert_ptr_null(find_stream(catalog, "jobs._timers"));
    ck_assert_int_eq(STREAM("jobs._timers", .timers_of = span_of("jobs"), .copy_of = mirror), 0);
    ck_assert_int_eq(STREAM("jobs", WITH(copy_of, span_of(""))), 0);
    ck_assert(TABLE(COPY_OF) != 0 && TABLE(PER_KEY) == 1);
    ck_assert_int_eq(STREAM("jobs._timers", WITH(copy_of, span_of(""))), 0);
    ck_assert_int_eq(STREAM("jobs", .frozen = FROZEN), 0);
    ck_assert_int_eq(STREAM("jobs", .timers = true, .copy_of = mirror, WITH(frozen, 0)), 0);
    ck_assert_uint_eq(TABLE(FROZEN), FROZEN);
}

TEST(a_stream_that_is_restored_without_its_timers_gets_an_empty_table)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    ck_assert_int_eq(STREAM("jobs", .timers = true, .restoring = true), 0);
    ck_assert_ptr_null(find_stream(catalog, "jobs._timers"));
    ck_assert_int_eq(STREAM("jobs", WITH(restoring, false)), 0);
    ck_assert_uint_eq(TABLE(RESTORING), 0);
}

TEST(priorities_are_only_for_groups_without_an_order_and_a_rate_has_its_period)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = at_level_6();
    const uint32_t exclusive = RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    ck_assert_int_eq(STREAM("jobs", .max_records = 1), 0);
    ck_assert_int_eq(
        GROUP("jobs", .priorities = true, .mode = RAILGUN__GROUP_SPEC__MODE__MODE_KEYED),
        ERR_BAD_CONFIG);
    ck_assert_int_eq(GROUP("jobs", .priorities = true, .mode = exclusive), ERR_BAD_CONFIG);
    ck_assert_int_eq(GROUP("jobs", .priorities = true, .mode = exclusive,
                           .order = RAILGUN__GROUP_SPEC__ORDER__ORDER_RELAXED),
                     0);
    ck_assert_int_eq(GROUP("jobs", WITH_MESSAGE(dlq, dlq_spec, .max_distance = 1)), ERR_BAD_CONFIG);
    ck_assert_int_eq(GROUP("jobs", WITH(priorities, false)), ERR_IMMUTABLE);
    ck_assert_int_eq(GROUP("jobs", .rate = 5, .rate_per_ms = 60000), 0);
    ck_assert_int_eq(GROUP("jobs", .rate = 5), 0);
    ck_assert_uint_eq(find_group(catalog, "jobs", "g")->spec.numbers[SPEC_GROUP_RATE_PER], 0);
}
