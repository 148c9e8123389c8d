/* catalog: erasures get rising numbers, mark the streams that may have copies, and end. */
#include "raftd/catalog/catalog.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "raftd/catalog/new_generation.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

#define ERASURES (&catalog_mode(catalog)->erasures)

static void ensure(struct catalog *catalog, struct ensure_view ensure)
{
    LOCAL_BUF(command);
    const struct uuid id = {{(uint8_t) catalog_revision(catalog)}};
    VIEW_WRITE(&command, catalog_command, .fresh_id = uuid_span(&id),
               WITH_MESSAGE(ensure, catalog_ensure, .namespace_ = span_of("default"),
                            .ensure_view = &ensure));
    ck_assert_int_eq(apply(catalog, &command), 0);
}

/* "jobs" has timers, and a group whose dead letters go to "dead". "other" has neither. */
static struct catalog *catalog_with_jobs(void)
{
    LOCAL_BUF(command);
    struct catalog *catalog = catalog_bootstrapped();
    command_level(&command, CLUSTER_LEVEL_SEVEN);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ensure(catalog, (struct ensure_view){.kind = RAILGUN__KIND__KIND_STREAM,
                                         .name = span_of("jobs"),
                                         WITH_MESSAGE(stream, stream_spec, .timers = true)});
    ensure(catalog,
           (struct ensure_view){.kind = RAILGUN__KIND__KIND_STREAM, .name = span_of("other")});
    ensure(catalog,
           (struct ensure_view){.kind = RAILGUN__KIND__KIND_STREAM, .name = span_of("dead")});
    ensure(catalog, (struct ensure_view){
                        .kind = RAILGUN__KIND__KIND_GROUP,
                        .name = span_of("jobs"),
                        .group = span_of("g"),
                        WITH_MESSAGE(group_spec, group_spec,
                                     WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("dead")))});
    return catalog;
}

/* `id` may be NULL. */
static int erase(struct catalog *catalog, const char *name, const struct uuid *id, uint64_t now_us,
                 bool hurries)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command, .now_us = now_us,
               WITH_MESSAGE(erase, catalog_erase, .namespace_ = span_of("default"),
                            WITH_MESSAGE(erase, erase, .stream = span_of(name), .hurries = hurries,
                                         .stream_id = id != NULL ? uuid_span(id) : span_of(""))));
    return apply(catalog, &command);
}

static void note_erased(struct catalog *catalog, uint64_t erased, uint64_t now_us)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command, .now_us = now_us,
               WITH_MESSAGE(mode, catalog_mode_change, .erased = erased));
    ck_assert_int_eq(apply(catalog, &command), 0);
}

TEST(an_erasure_marks_the_stream_its_timers_and_its_dead_letters_also_in_a_copy)
{
    struct catalog *original CLOSED_BY(catalog_destroy) = catalog_with_jobs();
    const struct catalog_stream before = *find_stream(original, "jobs");
    ck_assert_int_eq(erase(original, "jobs", NULL, 500, false), 0);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_clone(original);
    ck_assert_uint_eq(ERASURES->newest, 500);
    ck_assert_uint_eq(find_stream(catalog, "jobs")->erasure, 500);
    ck_assert_uint_eq(find_stream(catalog, "jobs._timers")->erasure, 500);
    ck_assert_uint_eq(find_stream(catalog, "dead")->erasure, 500);
    ck_assert_uint_eq(find_stream(catalog, "other")->erasure, 0);
    ck_assert_uint_eq(find_stream(catalog, "jobs")->version, before.version);
    ck_assert_uint_eq(find_stream(catalog, "jobs")->changed_at, before.changed_at);
}

TEST(numbers_rise_although_the_clock_goes_back_and_the_oldest_open_erasure_sets_the_time)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_with_jobs();
    ck_assert_int_eq(erase(catalog, "other", NULL, 500, true), 0);
    ck_assert_int_eq(erase(catalog, "other", NULL, 400, false), 0);
    ck_assert_uint_eq(ERASURES->newest, 501);
    ck_assert_int_eq(erase(catalog, "other", NULL, 900, false), 0);
    ck_assert_uint_eq(ERASURES->hurried, 500);
    ck_assert_uint_eq(ERASURES->since_us, 500);
    note_erased(catalog, 501, 1000);
    note_erased(catalog, 500, 1000);
    ck_assert_uint_eq(ERASURES->done, 501);
    ck_assert_uint_eq(ERASURES->since_us, 501);
    note_erased(catalog, 5000, 1000);
    ck_assert_uint_eq(ERASURES->done, 900);
    ck_assert_uint_eq(ERASURES->since_us, 0);
}

TEST(a_deleted_stream_is_erased_by_its_id_but_never_under_another_name)
{
    LOCAL_BUF(command);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_with_jobs();
    const struct uuid id = find_stream(catalog, "jobs")->id;
    command_delete_stream_at(&command, "jobs", 100);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_int_eq(erase(catalog, "jobs", NULL, 500, false), ERR_STREAM_DELETED);
    ck_assert_int_eq(erase(catalog, "other", &id, 500, false), ERR_STREAM_CHANGED);
    ck_assert_uint_eq(ERASURES->newest, 0);
    ck_assert_int_eq(erase(catalog, "jobs", &id, 500, false), 0);
    ck_assert_uint_eq(find_deleted(catalog, "jobs")->erasure, 500);
    ck_assert_uint_eq(find_deleted(catalog, "jobs._timers")->erasure, 500);

    ck_assert_int_eq(erase(catalog, "other", &(struct uuid){{99}}, 600, false), 0);
    ck_assert_uint_eq(ERASURES->newest, 600);
    ck_assert_uint_eq(find_stream(catalog, "other")->erasure, 0);
}
