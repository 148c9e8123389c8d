/* contacts: see the header. Owns nothing. */
#include "raftd/cluster/contacts.h"

#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"

enum {
    /* Without a leader, the search begins after this time: later if a majority of the voters can
     * still elect one. It begins slowly, because an overload may be the cause. */
    SEARCH_MS = 1000,
    SEARCH_LATE_MS = 5000,
    MORE_MS = 500,  /* each look opens one connection for each such time that the search has run */
    KEEP_MS = 2000, /* answers may still be under way in sessions that are no longer needed */
};

void contacts_linked(const struct bus *bus, struct bits *nodes)
{
    WALK_EACH (const struct bus_link, link, bus_link_next, bus) {
        if (link_is_other_raftd(link)) {
            bits_add(nodes, bus_link_node(link));
        }
    }
}

void contacts_look(struct contacts *self, struct raftd *raftd, const struct bits *voters,
                   uint64_t now_ms)
{
    struct bus *bus = raftd_bus(raftd);
    const struct catalog *catalog = raftd_catalog(raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    bool leads = raftd_leads(raftd);
    bool has_leader = leads || (raftd_leader_node(raftd) != 0 && leader_link(raftd_leader(raftd)));
    if (has_leader != self->has_leader || self->since_ms == 0) {
        *self = (struct contacts){.has_leader = has_leader, .since_ms = now_ms};
    }
    if (table == NULL || bus_own_node(bus) == 0) {
        return;
    }
    bool is_large = cluster_is_large(catalog_mode(catalog), table->node_count);
    bool may_rest = has_leader && !leads && now_ms >= self->since_ms + KEEP_MS;
    struct bits linked = {0};
    struct bits dialled = {0};
    int majority = 0;
    contacts_linked(bus, &linked);
    bits_add(&linked, bus_own_node(bus));
    for (int node = 0; (node = bits_next(voters, (unsigned) node + 1)) >= 0;) {
        majority += bits_has(&linked, (unsigned) node) ? 1 : -1;
    }
    uint64_t from_ms = self->since_ms + (majority > 0 ? SEARCH_LATE_MS : SEARCH_MS);
    self->searches = !has_leader && now_ms >= from_ms;
    uint64_t more = self->searches ? 1 + (now_ms - from_ms) / MORE_MS : 0;
    for (const struct bus_peer *peer = NULL; (peer = bus_peer_next(bus, peer)) != NULL;) {
        bits_add(&dialled, bus_peer_node(peer));
    }
    for (size_t i = 0; i < table->node_count; i++) {
        uint32_t node = table->nodes[i].node;
        bool is_needed = !is_large || bits_has(voters, node) || node == raftd_leader_node(raftd) ||
                         (leads && !bits_has(&linked, node));
        if (node == bus_own_node(bus)) {
            continue;
        }
        if (!bits_has(&dialled, node) && (is_needed || more != 0)) {
            more -= !is_needed;
            (void) bus_connect_node(bus, node, "raftd-0"); /* the bus owns the peer */
        } else if (bits_has(&dialled, node) && !is_needed && may_rest) {
            bus_peer_rest(bus_peer_find(bus, node, "raftd-0"));
        }
    }
    bits_release(&linked);
    bits_release(&dialled);
}
