/* cluster: the nodes of a cluster and its join tokens, as structs and as messages (catalog.proto).
 * raftd keeps the table; the other daemons learn the nodes from it. */
#ifndef COMMON_WIRE_CLUSTER_H
#define COMMON_WIRE_CLUSTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"

enum {
    CLUSTER_NODES_MAX = 1000,
    CLUSTER_TOKENS_MAX = 64,
    CLUSTER_KEY_SIZE = 32,
    CLUSTER_NAME_SIZE = 65, /* size with the NUL */
    CLUSTER_HOST_SIZE = 254,
    CLUSTER_ZONE_SIZE = 64,
    CLUSTER_MACHINE_SIZE = 254,
    CLUSTER_CLIENT_SIZE = 272, /* size of host:port, with brackets */
    CLUSTER_FOUNDER = 1,       /* number of the founder */
    CLUSTER_PORT_DEFAULT = 7480,
    CLUSTER_PORTS = 100,      /* a node uses this many ports, from its cluster port on */
    CLUSTER_JOINING_PORT = 2, /* the joining port is the cluster port plus 2 */
};

struct cluster_node {
    uint32_t node;
    uint8_t public_key[CLUSTER_KEY_SIZE];
    char name[CLUSTER_NAME_SIZE];
    char host[CLUSTER_HOST_SIZE];
    char zone[CLUSTER_ZONE_SIZE];       /* empty: it has none */
    char machine[CLUSTER_MACHINE_SIZE]; /* empty: the node is its own machine */
    uint32_t down_s;                    /* how long it was down since it was last up for a while */
    bool is_replaced;                   /* another node has joined at its address */
    bool is_removing;                   /* it is being emptied, and is removed afterwards */
    uint32_t mesh; /* its mesh number: the lowest that was free when it joined */
    uint16_t port;
    uint64_t joined_us;
    uint32_t incarnation;             /* number of its copy of the catalogue; 0: no copy */
    struct uuid disk;                 /* disk of its logd; nil: not known yet */
    struct uuid first_disk;           /* the first disk that its logd had */
    char client[CLUSTER_CLIENT_SIZE]; /* host:port for clients; empty: not known yet */
    char nats[CLUSTER_CLIENT_SIZE];   /* the same for its gateways; empty: it has none */
    char kafka[CLUSTER_CLIENT_SIZE];
    char nats_websocket[CLUSTER_CLIENT_SIZE];
    char amqp[CLUSTER_CLIENT_SIZE];
    uint64_t drained; /* 0: not drained; else see ClusterNode */
};

enum { CLUSTER_DRAINED = 1 }; /* a value of `drained` that stays until `node undrain` */

struct cluster_token {
    uint64_t id;
    uint8_t public_key[CLUSTER_KEY_SIZE];
    uint64_t created_us;
    uint64_t expires_us;
    uint32_t uses_left; /* 0: no limit */
};

/* Too large for the stack. Nobody touches the nodes behind `node_count`, so they use no memory. */
struct cluster_table {
    size_t node_count;
    struct cluster_token tokens[CLUSTER_TOKENS_MAX];
    size_t token_count;
    uint32_t next_node;                    /* all lower numbers have been assigned */
    uint8_t joining_key[CLUSTER_KEY_SIZE]; /* zero: none */
    struct cluster_node nodes[CLUSTER_NODES_MAX];
};

/* The identity of a node. */
struct cluster_identity {
    struct uuid cluster;
    struct cluster_node self;
    uint8_t secret_key[CLUSTER_KEY_SIZE];
    struct cluster_node contact; /* the node through which it joined; 0: it founded the cluster */
    bool is_local;               /* see cluster_is_local */
};

/* With this value of cluster.advertise, all nodes are on one machine, and listen on loopback. */
static inline bool cluster_is_local(const char *advertise)
{
    return span_is(span_of(advertise), "127.0.0.1");
}

/* Each function that reads returns 0 or ERR_BAD_FORMAT. */
struct Railgun__ClusterNode;
int cluster_node_from(const struct Railgun__ClusterNode *message, struct cluster_node *ret_node);
int cluster_node_read(struct span message, struct cluster_node *ret_node);
void cluster_node_write(const struct cluster_node *self, struct buf *out);
/* ClusterNode.down_s holds both values. To older releases, a replaced node has been down for so
 * long that they replace and remove it, too. */
uint32_t cluster_down_pack(uint32_t down_s, bool is_replaced);
void cluster_down_unpack(uint32_t packed, struct cluster_node *node);
/* Are all fields the same, except the time of joining, `drained`, `down_s`, `is_replaced` and
 * `is_removing`? */
bool cluster_node_equal(const struct cluster_node *a, const struct cluster_node *b);

/* Has a zone at most 63 letters, digits and ._- ? */
bool cluster_zone_is_valid(const char *zone);
/* The same for a machine, whose name may be as long as that of a host. */
bool cluster_machine_is_valid(const char *machine);
/* Is it the same node, or do both name the same machine? False if one is NULL. */
bool cluster_share_machine(const struct cluster_node *a, const struct cluster_node *b);

struct Railgun__ClusterToken;
int cluster_token_from(const struct Railgun__ClusterToken *message,
                       struct cluster_token *ret_token);
void cluster_token_write(const struct cluster_token *self, struct buf *out);

struct Railgun__ClusterTable;
/* These three return a table that the caller frees with mem_free: an empty one, or that of the
 * message; NULL if the message is bad. */
struct cluster_table *cluster_table_new(void);
struct cluster_table *cluster_table_from(const struct Railgun__ClusterTable *message);
struct cluster_table *cluster_table_load(struct span message);
void cluster_table_write(const struct cluster_table *self, bool with_tokens, struct buf *out);
/* Returns the node, or NULL. The table may be NULL. */
const struct cluster_node *cluster_table_find(const struct cluster_table *self, uint32_t node);

int cluster_identity_read(struct span message, struct cluster_identity *ret_identity);
void cluster_identity_write(const struct cluster_identity *self, struct buf *out);

#endif
