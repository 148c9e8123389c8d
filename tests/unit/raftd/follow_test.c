/* follow: a node that takes a copy of another catalogue has the same objects afterwards, whatever
 * it had before, and its watchers get a snapshot. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/watch.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { LIFE = 3000 };

static int count_snapshots(void *ud, struct bus_link *link, struct span changes)
{
    (void) link;
    *(unsigned *) ud += catalog_changes_view(changes).reset;
    return 0;
}

static void take_copy(struct catalog *follower, const struct catalog *founder)
{
    LOCAL_BUF(copy);
    struct span base;
    catalog_write_copy(founder, span_of(""), &copy);
    ck_assert_int_eq(catalog_take_copy(follower, buf_span(&copy), &base), 0);
}

/* Returns a hash of everything that daemons are sent. It does not depend on the order. */
static uint64_t digest(const struct catalog *catalog)
{
    struct buf packed = {0};
    uint64_t sum = 0;
    const struct catalog_stream *stream;
    const struct catalog_group *group;
    const struct catalog_exchange *exchange;
    for (size_t at = 0; (stream = catalog_next_stream(catalog, &at)) != NULL;) {
        buf_reset(&packed);
        catalog_stream_pack(stream, &packed);
        sum += hash_bytes(buf_span(&packed), 1);
        sum +=
            stream->deleted_us == 0 && catalog_find_stream(catalog, span_of(stream->key)) == stream;
    }
    for (size_t at = 0; (group = catalog_next_group(catalog, &at)) != NULL;) {
        buf_reset(&packed);
        catalog_group_pack(group, &packed);
        sum += hash_bytes(buf_span(&packed), 2);
        sum += group->stream->deleted_us == 0 &&
               catalog_find_group(catalog, span_of(group->key)) == group;
    }
    for (size_t at = 0; (exchange = catalog_next_exchange(catalog, &at)) != NULL;) {
        buf_reset(&packed);
        catalog_exchange_pack(exchange, &packed);
        sum += hash_bytes(buf_span(&packed), 3);
    }
    if (catalog_nodes(catalog) != NULL && catalog_nodes(catalog)->node_count > 0) {
        buf_reset(&packed);
        cluster_table_write(catalog_nodes(catalog), false, &packed);
        sum += hash_bytes(buf_span(&packed), 5);
    }
    buf_release(&packed);
    return sum;
}

TEST_WITHIN(a_follower_has_the_catalogue_of_the_founder_after_each_copy, 60)
{
    struct prng prng;
    struct catalog *founder CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    struct catalog *follower CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    unsigned snapshots = 0;
    struct watch *watch CLOSED_BY(watch_destroy) = watch_new(follower, count_snapshots, &snapshots);
    watch_add(watch, (struct bus_link *) (void *) &prng, 0); /* only the address matters */
    prng_init(&prng, 5);
    for (uint64_t n = 1; n <= LIFE; n++) {
        LOCAL_BUF(command);
        if (n > 1 && prng_below(&prng, 20) == 0) {
            command_node(&command, (uint32_t) (1 + prng_below(&prng, 5)), prng_below(&prng, 3) > 0);
        } else {
            command_random(&prng, n, &command);
        }
        (void) apply(founder, &command); /* some commands are refused, as expected */
        if (prng_below(&prng, 20) == 0) {
            snapshots = 0;
            take_copy(follower, founder);
            watch_restart(watch);
            watch_flush(watch);
            ck_assert_uint_eq(catalog_revision(follower), n);
            ck_assert_uint_eq(digest(follower), digest(founder));
            ck_assert_uint_eq(snapshots, 1);
        }
    }
}

TEST(a_copy_tells_a_follower_that_a_known_stream_is_to_grow)
{
    LOCAL_BUF(command);
    struct catalog *founder CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    struct catalog *follower CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    command_level(&command, CLUSTER_LEVEL_SIX);
    ck_assert_int_eq(apply_and_reset(founder, &command), 0);
    command_ensure_stream(&command, "a", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(founder, &command), 0);
    put_disk(founder, 1, 1);
    put_disk(founder, 2, 2);
    take_copy(follower, founder);
    size_t move = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, CATALOG_LOG_GROUP_FIRST);
    pb_append_varint(&command, CATALOG_REPLICAS__NODES, 2);
    pb_end(&command, move);
    ck_assert_int_eq(apply(founder, &command), 0);
    take_copy(follower, founder);
    ck_assert_uint_eq(catalog_stream_replicas_due(find_stream(follower, "a")), 3);
}

TEST(a_snapshot_that_cannot_be_read_does_not_move_the_revision)
{
    LOCAL_BUF(snapshot);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    catalog_become_follower(catalog, &(struct uuid){.bytes = {7}}, 2);
    pb_append_varint(&snapshot, CATALOG_CHANGES__REVISION, 6);
    size_t group = pb_begin(&snapshot, CATALOG_CHANGES__GROUPS);
    pb_append_varint(&snapshot, CATALOG_GROUP__LOG_GROUP, 999); /* of an unknown stream */
    pb_end(&snapshot, group);
    ck_assert_int_eq(catalog_follow(catalog, buf_span(&snapshot)), ERR_BAD_FORMAT);
    ck_assert_uint_eq(catalog_revision(catalog), 0);
}

static void forbid_removal(void *ud, const struct catalog_change *change)
{
    (void) ud;
    ck_assert(change->kind != CATALOG_STREAM_GONE && change->kind != CATALOG_GROUP_GONE);
}

static void undelete_as(struct catalog *catalog, const char *name, const char *new_name)
{
    LOCAL_BUF(command);
    struct undelete_view what = {.name = span_of(name), .new_name = span_of(new_name)};
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(undelete, catalog_undelete, .namespace_ = span_of("default"),
                            .undelete_view = &what));
    ck_assert_int_eq(apply(catalog, &command), 0);
}

TEST(a_copy_in_which_streams_have_swapped_their_names_removes_nothing)
{
    static const char *const names[] = {"a", "b"};
    struct catalog *leader = catalog_bootstrapped();
    struct catalog *behind = catalog_new(forbid_removal, NULL);
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(mode, catalog_mode_change, .level = CLUSTER_LEVEL_SIX));
    ck_assert_int_eq(apply_and_reset(leader, &command), 0);
    for (uint8_t i = 0; i < 2; i++) {
        command_ensure_stream(&command, names[i], 1, "", (uint8_t) (i + 1));
        ck_assert_int_eq(apply_and_reset(leader, &command), 0);
        command_ensure_group(&command, names[i], "g", 1, 5);
        ck_assert_int_eq(apply_and_reset(leader, &command), 0);
    }
    for (unsigned round = 0; round < 2; round++) {
        take_copy(behind, leader);
        ck_assert_uint_eq(digest(behind), digest(leader));
        ck_assert_uint_eq(find_group(behind, "a", "g")->stream->id.bytes[0], round + 1);
        for (unsigned i = 0; i < 2; i++) {
            command_delete_stream_at(&command, names[i], 1);
            ck_assert_int_eq(apply_and_reset(leader, &command), 0);
        }
        undelete_as(leader, "a", "b");
        undelete_as(leader, "b", "a");
    }
    catalog_destroy(&leader);
    catalog_destroy(&behind);
}
