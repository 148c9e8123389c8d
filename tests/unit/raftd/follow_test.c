/* follow: a node that joined has the same catalogue as the founder, and so has a third node that
 * follows the second one. A node may get changes one by one, several at once, or half a snapshot
 * before the session ends. */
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

enum { NODES = 3, LIFE = 3000 };

/* Node 0 applies commands. Each other node follows the previous one. */
struct node {
    struct catalog *catalog;
    struct watch *watch;
    unsigned credit; /* events that can be sent to this node now */
    bool needs_snapshot;
};
static struct node nodes[NODES];

static struct bus_link *link_of(const struct node *node)
{
    return (struct bus_link *) (uintptr_t) node; /* the test only uses the address */
}

static void on_change(void *ud, const struct catalog_change *change)
{
    struct node *node = (struct node *) ud;
    if (node->watch != NULL) {
        watch_put(node->watch, change);
    }
}

static int send_changes(void *ud, struct bus_link *link, struct span changes)
{
    struct node *node = (struct node *) (void *) link;
    bool is_snapshot = false;
    (void) ud;
    if (node->credit == 0) {
        return ERR_AGAIN;
    }
    node->credit--;
    int error = catalog_follow(node->catalog, changes, &is_snapshot);
    ck_assert(error == 0 || error == ERR_INCOMPLETE);
    node->needs_snapshot = error != 0;
    if (error == 0) {
        watch_seal_followed(node->watch, is_snapshot);
    }
    return 0;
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

static void reconnect(unsigned i)
{
    watch_add(nodes[i - 1].watch, link_of(&nodes[i]),
              nodes[i].needs_snapshot ? 0 : catalog_revision(nodes[i].catalog));
}

TEST_WITHIN(followers_have_the_catalogue_of_the_founder, 60)
{
    struct prng prng;
    struct uuid cluster;
    prng_init(&prng, 5);
    memset(cluster.bytes, 7, sizeof(cluster.bytes));
    for (unsigned i = 0; i < NODES; i++) {
        nodes[i].catalog = catalog_new(on_change, &nodes[i]);
        if (i > 0) {
            catalog_become_follower(nodes[i].catalog, &cluster, i + 1);
        }
        nodes[i].watch = watch_new(nodes[i].catalog, send_changes, NULL);
    }
    for (uint64_t n = 1; n <= LIFE; n++) {
        struct buf command = {0};
        if (n > 1 && prng_below(&prng, 20) == 0) {
            command_node(&command, (uint32_t) (1 + prng_below(&prng, 5)), prng_below(&prng, 3) > 0);
        } else {
            command_random(&prng, n, &command);
        }
        (void) apply(nodes[0].catalog, &command); /* some commands are refused, as expected */
        watch_seal(nodes[0].watch);
        buf_release(&command);
        bool is_calm = prng_below(&prng, 50) == 0;
        for (unsigned i = 1; i < NODES; i++) {
            if (n == 1 || prng_below(&prng, 40) == 0) {
                reconnect(i);
            }
            nodes[i].credit = is_calm ? UINT32_MAX : (unsigned) prng_below(&prng, 3);
            watch_ready(nodes[i - 1].watch, link_of(&nodes[i]));
            watch_flush(nodes[i - 1].watch);
        }
        for (unsigned i = 1; is_calm && i < NODES; i++) {
            ck_assert_uint_eq(catalog_revision(nodes[i].catalog), n);
            ck_assert_uint_eq(digest(nodes[i].catalog), digest(nodes[0].catalog));
        }
    }
    for (unsigned i = 0; i < NODES; i++) {
        watch_destroy(&nodes[i].watch);
        catalog_destroy(&nodes[i].catalog);
    }
}

/* Send this revision to the follower, with one change of a group if `log_group` is not 0. */
static int follow(struct catalog *catalog, uint64_t revision, bool reset, uint64_t log_group)
{
    struct buf changes = {0};
    struct buf group = {0};
    bool is_snapshot = false;
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, revision);
    pb_append_varint(&changes, CATALOG_CHANGES__RESET, reset);
    if (log_group != 0) {
        pb_append_varint(&group, CATALOG_GROUP__LOG_GROUP, log_group);
        pb_append_bytes(&changes, CATALOG_CHANGES__GROUPS, buf_span(&group));
    }
    int error = catalog_follow(catalog, buf_span(&changes), &is_snapshot);
    buf_release(&group);
    buf_release(&changes);
    return error;
}

TEST(after_changes_that_cannot_be_read_only_a_snapshot_counts)
{
    struct uuid cluster = {.bytes = {7}};
    struct catalog *catalog = catalog_new(NULL, NULL);
    catalog_become_follower(catalog, &cluster, 2);
    ck_assert_int_eq(follow(catalog, 5, true, 0), 0);
    /* a group of an unknown stream */
    ck_assert_int_eq(follow(catalog, 6, false, 999), ERR_BAD_FORMAT);
    ck_assert_int_eq(follow(catalog, 7, false, 0), ERR_INCOMPLETE);
    ck_assert_uint_eq(catalog_revision(catalog), 5);
    ck_assert_int_eq(follow(catalog, 7, true, 0), 0);
    ck_assert_int_eq(follow(catalog, 8, false, 0), 0);
    ck_assert_uint_eq(catalog_revision(catalog), 8);
    catalog_destroy(&catalog);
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
        LOCAL_BUF(copy);
        struct span base;
        catalog_write_copy(leader, span_of(""), &copy);
        ck_assert_int_eq(catalog_take_copy(behind, buf_span(&copy), &base), 0);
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
