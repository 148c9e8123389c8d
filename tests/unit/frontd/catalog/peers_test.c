/* What a frontd makes of the cluster's machines. */
#include "frontd/catalog/peers.h"

#include <stdio.h>

#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"

/* A letter for each node: its machine. After "-", a node has the number 99: the newest node
 * takes the place of one that was removed. */
static const struct peers *learn(const char *machines, uint32_t own)
{
    static struct peers peers;
    struct cluster_table *table = cluster_table_new();
    LOCAL_BUF(changes);
    for (uint32_t i = 0; machines[i] != '\0'; i++) {
        bool is_newest = machines[i] == '-';
        machines += is_newest;
        struct cluster_node *node = &table->nodes[table->node_count++];
        *node = (struct cluster_node){
            .node = is_newest ? 99 : i + 1, .mesh = i, .host = "h", .port = 7480};
        node->machine[0] = machines[i];
        (void) snprintf(node->client, sizeof(node->client), "%c:%u", machines[i], i + 1);
    }
    table->next_node = 100;
    size_t start = pb_begin(&changes, CATALOG_CHANGES__CLUSTER);
    cluster_table_write(table, false, &changes);
    pb_end(&changes, start);
    mem_free(table);
    memset(&peers, 0, sizeof(peers));
    ck_assert(peers_learn(&peers, buf_span(&changes), own, false));
    return &peers;
}

static void expect_addresses(const struct peers *peers, const char *expected)
{
    LOCAL_BUF(text);
    for (size_t i = 0; i < peers->count; i++) {
        buf_printf(&text, "%s%s", i == 0 ? "" : " ", peers->address[i]);
    }
    ck_assert_str_eq(buf_text(&text), expected);
}

TEST(the_addresses_for_clients_are_spread_over_the_machines)
{
    expect_addresses(learn("aaaaaaaaabbcc", 1), "b:10 c:12 a:2 b:11 c:13 a:3 a:4 a:5");
    expect_addresses(learn("abcd", 2), "a:1 c:3 d:4");
}

TEST(each_node_is_found_on_its_machine_after_a_removal)
{
    const struct peers *peers = learn("aa-bbcc", 1);
    ck_assert_int_eq(peers_machine_of(peers, 99), 1);
    ck_assert_int_eq(peers_machine_of(peers, 4), 1);
    ck_assert_int_eq(peers_machine_of(peers, 6), 2);
    ck_assert(peers_is_removed(peers, 3));
}
