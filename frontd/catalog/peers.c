/* peers: see the header. */
#include "frontd/catalog/peers.h"

#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/run/log.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/client_address.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "common/wire/pb.h"

struct cluster_table *peers_load_nodes(struct span changes)
{
    struct span last = view_last_bytes(catalog_changes_view(changes).cluster);
    return last.size != 0 ? cluster_table_load(last) : NULL;
}

static void learn_machines(struct peers *self, const struct cluster_table *table)
{
    uint16_t count = 0;
    self->machine_count = cluster_machines(table, self->machines);
    for (size_t i = 0; i < table->node_count; i++) {
        size_t first = cluster_machine_index(i, self->machines[i]);
        self->machines[i] = first == i ? count++ : self->machines[first];
        self->sorted[i] = (struct peer_place){table->nodes[i].node, self->machines[i]};
    }
    SORT_BY(self->sorted, table->node_count, node);
}

/* Write the indexes of the nodes: the first of each machine, then the second, and so on. Otherwise
 * all addresses that a client gets could be those of one machine. */
static void take_turns(const struct peers *self, uint16_t *ret_order)
{
    uint16_t sizes[CLUSTER_NODES_MAX] = {0};
    uint16_t turns[CLUSTER_NODES_MAX] = {0};
    for (size_t i = 0; i < self->node_count; i++) {
        turns[i] = sizes[self->machines[i]]++;
    }
    for (size_t turn = 0, count = 0; count < self->node_count; turn++) {
        for (size_t i = 0; i < self->node_count; i++) {
            if (turns[i] == turn) {
                ret_order[count++] = (uint16_t) i;
            }
        }
    }
}

bool peers_learn(struct peers *self, struct span changes, uint64_t node, bool is_forwarded)
{
    struct cluster_table *table = peers_load_nodes(changes);
    if (table == NULL) {
        return false;
    }
    const struct cluster_node *own = cluster_table_find(table, (uint32_t) node);
    size_t old_count = self->count;
    bool is_changed = false;
    self->count = 0;
    self->closed_count = 0;
    self->are_others_open = false;
    self->node_count = table->node_count;
    learn_machines(self, table);
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *other = &table->nodes[i];
        self->nodes[i] = other->node;
        if (client_address_is_loopback(other->client) && self->closed_count < PEERS_MAX) {
            self->closed[self->closed_count++] = other->node;
        }
        self->are_others_open |=
            other != own && other->client[0] != '\0' && !client_address_is_loopback(other->client);
    }
    uint16_t order[CLUSTER_NODES_MAX] = {0};
    take_turns(self, order);
    for (size_t i = 0; i < table->node_count && self->count < PEERS_MAX; i++) {
        const struct cluster_node *other = &table->nodes[order[i]];
        bool is_near = own != NULL && strcmp(own->host, other->host) == 0;
        if (other != own && other->client[0] != '\0' &&
            (is_near || is_forwarded || !client_address_is_loopback(other->client))) {
            char *address = self->address[self->count];
            is_changed = is_changed || strcmp(address, other->client) != 0;
            is_changed = is_changed || strcmp(self->nats[self->count], other->nats) != 0;
            memcpy(self->nats[self->count], other->nats, sizeof(other->nats));
            char *websocket = self->nats_websocket[self->count];
            is_changed = is_changed || strcmp(websocket, other->nats_websocket) != 0;
            memcpy(websocket, other->nats_websocket, sizeof(other->nats_websocket));
            memcpy(address, other->client, sizeof(other->client));
            self->count++;
        }
    }
    if (own != NULL && client_address_is_loopback(own->client) && self->are_others_open &&
        !self->has_warned) {
        self->has_warned = true;
        log_warn("other machines can connect to other nodes, but not to this one",
                 "address=%s remedy=\"set listen.address, or use adminctl up --listen 0.0.0.0\"",
                 own->client);
    }
    mem_free(table);
    return is_changed || self->count != old_count;
}

int peers_machine_of(const struct peers *self, uint64_t node)
{
    size_t at;
    SEARCH_SORTED(at, self->node_count, self->sorted[at].node < node);
    return at < self->node_count && self->sorted[at].node == node ? self->sorted[at].machine : -1;
}

bool peers_is_removed(const struct peers *self, uint64_t node)
{
    return self->node_count != 0 && peers_machine_of(self, node) < 0;
}

void peers_describe(const struct peers *self, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        pb_append_bytes(out, ACCESS_OK__PEERS, span_of(self->address[i]));
    }
    for (size_t i = 0; i < self->closed_count; i++) {
        pb_append_varint(out, ACCESS_OK__CLOSED_NODES, self->closed[i]);
    }
    VIEW_WRITE(out, access_ok, .others_open = self->are_others_open);
}
