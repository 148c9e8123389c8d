/* The nodes and join tokens of the catalogue. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "common/daemon/invitation.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/unit/raftd/catalog_lib.h"

static int join(struct catalog *catalog, uint8_t key, uint64_t token, uint64_t now_us)
{
    struct buf command = {0};
    command_join(&command, key, token, now_us);
    int error = apply(catalog, &command);
    buf_release(&command);
    return error;
}

static uint32_t number_of(const struct catalog *catalog, uint8_t key)
{
    uint8_t bytes[CLUSTER_KEY_SIZE];
    memset(bytes, key, sizeof(bytes));
    const struct cluster_node *node = catalog_find_key(catalog, bytes);
    return node != NULL ? node->node : 0;
}

static void add_token(struct catalog *catalog, uint64_t id, uint32_t uses, uint64_t expires_us)
{
    struct buf command = {0};
    command_token(&command, id, uses, expires_us);
    ck_assert_int_eq(apply(catalog, &command), 0);
    buf_release(&command);
}

TEST(a_node_joins_with_a_valid_token_only)
{
    struct catalog *catalog = catalog_bootstrapped();
    ck_assert_ptr_null(catalog_nodes(catalog));
    add_token(catalog, 5, 0, 1000);
    ck_assert_int_eq(join(catalog, 1, 6, 10), ERR_DENIED);
    ck_assert_int_eq(join(catalog, 1, 5, 1000), ERR_DENIED);
    ck_assert_int_eq(join(catalog, 1, 5, 999), 0);
    ck_assert_uint_eq(number_of(catalog, 1), 2);
    catalog_destroy(&catalog);
}

TEST(who_asks_twice_keeps_the_number_and_uses_the_token_once)
{
    struct catalog *catalog = catalog_bootstrapped();
    add_token(catalog, 5, 2, 1000);
    ck_assert_int_eq(join(catalog, 1, 5, 1), 0);
    ck_assert_int_eq(join(catalog, 1, 5, 2), 0);
    ck_assert_int_eq(join(catalog, 2, 5, 3), 0);
    ck_assert_uint_eq(number_of(catalog, 1), 2);
    ck_assert_uint_eq(number_of(catalog, 2), 3);
    ck_assert_int_eq(join(catalog, 3, 5, 4), ERR_DENIED); /* this token was used */
    catalog_destroy(&catalog);
}

TEST(numbers_of_removed_nodes_are_not_given_out_again_after_a_restart_either)
{
    struct catalog *catalog = catalog_bootstrapped();
    struct buf command = {0};
    struct buf state = {0};
    add_token(catalog, 5, 0, 1000);
    ck_assert_int_eq(join(catalog, 1, 5, 1), 0);
    command_node(&command, 2, false);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_int_eq(apply(catalog, &command), ERR_NOT_FOUND);
    catalog_pack_state(catalog, &state);
    struct catalog *restored = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_restore_state(restored, buf_span(&state)), 0);
    ck_assert_uint_eq(catalog_digest(restored), catalog_digest(catalog));
    ck_assert_int_eq(join(restored, 1, 5, 2), 0);
    ck_assert_uint_eq(number_of(restored, 1), 3);
    buf_release(&command);
    buf_release(&state);
    catalog_destroy(&restored);
    catalog_destroy(&catalog);
}

/* Change the node's port, as the node itself does. `ended` is the number of the drain that has
 * ended; 0: none. */
static void announce(struct catalog *catalog, uint32_t number, uint64_t ended)
{
    struct buf command = {0};
    struct buf node = {0};
    struct buf change = {0};
    struct cluster_node known = *cluster_table_find(catalog_nodes(catalog), number);
    known.port++;
    known.drained = ended;
    cluster_node_write(&known, &node);
    pb_append_bytes(&change, CLUSTER_COMMAND__PUT_NODE, buf_span(&node));
    pb_append_bytes(&command, CATALOG_COMMAND__CLUSTER, buf_span(&change));
    ck_assert_int_eq(apply(catalog, &command), 0);
    buf_release(&command);
    buf_release(&node);
    buf_release(&change);
}

static int drain(struct catalog *catalog, uint32_t number, uint64_t drained)
{
    struct buf command = {0};
    command_drain(&command, number, drained);
    int error = apply(catalog, &command);
    buf_release(&command);
    return error;
}

static uint64_t drained(const struct catalog *catalog, uint32_t number)
{
    return cluster_table_find(catalog_nodes(catalog), number)->drained;
}

TEST(a_drain_ends_only_as_it_was_wanted)
{
    enum { EPOCH = 77 };
    struct catalog *catalog = catalog_bootstrapped();
    add_token(catalog, 5, 0, 1000);
    ck_assert_int_eq(join(catalog, 1, 5, 1), 0);
    ck_assert_int_eq(drain(catalog, 2, CLUSTER_DRAINED), 0);
    announce(catalog, 2, 0); /* the node has another address */
    ck_assert_uint_eq(drained(catalog, 2), CLUSTER_DRAINED);
    announce(catalog, 2, EPOCH); /* too late: the drain was replaced */
    ck_assert_uint_eq(drained(catalog, 2), CLUSTER_DRAINED);
    ck_assert_int_eq(drain(catalog, 2, 0), 0);
    ck_assert_uint_eq(drained(catalog, 2), 0);
    ck_assert_int_eq(drain(catalog, 2, EPOCH), 0);
    announce(catalog, 2, EPOCH); /* the node has started again */
    ck_assert_uint_eq(drained(catalog, 2), 0);
    ck_assert_int_eq(drain(catalog, 9, CLUSTER_DRAINED), ERR_NOT_FOUND);
    catalog_destroy(&catalog);
}

TEST(a_token_is_read_as_it_was_written_and_nothing_else_is_read)
{
    struct invitation made = {.ports = {7482, 7582}, .host_count = 2};
    struct invitation read;
    struct buf text = {0};
    memset(made.cluster.bytes, 0xfe, sizeof(made.cluster.bytes));
    memset(made.public_key, 0xa5, sizeof(made.public_key));
    memset(made.secret, 0x01, sizeof(made.secret));
    memcpy(made.hosts[0], "node-1.example", 15);
    memcpy(made.hosts[1], "2001:db8::1", 12);
    invitation_write(&made, &text);
    ck_assert_int_eq(invitation_read(buf_span(&text), &read), 0);
    ck_assert(uuid_equal(&made.cluster, &read.cluster));
    ck_assert_int_eq(memcmp(made.public_key, read.public_key, CLUSTER_KEY_SIZE), 0);
    ck_assert_int_eq(memcmp(made.secret, read.secret, CLUSTER_KEY_SIZE), 0);
    ck_assert_uint_eq(read.ports[0], 7482);
    ck_assert_uint_eq(read.ports[1], 7582);
    ck_assert_uint_eq(read.host_count, 2);
    ck_assert_str_eq(read.hosts[0], "node-1.example");
    ck_assert_str_eq(read.hosts[1], "2001:db8::1");
    for (size_t size = 0; size < text.size; size++) { /* copied incompletely */
        ck_assert_int_eq(invitation_read(span_make(text.data, size), &read), ERR_BAD_FORMAT);
    }
    for (size_t i = 0; i < text.size; i++) { /* a token with one wrong character */
        uint8_t right = text.data[i];
        text.data[i] = right == 'B' ? 'A' : 'B';
        ck_assert_int_eq(invitation_read(buf_span(&text), &read), ERR_BAD_FORMAT);
        text.data[i] = right;
    }
    buf_release(&text);
}

TEST(a_token_may_have_line_breaks_and_quotes_from_a_copy)
{
    struct invitation made = {.ports = {7482}, .host_count = 1, .hosts = {"10.0.0.1"}};
    struct invitation read;
    struct buf text = {0};
    struct buf copy = {0};
    invitation_write(&made, &text);
    buf_printf(&copy, " \"%.30s\r\n  %s'\n", buf_text(&text), buf_text(&text) + 30);
    ck_assert_int_eq(invitation_read(buf_span(&copy), &read), 0);
    ck_assert_str_eq(read.hosts[0], "10.0.0.1");
    buf_release(&copy);
    buf_release(&text);
}
