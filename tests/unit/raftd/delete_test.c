/* catalog: deleting with a grace period, undeleting, removing, and locks. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/unit/raftd/catalog_lib.h"

#define DAY_US UINT64_C(86400000000)

/* Create a catalogue with the stream "orders" and its group "g". */
static struct catalog *orders(struct buf *command)
{
    struct catalog *catalog = catalog_new(NULL, NULL);
    command_bootstrap(command, 7);
    ck_assert_int_eq(apply_and_reset(catalog, command), 0);
    command_ensure_stream(command, "orders", 1, "d", 1);
    ck_assert_int_eq(apply_and_reset(catalog, command), 0);
    command_ensure_group(command, "orders", "g", 1, 5);
    ck_assert_int_eq(apply_and_reset(catalog, command), 0);
    return catalog;
}

TEST(a_deleted_stream_frees_its_name_and_comes_back_with_id_and_groups)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    struct uuid id = find_stream(catalog, "orders")->id;
    uint64_t group_id = find_group(catalog, "orders", "g")->id;
    command_delete_stream_at(&command, "orders", 100);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_ptr_null(find_stream(catalog, "orders"));
    ck_assert_ptr_null(find_group(catalog, "orders", "g"));
    ck_assert_uint_eq(catalog_stream_count(catalog), 0);
    ck_assert_uint_eq(catalog_group_count(catalog), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 1);
    ck_assert_uint_eq(find_deleted(catalog, "orders")->deleted_us, 100);
    command_delete_stream_at(&command, "orders", 200);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_NOT_FOUND);

    command_undelete(&command, "orders", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert(uuid_equal(&find_stream(catalog, "orders")->id, &id));
    ck_assert_uint_eq(find_group(catalog, "orders", "g")->id, group_id);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 0);
    command_undelete(&command, "orders", NULL); /* the same request again */
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_undelete(&command, "nothing", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_NOT_FOUND);
}

TEST(undelete_is_refused_while_another_stream_has_the_name)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    struct uuid first = find_stream(catalog, "orders")->id;
    command_delete_stream_at(&command, "orders", 100);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_stream(&command, "orders", 1, "new", 2);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    struct uuid second = find_stream(catalog, "orders")->id;
    ck_assert(!uuid_equal(&first, &second));
    /* the group belongs to the deleted stream */
    ck_assert_ptr_null(find_group(catalog, "orders", "g"));
    command_undelete(&command, "orders", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_STREAM_CHANGED);
    command_undelete(&command, "orders", &first);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_STREAM_CHANGED);

    command_delete_stream_at(&command, "orders", 200);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 2);
    /* ambiguous: there are two deleted streams with this name */
    command_undelete(&command, "orders", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_BAD_REQUEST);
    command_undelete(&command, "orders", &first);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert(uuid_equal(&find_stream(catalog, "orders")->id, &first));
    ck_assert_ptr_nonnull(find_group(catalog, "orders", "g"));
}

TEST(a_deleted_stream_is_removed_when_its_grace_period_ends_and_not_before)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    uint64_t log_groups[4];
    uint64_t next_us;
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    uint64_t log_group = find_stream(catalog, "orders")->log_group;
    command_reap(&command, log_group, UINT64_MAX); /* ignored: nobody has deleted it */
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_reapable(catalog, UINT64_MAX, log_groups, 4, &next_us), 0);
    ck_assert_uint_eq(next_us, UINT64_MAX);
    command_delete_stream_at(&command, "orders", 100);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_reapable(catalog, 99 + DAY_US, log_groups, 4, &next_us), 0);
    ck_assert_uint_eq(next_us, 100 + DAY_US);
    command_reap(&command, log_group, 99 + DAY_US);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 1);
    ck_assert_uint_eq(catalog_reapable(catalog, 100 + DAY_US, log_groups, 4, &next_us), 1);
    ck_assert_uint_eq(log_groups[0], log_group);
    command_reap(&command, log_group, 100 + DAY_US);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 0);
    size_t at = 0;
    ck_assert_ptr_null(catalog_next_group(catalog, &at));
    command_undelete(&command, "orders", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_NOT_FOUND);
}

/* Apply a command with this time of the steady clock. */
static int run_at(struct catalog *catalog, struct buf *command, uint64_t steady_us)
{
    pb_append_fixed64(command, 11, steady_us);
    return apply_and_reset(catalog, command);
}

TEST(setting_the_wall_clock_does_not_change_the_grace_period)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    uint64_t log_groups[4];
    uint64_t next_us;
    const uint64_t wall_us[] = {400 * DAY_US, 1, 100, 800 * DAY_US};
    for (unsigned i = 0; i + 1 < 4; i++) {
        /* wall_us[i] is the wall clock's time at the deletion, wall_us[i + 1] at the end of the
         * grace period */
        struct catalog *catalog = orders(&command);
        uint64_t log_group = find_stream(catalog, "orders")->log_group;
        ck_assert_uint_eq(catalog_first_deleted_us(catalog), 0);
        command_delete_stream_at(&command, "orders", wall_us[i]);
        ck_assert_int_eq(run_at(catalog, &command, 100), 0);
        ck_assert_uint_eq(find_deleted(catalog, "orders")->deleted_us, wall_us[i]);
        ck_assert_uint_eq(catalog_first_deleted_us(catalog), 100);
        ck_assert_uint_eq(catalog_reapable(catalog, 99 + DAY_US, log_groups, 4, &next_us), 0);
        ck_assert_uint_eq(next_us, 100 + DAY_US);
        command_reap(&command, log_group, wall_us[i + 1]);
        ck_assert_int_eq(run_at(catalog, &command, 99 + DAY_US), 0);
        ck_assert_uint_eq(catalog_deleted_count(catalog), 1);
        command_reap(&command, log_group, wall_us[i + 1]);
        ck_assert_int_eq(run_at(catalog, &command, 100 + DAY_US), 0);
        ck_assert_uint_eq(catalog_deleted_count(catalog), 0);
        catalog_destroy(&catalog);
    }
}

/* The second stream is deleted by a leader whose clock is two days behind. */
TEST(a_clock_that_continues_from_the_deletions_ends_no_grace_period)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    uint64_t log_groups[4];
    uint64_t next_us;
    command_ensure_stream(&command, "other", 1, "d", 2);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_delete_stream_at(&command, "orders", 100);
    ck_assert_int_eq(run_at(catalog, &command, 3 * DAY_US), 0);
    command_delete_stream_at(&command, "other", 200);
    ck_assert_int_eq(run_at(catalog, &command, DAY_US), 0);
    uint64_t now_us = catalog_first_deleted_us(catalog);
    ck_assert_uint_eq(catalog_reapable(catalog, now_us, log_groups, 4, &next_us), 0);
    ck_assert_uint_eq(next_us, now_us + DAY_US);
}

TEST(a_delete_as_older_versions_wrote_it_has_no_grace)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    command_delete_stream(&command, "orders");
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 0);
    ck_assert_uint_eq(catalog_stream_count(catalog), 0);
}

TEST(a_locked_field_is_left_alone_until_it_is_unlocked)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    command_lock(&command, "orders", NULL, "description", false);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_lock(&command, "orders", "g", "max_in_flight", false);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_lock(&command, "none", NULL, "description", false);
    ck_assert_int_eq(apply_and_reset(catalog, &command), ERR_NOT_FOUND);
    command_ensure_stream(&command, "orders", 2, "other", 1);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_group(&command, "orders", "g", 2, 9);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    const struct catalog_stream *stream = find_stream(catalog, "orders");
    ck_assert_uint_eq(stream->version, 2);
    ck_assert_str_eq(spec_text(&stream->spec, SPEC_STREAM_DESCRIPTION), "d");
    ck_assert_uint_eq(find_group(catalog, "orders", "g")->spec.numbers[SPEC_GROUP_MAX_IN_FLIGHT],
                      5);
    command_lock(&command, "orders", NULL, "description", true);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_stream(&command, "orders", 3, "other", 1);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_str_eq(spec_text(&stream->spec, SPEC_STREAM_DESCRIPTION), "other");
}

TEST(a_lock_of_a_part_locks_all_its_fields)
{
    char dedup[] = "dedup";
    char half[] = "ded";
    char empty[] = "";
    char *paths[] = {dedup};
    char *found[SPEC_FIELDS_MAX];
    const char *unknown;
    uint64_t mask = 0;
    ck_assert_int_eq(lock_read(SPEC_STREAM, paths, 1, &mask, &unknown), 0);
    ck_assert_uint_eq(lock_paths(SPEC_STREAM, mask, found), 7);
    ck_assert_str_eq(found[0], "dedup.mode");
    paths[0] = half;
    ck_assert_int_eq(lock_read(SPEC_STREAM, paths, 1, &mask, &unknown), ERR_BAD_REQUEST);
    ck_assert_str_eq(unknown, "ded");
    paths[0] = empty;
    ck_assert_int_eq(lock_read(SPEC_STREAM, paths, 1, &mask, &unknown), ERR_BAD_REQUEST);
}

/* What a logd with a full disk asks for. */
static int end_grace(struct catalog *catalog, struct buf *command, uint64_t deleted_us)
{
    size_t outer = pb_begin(command, CATALOG_COMMAND__DELETE);
    pb_append_bytes(command, CATALOG_DELETE__NAMESPACE, span_of("default"));
    size_t inner = pb_begin(command, CATALOG_DELETE__DELETE);
    pb_append_varint(command, DELETE__KIND, RAILGUN__KIND__KIND_STREAM);
    pb_append_bytes(command, DELETE__NAME, span_of("orders"));
    pb_append_varint(command, DELETE__NOW, 1);
    pb_end(command, inner);
    pb_append_fixed64(command, CATALOG_DELETE__DELETED_US, deleted_us);
    pb_end(command, outer);
    return apply_and_reset(catalog, command);
}

TEST(a_full_disk_removes_no_stream_that_was_undeleted_meanwhile)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog CLOSED_BY(catalog_destroy) = orders(&command);
    command_delete_stream_at(&command, "orders", 100);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_undelete(&command, "orders", NULL);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_int_eq(end_grace(catalog, &command, 100), ERR_NOT_FOUND);
    command_delete_stream_at(&command, "orders", 200);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_int_eq(end_grace(catalog, &command, 100), ERR_NOT_FOUND);
    ck_assert_int_eq(end_grace(catalog, &command, 200), 0);
    ck_assert_uint_eq(catalog_deleted_count(catalog), 0);
}
