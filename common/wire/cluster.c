/* cluster: see the header. Checks every size: the messages may come from another machine. */
#include "common/wire/cluster.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

static bool key_read(protobuf_c_boolean has, ProtobufCBinaryData bytes,
                     uint8_t ret_key[CLUSTER_KEY_SIZE])
{
    if (!has || bytes.len != CLUSTER_KEY_SIZE) {
        return false;
    }
    memcpy(ret_key, bytes.data, CLUSTER_KEY_SIZE);
    return true;
}

static bool text_read(const char *text, char *out, size_t capacity)
{
    return text != NULL && str_copy(out, capacity, span_of(text)) == 0;
}

static const uint32_t DOWN_REPLACED = UINT32_C(1) << 31;

uint32_t cluster_down_pack(uint32_t down_s, bool is_replaced)
{
    return (down_s & ~DOWN_REPLACED) | (is_replaced ? DOWN_REPLACED : 0);
}

void cluster_down_unpack(uint32_t packed, struct cluster_node *node)
{
    node->down_s = packed & ~DOWN_REPLACED;
    node->is_replaced = (packed & DOWN_REPLACED) != 0;
}

int cluster_node_from(const struct Railgun__ClusterNode *message, struct cluster_node *ret_node)
{
    struct cluster_node node = {0};
    struct span first = bytes_of(message->first_disk);
    if (!key_read(message->has_public_key, message->public_key, node.public_key) ||
        !text_read(message->name, node.name, sizeof(node.name)) ||
        !text_read(message->host, node.host, sizeof(node.host)) || node.host[0] == '\0' ||
        (message->zone != NULL && !text_read(message->zone, node.zone, sizeof(node.zone))) ||
        (message->machine != NULL &&
         !text_read(message->machine, node.machine, sizeof(node.machine))) ||
        (message->client != NULL &&
         !text_read(message->client, node.client, sizeof(node.client))) ||
        (message->nats != NULL && !text_read(message->nats, node.nats, sizeof(node.nats))) ||
        (message->kafka != NULL && !text_read(message->kafka, node.kafka, sizeof(node.kafka))) ||
        (message->amqp != NULL && !text_read(message->amqp, node.amqp, sizeof(node.amqp))) ||
        (message->nats_websocket != NULL &&
         !text_read(message->nats_websocket, node.nats_websocket, sizeof(node.nats_websocket))) ||
        message->cluster_port == 0 || message->cluster_port > UINT16_MAX - CLUSTER_PORTS ||
        (message->has_disk && uuid_from_bytes(bytes_of(message->disk), &node.disk) != 0) ||
        (message->has_first_disk && uuid_from_bytes(first, &node.first_disk) != 0)) {
        return ERR_BAD_FORMAT;
    }
    if (!message->has_first_disk) {
        node.first_disk = node.disk;
    }
    node.node = message->node;
    node.port = (uint16_t) message->cluster_port;
    node.joined_us = message->joined_us;
    cluster_down_unpack(message->down_s, &node);
    node.is_removing = message->removing;
    node.incarnation = message->incarnation;
    node.drained = message->drained;
    *ret_node = node;
    return 0;
}

int cluster_node_read(struct span bytes, struct cluster_node *ret_node)
{
    LOCAL_MESSAGE(Railgun__ClusterNode, message);
    if (SCAN_UNPACK(bytes, railgun__cluster_node, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    return cluster_node_from(message, ret_node);
}

/* In several steps, because the stored fields are not in the order of their numbers. */
void cluster_node_write(const struct cluster_node *self, struct buf *out)
{
    VIEW_WRITE(out, cluster_node, .node = self->node, .drained = self->drained);
    VIEW_WRITE(out, cluster_node, WITH(public_key, span_make(self->public_key, CLUSTER_KEY_SIZE)),
               WITH(name, span_of(self->name)), WITH(host, span_of(self->host)),
               WITH(cluster_port, self->port), WITH(joined_us, self->joined_us));
    VIEW_WRITE(out, cluster_node, .zone = span_of(self->zone),
               .down_s = cluster_down_pack(self->down_s, self->is_replaced),
               .removing = self->is_removing, .machine = span_of(self->machine));
    VIEW_WRITE(out, cluster_node, .incarnation = self->incarnation,
               .disk = uuid_is_nil(&self->disk) ? span_of("") : uuid_span(&self->disk),
               .client = span_of(self->client), .nats = span_of(self->nats),
               .kafka = span_of(self->kafka), .nats_websocket = span_of(self->nats_websocket),
               .amqp = span_of(self->amqp));
    if (!uuid_is_nil(&self->first_disk) &&
        !span_equal(uuid_span(&self->first_disk), uuid_span(&self->disk))) {
        pb_append_bytes(out, CLUSTER_NODE__FIRST_DISK, uuid_span(&self->first_disk));
    }
}

bool cluster_node_equal(const struct cluster_node *a, const struct cluster_node *b)
{
    return a->node == b->node && a->port == b->port && a->incarnation == b->incarnation &&
           span_equal(uuid_span(&a->disk), uuid_span(&b->disk)) && strcmp(a->name, b->name) == 0 &&
           strcmp(a->client, b->client) == 0 && strcmp(a->host, b->host) == 0 &&
           strcmp(a->zone, b->zone) == 0 && strcmp(a->machine, b->machine) == 0 &&
           strcmp(a->nats, b->nats) == 0 && strcmp(a->kafka, b->kafka) == 0 &&
           strcmp(a->nats_websocket, b->nats_websocket) == 0 && strcmp(a->amqp, b->amqp) == 0 &&
           memcmp(a->public_key, b->public_key, CLUSTER_KEY_SIZE) == 0;
}

static bool is_word(const char *text, size_t capacity)
{
    size_t size = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    return size < capacity && text[size] == '\0';
}

bool cluster_zone_is_valid(const char *zone)
{
    return is_word(zone, CLUSTER_ZONE_SIZE);
}

bool cluster_machine_is_valid(const char *machine)
{
    return is_word(machine, CLUSTER_MACHINE_SIZE);
}

bool cluster_share_machine(const struct cluster_node *a, const struct cluster_node *b)
{
    return a != NULL && b != NULL &&
           (a->node == b->node || (a->machine[0] != '\0' && strcmp(a->machine, b->machine) == 0));
}

int cluster_token_from(const struct Railgun__ClusterToken *message, struct cluster_token *ret_token)
{
    struct cluster_token token = {.id = message->token_id,
                                  .created_us = message->created_us,
                                  .expires_us = message->expires_us,
                                  .uses_left = message->uses_left};
    if (!key_read(message->has_public_key, message->public_key, token.public_key)) {
        return ERR_BAD_FORMAT;
    }
    *ret_token = token;
    return 0;
}

void cluster_token_write(const struct cluster_token *self, struct buf *out)
{
    VIEW_WRITE(out, cluster_token, WITH(token_id, self->id),
               WITH(public_key, span_make(self->public_key, CLUSTER_KEY_SIZE)),
               WITH(created_us, self->created_us), WITH(expires_us, self->expires_us),
               .uses_left = self->uses_left);
}

struct cluster_table *cluster_table_new(void)
{
    struct cluster_table *table = mem_resize(NULL, 1, sizeof(*table));
    memset(table, 0, offsetof(struct cluster_table, nodes));
    return table;
}

struct cluster_table *cluster_table_from(const struct Railgun__ClusterTable *message)
{
    struct cluster_table *table = cluster_table_new();
    bool is_valid =
        message->n_nodes <= CLUSTER_NODES_MAX && message->n_tokens <= CLUSTER_TOKENS_MAX;
    table->next_node = message->next_node;
    table->node_count = message->n_nodes;
    table->token_count = message->n_tokens;
    (void) key_read(message->has_joining_key, message->joining_key,
                    table->joining_key); /* the key stays zero if there is none */
    for (size_t i = 0; is_valid && i < message->n_nodes; i++) {
        const Railgun__ClusterNode *given = message->nodes[i];
        struct cluster_node *node = &table->nodes[i];
        is_valid = cluster_node_from(given, node) == 0 && node->node != 0 &&
                   node->node < table->next_node && given->mesh < CLUSTER_NODES_MAX;
        node->mesh = given->has_mesh ? given->mesh : (uint32_t) i;
    }
    for (size_t i = 0; is_valid && i < message->n_tokens; i++) {
        is_valid = cluster_token_from(message->tokens[i], &table->tokens[i]) == 0;
    }
    if (!is_valid) {
        MEM_FREE(table);
    }
    return table;
}

struct cluster_table *cluster_table_load(struct span bytes)
{
    LOCAL_MESSAGE(Railgun__ClusterTable, message);
    if (SCAN_UNPACK(bytes, railgun__cluster_table, &message) != 0) {
        return NULL;
    }
    return cluster_table_from(message);
}

void cluster_table_write(const struct cluster_table *self, bool with_tokens, struct buf *out)
{
    LOCAL_BUF(part);
    for (size_t i = 0; i < self->node_count; i++) {
        buf_reset(&part);
        cluster_node_write(&self->nodes[i], &part);
        if (self->nodes[i].mesh != i) {
            pb_append_varint(&part, CLUSTER_NODE__MESH, self->nodes[i].mesh);
        }
        pb_append_bytes(out, CLUSTER_TABLE__NODES, buf_span(&part));
    }
    for (size_t i = 0; with_tokens && i < self->token_count; i++) {
        buf_reset(&part);
        cluster_token_write(&self->tokens[i], &part);
        pb_append_bytes(out, CLUSTER_TABLE__TOKENS, buf_span(&part));
    }
    if (with_tokens) {
        pb_append_bytes(out, CLUSTER_TABLE__JOINING_KEY,
                        span_make(self->joining_key, CLUSTER_KEY_SIZE));
    }
    pb_append_varint(out, CLUSTER_TABLE__NEXT_NODE, self->next_node);
}

const struct cluster_node *cluster_table_find(const struct cluster_table *self, uint32_t node)
{
    for (size_t i = 0; self != NULL && i < self->node_count; i++) {
        if (self->nodes[i].node == node) {
            return &self->nodes[i];
        }
    }
    return NULL;
}

int cluster_identity_read(struct span bytes, struct cluster_identity *ret_identity)
{
    struct cluster_identity identity = {0};
    LOCAL_MESSAGE(Railgun__ClusterIdentity, message);
    if (SCAN_UNPACK(bytes, railgun__cluster_identity, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    bool is_valid =
        message->has_cluster &&
        uuid_from_bytes(bytes_of(message->cluster), &identity.cluster) == 0 &&
        message->self != NULL && cluster_node_from(message->self, &identity.self) == 0 &&
        key_read(message->has_secret_key, message->secret_key, identity.secret_key) &&
        (message->contact == NULL || cluster_node_from(message->contact, &identity.contact) == 0);
    if (!is_valid) {
        return ERR_BAD_FORMAT;
    }
    identity.is_local = message->is_local != 0;
    *ret_identity = identity;
    return 0;
}

void cluster_identity_write(const struct cluster_identity *self, struct buf *out)
{
    LOCAL_BUF(part);
    pb_append_bytes(out, CLUSTER_IDENTITY__CLUSTER,
                    span_make(self->cluster.bytes, sizeof(self->cluster.bytes)));
    cluster_node_write(&self->self, &part);
    VIEW_WRITE(out, cluster_identity, WITH(self, buf_span(&part)),
               WITH(secret_key, span_make(self->secret_key, CLUSTER_KEY_SIZE)),
               .is_local = self->is_local);
    if (self->contact.node != 0) {
        buf_reset(&part);
        cluster_node_write(&self->contact, &part);
        pb_append_bytes(out, CLUSTER_IDENTITY__CONTACT, buf_span(&part));
    }
}
