/* generation: see the header. Owns what the other raftds have said about themselves. Must never let
 * a message of Raft pass between two generations: their logs have other changes at the same
 * indexes. */
#include "raftd/cluster/generation.h"

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/recover.view.h"
#include "raftd/base/to_leader.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/replace.h"

enum { LOOK_MS = 250, COPY_MS = 60000 };

/* A RecoverGeneration. All zero: what holds for a raftd that says nothing. */

struct peer {
    uint32_t node; /* 0: the place is free */
    struct recover_generation_view standing;
};

struct generation {
    struct raftd *raftd;
    struct daemon_context *context;
    const char *data_dir;
    const struct catalog_log *log;
    uint64_t awaited;
    struct recover_generation_view told; /* what the others were told last */
    bool must_repeat;                    /* one of them had no credit */
    struct peer peers[CLUSTER_NODES_MAX];
    struct catalog_known known;
    uint64_t copy_request; /* 0: none is under way */
    bool restarts;
    struct wheel_timer timer; /* runs while this raftd has to follow another one */
};

uint64_t generation_awaited(const struct generation *self)
{
    return self->awaited;
}

uint32_t generation_leader(const struct generation *self)
{
    uint32_t node = raftd_leader_node(self->raftd);
    if (raftd_leads(self->raftd)) {
        return raftd_node(self->raftd);
    }
    bool is_reached = node != 0 && leader_link_to(raftd_bus(self->raftd), node) != NULL;
    return is_reached && self->awaited == 0 ? node : 0;
}

struct catalog_known generation_known(const struct generation *self)
{
    return self->known;
}

const struct catalog_log *generation_log(const struct generation *self)
{
    return self->log;
}

/* --- telling --- */

static struct recover_generation_view own_standing(const struct generation *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    return (struct recover_generation_view){.generation = catalog_mode(catalog)->generation,
                                            .began_at = catalog_mode(catalog)->began_at,
                                            .has_left = self->awaited != 0,
                                            .leads = raftd_leads(self->raftd),
                                            .is_new = catalog_revision(catalog) == 0};
}

static void tell(struct generation *self, struct bus_link *link,
                 const struct recover_generation_view *own)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, recover_generation, WITH(generation, own->generation),
               WITH(began_at, own->began_at), WITH(has_left, own->has_left),
               WITH(leads, own->leads), WITH(is_new, own->is_new));
    if (bus_link_node(link) != 0 &&
        bus_tell(link, RAILGUN__BUS_TYPE__BUS_RECOVER_GENERATION, buf_span(&meta)) == ERR_AGAIN) {
        self->must_repeat = true;
    }
}

void generation_on_up(struct generation *self, struct bus_link *link)
{
    struct recover_generation_view own = own_standing(self);
    tell(self, link, &own);
}

void generation_announce(struct generation *self)
{
    struct recover_generation_view own = own_standing(self);
    const struct recover_generation_view *told = &self->told;
    if (!self->must_repeat && own.generation == told->generation &&
        own.has_left == told->has_left && own.leads == told->leads && own.is_new == told->is_new) {
        return;
    }
    self->told = own;
    self->must_repeat = false;
    WALK_EACH (struct bus_link, link, bus_link_next, raftd_bus(self->raftd)) {
        tell(self, link, &own);
    }
}

/* --- leaving and joining --- */

static void look_soon(struct generation *self, uint64_t wait_ms)
{
    loop_timer_start(daemon_loop(self->context), &self->timer, wait_ms);
}

int generation_leave(struct generation *self, uint64_t next)
{
    int error = self->restarts ? ERR_GOING_AWAY : replace_write_awaited(self->data_dir, next);
    if (error == 0) {
        self->awaited = next;
        log_warn("this node has left the group of the catalogue",
                 "generation=%016" PRIx64 " reason=\"adminctl cluster recover\" remedy=\"%s\"",
                 next, "if that command was interrupted, run it again");
        look_soon(self, 0);
    }
    return error;
}

int generation_restart_with(struct generation *self, struct span copy)
{
    int error = self->restarts ? ERR_GOING_AWAY : replace_prepare(self->data_dir, copy);
    if (error == 0) {
        self->restarts = true;
        daemon_fail(self->context, "restart", "the log of the catalogue starts again");
    }
    return error;
}

/* A copy that this version cannot use must not replace the log. */
static int check_copy(const struct generation *self, struct span copy)
{
    const struct catalog *own = raftd_catalog(self->raftd);
    struct catalog *trial = catalog_new(NULL, NULL);
    struct span base;
    int error = catalog_take_copy(trial, copy, &base);
    if (error == 0 && (!uuid_equal(catalog_cluster(trial), catalog_cluster(own)) ||
                       catalog_mode(trial)->began_at < catalog_mode(own)->began_at ||
                       catalog_copy_view(copy).begins)) {
        error = ERR_WRONG_CLUSTER;
    }
    catalog_destroy(&trial);
    return error;
}

static void on_copy(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct generation *self = ud;
    self->copy_request = 0;
    if (outcome != BUS_OK || reply->status != 0) {
        return; /* it is asked for again */
    }
    int error = check_copy(self, reply->meta);
    error = error != 0 ? error : generation_restart_with(self, reply->meta);
    if (error != 0) {
        log_warn("the leader's catalogue cannot be taken", "error=%s action=\"tried again\"",
                 err_name(error));
    }
}

void generation_rejoin(struct generation *self, uint32_t leader)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_COPY};
    if (self->copy_request == 0 && !self->restarts &&
        bus_request(leader_link_to(raftd_bus(self->raftd), leader), &out, COPY_MS, on_copy, self,
                    &self->copy_request) != 0) {
        self->copy_request = 0;
    }
}

/* The majority is back, so the recovery is needless. For Raft, this node was only unreachable. */
static void come_back(struct generation *self, uint32_t leader)
{
    if (replace_write_awaited(self->data_dir, 0) == 0) {
        self->awaited = 0;
        log_info("this node is back in the group of the catalogue", "leader=%" PRIu32, leader);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct generation *self = ud;
    struct recover_generation_view own = own_standing(self);
    uint32_t later = 0;
    uint32_t same = 0;
    for (size_t i = 0; i < CLUSTER_NODES_MAX; i++) {
        const struct peer *peer = &self->peers[i];
        if (peer->standing.leads && leader_link_to(raftd_bus(self->raftd), peer->node) != NULL) {
            later = !own.is_new && peer->standing.began_at > own.began_at ? peer->node : later;
            same = own.has_left && peer->standing.generation == own.generation ? peer->node : same;
        }
    }
    if (later != 0) {
        generation_rejoin(self, later);
    } else if (same != 0 && !self->restarts) {
        come_back(self, same);
    }
    if (later != 0 || same != 0) {
        look_soon(self, LOOK_MS);
    }
}

/* --- messages --- */

static struct peer *find_peer(struct generation *self, uint32_t node)
{
    for (size_t i = 0; i < CLUSTER_NODES_MAX; i++) {
        if (self->peers[i].node == node) {
            return &self->peers[i];
        }
    }
    return NULL;
}

static void take_standing(struct generation *self, uint32_t node, struct span message)
{
    struct recover_generation_view standing = {0};
    struct peer *peer = find_peer(self, node);
    for (size_t i = 0; peer == NULL && i < CLUSTER_NODES_MAX; i++) {
        uint32_t other = self->peers[i].node;
        if (other == 0 || leader_link_to(raftd_bus(self->raftd), other) == NULL) {
            peer = &self->peers[i]; /* a node says everything again in its next session */
        }
    }
    int error = recover_generation_view_read(message, &standing);
    if (peer != NULL && error == 0) {
        *peer = (struct peer){node, standing};
        look_soon(self, 0);
    }
}

static bool is_fellow(struct generation *self, uint32_t node)
{
    const struct peer *peer = find_peer(self, node);
    struct recover_generation_view other =
        peer != NULL ? peer->standing : (struct recover_generation_view){0};
    struct recover_generation_view own = own_standing(self);
    return !own.has_left && !other.has_left && !self->restarts &&
           (own.generation == other.generation || own.is_new || other.is_new);
}

static void note_watch(struct generation *self, struct span message)
{
    struct catalog_watch_view watch = catalog_watch_view(message);
    struct catalog_numbers_view numbers = catalog_numbers_view(watch.known);
    const struct catalog_known known = {
        .revision = watch.after_revision,
        .log_group = numbers.log_group,
        .group_id = numbers.group_id,
    };
    if (watch.cluster.size == 0 ||
        span_equal(watch.cluster, uuid_span(catalog_cluster(raftd_catalog(self->raftd))))) {
        catalog_known_add(&self->known, &known);
    }
}

bool generation_on_message(struct generation *self, struct bus_link *link,
                           const struct bus_message *message)
{
    uint32_t node = bus_link_node(link);
    if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_WATCH) {
        note_watch(self, message->meta);
    }
    if (node == 0 || message->is_request) {
        return false;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_RECOVER_GENERATION) {
        take_standing(self, node, message->meta);
        return true;
    }
    return (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_RAFT ||
            message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_NODE) &&
           !is_fellow(self, node);
}

/* --- life --- */

int generation_open(struct owner *owner, struct raftd *raftd, struct daemon_context *context,
                    const struct catalog_log *log, struct generation **ret_generation)
{
    const char *data_dir = raftd_data_dir(raftd);
    uint64_t awaited;
    int error = replace_read_awaited(data_dir, &awaited);
    if (error != 0) {
        log_error("the state of a recovery cannot be read", "dir=\"%s\" error=%s reason=\"%s\"",
                  data_dir, err_name(error), err_reason(error));
        return error;
    }
    if (awaited != 0) {
        log_warn("a recovery of the catalogue was interrupted",
                 "remedy=\"run adminctl cluster recover again\"");
    }
    struct generation *self = OWNER_NEW(owner, struct generation);
    self->raftd = raftd;
    self->context = context;
    self->data_dir = data_dir;
    self->log = log;
    self->awaited = awaited;
    owner_timer(owner, &self->timer, on_timer, self);
    *ret_generation = self;
    return 0;
}
