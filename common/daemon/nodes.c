/* nodes: see the header. Owns nothing. Each function may be called again with the same nodes, which
 * changes nothing. */
#include "common/daemon/nodes.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/bus/mesh.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/wire/addresses.view.h"
#include "common/wire/catalog.view.h"
#include "common/wire/mode.h"

static const char IDENTITY_FILE[] = "node-key";

int nodes_read_identity(const char *dir, struct cluster_identity *ret_identity)
{
    LOCAL_BUF(content);
    int error = small_file_load(dir, IDENTITY_FILE, &content);
    if (error == 0) {
        error = cluster_identity_read(buf_span(&content), ret_identity);
    }
    return error;
}

int nodes_write_identity(const char *dir, const struct cluster_identity *identity)
{
    LOCAL_BUF(content);
    LOCAL_BUF(saved);
    cluster_identity_write(identity, &content);
    bool is_same = small_file_load(dir, IDENTITY_FILE, &saved) == 0 &&
                   span_equal(buf_span(&saved), buf_span(&content));
    int error = small_file_save(dir, IDENTITY_FILE, buf_span(&content));
    return error == ERR_STORAGE_FULL && is_same ? 0 : error; /* a node starts on a full disk */
}

int nodes_begin(struct bus *bus, const struct cluster_identity *identity)
{
    struct bus_identity us = {.node = identity->self.node};
    memcpy(us.public_key, identity->self.public_key, BUS_KEY_SIZE);
    memcpy(us.secret_key, identity->secret_key, BUS_KEY_SIZE);
    int error = bus_set_identity(bus, &us);
    return error != 0 ? error : bus_listen(bus, identity->self.port, identity->is_local);
}

void nodes_tell(struct bus *bus, const struct cluster_identity *identity,
                const struct cluster_table *table)
{
    for (uint32_t number = 0; (number = bus_next_node(bus, number)) != 0;) {
        if (number < table->next_node && cluster_table_find(table, number) == NULL) {
            bus_forget_node(bus, number);
        }
    }
    bus_set_next_node(bus, table->next_node);
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *node = &table->nodes[i];
        struct bus_node known = {
            .node = node->node, .host = node->host, .cluster_port = node->port};
        memcpy(known.public_key, node->public_key, BUS_KEY_SIZE);
        int error = bus_know_node(bus, &known);
        if (error != 0) {
            log_error("a node of the catalogue cannot be used", "node=%" PRIu32 " error=%s",
                      node->node, err_name(error));
        }
    }
    /* The address through which we joined may be the only one that can be reached from here. */
    bus_suggest_address(bus, identity->contact.node, identity->contact.host, 0, false);
}

static void nodes_tell_mesh(struct bus *bus, const struct cluster_table *table)
{
    struct mesh_member members[CLUSTER_NODES_MAX];
    for (size_t i = 0; i < table->node_count; i++) {
        members[i] = (struct mesh_member){table->nodes[i].node, (uint16_t) table->nodes[i].mesh};
    }
    bus_set_members(bus, members, table->node_count);
}

void nodes_learn(struct bus *bus, struct span changes)
{
    struct cluster_mode mode = {0};
    if (cluster_mode_learn(&mode, changes) && mode.level >= CLUSTER_LEVEL_SIX) {
        bus_set_leaves(bus, cluster_leaves(&mode.settings));
    }
    struct span last = view_last_bytes(catalog_changes_view(changes).cluster);
    if (last.size == 0) {
        return;
    }
    struct cluster_identity identity;
    struct cluster_table *table = NULL;
    int error = nodes_read_identity(bus_run_dir(bus), &identity);
    if (error == 0 && (table = cluster_table_load(last)) == NULL) {
        error = ERR_BAD_FORMAT;
    }
    if (error != 0) {
        log_error("the other nodes of the cluster cannot be used",
                  "error=%s run_dir=\"%s\" remedy=\"restart raftd: it writes node-key there\"",
                  err_name(error), bus_run_dir(bus));
        return;
    }
    error = nodes_begin(bus, &identity);
    if (error != 0) {
        log_error("other nodes cannot reach this daemon",
                  "error=%s cluster_port=%u remedy=\"free the ports from there on, or choose "
                  "another --cluster-port; then restart the node\"",
                  err_name(error), identity.self.port);
    }
    nodes_tell(bus, &identity, table);
    nodes_tell_mesh(bus, table);
    mem_free(table);
}

void nodes_suggest(struct bus *bus, struct span addresses, bool is_likely)
{
    VIEW_EACH (node_address, address, node_addresses_view(addresses).nodes) {
        char host[CLUSTER_HOST_SIZE];
        if (address.port <= UINT16_MAX && str_copy(host, sizeof(host), address.host) == 0) {
            bus_suggest_address(bus, address.node, host, (uint16_t) address.port, is_likely);
        }
    }
}
