/* The level of a catalogue, and the first catalogue of a new generation. */
#include "tests/lib/test.h"

#include <unistd.h>

#include "common/base/err.h"
#include "common/store/fs.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/catalog/new_generation.h"
#include "raftd/catalog/recovery.h"
#include "raftd/catalog/replace.h"
#include "tests/lib/pb_find.h"
#include "tests/unit/raftd/catalog_lib.h"

static void run(struct catalog *catalog, struct buf *command)
{
    ck_assert_int_eq(apply(catalog, command), 0);
    buf_release(command);
}

static void command_mode(struct buf *out, uint32_t field, uint64_t value)
{
    size_t change = pb_begin(out, CATALOG_COMMAND__MODE);
    pb_append_varint(out, field, value);
    pb_end(out, change);
}

/* A catalogue of an older release with three nodes, a token, and a stream with a group. */
static struct catalog *old_catalog(void)
{
    struct buf command = {0};
    struct catalog *catalog = catalog_new(NULL, NULL);
    command_bootstrap(&command, 7);
    run(catalog, &command);
    for (uint32_t node = 1; node <= 3; node++) {
        command_node(&command, node, true);
        run(catalog, &command);
    }
    command_token(&command, 5, 0, UINT64_MAX);
    run(catalog, &command);
    command_ensure_stream(&command, "orders", 1, "", 1);
    run(catalog, &command);
    command_ensure_group(&command, "orders", "billing", 1, 10);
    run(catalog, &command);
    return catalog;
}

static struct catalog *recovered(struct catalog_known known)
{
    static const uint32_t lost[] = {2, 3};
    struct catalog *old = old_catalog();
    struct catalog *catalog = catalog_clone(old);
    catalog_destroy(&old);
    catalog_begin_generation(catalog, &(struct catalog_loss){lost, 2, known, 77});
    return catalog;
}

TEST(a_copy_rate_is_copied_with_the_catalogue)
{
    LOCAL_BUF(bytes);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = old_catalog();
    size_t change = pb_begin(&bytes, CATALOG_COMMAND__MODE);
    pb_append_varint(&bytes, CATALOG_MODE_CHANGE__LEVEL, CLUSTER_LEVEL_SIX);
    cluster_settings_write(&(struct cluster_settings){.copy_rate = CLUSTER_COPY_RATE_MAX},
                           CATALOG_MODE_CHANGE__SETTINGS, &bytes);
    pb_end(&bytes, change);
    run(catalog, &bytes);
    struct catalog *copied CLOSED_BY(catalog_destroy) = catalog_clone(catalog);
    ck_assert_uint_eq(catalog_mode(copied)->settings.copy_rate, CLUSTER_COPY_RATE_MAX);
}

TEST(the_level_rises_only_by_its_command_and_is_saved_and_copied)
{
    struct buf bytes = {0};
    struct catalog_outcome outcome;
    struct catalog *catalog = old_catalog();
    ck_assert_uint_eq(catalog_level(catalog), 2);
    command_mode(&bytes, CATALOG_MODE_CHANGE__LEVEL, CLUSTER_LEVEL_NEWEST + 1);
    ck_assert_int_eq(
        catalog_apply(catalog, catalog_revision(catalog) + 1, buf_span(&bytes), &outcome),
        ERR_BAD_FORMAT);
    buf_reset(&bytes);
    command_mode(&bytes, CATALOG_MODE_CHANGE__LEVEL, 3);
    run(catalog, &bytes);
    command_mode(&bytes, CATALOG_MODE_CHANGE__LEVEL, 2);
    run(catalog, &bytes);

    struct catalog *copied = catalog_clone(catalog);
    struct catalog *saved = catalog_new(NULL, NULL);
    catalog_pack_state(catalog, &bytes);
    ck_assert_int_eq(catalog_restore_state(saved, buf_span(&bytes)), 0);
    ck_assert_uint_eq(catalog_level(copied), 3);
    ck_assert_uint_eq(catalog_level(saved), 3);
    buf_release(&bytes);
    catalog_destroy(&saved);
    catalog_destroy(&copied);
    catalog_destroy(&catalog);
}

TEST(a_new_generation_skips_all_known_numbers_and_is_on_hold_without_lost_nodes_and_tokens)
{
    enum { KNOWN = 5 * CATALOG_GENERATION_MARGIN };
    struct buf command = {0};
    struct catalog *first = recovered((struct catalog_known){KNOWN, 9, KNOWN, KNOWN, 6});
    struct catalog *catalog = catalog_clone(first); /* as other nodes get it */
    const struct cluster_mode *mode = catalog_mode(catalog);
    ck_assert_uint_eq(catalog_nodes(catalog)->node_count, 1);
    ck_assert_uint_eq(catalog_nodes(catalog)->token_count, 0);
    ck_assert_uint_eq(catalog_nodes(catalog)->next_node, 7);
    ck_assert_uint_gt(catalog_revision(catalog), KNOWN);
    ck_assert(mode->level == CLUSTER_LEVEL_SIX && mode->is_on_hold && mode->generation == 77);

    command_ensure_stream(&command, "new", 1, "", 2);
    run(catalog, &command);
    command_ensure_group(&command, "new", "billing", 1, 10);
    run(catalog, &command);
    uint64_t kept = find_stream(catalog, "orders")->log_group;
    ck_assert_uint_gt(find_stream(catalog, "new")->log_group, KNOWN);
    ck_assert_uint_gt(find_group(catalog, "new", "billing")->id, KNOWN);
    ck_assert(!cluster_skipped_has(&mode->log_groups, kept));
    ck_assert(!cluster_skipped_has(&mode->log_groups, find_stream(catalog, "new")->log_group));
    ck_assert(cluster_skipped_has(&mode->log_groups, kept + 1));
    ck_assert(cluster_skipped_has(&mode->log_groups, KNOWN));
    ck_assert(cluster_skipped_has(&mode->group_ids, KNOWN));

    command_mode(&command, CATALOG_MODE_CHANGE__RESUME, 1);
    run(catalog, &command);
    ck_assert(!catalog_is_on_hold(catalog));
    catalog_destroy(&catalog);
    catalog_destroy(&first);
}

TEST(a_number_that_is_used_again_leaves_the_skipped_ones_unless_their_list_is_full)
{
    struct cluster_skipped skipped = {0};
    cluster_skipped_add(&skipped, 10, 1000);
    for (uint64_t number = 10; number <= 200; number += 2) {
        bool has_room = skipped.count < CLUSTER_SKIPPED_MAX;
        cluster_skipped_remove(&skipped, number);
        ck_assert(cluster_skipped_has(&skipped, number) != has_room);
    }
    cluster_skipped_remove(&skipped, 11);
    cluster_skipped_remove(&skipped, 1000);
    for (uint64_t number = 1; number <= 1001; number += 2) {
        ck_assert(cluster_skipped_has(&skipped, number) == (number > 11 && number < 1000));
    }
    ck_assert(!cluster_skipped_has(&skipped, 1000));
}

/* --- the data directory --- */

/* Start, and check that the directory has the new generation, with this node as the only voter. */
static void expect_new_generation(const char *dir, const struct catalog *wanted)
{
    struct raft_members members;
    uint64_t awaited;
    const struct cluster_identity identity = {.cluster = *catalog_cluster(wanted), .self.node = 1};
    struct recovery parts = {.data_dir = dir,
                             .journal = {.file_bytes = 1 << 20, .reserve_bytes = 1 << 20},
                             .time = timesource_system(),
                             .identity = &identity};
    ck_assert_int_eq(recovery_run(&parts), 0);
    ck_assert_uint_eq(catalog_digest(parts.catalog), catalog_digest(wanted));
    ck_assert_uint_eq(catalog_log_last_index(parts.log), catalog_revision(wanted));
    ck_assert(replica_members(catalog_log_replica(parts.log), &members));
    ck_assert(members.count == 1 && raft_id_equal(members.member[0].id, catalog_log_id(parts.log)));
    ck_assert(replace_read_awaited(dir, &awaited) == 0 && awaited == 0);
    recovery_release(&parts);
}

TEST(a_new_generation_begins_whatever_an_interrupted_start_has_left)
{
    static const char *const remains[] = {"journal/trash", "journal-old/trash", "db-old", "db"};
    const char *dir = test_folder();
    struct buf copy = {0};
    struct buf path = {0};
    uint8_t packed[REPLICA_HARD_BYTES_MAX];
    struct catalog *catalog = recovered((struct catalog_known){0});
    uint64_t revision = catalog_revision(catalog);
    struct replica_hard base = {.id = {1, 9},
                                .commit = revision,
                                .commit_term = 4,
                                .members_at = revision,
                                .restored = true};
    ck_assert_int_eq(raft_members_put(&base.members, base.id, RAFT_VOTER, 1), 0);
    catalog_write_copy(catalog, span_make(packed, replica_hard_encode(&base, packed)), &copy);
    pb_append_varint(&copy, CATALOG_COPY__BEGINS, 1);
    for (size_t i = 0; i < sizeof(remains) / sizeof(remains[0]); i++) {
        buf_reset(&path);
        buf_printf(&path, "%s/%s", dir, remains[i]);
        ck_assert_int_eq(fs_make_dirs(buf_text(&path)), 0);
        int fd = fs_open_dir(buf_text(&path));
        ck_assert_int_eq(fs_write_file(NULL, fd, "rest", span_of("x")), 0);
        ck_assert_int_eq(close(fd), 0);
        ck_assert_int_eq(replace_write_awaited(dir, 77), 0);
        ck_assert_int_eq(replace_prepare(dir, buf_span(&copy)), 0);
        expect_new_generation(dir, catalog);
    }
    expect_new_generation(dir, catalog);
    buf_release(&path);
    buf_release(&copy);
    catalog_destroy(&catalog);
}
