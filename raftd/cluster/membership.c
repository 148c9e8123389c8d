/* membership: see the header. The first join token opens the cluster. Only then does this node get
 * a key, and listen for other nodes. */
#include "raftd/cluster/membership.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/keys.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/machines.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/join/enter.h"
#include "raftd/join/finder.h"
#include "raftd/join/hosts.h"
#include "raftd/base/to_leader.h"
#include "raftd/cluster/joining.h"
#include "raftd/cluster/quorum.h"
#include "raftd/base/raftd.h"

enum { FORGET_MS = 100, LOOK_MS = 1000 };

struct membership {
    struct membership_options options;
    struct cluster_identity identity; /* this node's identity; node 0: it is in no cluster */
    uint32_t refuses_us;              /* a node that does not know this node's key; 0: none */
    size_t known_count;               /* number of nodes that the bus knows */
    char nats[CLUSTER_CLIENT_SIZE];   /* as the gateways have told them */
    char kafka[CLUSTER_CLIENT_SIZE];
    char websocket[CLUSTER_CLIENT_SIZE];
    char amqp[CLUSTER_CLIENT_SIZE];
    bool has_warned; /* that cluster.machine has no effect */
    struct wheel_timer forget;
    struct finder *finder;
    struct wheel_timer look; /* for addresses that have changed */
};

static const struct catalog *catalog_of(const struct membership *self)
{
    return raftd_catalog(self->options.raftd);
}

/* --- sessions --- */

void membership_on_session(struct membership *self, uint32_t node, int error)
{
    if (self != NULL && error == ERR_AUTH_FAILED) {
        self->refuses_us = node;
    } else if (self != NULL && self->refuses_us == node) {
        self->refuses_us = 0;
    }
}

bool membership_is_refused_by(const struct membership *self, uint32_t node)
{
    return self->refuses_us == node;
}

/* --- the identity --- */

/* Set name, address and port as they are now. A node keeps the address that it had until it sees
 * from where it reaches the others: its network may not be up yet. */
static void identity_locate(struct membership *self)
{
    char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE];
    struct cluster_node *node = &self->identity.self;
    const char *advertise = self->options.advertise;
    hosts_name(node->name);
    self->identity.is_local = cluster_is_local(advertise);
    node->port = self->options.cluster_port;
    if (advertise[0] != '\0') {
        (void) snprintf(node->host, sizeof(node->host), "%s", advertise);
    } else if (node->host[0] == '\0') {
        (void) hosts_list(hosts); /* finds at least one name or address */
        (void) snprintf(node->host, sizeof(node->host), "%s", hosts[0]);
    }
}

/* Write the identity for the next start, and for the other daemons. */
static int identity_save(const struct membership *self)
{
    int error = nodes_write_identity(self->options.data_dir, &self->identity);
    enter_remind(self->options.reminder_dir);
    return error != 0 ? error : nodes_write_identity(self->options.run_dir, &self->identity);
}

/* Enter a node into the catalogue, or change its address there. */
static int node_propose(struct membership *self, struct span node)
{
    LOCAL_MESSAGE(Railgun__ClusterNode, message);
    struct raftd *raftd = self->options.raftd;
    int error = SCAN_UNPACK(node, railgun__cluster_node, &message);
    return error != 0 ? error
                      : raftd_propose_own(raftd, RAFTD_CLUSTER_COMMAND(.put_node = message));
}

void membership_set_disk(struct membership *self, const struct uuid *disk)
{
    struct uuid *own = &self->identity.self.disk;
    bool is_new = !uuid_equal(own, disk);
    *own = *disk;
    /* Otherwise the next start would announce no disk, and new streams would avoid this node. */
    if (is_new && self->identity.self.node != 0) {
        (void) identity_save(self); /* if this fails, the next start goes by the catalogue */
    }
    membership_announce(self);
}

void membership_set_client(struct membership *self, const char *address)
{
    struct cluster_node *node = &self->identity.self;
    if (str_copy(node->client, sizeof(node->client), span_of(address)) == 0) {
        membership_announce(self);
    }
}

void membership_set_gateways(struct membership *self, const char *nats, const char *websocket,
                             const char *kafka, const char *amqp)
{
    /* an address that is too long becomes empty */
    if (nats != NULL) {
        (void) str_copy(self->nats, sizeof(self->nats), span_of(nats));
        (void) str_copy(self->websocket, sizeof(self->websocket), span_or_empty(websocket));
    }
    if (kafka != NULL) {
        (void) str_copy(self->kafka, sizeof(self->kafka), span_of(kafka));
    }
    if (amqp != NULL) {
        (void) str_copy(self->amqp, sizeof(self->amqp), span_of(amqp));
    }
    membership_announce(self);
}

void membership_get_gateways(const struct membership *self, struct cluster_node *node)
{
    memcpy(node->nats, self->nats, sizeof(node->nats));
    memcpy(node->kafka, self->kafka, sizeof(node->kafka));
    memcpy(node->nats_websocket, self->websocket, sizeof(node->nats_websocket));
    memcpy(node->amqp, self->amqp, sizeof(node->amqp));
}

/* Would this name make a third machine out of a node that has the same address as a sibling?
 * Streams would then grow to three replicas, for good. */
static bool feigns_third_machine(const struct cluster_table *table, const struct cluster_node *own,
                                 const char *name)
{
    bool has_sibling = false;
    for (size_t i = 0; own != NULL && i < table->node_count; i++) {
        const struct cluster_node *other = &table->nodes[i];
        if (strcmp(other->machine, name) == 0) {
            return false;
        }
        has_sibling |= other != own && cluster_share_machine(own, other) &&
                       strcmp(own->host, other->host) == 0;
    }
    return has_sibling && cluster_machines(table, NULL) == CATALOG_REPLICAS_USUAL - 1;
}

/* `known` is this node in the catalogue, or NULL. */
static void identity_name_machine(struct membership *self, const struct cluster_node *known)
{
    const char *name = known != NULL ? known->machine : "";
    bool is_given = self->options.machine[0] != '\0';
    if (is_given &&
        feigns_third_machine(catalog_nodes(catalog_of(self)), known, self->options.machine)) {
        if (!self->has_warned) {
            log_warn("this node keeps its machine's name, or two machines would count as three",
                     "machine=%s given=%s remedy=\"set cluster.machine back\"", name,
                     self->options.machine);
        }
        self->has_warned = true;
    } else if (is_given) {
        name = self->options.machine;
    }
    /* the configuration allows no longer text */
    (void) snprintf(self->identity.self.machine, CLUSTER_MACHINE_SIZE, "%s", name);
}

void membership_announce(struct membership *self)
{
    struct raftd *raftd = self->options.raftd;
    const struct cluster_table *table = catalog_nodes(catalog_of(self));
    struct cluster_node *node = &self->identity.self;
    if (quorum_old_copy(raftd_quorum(raftd)) != WITNESS_SOUND) {
        return; /* its incarnation has ended */
    }
    node->incarnation = raftd_incarnation(raftd);
    /* the configuration allows no longer text */
    (void) snprintf(node->zone, sizeof(node->zone), "%s", self->options.zone);
    membership_get_gateways(self, node);
    const struct cluster_node *known = cluster_table_find(table, node->node);
    identity_name_machine(self, known);
    uint64_t drained = known != NULL ? known->drained : 0;
    /* A node can be drained until its process ends. In this case, `drained` is the epoch of that
     * process. If this process has another epoch, the drain is over: report this by sending the
     * value of `drained` back. */
    node->drained =
        drained != CLUSTER_DRAINED && drained != bus_epoch(raftd_bus(raftd)) ? drained : 0;
    if (node->node == 0 ||
        (known != NULL && cluster_node_equal(known, node) && node->drained == 0)) {
        return;
    }
    LOCAL_BUF(packed);
    cluster_node_write(node, &packed);
    if (raftd_leads(raftd)) {
        /* an error is logged, and this is tried again */
        (void) node_propose(self, buf_span(&packed));
    } else {
        leader_tell(raftd_leader(raftd), RAILGUN__BUS_TYPE__BUS_CATALOG_NODE, buf_span(&packed));
    }
}

void membership_on_node(struct membership *self, uint32_t sender, struct span message)
{
    struct cluster_node node;
    const struct cluster_node *known = cluster_table_find(catalog_nodes(catalog_of(self)), sender);
    if (known != NULL && cluster_node_read(message, &node) == 0 && node.node == sender &&
        memcmp(node.public_key, known->public_key, KEYS_SIZE) == 0 &&
        (!cluster_node_equal(&node, known) || node.drained != 0)) {
        /* An error is logged, and the node sends its address again when it reconnects. */
        (void) node_propose(self, message);
    }
}

/* --- addresses --- */

/* If clients were told this node's former address or name, tell them the new one. */
static void address_follow(char *address, const char *former, const char *host)
{
    char port[8];
    const char *colon = strrchr(address, ':');
    const char *told = address + (address[0] == '[');
    size_t size = strlen(former);
    if (colon != NULL && size != 0 && !hosts_is_loopback(former) &&
        strncmp(told, former, size) == 0 && (told + size == colon || told[size] == ']') &&
        str_copy(port, sizeof(port), span_of(colon)) == 0) {
        /* the text fits */
        (void) snprintf(address, CLUSTER_CLIENT_SIZE, strchr(host, ':') != NULL ? "[%s]%s" : "%s%s",
                        host, port);
    }
}

static void client_follow(struct membership *self, const char *former, const char *host)
{
    address_follow(self->identity.self.client, former, host);
    address_follow(self->nats, former, host);
    address_follow(self->kafka, former, host);
    address_follow(self->amqp, former, host);
    address_follow(self->websocket, former, host);
}

static void on_look(struct wheel_timer *timer, void *ud)
{
    struct membership *self = ud;
    struct raftd *raftd = self->options.raftd;
    const struct cluster_table *table = catalog_nodes(catalog_of(self));
    struct cluster_node *node = &self->identity.self;
    const struct cluster_node former = *node;
    finder_look(self->finder, node, table,
                raftd_leads(raftd) || leader_link(raftd_leader(raftd)) != NULL);
    hosts_name(node->name);
    if (strcmp(node->name, former.name) != 0) {
        client_follow(self, former.name, node->name);
    }
    if (self->options.advertise[0] == '\0' && finder_locate(self->finder, node, table)) {
        log_info("this node has another address", "host=%s former=%s", node->host, former.host);
        client_follow(self, former.host, node->host);
        (void) identity_save(self); /* if this fails, the next start finds the address again */
    }
    loop_timer_start(self->options.loop, timer, LOOK_MS);
}

void membership_share_addresses(struct membership *self)
{
    if (self != NULL) {
        finder_share(self->finder);
    }
}

void membership_give_addresses(const struct membership *self, uint64_t ticket)
{
    finder_answer(self->finder, ticket);
}

/* --- the other nodes --- */

static void know_nodes(struct membership *self, const struct cluster_table *table)
{
    self->known_count = table->node_count;
    nodes_tell(raftd_bus(self->options.raftd), &self->identity, table);
    /* A new node does not know the mode yet. In a large cluster, see contacts.h. */
    bool is_small = table->node_count < RAFT_MEMBERS_MAX &&
                    !cluster_is_large(catalog_mode(catalog_of(self)), table->node_count);
    for (size_t i = 0; is_small && i < table->node_count; i++) {
        /* Keep a session with the raftd of another node. */
        if (table->nodes[i].node != self->identity.self.node) {
            (void) bus_connect_node(raftd_bus(self->options.raftd), table->nodes[i].node,
                                    "raftd-0");
        }
    }
}

static void on_forget(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct membership *self = ud;
    know_nodes(self, catalog_nodes(catalog_of(self)));
}

void membership_nodes_changed(struct membership *self)
{
    const struct cluster_table *table = catalog_nodes(catalog_of(self));
    if (self->identity.self.node != 0 && table != NULL && table->node_count < self->known_count) {
        /* Keep the session for a moment: the removed node may still wait for its answer. */
        loop_timer_start(self->options.loop, &self->forget, FORGET_MS);
    } else if (self->identity.self.node != 0 && table != NULL) {
        know_nodes(self, table);
    }
    joining_look(self->options.joining); /* a copy of the catalogue may have other tokens */
}

void membership_greet(struct membership *self, struct bus_link *link)
{
    const struct cluster_table *table = catalog_nodes(catalog_of(self));
    LOCAL_BUF(changes);
    LOCAL_BUF(part);
    if (table != NULL) {
        cluster_table_write(table, false, &part);
        pb_append_varint(&changes, CATALOG_CHANGES__REVISION, catalog_revision(catalog_of(self)));
        pb_append_bytes(&changes, CATALOG_CHANGES__CLUSTER, buf_span(&part));
        (void) bus_tell(link, RAILGUN__BUS_TYPE__BUS_CATALOG_CHANGES,
                        buf_span(&changes)); /* cannot fail: a new session has credit */
    }
}

void membership_on_greeting(struct membership *self, struct span changes)
{
    struct catalog_changes_view theirs = catalog_changes_view(changes);
    if (theirs.revision > catalog_revision(catalog_of(self))) {
        struct cluster_table *table = cluster_table_load(view_last_bytes(theirs.cluster));
        if (table != NULL) {
            know_nodes(self, table);
        }
        mem_free(table);
    }
}

/* Make this node the first one of a cluster that others can join. */
static int identity_found(struct membership *self, struct buf *detail)
{
    struct cluster_identity *identity = &self->identity;
    if (uuid_is_nil(&identity->cluster)) { /* else an earlier attempt has made the keys */
        identity->cluster = *catalog_cluster(catalog_of(self));
        keys_make(identity->self.public_key, identity->secret_key);
    }
    identity_locate(self);
    identity->self.node = CLUSTER_FOUNDER;
    identity->self.joined_us = timesource_real_us(timesource_system());
    int error = nodes_begin(raftd_bus(self->options.raftd), identity);
    if (error == 0) {
        error = joining_open_port(self->options.joining);
    }
    if (error != 0) {
        buf_printf(detail,
                   "the cluster ports from %u on cannot be used: if another node uses them, start "
                   "this one again with another --cluster-port",
                   identity->self.port);
    } else if ((error = identity_save(self)) != 0) {
        buf_printf(detail, "the key of this node cannot be written");
    } else {
        membership_announce(self);
        loop_timer_start(self->options.loop, &self->look, LOOK_MS);
    }
    if (error != 0) {
        joining_close_port(self->options.joining);
        identity->self.node = 0;
    }
    return error;
}

int membership_begin(struct membership *self, struct buf *detail)
{
    return self->identity.self.node != 0 ? 0 : identity_found(self, detail);
}

const char *membership_advertised(const struct membership *self)
{
    return self->options.advertise;
}

const char *membership_machine(const struct membership *self)
{
    return self->options.machine;
}

const struct cluster_identity *membership_identity(const struct membership *self)
{
    return &self->identity;
}

/* --- start and stop --- */

/* The saved identity may name a disk that was replaced. If the cluster heard of it, it would give
 * up all replicas of the present one. So name none until logd has connected. */
static void identity_doubt_disk(struct membership *self)
{
    struct cluster_node *node = &self->identity.self;
    const struct cluster_node *known =
        cluster_table_find(catalog_nodes(catalog_of(self)), node->node);
    if (known != NULL && !uuid_equal(&known->disk, &node->disk)) {
        node->disk = (struct uuid){0};
    }
}

static int membership_resume(struct membership *self)
{
    const struct cluster_node *contact = &self->identity.contact;
    struct bus *bus = raftd_bus(self->options.raftd);
    identity_locate(self); /* the address may have changed since the last start */
    int error = identity_save(self);
    if (error != 0) {
        log_error("the identity of this node cannot be saved", "error=%s", err_name(error));
        return error;
    }
    identity_doubt_disk(self);
    error = nodes_begin(bus, &self->identity);
    if (error != 0) {
        log_error("the cluster port cannot be used",
                  "port=%u error=%s remedy=\"free it, or start the node with another "
                  "--cluster-port\"",
                  self->identity.self.port, err_name(error));
        return error;
    }
    if (contact->node != 0) { /* begin with the contact, because the catalogue may be empty */
        struct cluster_table *table = cluster_table_new();
        table->nodes[table->node_count++] = *contact;
        know_nodes(self, table);
        mem_free(table);
    }
    membership_nodes_changed(self);
    loop_timer_start(self->options.loop, &self->look, 0);
    return 0;
}

int membership_open(struct owner *owner, const struct membership_options *options,
                    struct membership **ret_membership)
{
    struct membership *self = OWNER_NEW(owner, struct membership);
    self->options = *options;
    owner_timer(owner, &self->forget, on_forget, self);
    owner_timer(owner, &self->look, on_look, self);
    self->finder = finder_new(owner, options->loop, raftd_bus(options->raftd), options->seeds,
                              options->peers, options->cluster_port);
    *ret_membership = self;
    if (options->identity == NULL) {
        if (catalog_nodes(catalog_of(self)) != NULL) {
            log_error(
                "node-key is missing",
                "dir=\"%s\" action=\"other nodes are refused\" remedy=\"restore it from a copy "
                "and restart raftd. If it is lost: adminctl cluster token makes a new one, and "
                "the other nodes must join again with new folders\"",
                options->data_dir);
        }
        return 0;
    }
    self->identity = *options->identity;
    return membership_resume(self);
}
