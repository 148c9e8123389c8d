/* announcer: decides which gateway publishes an advisory that all gateways have made. They take
 * turns in the order of the nodes. A gateway keeps its copy until it knows that an earlier one was
 * running, and publishes it if none was. Owns these copies. */
#include "frontd/nats/jetstream/private.h"

#include "common/bus/presence.h"
#include "common/wire/bus.pb-c.h"

#include "frontd/catalog/peers.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/stream/to_logd.h"

enum { LOOK_MS = 100, ASK_MS = 5000, KEPT_MAX = 32768 };

struct kept {
    struct list link;
    uint32_t node; /* whose turn it is */
    uint64_t since_ms;
    struct buf namespace_;
    struct buf subject;
    struct buf text;
};

struct jet_announcer {
    struct jetstream *shared;
    struct frontd *frontd;
    struct buf nodes;                     /* frontd->nodes when `gateways` was filled */
    uint32_t gateways[CLUSTER_NODES_MAX]; /* their nodes */
    size_t gateway_count;
    struct list kept;
    size_t kept_count;
    struct request *request; /* for the status of the gateway on `asked_node`; NULL: none */
    uint32_t asked_node;     /* 0: none */
    uint64_t asked_ms;
    uint64_t uptime_ms; /* from its answer; 0: it gave none */
    struct wheel_timer timer;
};

/* --- the gateways --- */

static void gateways_learn(struct jet_announcer *self)
{
    if (span_equal(buf_span(&self->nodes), buf_span(&self->frontd->nodes))) {
        return;
    }
    buf_set(&self->nodes, buf_span(&self->frontd->nodes));
    struct cluster_table *table = peers_load_nodes(buf_span(&self->nodes));
    self->gateway_count = 0;
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        if (table->nodes[i].nats[0] != '\0') {
            self->gateways[self->gateway_count++] = table->nodes[i].node;
        }
    }
    mem_free(table);
}

/* Returns gateway_count if the node has no gateway. */
static size_t index_of(const struct jet_announcer *self, uint32_t node)
{
    size_t i = 0;
    while (i < self->gateway_count && self->gateways[i] != node) {
        i++;
    }
    return i;
}

static bool is_large(const struct frontd *frontd)
{
    return reach_is_partial(to_logd_reach(frontd->logd));
}

/* The number of this node's gateway if it is connected to us, or still awaited; or else -1. */
static int neighbour_on(struct frontd *frontd, uint32_t node)
{
    if (!is_large(frontd) && upstream_link(to_logd_at(frontd->logd, node)) == NULL) {
        return -1;
    }
    int number = numbers_get(&frontd->frontds, name_make(node, PRESENCE_GATEWAY));
    bool may_run = number >= 0 && (neighbours_is_up(frontd->neighbours, (unsigned) number) ||
                                   !neighbours_has_room(frontd->neighbours, (unsigned) number));
    return may_run ? number : -1;
}

/* The node of the first gateway from this index on that may be running; at the latest, ours. */
static uint32_t turn_from(struct jet_announcer *self, size_t index)
{
    for (; index < self->gateway_count && self->gateways[index] != self->frontd->node; index++) {
        if (neighbour_on(self->frontd, self->gateways[index]) >= 0) {
            return self->gateways[index];
        }
    }
    return (uint32_t) self->frontd->node;
}

/* --- the copies --- */

static void kept_free(struct jet_announcer *self, struct kept *kept)
{
    self->kept_count--;
    list_remove(&kept->link);
    buf_release(&kept->namespace_);
    buf_release(&kept->subject);
    buf_release(&kept->text);
    mem_free(kept);
}

/* Drop the copies that the asked gateway has published, and pass the turn on for the others. */
static void judge(struct jet_announcer *self)
{
    uint32_t next = turn_from(self, index_of(self, self->asked_node) + 1);
    LIST_EACH (struct kept, kept, &self->kept, link) {
        if (kept->node != self->asked_node || kept->since_ms > self->asked_ms) {
            continue;
        }
        if (self->uptime_ms > self->asked_ms - kept->since_ms) {
            kept_free(self, kept);
        } else if (next != self->frontd->node) {
            kept->node = next;
        } else {
            jet_event_send(self->shared, buf_span(&kept->namespace_), SCREEN_ADVISORIES,
                           &(struct nats_message){.subject = buf_span(&kept->subject),
                                                  .payload = buf_span(&kept->text)});
            kept_free(self, kept);
        }
    }
}

static void answered(struct request *request, enum bus_outcome outcome,
                     const struct bus_message *reply)
{
    struct jet_announcer *self = request->ud;
    if (self != NULL) {
        bool is_ok = outcome == BUS_OK && reply->status == 0;
        self->request = NULL;
        self->uptime_ms = is_ok ? daemon_info_view(reply->meta).uptime_ms : 0;
    }
}

static void ask(struct jet_announcer *self, uint32_t node)
{
    struct frontd *frontd = self->frontd;
    int number = neighbour_on(frontd, node);
    if (number >= 0 && !neighbours_is_up(frontd->neighbours, (unsigned) number)) {
        return; /* it is awaited */
    }
    self->asked_node = node;
    self->asked_ms = loop_now_ms(frontd->loop);
    self->uptime_ms = 0;
    if (number >= 0) {
        self->request = frontd_request_new(frontd, answered);
        self->request->ud = self;
        neighbours_ask(frontd->neighbours, (unsigned) number, self->request,
                       RAILGUN__BUS_TYPE__BUS_STATUS, (struct span){0}, NULL, ASK_MS);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct jet_announcer *self = ud;
    gateways_learn(self);
    if (self->asked_node == 0) {
        ask(self, LIST_ENTRY(self->kept.next, struct kept, link)->node);
    } else if (self->request == NULL) {
        judge(self);
        self->asked_node = 0;
    }
    if (self->kept_count != 0) {
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

void jet_announcer_send(struct jet_announcer *self, struct span namespace_, uint32_t witness,
                        const struct nats_message *message)
{
    struct frontd *frontd = self->frontd;
    gateways_learn(self);
    bool is_only_witness = is_large(frontd) && index_of(self, witness) < self->gateway_count;
    uint32_t node = is_only_witness ? witness : turn_from(self, 0);
    if (node == frontd->node) {
        jet_event_send(self->shared, namespace_, SCREEN_ADVISORIES, message);
    } else if (!is_only_witness && self->kept_count < KEPT_MAX) {
        struct kept *kept = MEM_NEW(struct kept);
        kept->node = node;
        kept->since_ms = loop_now_ms(frontd->loop);
        buf_append(&kept->namespace_, namespace_);
        buf_append(&kept->subject, message->subject);
        buf_append(&kept->text, message->payload);
        list_push_back(&self->kept, &kept->link);
        self->kept_count++;
        loop_timer_ensure(frontd->loop, &self->timer, LOOK_MS);
    }
}

static void on_end(void *ud)
{
    struct jet_announcer *self = ud;
    if (self->request != NULL) {
        self->request->ud = NULL;
    }
    LIST_EACH (struct kept, kept, &self->kept, link) {
        kept_free(self, kept);
    }
}

struct jet_announcer *jet_announcer_new(struct jetstream *shared, struct owner *owner)
{
    struct jet_announcer *self = OWNER_NEW(owner, struct jet_announcer);
    self->shared = shared;
    self->frontd = shared->frontd;
    list_init(&self->kept);
    owner_buf(owner, &self->nodes);
    owner_timer(owner, &self->timer, on_timer, self);
    owner_on_end(owner, on_end, self);
    return self;
}
