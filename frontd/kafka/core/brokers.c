/* brokers: see the header. Their addresses come from the table of nodes. Another broker is live
 * while this one has a session with it. */
#include "frontd/kafka/core/brokers.h"

#include "common/base/search.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/run/advertise.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client_address.h"

#include "frontd/base/published.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/listener.h"
#include "frontd/gateway/ports.h"
#include "frontd/kafka/core/private.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/stream/to_logd.h"

enum { TURN_MS = 2000, ELECTION_MS = 2000, FORGET_MS = 10000 };

static int64_t own_id(const struct frontd *frontd)
{
    return frontd->node != 0 ? (int64_t) frontd->node : CLUSTER_FOUNDER;
}

static struct kafka_broker broker_at(struct kafka_call *call, int64_t id, const char *address)
{
    struct advertised parsed = {0};
    (void) advertise_parse(address, &parsed); /* a listener has written it */
    return (struct kafka_broker){.id = id,
                                 .host = kafka_keep(call, span_of(parsed.host)),
                                 .port = parsed.port,
                                 .is_self = id == own_id(call->frontd)};
}

/* The address of this broker at which the client has reached it. */
static union address reached_address(const struct kafka_call *call)
{
    union address reached = {0};
    socklen_t size = sizeof(reached);
    (void) getsockname(conn_fd(call->session->conn), &reached.any, &size); /* it is open */
    return reached;
}

/* Name the broker that advertises `inner` to a client of the second port, whose number is `port`.
 * `lines` come from published_load. */
static struct kafka_broker published_broker(struct kafka_call *call, int64_t id, struct span inner,
                                            struct span lines, uint16_t port)
{
    char text[ADVERTISE_TEXT_SIZE];
    struct advertised found = published_find(call->frontd->settings, lines, inner);
    advertise_format(&found, port, text, sizeof(text));
    return broker_at(call, id, text);
}

/* Unless an address is set, the client gets the one at which it has reached this broker, because
 * that one works. Other brokers of a cluster name it differently, and clients would take that for a
 * move. */
static struct kafka_broker own_broker(struct kafka_call *call, union address reached, bool is_alone)
{
    const struct settings *settings = call->frontd->settings;
    const struct listener *listener = ports_listener(call->frontd, "kafka");
    bool is_set = settings->listen_advertise[0] != '\0' || settings->kafka.advertise[0] != '\0';
    char text[ADDRESS_TEXT_SIZE];
    union address own;
    socklen_t size = 0;
    if (listener != NULL && (is_set || !is_alone)) {
        return broker_at(call, own_id(call->frontd), listener_address(listener));
    }
    if (address_parse(settings->listen_address, 0, &own, &size) == 0 &&
        own.any.sa_family != reached.any.sa_family) {
        (void) address_make_twin(&reached); /* both addresses of localhost give the same answer */
    }
    address_format(&reached, text, sizeof(text));
    struct kafka_broker broker = broker_at(call, own_id(call->frontd), text);
    const char *name = conn_asked_name(call->session->conn);
    if (name != NULL) { /* it compares this with the certificate, which may lack the address */
        broker.host = kafka_keep(call, span_of(name));
    }
    return broker;
}

bool kafka_is_live(const struct frontd *frontd, uint32_t node)
{
    int instance = presence_instance("frontd", frontd->name);
    int number = numbers_find(&frontd->frontds, name_make(node, (unsigned) instance));
    return number >= 0 && neighbours_is_up(frontd->neighbours, (unsigned) number);
}

bool kafka_is_in_cluster(const struct frontd *frontd)
{
    return frontd->peers->node_count > 1;
}

struct miss {
    uint64_t log_group;
    uint64_t since_ms;
};

static void forget_deleted(struct hash64 *missed, const struct catalog *catalog)
{
    if (hash64_count(missed) <= 2 * catalog_stream_count(catalog)) {
        return;
    }
    HASH64_EACH (const struct miss, miss, missed) {
        if (!catalog_has_log_group(catalog, miss->log_group)) {
            mem_free(hash64_remove(missed, miss->log_group));
        }
    }
}

bool kafka_misses_leader(const struct kafka_call *call, const struct catalog_stream *stream)
{
    const struct frontd *frontd = call->frontd;
    struct hash64 *missed = call->kafka->missed;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (!kafka_is_in_cluster(frontd) || to_logd_reaches(frontd->logd, stream)) {
        mem_free(hash64_remove(missed, stream->log_group));
        return false;
    }
    reach_stream(to_logd_reach(frontd->logd), stream); /* a large cluster connects on demand */
    struct miss *miss = hash64_get(missed, stream->log_group);
    if (miss == NULL) {
        forget_deleted(missed, frontd->catalog);
        miss = MEM_NEW(struct miss);
        *miss = (struct miss){stream->log_group, now_ms};
        (void) hash64_put(missed, stream->log_group, miss); /* it is new */
    } else if (now_ms > miss->since_ms + ELECTION_MS + FORGET_MS) {
        miss->since_ms = now_ms; /* while nobody asked, there may have been a leader */
    }
    bool is_missed = now_ms >= miss->since_ms + ELECTION_MS;
    miss->since_ms = is_missed ? now_ms - ELECTION_MS : miss->since_ms;
    return is_missed;
}

struct view_list kafka_nodes(const struct frontd *frontd)
{
    struct view_list nodes = {0};
    VIEW_EACH (cluster_table, table, catalog_changes_view(buf_span(&frontd->nodes)).cluster) {
        nodes = table.nodes;
    }
    return nodes;
}

static int compare_brokers(const void *a, const void *b)
{
    return (int) (((const struct kafka_broker *) a)->id - ((const struct kafka_broker *) b)->id);
}

static const struct kafka_broker *list_brokers(struct kafka_call *call, bool lists_all,
                                               size_t *ret_count)
{
    const struct frontd *frontd = call->frontd;
    struct view_list nodes = kafka_nodes(frontd);
    size_t count = 0;
    struct kafka_broker *brokers = KAFKA_NEW(call, nodes.count + 1, struct kafka_broker);
    union address reached = reached_address(call);
    uint16_t port = address_port(&reached);
    bool is_published = ports_is_published(frontd, port);
    LOCAL_BUF(lines);
    if (is_published) {
        struct span own = catalog_watch_view(buf_span(&frontd->gateways)).kafka;
        (void) published_load(frontd->settings, &lines); /* else the shared address counts */
        brokers[count++] = published_broker(call, own_id(frontd), own, buf_span(&lines), port);
    } else {
        brokers[count++] = own_broker(call, reached, nodes.count <= 1);
    }
    bool maps_others = is_published && published_has_file(frontd->settings);
    /* A client learns about the cluster only after its login. A client on another machine cannot
     * use a loopback address, unless the ports are forwarded there. */
    const struct settings *settings = frontd->settings;
    const char *advertised = settings->kafka.advertise[0] != '\0' ? settings->kafka.advertise
                                                                  : settings->listen_advertise;
    bool is_known = conn_state(call->session->conn) != CONN_CONNECTED;
    bool is_local = limits_address_is_loopback(&call->session->address) ||
                    advertise_is_forwarded(advertised, settings->listen_address);
    VIEW_EACH (cluster_node, node, is_known ? nodes : (struct view_list){0}) {
        uint32_t id = node.node;
        bool is_drained = node.drained != 0;
        char address[CLUSTER_CLIENT_SIZE];
        struct span rack = node.zone.size != 0 ? kafka_keep(call, node.zone) : (struct span){0};
        if (id == own_id(frontd)) {
            brokers[0].is_drained = is_drained;
            brokers[0].rack = rack;
        }
        if (str_copy(address, sizeof(address), node.kafka) == 0 && address[0] != '\0' &&
            id != own_id(frontd) && (lists_all || kafka_is_live(frontd, id)) &&
            (is_local || maps_others || !client_address_is_loopback(address))) {
            brokers[count] = maps_others
                                 ? published_broker(call, id, node.kafka, buf_span(&lines), port)
                                 : broker_at(call, id, address);
            brokers[count].rack = rack;
            brokers[count].is_drained = is_drained;
            brokers[count++].is_out_of_reach = !kafka_is_live(frontd, id);
        }
    }
    qsort(brokers, count, sizeof(*brokers), compare_brokers);
    *ret_count = count;
    return brokers;
}

const struct kafka_broker *kafka_brokers(struct kafka_call *call, size_t *ret_count)
{
    struct open_call *self = open_call_of(call);
    if (self->brokers == NULL) {
        self->brokers =
            list_brokers(call, to_logd_is_cut_off(call->frontd->logd), &self->broker_count);
    }
    *ret_count = self->broker_count;
    return self->brokers;
}

const struct kafka_broker *kafka_all_brokers(struct kafka_call *call, size_t *ret_count)
{
    return list_brokers(call, true, ret_count);
}

/* One of the brokers that are out of reach, or NULL. They take turns, because some may be down. */
static const struct kafka_broker *
next_out_of_reach(const struct frontd *frontd, const struct kafka_broker *brokers, size_t count)
{
    uint64_t turn = loop_now_ms(frontd->loop) / TURN_MS;
    for (size_t i = 0; i < count; i++) {
        if (brokers[(turn + i) % count].is_out_of_reach) {
            return &brokers[(turn + i) % count];
        }
    }
    return NULL;
}

int64_t kafka_controller(const struct frontd *frontd, const struct kafka_broker *brokers,
                         size_t count)
{
    const struct kafka_broker *other = next_out_of_reach(frontd, brokers, count);
    return other != NULL ? other->id : brokers[0].id;
}

int64_t kafka_leader(const struct kafka_call *call, const struct catalog_stream *stream,
                     const struct kafka_broker *brokers, size_t count)
{
    const struct upstream *logd = to_logd_find(call->frontd->logd, stream);
    int64_t node = logd != NULL ? upstream_node(logd) : stream->home;
    const struct kafka_broker *other = to_logd_reaches(call->frontd->logd, stream)
                                           ? NULL
                                           : next_out_of_reach(call->frontd, brokers, count);
    if (other != NULL) {
        return other->id;
    }
    if (kafka_misses_leader(call, stream)) {
        return -1;
    }
    size_t at;
    SEARCH_SORTED(at, count, brokers[at].id < node);
    return at < count && brokers[at].id == node && !brokers[at].is_out_of_reach
               ? node
               : own_id(call->frontd);
}

struct span kafka_cluster_id(struct kafka_call *call)
{
    return kafka_keep(call, span_of(UUID_TEXT(&call->frontd->cluster)));
}
