/* history: see the header. Each frontd keeps its own samples in memory, so they outlast a new
 * leader or the death of another node. Must never open a session with a daemon for a sample. */
#include "frontd/http/dashboard/history.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/bus/nodes.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/message_json.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/topic.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/rgp/describe_exchange.h"
#include "frontd/rgp/describe_node.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/stream/to_logd.h"

enum {
    PERIOD_MS = 5000,
    ASK_MS = 2000,
    FINE = 60, /* the newest samples are all kept */
    THIN = 6,  /* of the older ones, one in so many */
    SAMPLES = 3600 * 1000 / PERIOD_MS + THIN,
    ITEMS_MAX = 2000, /* streams and groups */
    NODES_MAX = 17,   /* with more, no daemons are sampled */
};

/* What the graphs of page/cluster.js use, each between spaces. */
static const char graphed[] =
    " railgun_publish_records_total railgun_delivered_records_total"
    " railgun_group_acked_records_total railgun_bytes_in_total railgun_bytes_out_total"
    " railgun_es_published_total railgun_es_delivered_total railgun_es_dropped_total"
    " railgun_publish_latency_seconds railgun_journal_sync_seconds railgun_delivery_age_seconds ";

struct sample {
    uint64_t at_ms;     /* 0: there is no such sample */
    unsigned open;      /* answers that are still to come */
    struct buf daemons; /* a NodeInfo */
    struct buf items;   /* pairs of fields 1: a LogCount, and the ListItem that answers it */
    struct buf topics;  /* as describe_exchange_append_all writes them */
    uint64_t frontds;   /* those that have added to `topics` */
};

struct history {
    struct frontd *frontd;
    struct wheel_timer timer;
    uint64_t count;
    struct sample ring[SAMPLES];
};

/* --- sampling --- */

static void sample_clear(struct sample *self)
{
    self->at_ms = 0;
    buf_release(&self->daemons);
    buf_release(&self->items);
    buf_release(&self->topics);
    self->frontds = 0;
}

static bool is_graphed(struct span name)
{
    const char *at = memmem(graphed, sizeof(graphed), name.data, name.size);
    return at != NULL && at != graphed && at[-1] == ' ' && at[name.size] == ' ';
}

/* `status` is a DaemonInfo; empty: the daemon has not answered. */
static void add_daemon(struct buf *out, uint64_t node, struct span status)
{
    struct daemon_info_view all = daemon_info_view(status);
    size_t info = pb_begin(out, NODE_INFO__DAEMONS);
    VIEW_WRITE(out, daemon_info, .daemon = all.daemon, .has_uptime_ms = all.has_uptime_ms,
               .uptime_ms = all.uptime_ms, .has_epoch = all.has_epoch, .epoch = all.epoch,
               WITH(node, (uint32_t) node));
    VIEW_EACH (counter, counter, all.counters) {
        if (is_graphed(counter.name)) {
            pb_append_bytes(out, DAEMON_INFO__COUNTERS, counter.encoded);
        }
    }
    VIEW_EACH (histogram, histogram, all.histograms) {
        if (is_graphed(histogram.name)) {
            pb_append_bytes(out, DAEMON_INFO__HISTOGRAMS, histogram.encoded);
        }
    }
    pb_end(out, info);
}

/* `keep` has the question, if it was for counts. `number` is the node. */
static void part_done(struct request *part, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct sample *sample = part->ud;
    struct span answer = outcome == BUS_OK && reply->status == 0 ? reply->meta : (struct span){0};
    struct view_list questions = log_counts_view(buf_span(&part->keep)).items;
    struct view_list items = list_ok_view(answer).items;
    struct span question;
    struct span item;
    sample->open--;
    if (questions.count == 0) {
        add_daemon(&sample->daemons, part->number, answer);
    }
    while (view_next_bytes(&questions, &question) && view_next_bytes(&items, &item)) {
        if (item.size != 0) { /* else another logd leads the stream */
            pb_append_bytes(&sample->items, 1, question);
            pb_append_bytes(&sample->items, 1, item);
        }
    }
}

static void topics_done(struct request *part, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    struct sample *sample = part->ud;
    sample->open--;
    if (outcome == BUS_OK && reply->status == 0) {
        buf_append(&sample->topics, reply->meta);
        sample->frontds++;
    }
}

static struct request *part_new(struct frontd *frontd, struct sample *sample, uint32_t node)
{
    struct request *part = frontd_request_new(frontd, part_done);
    part->ud = sample;
    part->number = node != 0 ? node : frontd->node;
    part->is_session_bound = true;
    sample->open++;
    return part;
}

static void put_question(struct buf *out, uint64_t log_group, uint64_t group_id)
{
    VIEW_WRITE(
        out, log_counts,
        WITH_MESSAGE(items, log_count, WITH(log_group, log_group), WITH(group_id, group_id)));
}

/* Streams leave at least half of the room to groups. */
static void put_questions(struct buf *out, const struct catalog *catalog)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    size_t count = 0;
    for (size_t at = 0;
         (count < ITEMS_MAX / 2 || count + catalog_group_count(catalog) < ITEMS_MAX) &&
         (stream = catalog_walk_streams(catalog, &at)) != NULL;
         count++) {
        put_question(out, stream->log_group, 0);
    }
    for (size_t at = 0;
         count < ITEMS_MAX && (group = catalog_walk_groups(catalog, &at, &stream)) != NULL;
         count++) {
        put_question(out, group->log_group, group->group_id);
    }
}

static void ask_frontds(struct frontd *frontd, struct sample *sample)
{
    LOCAL_BUF(own);
    describe_node_own_status(&own, frontd);
    VIEW_EACH (daemon_info, status, node_info_view(buf_span(&own)).daemons) {
        add_daemon(&sample->daemons, frontd->node, status.encoded);
    }
    describe_exchange_append_all(&sample->topics, frontd);
    sample->frontds++;
    int number = 0;
    for (unsigned at = 0; (number = neighbours_next(frontd->neighbours, &at)) >= 0;) {
        uint32_t node = name_node(numbers_name(&frontd->frontds, (unsigned) number));
        neighbours_ask(frontd->neighbours, (unsigned) number, part_new(frontd, sample, node),
                       RAILGUN__BUS_TYPE__BUS_STATUS, (struct span){0}, NULL, ASK_MS);
        struct request *part = part_new(frontd, sample, node);
        part->done = topics_done;
        neighbours_ask(frontd->neighbours, (unsigned) number, part, RAILGUN__BUS_TYPE__BUS_ES_INFO,
                       (struct span){0}, NULL, ASK_MS);
    }
}

static void sample_take(struct sample *self, struct frontd *frontd)
{
    LOCAL_BUF(questions);
    size_t nodes = 0;
    for (size_t at = 0; to_logd_next(frontd->logd, &at) != NULL;) {
        nodes++;
    }
    put_questions(&questions, frontd->catalog);
    if (questions.size != 0) {
        VIEW_WRITE(&questions, log_counts, .unconfirmed = true);
    }
    struct bus_outgoing status = {.type = RAILGUN__BUS_TYPE__BUS_STATUS};
    struct bus_outgoing counts = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COUNTS,
                                  .meta = buf_span(&questions)};
    self->at_ms = loop_now_ms(frontd->loop);
    WALK_EACH (struct upstream, logd, to_logd_next, frontd->logd) {
        uint32_t node = upstream_node(logd);
        if (nodes <= NODES_MAX && upstream_link(logd) != NULL) {
            upstream_ask(logd, part_new(frontd, self, node), &status, ASK_MS);
        } else if (nodes <= NODES_MAX && !bus_node_is_removed(frontd->bus, node)) {
            add_daemon(&self->daemons, node != 0 ? node : frontd->node, (struct span){0});
        }
        if (questions.size != 0 && upstream_link(logd) != NULL) {
            struct request *part = part_new(frontd, self, node);
            buf_append(&part->keep, counts.meta);
            upstream_ask(logd, part, &counts, ASK_MS);
        }
    }
    if (nodes <= NODES_MAX) {
        ask_frontds(frontd, self);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("collecting numbers for the dashboard");
    struct history *self = ud;
    struct frontd *frontd = self->frontd;
    if (frontd->listener == NULL) {
        return; /* a gateway has no dashboard */
    }
    if (self->count >= FINE && (self->count - FINE) % THIN != 0) {
        sample_clear(&self->ring[(self->count - FINE) % SAMPLES]);
    }
    struct sample *sample = &self->ring[self->count++ % SAMPLES];
    sample_clear(sample);
    if (frontd->is_ready) {
        sample_take(sample, frontd);
    }
    loop_timer_start(frontd->loop, timer, PERIOD_MS);
}

/* --- the routes --- */

static struct view_list pairs_of(const struct buf *pairs)
{
    static_assert(LIST_OK__ITEMS == 1, "pairs are encoded like these items");
    return list_ok_view(buf_span(pairs)).items;
}

/* Append the ListItem that answers the LogCount `wanted`, if there is one. */
static void put_item(struct buf *out, const struct sample *sample, struct span wanted)
{
    struct view_list rest = pairs_of(&sample->items);
    struct span question;
    struct span item;
    while (view_next_bytes(&rest, &question) && view_next_bytes(&rest, &item)) {
        if (span_equal(question, wanted)) {
            /* What mirrors need is no history, and it names streams that the user may not see. */
            struct list_item_view all = list_item_view(item);
            all.has_copy = all.has_leader = all.has_frozen = all.has_waits_for = false;
            all.copy.size = all.waits_for.size = all.leader = all.frozen = 0;
            all.owes = (struct view_list){0};
            (void) list_item_view_write(out, &all);
            return;
        }
    }
}

/* Append the sum of the ListItems that answer the LogCounts `wanted`, unless one is missing. The
 * question about a stream stands for a partition without the group, whose records are all lag. */
static void put_sum(struct buf *out, const struct sample *sample, struct span wanted)
{
    if (sample->at_ms == 0) {
        return;
    }
    struct hash *missing = hash_new(); /* a set: the values mean nothing */
    struct list_item_view sum = {.has_lag = true, .has_lag_ms = true, .has_in_flight = true};
    struct view_list rest = pairs_of(&sample->items);
    VIEW_EACH (log_count, question, log_counts_view(wanted).items) {
        (void) hash_put(missing, question.encoded, out); /* each question is new */
    }
    for (struct span question, bytes;
         view_next_bytes(&rest, &question) && view_next_bytes(&rest, &bytes);) {
        if (hash_remove(missing, question) != NULL) {
            struct list_item_view item = list_item_view(bytes);
            sum.lag += item.lag + item.records;
            sum.in_flight += item.in_flight;
            sum.lag_ms = max_u64(sum.lag_ms, item.lag_ms);
        }
    }
    if (hash_count(missing) == 0) {
        (void) list_item_view_write(out, &sum);
    }
    hash_destroy(&missing);
}

/* Append an ExchangeInfo with the sums of all frontds. */
static void put_exchange(struct buf *out, const struct sample *sample, struct span wanted)
{
    struct view_list rest = pairs_of(&sample->topics);
    struct exchange_info_view sum = {WITH(frontds, (uint32_t) sample->frontds)};
    sum.has_published = sum.has_delivered = sum.has_dropped = sample->frontds != 0;
    for (struct span name, bytes;
         view_next_bytes(&rest, &name) && view_next_bytes(&rest, &bytes);) {
        if (span_equal(name, wanted)) {
            struct exchange_info_view info = exchange_info_view(bytes);
            sum.published += info.published;
            sum.delivered += info.delivered;
            sum.dropped += info.dropped;
        }
    }
    (void) exchange_info_view_write(out, &sum);
}

static void put_daemons(struct buf *out, const struct sample *sample, struct span wanted)
{
    (void) wanted;
    buf_append(out, buf_span(&sample->daemons));
}

/* `put` appends what a sample has about `wanted`, as a message of this type. */
static void respond(struct web_call *call, const ProtobufCMessageDescriptor *type,
                    void (*put)(struct buf *, const struct sample *, struct span),
                    struct span wanted)
{
    const struct history *self = call->part;
    LOCAL_BUF(body);
    const char *before = "";
    LOCAL_BUF(out);
    buf_append_text(&out, "{\"samples\": [");
    for (uint64_t i = 0; i < SAMPLES; i++) {
        const struct sample *sample = &self->ring[(self->count + i) % SAMPLES];
        ProtobufCMessage *numbers = NULL;
        buf_reset(&body);
        put(&body, sample, wanted);
        if (sample->at_ms != 0 && sample->open == 0 &&
            scan_unpack(buf_span(&body), type, &scan_own, &numbers) == 0) {
            buf_printf(&out, "%s\n{\"age_ms\": %" PRIu64 ", \"numbers\": ", before,
                       loop_now_ms(call->frontd->loop) - sample->at_ms);
            message_json(&out, numbers);
            buf_append_byte(&out, '}');
            scan_free(&numbers);
            before = ",";
        }
    }
    buf_append_text(&out, "]}\n");
    web_respond(call, 200, WEB_JSON, buf_span(&out));
}

static void deny(struct web_call *call, const char *reason)
{
    audit_denial(call->session, NULL, reason);
    web_fail(call, ERR_DENIED, reason);
}

static void get_of_daemons(struct web_call *call)
{
    if ((call->session->who.verbs & ACCESS_OPERATE) == 0) {
        deny(call, "the history of the daemons needs the role operator");
    } else {
        respond(call, &railgun__node_info__descriptor, put_daemons, (struct span){0});
    }
}

static void get_of_stream_or_group(struct web_call *call)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span name = span_of(web_param(call, "stream"));
    const char *group_name = web_param(call, "group");
    const struct catalog_stream *stream =
        catalog_find_stream(catalog, call->session->namespace_, name);
    const struct catalog_group *group =
        catalog_find_group(catalog, stream, span_or_empty(group_name));
    if (!auth_sees(call->session, name)) {
        deny(call, "the history of a stream needs a right to use that stream");
    } else if (stream == NULL || (group_name != NULL && group == NULL)) {
        web_fail(call, ERR_NOT_FOUND, stream == NULL ? "no such stream" : "no such group");
    } else {
        LOCAL_BUF(question);
        VIEW_WRITE(&question, log_count, WITH(log_group, stream->log_group),
                   WITH(group_id, group != NULL ? group->group_id : 0));
        respond(call, &railgun__list_item__descriptor, put_item, buf_span(&question));
    }
}

static void get_of_topic_group(struct web_call *call, const struct catalog_stream *first)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span name = span_of(web_param(call, "group"));
    struct topic topic = topic_begun_by(first);
    bool has_group = false;
    LOCAL_BUF(questions);
    for (uint32_t i = 0; i < topic.count; i++) {
        const struct catalog_stream *stream = topic_partition(catalog, &topic, i);
        if (stream != NULL && !auth_sees(call->session, stream->name)) {
            deny(call, "the history of a topic needs a right to use each of its partitions");
            return;
        }
        const struct catalog_group *group = catalog_find_group(catalog, stream, name);
        put_question(&questions, stream != NULL ? stream->log_group : 0,
                     group != NULL ? group->group_id : 0);
        has_group |= group != NULL;
    }
    if (has_group) {
        respond(call, &railgun__list_item__descriptor, put_sum, buf_span(&questions));
    } else {
        web_fail(call, ERR_NOT_FOUND, "no such group");
    }
}

static void get_of_group(struct web_call *call)
{
    struct span name = span_of(web_param(call, "stream"));
    const struct catalog_stream *first =
        catalog_find_stream(call->frontd->catalog, call->session->namespace_, name);
    bool is_whole = false;
    if (!web_param_flag(call, "all_partitions", &is_whole)) {
        return;
    }
    if (is_whole && first != NULL && auth_sees(call->session, name)) {
        get_of_topic_group(call, first);
    } else {
        get_of_stream_or_group(call);
    }
}

/* Every user of a namespace may describe its exchanges. */
static void get_of_topics(struct web_call *call)
{
    const char *exchange = web_param(call, "exchange");
    LOCAL_BUF(name);
    buf_append(&name, call->session->namespace_);
    buf_printf(&name, "/%s", or_empty(exchange));
    respond(call, &railgun__exchange_info__descriptor, put_exchange, buf_span(&name));
}

static void history_close(void *part)
{
    struct history *self = part;
    for (size_t i = 0; i < SAMPLES; i++) {
        sample_clear(&self->ring[i]);
    }
}

static void *history_open(struct frontd *frontd)
{
    struct history *self = OWNER_NEW(frontd->owner, struct history);
    self->frontd = frontd;
    owner_on_end(frontd->owner, history_close, self);
    owner_timer(frontd->owner, &self->timer, on_timer, self);
    loop_timer_start(frontd->loop, &self->timer, PERIOD_MS);
    return self;
}

static const struct web_route routes[] = {
    {"GET", "/v1/daemons/history", get_of_daemons, NULL, 0},
    {"GET", "/v1/exchanges/history", get_of_topics, "exchange", 0},
    {"GET", "/v1/streams/{stream}/history", get_of_stream_or_group, NULL, 0},
    {"GET", "/v1/streams/{stream}/groups/{group}/history", get_of_group, "all_partitions", 0},
    {0},
};

const struct web_part history_part = {.routes = routes, .open = history_open};
