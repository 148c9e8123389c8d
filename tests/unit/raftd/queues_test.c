/* catalog: queues, bindings, and the condition unchanged_since. */
#include "raftd/catalog/catalog.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/bindings.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "raftd/catalog/new_generation.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

#define NOW catalog_revision(catalog)
#define OF(what, object, ...)                                                                      \
    (&(struct ensure_view){                                                                        \
        .kind = RAILGUN__KIND__KIND_##what, .name = span_of(object), __VA_ARGS__})
#define STREAM(...) WITH_MESSAGE(stream, stream_spec, __VA_ARGS__)
#define GROUP(its_name, ...)                                                                       \
    .group = span_of(its_name), WITH_MESSAGE(group_spec, group_spec, __VA_ARGS__)
#define EXCHANGE(...) WITH_MESSAGE(exchange, exchange_spec, __VA_ARGS__)
#define BIND(lines, since)                                                                         \
    OF(STREAM, "q", STREAM(WITH(bindings, span_of(lines))), .unchanged_since = (since))
#define CHANGE(...) WITH_MESSAGE(binding_change, binding_change, __VA_ARGS__)
#define ADD(lines)  OF(STREAM, "q", CHANGE(.added = span_of(lines)))

static void put_command(struct buf *out, const struct ensure_view *ensure)
{
    const struct uuid id = {{1}};
    VIEW_WRITE(out, catalog_command, .fresh_id = uuid_span(&id), .fresh_dlq_id = uuid_span(&id),
               WITH_MESSAGE(ensure, catalog_ensure, .namespace_ = span_of("default"),
                            .ensure_view = ensure));
}

static int put(struct catalog *catalog, const struct ensure_view *ensure)
{
    LOCAL_BUF(command);
    put_command(&command, ensure);
    return apply(catalog, &command);
}

static void put_both(struct catalog *catalog, const struct ensure_view *first,
                     const struct ensure_view *second)
{
    LOCAL_BUF(steps);
    LOCAL_BUF(packed);
    LOCAL_BUF(command);
    VIEW_WRITE(&steps, catalog_steps, .namespace_ = span_of("default"));
    for (int i = 0; i < 2; i++) {
        size_t field = pb_begin(&steps, CATALOG_STEPS__COMMANDS);
        put_command(&steps, i == 0 ? first : second);
        pb_end(&steps, field);
    }
    ck_assert_int_eq(catalog_steps_compress(buf_span(&steps), &packed), 0);
    VIEW_WRITE(&command, catalog_command, .steps = buf_span(&packed));
    ck_assert_int_eq(apply(catalog, &command), 0);
}

static int delete_exchange(struct catalog *catalog, uint64_t since)
{
    LOCAL_BUF(command);
    const struct delete_view what = {
        .kind = RAILGUN__KIND__KIND_EXCHANGE, .name = span_of("x"), .unchanged_since = since};
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(delete_, catalog_delete, .namespace_ = span_of("default"),
                            .delete__view = &what));
    return apply(catalog, &command);
}

/* As logd does it. */
static int end_queue(struct catalog *catalog, uint64_t epochs_above)
{
    LOCAL_BUF(command);
    const struct delete_view what = {.kind = RAILGUN__KIND__KIND_GROUP,
                                     .name = span_of("q"),
                                     .group = span_of("queue"),
                                     .stream_id = uuid_span(&find_stream(catalog, "q")->id)};
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(delete_, catalog_delete, .namespace_ = span_of("default"),
                            .delete__view = &what, WITH(epochs_above, epochs_above)));
    return apply(catalog, &command);
}

static const char *bindings(const struct catalog *catalog)
{
    return spec_text(&find_stream(catalog, "q")->spec, SPEC_STREAM_BINDINGS);
}

/* With the queue q and the exchange x. */
static struct catalog *with_queue(void)
{
    LOCAL_BUF(command);
    struct catalog *catalog = catalog_bootstrapped();
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(mode, catalog_mode_change, .level = CLUSTER_LEVEL_SIX));
    ck_assert_int_eq(apply(catalog, &command), 0);
    put_both(catalog, OF(STREAM, "q", STREAM(.queue = true)),
             OF(GROUP, "q", GROUP("queue", .queue = true)));
    ck_assert_int_eq(put(catalog, OF(EXCHANGE, "x", .version = 1)), 0);
    return catalog;
}

TEST(bindings_need_no_version_and_outlast_the_versions_of_their_owner)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    ck_assert_int_eq(put(catalog, BIND("x a", NOW)), 0);
    ck_assert_int_eq(put(catalog, OF(STREAM, "q", STREAM(.queue = true))), 0);
    ck_assert_int_eq(put(catalog, OF(STREAM, "q", STREAM(.queue = true, .bindings = span_of("y")))),
                     ERR_VERSION_CONFLICT);
    ck_assert_int_eq(
        put(catalog, OF(STREAM, "q", .version = 7, STREAM(.description = span_of("d")))), 0);
    ck_assert_str_eq(bindings(catalog), "x a");
    ck_assert_int_eq(put(catalog, BIND("", NOW)), 0);
    ck_assert_str_eq(bindings(catalog), "");
    ck_assert_uint_eq(find_stream(catalog, "q")->version, 7);
}

TEST(a_writer_with_an_old_revision_is_refused_also_by_a_copy_and_after_a_recovery)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    put_disk(catalog, 1, 1);
    struct catalog *behind CLOSED_BY(catalog_destroy) = catalog_clone(catalog);
    uint64_t old = NOW;
    put_both(catalog, BIND("x a", old), OF(EXCHANGE, "x", EXCHANGE(.gateway = span_of("1"))));
    struct catalog *fresh CLOSED_BY(catalog_destroy) = catalog_clone(catalog);
    LOCAL_BUF(copy);
    struct span base = {0};
    catalog_write_copy(catalog, base, &copy);
    ck_assert_int_eq(catalog_take_copy(behind, buf_span(&copy), &base), 0);
    struct catalog *all[] = {catalog, behind, fresh};
    for (size_t i = 0; i < 3; i++) {
        ck_assert_int_eq(put(all[i], BIND("x b", old)), ERR_VERSION_CONFLICT);
        ck_assert_int_eq(put(all[i], BIND("x b", old + 100)), ERR_VERSION_CONFLICT);
        ck_assert_int_eq(delete_exchange(all[i], old), ERR_VERSION_CONFLICT);
        ck_assert_int_eq(delete_exchange(all[i], old + 1), 0);
        ck_assert_int_eq(put(all[i], OF(EXCHANGE, "x", .unchanged_since = old + 1)),
                         ERR_VERSION_CONFLICT);
    }
    old = NOW;
    catalog_begin_generation(catalog, &(struct catalog_loss){.generation = 5});
    ck_assert_int_eq(put(catalog, BIND("x b", old)), ERR_VERSION_CONFLICT);
    ck_assert_int_eq(put(catalog, BIND("x b", NOW)), 0);
}

TEST(the_conditions_of_several_steps_are_about_the_state_before_them)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    uint64_t old = NOW;
    put_both(catalog, BIND("x a", old), OF(EXCHANGE, "x", .unchanged_since = old - 1));
    ck_assert_str_eq(bindings(catalog), "");
    put_both(catalog, BIND("x a", old), BIND("x b", old));
    ck_assert_str_eq(bindings(catalog), "x b");
}

TEST(a_queue_ends_with_its_group_and_late_requests_spare_it_once_it_is_undeleted)
{
    LOCAL_BUF(command);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    ck_assert_int_eq(put(catalog, BIND("x a", NOW)), 0);
    ck_assert_int_eq(end_queue(catalog, 0), 0);
    ck_assert_ptr_null(find_stream(catalog, "q"));
    uint64_t old = NOW;
    command_undelete(&command, "q", NULL);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_ptr_nonnull(find_group(catalog, "q", "queue"));
    ck_assert_int_eq(end_queue(catalog, 0), ERR_NOT_FOUND);
    ck_assert_int_eq(put(catalog, BIND("", old)), ERR_VERSION_CONFLICT);
    ck_assert_int_eq(delete_exchange(catalog, old), ERR_VERSION_CONFLICT);
    ck_assert_int_eq(put(catalog, OF(STREAM, "q", .version = 2, STREAM(WITH(delete_grace_ms, 0)))),
                     0);
    ck_assert_int_eq(end_queue(catalog, 1), 0);
    ck_assert_uint_eq(catalog_stream_count(catalog) + catalog_deleted_count(catalog) +
                          catalog_group_count(catalog),
                      0);
}

TEST(a_binding_that_cannot_be_stored_is_an_error)
{
    LOCAL_BUF(command);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    for (int unlocks = 0; unlocks < 2; unlocks++) {
        command_lock(&command, "q", NULL, "bindings", unlocks);
        ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
        ck_assert_int_eq(put(catalog, BIND("x", NOW)), unlocks ? 0 : ERR_BAD_CONFIG);
    }
    ck_assert_int_eq(
        put(catalog, OF(STREAM, "q", STREAM(.frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES))),
        0);
    ck_assert_int_eq(put(catalog, BIND("x", NOW)), 0);
    ck_assert_int_eq(put(catalog, BIND("y", NOW)), ERR_READ_ONLY);
    LOCAL_BUF(lines);
    buf_printf(&lines, "%*s", (int) SPEC_EXCHANGE_BINDINGS_LIMIT, "x");
    for (int i = 0; i <= 64; i++) {
        ck_assert_int_eq(put(catalog, OF(EXCHANGE, STR_FORMAT(8, "x%d", i),
                                         EXCHANGE(.bindings = buf_span(&lines)))),
                         i < 64 ? 0 : ERR_QUOTA);
    }
}

/* --- changes of single lines --- */

static void raise_level(struct catalog *catalog)
{
    LOCAL_BUF(command);
    command_level(&command, CLUSTER_LEVEL_SEVEN);
    ck_assert_int_eq(apply(catalog, &command), 0);
}

static struct catalog *with_queue_at_seven(void)
{
    struct catalog *catalog = with_queue();
    raise_level(catalog);
    return catalog;
}

TEST(lines_change_in_bindings_that_were_stored_whole_at_level_6)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    ck_assert_int_eq(put(catalog, BIND("x  a\n\nx b\nx c\n", NOW)), 0);
    raise_level(catalog);
    ck_assert_int_eq(put(catalog, ADD("x b")), 0);
    ck_assert_str_eq(bindings(catalog), "x  a\n\nx b\nx c\n");
    uint64_t old = NOW;
    ck_assert_int_eq(
        put(catalog, OF(STREAM, "q", CHANGE(.removed = span_of("x b"), .added = span_of("x d")))),
        0);
    ck_assert_int_eq(put(catalog, BIND("late", old)), ERR_VERSION_CONFLICT);
    ck_assert_str_eq(bindings(catalog), "x  a\nx c\nx d");
    ck_assert_uint_eq(find_stream(catalog, "q")->version, 1);
}

TEST(refused_steps_leave_the_lines_in_their_order)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue_at_seven();
    const struct ensure_view *moves =
        OF(STREAM, "q", CHANGE(.removed = span_of("x a"), .added = span_of("x c\nx a")));
    ck_assert_int_eq(put(catalog, BIND("x a\nx b\n", NOW)), 0);
    put_both(catalog, moves, OF(EXCHANGE, "x", .unchanged_since = 1));
    ck_assert_str_eq(bindings(catalog), "x a\nx b\n");
    put_both(catalog, moves, OF(STREAM, "q", .version = 2, STREAM(.description = span_of("d"))));
    ck_assert_str_eq(bindings(catalog), "x b\nx c\nx a");
    put_both(catalog, BIND("y", NOW), moves);
    ck_assert_str_eq(bindings(catalog), "y\nx c\nx a");
    put_both(catalog, OF(EXCHANGE, "new", .version = 1),
             OF(EXCHANGE, "new", CHANGE(.added = span_of("x"))));
    ck_assert_str_eq(
        spec_text(&find_exchange(catalog, "default", "new")->spec, SPEC_EXCHANGE_BINDINGS), "x");
}

TEST(a_line_that_cannot_be_stored_is_an_error)
{
    LOCAL_BUF(command);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue_at_seven();
    ck_assert_int_eq(put(catalog, OF(STREAM, "q", CHANGE(.added = span_of("x"), .created_us = 9))),
                     ERR_VERSION_CONFLICT);
    ck_assert_int_eq(put(catalog, OF(STREAM, "s", CHANGE(.added = span_of("x")))), ERR_NOT_FOUND);
    ck_assert_int_eq(put(catalog, OF(STREAM, "q", STREAM(.copy_of = span_of("m")),
                                     CHANGE(.added = span_of("x")))),
                     ERR_FENCED);
    for (int unlocks = 0; unlocks < 2; unlocks++) {
        command_lock(&command, "q", NULL, "bindings", unlocks);
        ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
        ck_assert_int_eq(put(catalog, ADD("x")), unlocks ? 0 : ERR_BAD_CONFIG);
    }
    ck_assert_int_eq(
        put(catalog, OF(STREAM, "q", STREAM(.frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES))),
        0);
    ck_assert_int_eq(put(catalog, ADD("x")), 0);
    ck_assert_int_eq(put(catalog, ADD("y")), ERR_READ_ONLY);
    ck_assert_int_eq(put(catalog, OF(STREAM, "c", STREAM(.copy_of = span_of("m")))), 0);
    ck_assert_int_eq(put(catalog, OF(STREAM, "c", CHANGE(.added = span_of("x")))), ERR_BAD_CONFIG);
    for (int i = 0; i <= 120; i++) {
        LOCAL_BUF(line);
        buf_printf(&line, "%*d", BINDINGS_REQUEST_MAX - 1, i);
        ck_assert_int_eq(put(catalog, OF(EXCHANGE, "x", CHANGE(.added = buf_span(&line)))),
                         i < 120 ? 0 : ERR_QUOTA);
    }
}

TEST(the_settings_of_a_queue_are_refused_elsewhere)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = with_queue();
    const struct ensure_view *wrong[] = {
        OF(STREAM, "s", STREAM(.transient = true)),
        OF(STREAM, "s", STREAM(.queue = true, .table = true)),
        OF(GROUP, "q", GROUP("other", .queue = true)),
        OF(GROUP, "q", GROUP("other", WITH_MESSAGE(dlq, dlq_spec, .ready_below = 1))),
        OF(GROUP, "q", .version = 2, GROUP("queue", .filter = span_of("a"))),
    };
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_msg(put(catalog, wrong[i]) == ERR_BAD_CONFIG, "case %zu", i);
    }
}

TEST(a_lock_of_dlq_has_only_the_fields_that_earlier_releases_know)
{
    char path[] = "dlq";
    uint64_t mask = 0;
    const char *unknown;
    ck_assert_int_eq(lock_read(SPEC_GROUP, &(char *){path}, 1, &mask, &unknown), 0);
    ck_assert_uint_eq(mask >> SPEC_GROUP_DLQ_BREAKER_MIN, 1);
}
