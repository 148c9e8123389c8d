/* catalog_cluster: the nodes of the cluster and its join tokens. The table is allocated when the
 * cluster is opened to a second node; until then nothing of it is stored. Commands contain the
 * time; no clock is read here. */
#include "raftd/catalog/private.h"

#include <inttypes.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/old_levels.h"

enum { NAMED_MAX = 3 }; /* streams that need a node */

const struct cluster_table *catalog_nodes(const struct catalog *self)
{
    return self->nodes;
}

const struct cluster_token *catalog_find_token(const struct catalog *self, uint64_t id,
                                               uint64_t now_us)
{
    for (size_t i = 0; self->nodes != NULL && i < self->nodes->token_count; i++) {
        const struct cluster_token *token = &self->nodes->tokens[i];
        if (token->id == id && now_us < token->expires_us) {
            return token;
        }
    }
    return NULL;
}

const struct cluster_node *catalog_find_key(const struct catalog *self,
                                            const uint8_t key[CLUSTER_KEY_SIZE])
{
    for (size_t i = 0; self->nodes != NULL && i < self->nodes->node_count; i++) {
        if (memcmp(self->nodes->nodes[i].public_key, key, CLUSTER_KEY_SIZE) == 0) {
            return &self->nodes->nodes[i];
        }
    }
    return NULL;
}

/* Does this stream have a majority of its replicas on other nodes? While its replicas change, the
 * new ones may lack records. */
static bool can_spare(const struct catalog *self, const struct catalog_stream *stream,
                      uint32_t node)
{
    const struct catalog_placement *placement = stream->placement;
    const struct catalog_replicas *replicas =
        placement != NULL ? &placement->wanted : &stream->founders;
    unsigned others = 0;
    for (unsigned i = 0; placement != NULL && i < placement->member_count; i++) {
        if (!placement->is_settled && placement->members[i].node == node) {
            return false;
        }
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        others += replicas->items[i].node != node &&
                  cluster_table_find(self->nodes, replicas->items[i].node) != NULL;
    }
    return replicas->count == 0 ? node != CLUSTER_FOUNDER : 2 * others > replicas->count;
}

bool catalog_needs_node(const struct catalog *self, uint32_t node, struct buf *reason)
{
    const struct cluster_table *nodes = self->nodes; /* NULL: it has never been in a cluster */
    uint64_t count = 0;
    if (nodes != NULL && cluster_table_find(nodes, node) == NULL) {
        return false;
    }
    if (nodes == NULL || nodes->node_count == 1) {
        buf_printf(reason, "node %" PRIu32 " has to stay: it is the only node", node);
        return true;
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self) {
        if (!can_spare(self, stream, node) && ++count <= NAMED_MAX) {
            if (count == 1) {
                buf_printf(reason, PHRASE_REPLICAS_NEEDED " %" PRIu32, node);
            }
            buf_printf(reason, "%s%s%s", count == 1 ? ": " : ", ", stream->key,
                       stream->deleted_us != 0 ? " (deleted)" : "");
        }
    }
    if (count > NAMED_MAX) {
        buf_printf(reason, " and %" PRIu64 " more", count - NAMED_MAX);
    }
    if (count != 0) {
        buf_append_text(reason, ". First let other nodes get enough replicas: wait, add a node, or "
                                "use adminctl stream move");
    }
    return count != 0;
}

void catalog_set_nodes(struct catalog *self, struct cluster_table *table)
{
    mem_free(self->nodes);
    self->nodes = table;
}

/* --- tokens --- */

static void token_remove(struct cluster_table *table, size_t at)
{
    table->token_count--;
    memmove(&table->tokens[at], &table->tokens[at + 1],
            (table->token_count - at) * sizeof(table->tokens[0]));
}

static void tokens_expire(struct cluster_table *table, uint64_t now_us)
{
    for (size_t i = table->token_count; i-- > 0;) {
        if (now_us >= table->tokens[i].expires_us) {
            token_remove(table, i);
        }
    }
}

static int add_token(struct cluster_table *table, const Railgun__ClusterCommand *message,
                     uint64_t now_us, int *ret_error)
{
    static const uint8_t none[CLUSTER_KEY_SIZE];
    struct cluster_token token;
    if (cluster_token_from(message->add_token, &token) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (message->joining_key.len == CLUSTER_KEY_SIZE &&
        memcmp(table->joining_key, none, sizeof(none)) == 0) {
        memcpy(table->joining_key, message->joining_key.data, CLUSTER_KEY_SIZE);
    }
    tokens_expire(table, now_us);
    if (table->token_count == CLUSTER_TOKENS_MAX) {
        *ret_error = ERR_QUOTA;
        return 0;
    }
    table->tokens[table->token_count++] = token;
    return 0;
}

static int revoke_token(struct cluster_table *table, uint64_t id)
{
    for (size_t i = 0; i < table->token_count; i++) {
        if (table->tokens[i].id == id) {
            token_remove(table, i);
            return 0;
        }
    }
    return ERR_NOT_FOUND;
}

static void use_token(struct cluster_table *table, uint64_t id)
{
    for (size_t i = 0; i < table->token_count; i++) {
        if (table->tokens[i].id == id && table->tokens[i].uses_left != 0 &&
            --table->tokens[i].uses_left == 0) {
            token_remove(table, i);
            return;
        }
    }
}

/* --- nodes --- */

static struct cluster_node *node_of(struct cluster_table *table, uint32_t number)
{
    return (struct cluster_node *) (uintptr_t) cluster_table_find(table, number);
}

static uint32_t free_mesh_number(const struct cluster_table *table)
{
    bool is_used[CLUSTER_NODES_MAX] = {false};
    uint32_t number = 0;
    for (size_t i = 0; i < table->node_count; i++) {
        is_used[table->nodes[i].mesh] = true;
    }
    while (is_used[number]) {
        number++;
    }
    return number;
}

/* Add a node with its number, or replace what is known of it. */
static int put_node(struct cluster_table *table, const struct cluster_node *node)
{
    struct cluster_node *known = node_of(table, node->node);
    if (known == NULL && table->node_count == CLUSTER_NODES_MAX) {
        return ERR_QUOTA;
    }
    uint32_t mesh = known != NULL ? known->mesh : free_mesh_number(table);
    if (known == NULL) {
        known = &table->nodes[table->node_count++];
        *known = (struct cluster_node){0};
    }
    struct uuid first_disk = uuid_is_nil(&known->first_disk) ? node->disk : known->first_disk;
    const struct cluster_node former = *known;
    *known = *node;
    /* If a forgotten setting made it a machine of its own, streams might grow, and for good. */
    if (node->machine[0] == '\0') {
        memcpy(known->machine, former.machine, sizeof(known->machine));
    }
    known->first_disk = first_disk;
    known->down_s = former.down_s;
    known->is_replaced = former.is_replaced;
    known->is_removing = former.is_removing;
    known->drained = former.is_removing ? CLUSTER_DRAINED : known->drained;
    known->mesh = mesh;
    if (node->node >= table->next_node) {
        table->next_node = node->node + 1;
    }
    return 0;
}

/* A node with a known key keeps its number and uses up no token: it asks again because an answer
 * was lost. */
static int join(struct catalog *self, struct cluster_node *node, uint64_t token, uint64_t now_us)
{
    if (catalog_find_token(self, token, now_us) == NULL) {
        return ERR_DENIED;
    }
    const struct cluster_node *known = catalog_find_key(self, node->public_key);
    node->node = known != NULL ? known->node : self->nodes->next_node;
    node->joined_us = known != NULL ? known->joined_us : now_us;
    bool is_new = known == NULL;
    int error = put_node(self->nodes, node);
    if (error == 0 && is_new) {
        use_token(self->nodes, token);
    }
    return error;
}

static int remove_node(struct cluster_table *table, uint32_t number, uint32_t level)
{
    struct cluster_node *node = node_of(table, number);
    if (node == NULL) {
        return ERR_NOT_FOUND;
    }
    *node = table->nodes[--table->node_count];
    if (old_rule_holds(OLD_MESH_NUMBERS_MOVE, level)) {
        node->mesh = (uint32_t) (node - table->nodes);
    }
    return 0;
}

/* Returns `drained` for the new entry that a node has sent for itself. A drain continues until the
 * node reports its end by sending the old value of `drained`. */
static uint64_t still_drained(const struct cluster_table *table, const struct cluster_node *node)
{
    const struct cluster_node *known = cluster_table_find(table, node->node);
    return known != NULL && known->drained != node->drained ? known->drained : 0;
}

/* A node that is being removed stays drained, also after a restart. Undraining it ends both. */
static int drain_node(struct cluster_table *table, const Railgun__ClusterCommand *message)
{
    struct cluster_node *node = node_of(table, message->drain_node);
    if (node == NULL) {
        return ERR_NOT_FOUND;
    }
    node->is_removing = message->drained != 0 && (node->is_removing || message->removing);
    node->drained = node->is_removing ? CLUSTER_DRAINED : message->drained;
    return 0;
}

static void set_down(struct cluster_table *table, const Railgun__ClusterCommand *message)
{
    for (size_t i = 0; i < message->n_down; i++) {
        struct cluster_node *node = node_of(table, message->down[i]->node);
        if (node != NULL) {
            cluster_down_unpack(message->down[i]->down_s, node);
        }
    }
}

int catalog_apply_cluster(struct catalog *self, const Railgun__ClusterCommand *message,
                          uint64_t now_us, struct catalog_outcome *outcome)
{
    struct cluster_node node;
    int parts = (message->put_node != NULL) + (message->join != NULL) +
                (message->add_token != NULL) + (message->has_revoke_token != 0) +
                (message->has_remove_node != 0) + (message->has_drain_node != 0) +
                (message->n_down != 0);
    const Railgun__ClusterNode *given =
        message->put_node != NULL ? message->put_node : message->join;
    if (parts != 1 || (given != NULL && cluster_node_from(given, &node) != 0) ||
        (message->put_node != NULL && node.node == 0)) {
        return ERR_BAD_FORMAT;
    }
    if (self->nodes == NULL) {
        self->nodes = cluster_table_new();
        self->nodes->next_node = CLUSTER_FOUNDER + 1;
    }
    if (message->add_token != NULL) {
        return add_token(self->nodes, message, now_us, &outcome->error);
    }
    if (message->has_revoke_token) {
        outcome->error = revoke_token(self->nodes, message->revoke_token);
        return 0;
    }
    if (message->put_node != NULL) {
        node.drained = still_drained(self->nodes, &node);
        outcome->error = put_node(self->nodes, &node);
    } else if (message->join != NULL) {
        outcome->is_join = true;
        outcome->error = join(self, &node, message->join_token, now_us);
    } else if (message->has_drain_node) {
        node.node = message->drain_node;
        outcome->error = drain_node(self->nodes, message);
    } else if (message->n_down != 0) {
        node.node = 0;
        set_down(self->nodes, message);
    } else {
        node.node = message->remove_node;
        outcome->error = remove_node(self->nodes, message->remove_node, self->mode.level);
    }
    outcome->node = node.node;
    if (outcome->error == 0) {
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_NODES_CHANGED});
    }
    return 0;
}
