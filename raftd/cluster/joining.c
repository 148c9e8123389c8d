/* joining: see the header. Owns the port and the questions under way. Must never tell a stranger
 * more than "refused". */
#include "raftd/cluster/joining.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "common/raft/members.h"
#include "common/run/log.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client_address.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/succession.h"
#include "raftd/join/hosts.h"
#include "raftd/base/to_leader.h"
#include "raftd/join/secret.h"
#include "raftd/cluster/membership.h"
#include "raftd/base/raftd.h"

enum {
    JOINING_OPEN_MAX = 64, /* questions and invitations under way */
    JOINING_LOOK_MS_MAX = 60000,
    JOINING_SECRET_US = 60 * 1000000,
};

/* A question or an invitation without an answer yet. */
struct opening {
    struct list link;
    struct joining *joining;
    uint64_t asker;   /* who asked: the number of a connection, or the ticket of a request */
    bool is_passed;   /* another node has passed the question on */
    uint64_t request; /* number of the bus request to the leader */
    struct buf text;  /* the text of the token */
};

struct joining {
    struct raftd *raftd;
    struct loop *loop;
    const char *advertise;
    const struct secret *secret;
    struct join_port *port;             /* NULL: closed */
    uint8_t port_key[CLUSTER_KEY_SIZE]; /* the key of `port` */
    struct list asked;                  /* questions that were passed to the leader */
    struct list joins;                  /* questions whose commands are not applied yet, in order */
    struct list invitations; /* invitations whose commands are not applied yet, in order */
    size_t opening_count;
    bool is_everywhere;
    struct wheel_timer timer;          /* closes the port when the last token expires */
    uint8_t new_key[CLUSTER_KEY_SIZE]; /* key for the ports, until the catalogue has one */
};

static const struct cluster_table *table_of(const struct joining *self)
{
    return catalog_nodes(raftd_catalog(self->raftd));
}

static const struct cluster_identity *identity_of(const struct joining *self)
{
    return membership_identity(raftd_membership(self->raftd));
}

/* The key of all joining ports: from the secret, from the catalogue, or a new one. */
static const uint8_t *shared_key(struct joining *self)
{
    static const uint8_t none[CLUSTER_KEY_SIZE];
    uint8_t public_key[KEYS_SIZE];
    const struct cluster_table *table = table_of(self);
    if (self->secret->is_set) {
        return self->secret->port_key;
    }
    if (table != NULL && memcmp(table->joining_key, none, sizeof(none)) != 0) {
        return table->joining_key;
    }
    if (memcmp(self->new_key, none, sizeof(none)) == 0) {
        keys_make(public_key, self->new_key);
    }
    return self->new_key;
}

/* --- what is under way --- */

static struct opening *opening_add(struct joining *self, struct list *to, uint64_t asker)
{
    struct opening *opening = MEM_NEW(struct opening);
    opening->joining = self;
    opening->asker = asker;
    list_push_back(to, &opening->link);
    self->opening_count++;
    return opening;
}

static void opening_end(struct opening *opening)
{
    list_remove(&opening->link);
    opening->joining->opening_count--;
    buf_release(&opening->text);
    mem_free(opening);
}

/* --- answers --- */

/* Answer a machine at our port. If it was admitted, name this node as its first contact. */
static void answer_machine(struct joining *self, uint64_t asker, struct span answer)
{
    LOCAL_BUF(whole);
    LOCAL_BUF(part);
    buf_append(&whole, answer);
    if (cluster_join_ok_view(answer).self.size != 0) {
        cluster_node_write(&identity_of(self)->self, &part);
        pb_append_bytes(&whole, CLUSTER_JOIN_OK__CONTACT, buf_span(&part));
    }
    if (self->port != NULL) {
        join_port_answer(self->port, asker, buf_span(&whole));
    }
}

static void answer(struct joining *self, uint64_t asker, bool is_passed, int error,
                   const struct cluster_node *node)
{
    LOCAL_BUF(text);
    LOCAL_BUF(part);
    if (node == NULL) {
        pb_append_varint(&text, CLUSTER_JOIN_OK__ERROR, (uint64_t) -error);
    } else {
        cluster_node_write(node, &part);
        pb_append_bytes(&text, CLUSTER_JOIN_OK__SELF, buf_span(&part));
    }
    if (is_passed) {
        raftd_reply(self->raftd, asker, RAILGUN__BUS_TYPE__BUS_CATALOG_JOIN, buf_span(&text));
    } else {
        answer_machine(self, asker, buf_span(&text));
    }
}

/* --- the leader decides --- */

/* The id of the valid token that has this secret; 0: there is none. */
static uint64_t find_token(const struct joining *self, struct span secret)
{
    uint8_t public_key[KEYS_SIZE];
    const struct cluster_table *table = table_of(self);
    if (secret.size != KEYS_SIZE || table == NULL) {
        return 0;
    }
    keys_derive(secret.data, public_key);
    for (size_t i = 0; i < table->token_count; i++) {
        const struct cluster_token *token = &table->tokens[i];
        if (memcmp(token->public_key, public_key, KEYS_SIZE) == 0 &&
            clock_real_us() < token->expires_us) {
            return token->id;
        }
    }
    return 0;
}

static bool is_secret(const struct joining *self, struct span secret)
{
    return self->secret->is_set &&
           span_equal(secret, span_make(self->secret->token, CLUSTER_KEY_SIZE));
}

/* Write into the catalogue that the token with this public key is valid. */
static void token_command(struct joining *self, const uint8_t *public_key, uint64_t ttl_us,
                          uint32_t uses, Railgun__ClusterToken *token,
                          Railgun__ClusterCommand *change)
{
    uint64_t created_us = clock_real_us();
    *token = (Railgun__ClusterToken){MESSAGE(cluster_token),
                                     .has_token_id = true,
                                     WITH(public_key, binary_of(public_key, KEYS_SIZE)),
                                     WITH(created_us, created_us),
                                     WITH(expires_us, created_us + ttl_us),
                                     UNLESS_0(uses_left, uses)};
    memcpy(&token->token_id, public_key, sizeof(token->token_id));
    *change =
        (Railgun__ClusterCommand){MESSAGE(cluster_command), .add_token = token,
                                  WITH(joining_key, binary_of(shared_key(self), CLUSTER_KEY_SIZE))};
}

/* Put the secret's token into the catalogue, so that the next command can admit the node. The token
 * expires after a minute. So nobody can join with the secret long after its file was removed. */
static int admit_secret(struct joining *self, uint64_t *ret_token)
{
    Railgun__ClusterToken token;
    Railgun__ClusterCommand change;
    token_command(self, self->secret->token_public, JOINING_SECRET_US, 0, &token, &change);
    *ret_token = token.token_id;
    return raftd_propose_own(self->raftd, RAFTD_COMMAND(.cluster = &change));
}

/* The highest level that the new node supports. Release 0.5.0 has a second field for it. */
static uint32_t level_of(const Railgun__ClusterJoin *join)
{
    return join->has_level_with_machine ? join->level_with_machine : join->level;
}

static bool is_up(void *ud, uint32_t node)
{
    struct raftd *raftd = ud;
    return node == raftd_node(raftd) || leader_link_to(raftd_bus(raftd), node) != NULL;
}

/* Returns false if the command cannot be proposed now. */
static bool propose_marks(struct joining *self, const struct succession_marks *marks)
{
    Railgun__ClusterNode nodes[SUCCESSION_MARKS_MAX];
    Railgun__ClusterNode *list[SUCCESSION_MARKS_MAX];
    for (size_t i = 0; i < marks->count; i++) {
        nodes[i] = (Railgun__ClusterNode){MESSAGE(cluster_node), WITH(node, marks->items[i].node),
                                          WITH(down_s, marks->items[i].down_s)};
        list[i] = &nodes[i];
    }
    /* Nobody has ticket 0: it only shows that the command is not applied yet. */
    return marks->count == 0 ||
           raftd_propose(self->raftd, RAFTD_CLUSTER_COMMAND(.n_down = marks->count, .down = list),
                         0, span_of(JOINING_DOWN_KEY));
}

/* Mark the members whose place this node takes. The marks come before the join in the log, so that
 * no failure leaves a successor without them. Marks without a successor have no effect. */
static int claim_address(struct joining *self, const struct cluster_node *node)
{
    struct succession_marks marks;
    if (!succession_join(table_of(self), node, is_up, self->raftd, &marks)) {
        return ERR_DIFFERS;
    }
    return propose_marks(self, &marks) ? 0 : ERR_NO_QUORUM;
}

void joining_review(struct joining *self)
{
    struct succession_marks marks;
    if (!raftd_is_pending(self->raftd, span_of(JOINING_DOWN_KEY))) {
        succession_review(table_of(self), is_up, self->raftd, &marks);
        (void) propose_marks(self, &marks); /* if this fails, the next review does it */
    }
}

/* Wrong, expired and revoked tokens get the same answer. */
static void decide(struct joining *self, uint64_t asker, bool is_passed, struct span question)
{
    LOCAL_MESSAGE(Railgun__ClusterJoin, join);
    struct cluster_node node;
    uint64_t token = 0;
    if (SCAN_UNPACK_FOREIGN(question, railgun__cluster_join, &join) == 0) {
        token = find_token(self, bytes_of(join->secret));
    }
    bool has_secret = join != NULL && is_secret(self, bytes_of(join->secret));
    int error = token != 0 || has_secret ? 0 : ERR_DENIED;
    if (error == 0 && (join->node == NULL || cluster_node_from(join->node, &node) != 0 ||
                       !cluster_machine_is_valid(node.machine))) {
        error = ERR_BAD_REQUEST;
    }
    if (error == 0 &&
        level_of(join) < max_u64(catalog_level(raftd_catalog(self->raftd)), CLUSTER_LEVEL_SIX)) {
        error = ERR_VERSION;
    }
    if (error == 0 && self->opening_count == JOINING_OPEN_MAX) {
        error = ERR_OVERLOADED;
    }
    if (error == 0 && catalog_find_key(raftd_catalog(self->raftd), node.public_key) == NULL &&
        table_of(self)->node_count >= CLUSTER_NODES_MAX) {
        error = ERR_QUOTA;
    }
    if (error == 0) {
        error = claim_address(self, &node);
    }
    if (error == 0 && token == 0) {
        error = admit_secret(self, &token);
    }
    if (error == 0) {
        error = raftd_propose_own(
            self->raftd, RAFTD_CLUSTER_COMMAND(.join = join->node, WITH(join_token, token)));
        /* this node was the leader a moment ago */
        error = error == ERR_NOT_LEADER ? ERR_NO_QUORUM : error;
    }
    if (error == 0) { /* answered when the command is applied */
        opening_add(self, &self->joins, asker)->is_passed = is_passed;
    } else {
        log_warn("a machine was not admitted to the cluster", "error=%s", err_name(error));
        answer(self, asker, is_passed, error, NULL);
    }
}

void joining_ask(struct joining *self, const struct bus_message *message)
{
    decide(self, message->ticket, true, message->meta);
}

void joining_applied(struct joining *self, const struct catalog_outcome *outcome)
{
    if (outcome->is_join && !list_is_empty(&self->joins)) {
        struct opening *join = LIST_ENTRY(self->joins.next, struct opening, link);
        const struct cluster_node *node =
            outcome->error == 0 ? cluster_table_find(table_of(self), outcome->node) : NULL;
        if (node != NULL) {
            log_info("a node has joined", "node=%" PRIu32 " name=%s host=%s machine=\"%s\"",
                     node->node, node->name, node->host, node->machine);
        }
        answer(self, join->asker, join->is_passed, outcome->error, node);
        opening_end(join);
    }
    joining_look(self);
}

void joining_end(struct joining *self)
{
    LIST_EACH (struct opening, join, &self->joins, link) {
        answer(self, join->asker, join->is_passed, ERR_NO_QUORUM, NULL);
        opening_end(join);
    }
}

/* --- the port --- */

static void on_leader_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct opening *asked = ud;
    if (outcome == BUS_OK && reply->status == 0) {
        answer_machine(asked->joining, asked->asker, reply->meta);
    } else {
        answer(asked->joining, asked->asker, false, ERR_NO_QUORUM, NULL);
    }
    opening_end(asked);
}

/* A node that forms a cluster asks whether this one is in a cluster. */
static void answer_seed(struct joining *self, uint64_t asker, struct span secret)
{
    LOCAL_BUF(seed);
    LOCAL_BUF(text);
    if (is_secret(self, secret)) {
        pb_append_bytes(&seed, CLUSTER_SEED__CLUSTER, uuid_span(&identity_of(self)->cluster));
        pb_append_bytes(&text, CLUSTER_JOIN_OK__SEED, buf_span(&seed));
    } else {
        pb_append_varint(&text, CLUSTER_JOIN_OK__ERROR, (uint64_t) -ERR_DENIED);
    }
    join_port_answer(self->port, asker, buf_span(&text));
}

static void on_question(void *ud, uint64_t asker, struct span question)
{
    struct joining *self = ud;
    struct cluster_join_view join = cluster_join_view(question);
    if (join.node.size == 0) {
        answer_seed(self, asker, join.secret);
        return;
    }
    if (raftd_leads(self->raftd)) {
        decide(self, asker, false, question);
        return;
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_JOIN, .meta = question};
    if (self->opening_count == JOINING_OPEN_MAX) {
        answer(self, asker, false, ERR_OVERLOADED, NULL);
        return;
    }
    struct opening *asked = opening_add(self, &self->asked, asker);
    if (bus_request(leader_link(raftd_leader(self->raftd)), &out, JOIN_MS_MAX, on_leader_answer,
                    asked, &asked->request) != 0) {
        answer(self, asker, false, ERR_NO_QUORUM, NULL); /* the machine asks again */
        opening_end(asked);
    }
}

int joining_open_port(struct joining *self)
{
    uint16_t port = (uint16_t) (identity_of(self)->self.port + CLUSTER_JOINING_PORT);
    if (self->port != NULL && memcmp(self->port_key, shared_key(self), CLUSTER_KEY_SIZE) == 0) {
        return 0;
    }
    join_port_close(&self->port);
    memcpy(self->port_key, shared_key(self), CLUSTER_KEY_SIZE);
    return join_port_open(self->loop, port, cluster_is_local(self->advertise), self->port_key,
                          on_question, self, &self->port);
}

void joining_close_port(struct joining *self)
{
    join_port_close(&self->port);
}

/* The port is open while a token is valid, and always if there is a secret. */
static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct joining *self = ud;
    const struct cluster_table *table = table_of(self);
    uint64_t last_us = 0;
    bool has_key = identity_of(self)->self.node != 0;
    for (size_t i = 0; table != NULL && has_key && i < table->token_count; i++) {
        uint64_t expires_us = table->tokens[i].expires_us;
        last_us = expires_us > last_us ? expires_us : last_us;
    }
    uint64_t now = clock_real_us();
    uint64_t wait_ms = JOINING_LOOK_MS_MAX;
    int error = 0;
    if (last_us > now) {
        wait_ms = (last_us - now) / 1000 + 1;
    }
    if (last_us > now || (self->secret->is_set && has_key)) {
        error = joining_open_port(self);
    } else if (list_is_empty(&self->joins) && list_is_empty(&self->asked)) {
        joining_close_port(self);
    }
    if (error != 0) {
        log_error("no machine can join the cluster through this node",
                  "port=%u error=%s remedy=\"free the port, or use another cluster port\"",
                  identity_of(self)->self.port + CLUSTER_JOINING_PORT, err_name(error));
    }
    if (last_us != 0) { /* look again also after the last has expired: the clock may be set back */
        loop_timer_start(self->loop, &self->timer,
                         wait_ms < JOINING_LOOK_MS_MAX ? wait_ms : JOINING_LOOK_MS_MAX);
    }
}

void joining_look(struct joining *self)
{
    loop_timer_start(self->loop, &self->timer, 0);
}

/* --- tokens --- */

static void add_place(struct invitation *invitation, const char *host, uint16_t cluster_port)
{
    if (invitation->host_count < INVITATION_HOSTS_MAX) {
        size_t at = invitation->host_count++;
        memcpy(invitation->hosts[at], host, strlen(host) + 1); /* both have the same size */
        invitation->ports[at] = (uint16_t) (cluster_port + CLUSTER_JOINING_PORT);
    }
}

/* A machine tries the places in this order: this node, the others, then other addresses of this
 * node. */
static void write_token(struct joining *self, const uint8_t secret[KEYS_SIZE], struct buf *out)
{
    const struct cluster_node *own = &identity_of(self)->self;
    const struct cluster_table *table = table_of(self);
    struct invitation invitation = {.cluster = identity_of(self)->cluster};
    char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE];
    size_t count = self->advertise[0] == '\0' ? hosts_list(hosts) : 0;
    keys_derive(shared_key(self), invitation.public_key);
    memcpy(invitation.secret, secret, KEYS_SIZE);
    add_place(&invitation, own->host, own->port);
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        if (table->nodes[i].node != own->node) {
            add_place(&invitation, table->nodes[i].host, table->nodes[i].port);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (strcmp(hosts[i], own->host) != 0) {
            add_place(&invitation, hosts[i], own->port);
        }
    }
    invitation.is_open = self->is_everywhere || client_address_is_name(own->client);
    invitation_write(&invitation, out);
}

void joining_set_everywhere(struct joining *self, bool is_everywhere)
{
    self->is_everywhere = is_everywhere;
}

int joining_invite(struct joining *self, uint64_t ticket, uint64_t ttl_ms, uint32_t uses,
                   struct buf *detail)
{
    uint8_t public_key[KEYS_SIZE];
    uint8_t secret[KEYS_SIZE];
    if (self->opening_count == JOINING_OPEN_MAX) {
        return ERR_OVERLOADED;
    }
    int error = joining_open_port(self);
    if (error != 0) {
        buf_printf(detail, "port %u cannot be used",
                   identity_of(self)->self.port + CLUSTER_JOINING_PORT);
        return error;
    }
    keys_make(public_key, secret);
    Railgun__ClusterToken token;
    Railgun__ClusterCommand change;
    token_command(self, public_key, ttl_ms * 1000, uses, &token, &change);
    struct opening *invitation = opening_add(self, &self->invitations, ticket);
    write_token(self, secret, &invitation->text);
    if (!raftd_propose(self->raftd, RAFTD_COMMAND(.cluster = &change), ticket,
                       span_of("cluster"))) {
        opening_end(invitation);
    }
    return 0;
}

bool joining_token(struct joining *self, uint64_t ticket, struct buf *out)
{
    LIST_EACH (struct opening, invitation, &self->invitations, link) {
        if (invitation->asker == ticket) {
            buf_append(out, buf_span(&invitation->text));
            opening_end(invitation);
            return true;
        }
    }
    return false;
}

/* --- life --- */

static void on_end(void *ud)
{
    struct joining *self = ud;
    LIST_EACH (struct opening, asked, &self->asked, link) {
        bus_request_cancel(raftd_bus(self->raftd), asked->request);
        opening_end(asked);
    }
    while (!list_is_empty(&self->joins)) {
        opening_end(LIST_ENTRY(self->joins.next, struct opening, link));
    }
    while (!list_is_empty(&self->invitations)) {
        opening_end(LIST_ENTRY(self->invitations.next, struct opening, link));
    }
    joining_close_port(self);
}

struct joining *joining_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                            const char *advertise, const struct secret *secret)
{
    struct joining *self = OWNER_NEW(owner, struct joining);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->loop = loop;
    self->advertise = advertise;
    self->secret = secret;
    list_init(&self->asked);
    list_init(&self->joins);
    list_init(&self->invitations);
    owner_timer(owner, &self->timer, on_timer, self);
    return self;
}
