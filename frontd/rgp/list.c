/* list: pages of names from the catalogue. If the client wants numbers, logd is asked for those of
 * a whole page at once. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/mirror.h"
#include "common/wire/pb.h"

#include "frontd/rgp/gathering.h"
#include "frontd/rgp/held_topics.h"
#include "frontd/rgp/list_bound.h"
#include "frontd/rgp/list_items.h"
#include "frontd/rgp/list_join.h"
#include "frontd/rgp/list_marks.h"
#include "frontd/rgp/list_usage.h"
#include "frontd/rgp/lost_site.h"
#include "frontd/session/auth.h"
#include "frontd/session/pushes.h"
#include "frontd/stream/to_logd.h"
#include "frontd/base/upstream.h"

enum {
    LIST_LIMIT_DEFAULT = 1000,
    LIST_BYTES_MAX = 1 << 20,    /* the largest page, whatever its limit of names */
    COUNTS_BYTES_MAX = 32 << 10, /* with details, a page ends after about 3,000 partitions */
    COUNTS_TIMEOUT_MS = 2000,
};

/* The namespace that the request is about. */
static struct span namespace_of(const struct session *self, const Railgun__List *list)
{
    return list->namespace_ != NULL ? span_of(list->namespace_) : self->namespace_;
}

static void stream_append(struct buf *out, const struct catalog_stream *stream,
                          struct span waits_for)
{
    struct list_item_view item = {
        .name = stream->name,
        WITH(version, stream->version),
        .stream_id = uuid_span(&stream->id),
        WITH(created_us, stream->created_us),
        .description = stream_spec_view(stream->spec).description,
        .copy_of = stream_spec_view(stream->spec).copy_of,
        .timers_of = stream_spec_view(stream->spec).timers_of,
        .waits_for = waits_for,
        .deleted_us = stream->deleted_us,
        .undelete_until_us = stream->deleted_us != 0 ? catalog_undelete_until_us(stream) : 0,
    };
    (void) list_item_view_write(out, &item); /* returns `out` */
}

/* What mirrors and their commands need to know of a stream's part in AMQP's routing. */
static void routing_append(struct buf *out, const struct stream_spec_view *spec)
{
    bool is_relay = amqp_relay_is_marked(spec->gateway);
    if (is_relay || spec->queue || spec->bindings.size != 0) {
        VIEW_WRITE(out, list_item,
                   WITH_MESSAGE(spec, stream_spec, .queue = spec->queue,
                                .transient = spec->transient, .bindings = spec->bindings,
                                .gateway = span_of(is_relay ? AMQP_RELAY_MARK : "")));
    }
}

/* Is there no room for another item? Then the answer says that more follow. */
static bool page_is_full(struct buf *out, uint32_t *left)
{
    if (*left == 0 || out->size > LIST_BYTES_MAX) {
        pb_append_varint(out, LIST_OK__MORE, 1);
        return true;
    }
    --*left;
    return false;
}

/* List deleted streams on one unsorted page, as they are few. */
static void list_deleted(const struct session *self, const Railgun__List *list, uint32_t limit,
                         struct buf *out)
{
    const struct catalog *catalog = self->frontd->catalog;
    struct span prefix = span_of_field(list->prefix);
    WALK_EACH (const struct catalog_stream, stream, catalog_next_deleted, catalog) {
        if (!span_equal(stream->namespace_, namespace_of(self, list)) ||
            !span_begins_with(stream->name, prefix) || !auth_sees(self, stream->name)) {
            continue;
        }
        if (page_is_full(out, &limit)) {
            break;
        }
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        stream_append(out, stream, span_of(""));
        struct span topic;
        if (kafka_partition_of(stream->name, &topic) == 0) { /* also 1: absent means unknown */
            uint32_t count = gateway_state_of(GATEWAY_STREAM, stream->spec).partitions;
            VIEW_WRITE(out, list_item, .partitions = count > 1 ? count : 1,
                       .has_partition = count > 1);
        }
        pb_end(out, item);
    }
}

static bool items_are_full(const struct list_items *items, uint32_t *left)
{
    *left = items->list->details && items->counts->size > COUNTS_BYTES_MAX ? 0 : *left;
    return page_is_full(items->out, left);
}

/* `lines` keeps the bytes of items->bound. */
static const struct catalog_stream *next_stream(struct list_items *items, struct span after,
                                                struct buf *lines)
{
    if (items->list->bound_to == NULL || items->list->has_known || items->list->sums) {
        return catalog_next_stream(items->topics.catalog, items->topics.namespace_, after,
                                   span_of_field(items->list->prefix));
    }
    const struct catalog_stream *stream = list_bound_next(items, after, lines);
    items->bound = buf_span(lines);
    return stream;
}

static void list_streams(const struct session *self, struct list_items *items, uint32_t limit)
{
    const Railgun__List *list = items->list;
    struct buf *out = items->out;
    struct catalog *catalog = self->frontd->catalog;
    struct span prefix = span_of_field(list->prefix);
    struct span after = span_of_field(list->after);
    const struct catalog_stream *stream = NULL;
    struct hash64 *held = NULL;
    bool with_mirrors = self->mirror != NULL || span_begins_with(prefix, span_of(MIRROR_PREFIX));
    LOCAL_BUF(lines);
    for (; (stream = next_stream(items, after, &lines)) != NULL; after = stream->name) {
        struct stream_spec_view spec = stream_spec_view(stream->spec);
        if ((stream->is_mirror && !with_mirrors) || !auth_sees(self, stream->name) ||
            (list->has_known && spec.transient)) {
            continue;
        }
        struct listed_topic topic =
            list->has_known ? (struct listed_topic){0} : list_topics_find(&items->topics, stream);
        if (list_items_is_summed(items, &topic, prefix)) {
            continue;
        }
        if (items_are_full(items, &limit)) {
            break;
        }
        LOCAL_BUF(waits_for);
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        held_topics_explain(&held, catalog, stream, &waits_for);
        stream_append(out, stream, buf_span(&waits_for));
        if (list->counts && !list->details) {
            spec.bindings = line_set_text(stream->bindings);
            routing_append(out, &spec);
        }
        if (list->has_known) {
            bool is_counted = list_marks_counts(self->marks, stream->name, stream->spec);
            VIEW_WRITE(items->counts, log_counts,
                       WITH_MESSAGE(items, log_count, .for_mirror = true,
                                    .log_group = is_counted ? stream->log_group : 0));
        } else {
            list_items_stream(items, stream, &topic);
        }
        pb_end(out, item);
    }
    bool is_last = stream == NULL;
    if (is_last && list->routes && !list->counts && !list->details && list->bound_to == NULL) {
        list_items_hidden_moves(items);
    }
    hash64_destroy(&held);
}

static void list_groups(const struct session *self, struct list_items *items, uint32_t limit)
{
    const Railgun__List *list = items->list;
    struct catalog *catalog = self->frontd->catalog;
    struct span prefix = span_of_field(list->prefix);
    struct span only = span_of_field(list->stream);
    struct span after_group = span_of_field(list->after); /* "stream/group" */
    struct span after_stream = str_take(&after_group, '/');
    const struct catalog_group *group = NULL;
    while ((group = catalog_next_group(catalog, namespace_of(self, list), after_stream, after_group,
                                       only, prefix)) != NULL) {
        after_stream = group->stream;
        after_group = group->name;
        if (!auth_sees(self, group->stream) || (list->pushes && !pushes_is_in_spec(group->spec))) {
            continue;
        }
        if (items_are_full(items, &limit)) {
            break;
        }
        const struct catalog_stream *stream =
            catalog_find_stream(catalog, namespace_of(self, list), group->stream);
        struct listed_topic topic = list_topics_find(&items->topics, stream);
        list_items_group(items, stream, &topic, group->name);
    }
    VIEW_WRITE(items->out, list_ok, .pushes = list->pushes);
}

/* Returns false if the page is full. */
static bool list_groups_of(struct list_items *items, const struct catalog_stream *stream,
                           struct span after, uint32_t *left)
{
    struct span prefix = span_of_field(items->list->prefix);
    struct listed_topic topic = list_topics_find(&items->topics, stream);
    struct listed_topic alone = {.first = stream, .name = stream->name, .count = 1};
    const struct listed_topic *searched = topic.partition == 0 ? &topic : &alone;
    if (!auth_sees(items->topics.session, stream->name) ||
        list_items_is_summed(items, &topic, span_of_field(items->list->stream))) {
        return true;
    }
    while ((after = list_topics_next_group(&items->topics, searched, after, prefix)).size != 0) {
        if (items_are_full(items, left)) {
            return false;
        }
        list_items_group(items, stream, &topic, after);
    }
    return true;
}

/* With sums, a topic's groups are listed under its first stream, even if that has none of them. */
static void list_summed_groups(struct list_items *items, uint32_t limit)
{
    struct catalog *catalog = items->topics.catalog;
    struct span namespace_ = items->topics.namespace_;
    struct span only = span_of_field(items->list->stream);
    struct span after_group = span_of_field(items->list->after);
    struct span name = str_take(&after_group, '/');
    if (span_compare(name, only) < 0) {
        name = only;
        after_group = span_of("");
    }
    const struct catalog_stream *stream = catalog_find_stream(catalog, namespace_, name);
    bool goes_on = stream == NULL || (only.size != 0 && !span_equal(name, only)) ||
                   list_groups_of(items, stream, after_group, &limit);
    if (!goes_on || only.size != 0) {
        return;
    }
    const struct catalog_stream **few =
        list_topics_with_groups(&items->topics, name, span_of_field(items->list->prefix));
    for (size_t i = 0; goes_on; i++) {
        stream = few != NULL ? few[i] : catalog_next_stream(catalog, namespace_, name, span_of(""));
        if (stream == NULL) {
            break;
        }
        name = stream->name;
        goes_on = list_groups_of(items, stream, span_of(""), &limit);
    }
    mem_free(few);
}

/* The namespace's default exchange comes first. It has no name, is not in the catalogue and does
 * not count towards the limit. */
static const struct catalog_exchange *
next_seen_exchange(const struct session *self, const Railgun__List *list, struct span after)
{
    const struct catalog_exchange *exchange;
    while ((exchange = catalog_next_exchange(self->frontd->catalog, namespace_of(self, list), after,
                                             span_of_field(list->prefix))) != NULL &&
           !auth_sees_exchange(self, exchange)) {
        after = exchange->name;
    }
    return exchange;
}

static bool hides_exchanges(const struct session *self, const Railgun__List *list)
{
    WALK_EACH (const struct catalog_exchange, exchange, catalog_walk_exchanges,
               self->frontd->catalog) {
        if (span_equal(exchange->namespace_, namespace_of(self, list)) &&
            !auth_sees_exchange(self, exchange)) {
            return true;
        }
    }
    return false;
}

static void list_exchanges(const struct session *self, const Railgun__List *list, uint32_t limit,
                           struct buf *out)
{
    struct span prefix = span_of_field(list->prefix);
    struct span after = span_of_field(list->after);
    const struct catalog_exchange *exchange = NULL;
    if (after.size == 0 && prefix.size == 0) {
        VIEW_WRITE(out, list_ok, WITH_MESSAGE(items, list_item, WITH(name, (struct span){0})));
    }
    while ((exchange = next_seen_exchange(self, list, after)) != NULL &&
           !page_is_full(out, &limit)) {
        struct exchange_spec_view spec = exchange_spec_view(exchange->spec);
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        VIEW_WRITE(out, list_item, WITH(name, exchange->name), WITH(version, exchange->version),
                   WITH(created_us, exchange->created_us), .description = spec.description);
        if (list->details && spec.gateway.size + line_set_size(exchange->bindings) != 0) {
            VIEW_WRITE(out, list_item,
                       WITH_MESSAGE(spec, stream_spec, .gateway = spec.gateway,
                                    .bindings = line_set_text(exchange->bindings)));
        }
        pb_end(out, item);
        after = exchange->name;
    }
}

/* Returns 0 for an exchange that AMQP does not use. */
static uint64_t mark_of(const struct catalog_exchange *exchange)
{
    struct span lines = line_set_text(exchange->bindings);
    return exchange_spec_view(exchange->spec).gateway.size + lines.size != 0
               ? hash_bytes(lines, hash_bytes(exchange->spec, hash_bytes(exchange->name, 0))) | 1
               : 0;
}

/* For a mirror: AMQP's exchanges with their settings, unless it knows them all. */
static void list_routing_exchanges(const struct session *self, const Railgun__List *list,
                                   uint32_t limit, struct buf *out)
{
    struct catalog *catalog = self->frontd->catalog;
    const struct span all = span_of("");
    const struct catalog_exchange *exchange = NULL;
    struct span after = span_of_field(list->after);
    uint64_t sum = 0;
    for (struct span at = all;
         (exchange = catalog_next_exchange(catalog, namespace_of(self, list), at, all)) != NULL;
         at = exchange->name) {
        sum += mark_of(exchange);
    }
    if (sum == list->known && after.size == 0) {
        VIEW_WRITE(out, list_ok, .keeps_known = true);
        return;
    }
    for (;
         (exchange = catalog_next_exchange(catalog, namespace_of(self, list), after, all)) != NULL;
         after = exchange->name) {
        struct exchange_spec_view spec = exchange_spec_view(exchange->spec);
        struct list_item_view item = {.name = exchange->name,
                                      .mark = mark_of(exchange),
                                      WITH_MESSAGE(spec, stream_spec, .gateway = spec.gateway,
                                                   .bindings = line_set_text(exchange->bindings))};
        if (item.mark == 0) {
            continue;
        }
        if (page_is_full(out, &limit)) {
            break;
        }
        VIEW_WRITE(out, list_ok, .items_view = &item);
    }
}

/* Count streams and groups as the rows of lists with sums. */
static struct list_item_view count_summed(const struct session *self, struct span namespace_)
{
    struct catalog *catalog = self->frontd->catalog;
    struct list_topics topics = {self, catalog, .namespace_ = namespace_};
    struct list_item_view counts = {0};
    const struct span all = span_of("");
    for (const struct catalog_stream *stream = catalog_next_stream(catalog, namespace_, all, all);
         stream != NULL; stream = catalog_next_stream(catalog, namespace_, stream->name, all)) {
        struct listed_topic topic = list_topics_find(&topics, stream);
        if (!auth_sees(self, stream->name) ||
            (topic.partition != 0 && auth_sees(self, topic.first->name))) {
            continue;
        }
        counts.streams++;
        counts.groups +=
            topic.partition == 0 ? list_topics_count_groups(&topics, &topic) : stream->group_count;
    }
    list_topics_release(&topics);
    return counts;
}

static void list_namespaces(const struct session *self, const Railgun__List *list, uint32_t limit,
                            struct buf *out)
{
    bool is_operator = (self->who.verbs & ACCESS_OPERATE) != 0;
    size_t count = 0;
    struct list_item_view *all = namespaces_find(self, &count);
    for (const struct list_item_view *use = all; use < all + count; use++) {
        if (span_compare(use->name, span_of_field(list->after)) <= 0 ||
            !span_begins_with(use->name, span_of_field(list->prefix))) {
            continue;
        }
        if (page_is_full(out, &limit)) {
            break;
        }
        const struct list_item_view counts = list->sums ? count_summed(self, use->name) : *use;
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        VIEW_WRITE(out, list_item, WITH(name, use->name), WITH(streams, counts.streams),
                   WITH(groups, counts.groups), WITH(exchanges, use->exchanges));
        if (is_operator) {
            VIEW_WRITE(out, list_item, WITH(users, use->users),
                       WITH(hides_streams, use->hides_streams));
        }
        pb_end(out, item);
    }
    mem_free(all);
}

/* --- the numbers --- */

static void counts_answer(struct request *asker, struct span parts)
{
    LOCAL_BUF(body);
    list_join(buf_span(&asker->keep), parts, asker->number != 0, &body);
    list_marks_answer(asker->session->marks, asker->corr, &body);
    session_answer(asker, RAILGUN__FRAME__BODY_LIST_OK, buf_span(&body));
}

static void usage_answer(struct request *asker, struct span parts)
{
    LOCAL_BUF(body);
    list_usage_join(buf_span(&asker->keep), parts, &body);
    session_answer(asker, RAILGUN__FRAME__BODY_LIST_OK, buf_span(&body));
}

static void counts_done(struct request *part, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        pb_append_bytes(&part->gathering->parts, LIST_OK__ITEMS, reply->meta);
    }
    gathering_part_over(part->gathering);
}

/* Returns a frame result. */
static int counts_ask(struct session *self, const struct frame_view *view,
                      const struct list_items *items,
                      void (*answer)(struct request *asker, struct span parts))
{
    struct to_logd *logd = self->frontd->logd;
    struct gathering *gathering = NULL;
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COUNTS,
                               .meta = buf_span(items->counts)};
    int result = to_logd_has_room(logd) && reach_all(to_logd_reach(logd))
                     ? gathering_begin(self, view, answer, &gathering)
                     : ERR_AGAIN;
    if (result != 0) {
        return result;
    }
    buf_append(&gathering->asker->keep, buf_span(items->out));
    gathering->asker->number = items->list->parts != 0;
    WALK_EACH (struct upstream, upstream, to_logd_next, logd) {
        if (to_logd_is_near(upstream)) {
            to_logd_ask_briefly(logd, upstream, gathering_part(gathering, counts_done), &out,
                                COUNTS_TIMEOUT_MS);
        }
    }
    gathering_part_over(gathering);
    return 0;
}

/* Returns a frame result. */
static int list_answer(struct session *self, const struct frame_view *view,
                       const Railgun__List *list)
{
    struct frontd *frontd = self->frontd;
    uint32_t limit = list->limit != 0 ? list->limit : (uint32_t) LIST_LIMIT_DEFAULT;
    LOCAL_BUF(body);
    LOCAL_BUF(counts);
    LOCAL_BUF(joined);
    struct list_items items = {
        list, {self, frontd->catalog, namespace_of(self, list), NULL, NULL}, &body, &counts, {0}};
    if (list->has_known && !lost_site_hear(self, list)) {
        return frame_refuse(self, view, ERR_OVERLOADED, "the promoted timers are going on hold");
    }
    if (list->kind == RAILGUN__KIND__KIND_STREAM && list->deleted) {
        list_deleted(self, list, limit, &body);
    } else if (list->kind == RAILGUN__KIND__KIND_STREAM) {
        list_streams(self, &items, limit);
    } else if (list->kind == RAILGUN__KIND__KIND_EXCHANGE && list->has_known) {
        list_routing_exchanges(self, list, limit, &body);
    } else if (list->kind == RAILGUN__KIND__KIND_EXCHANGE) {
        list_exchanges(self, list, limit, &body);
    } else if (list->kind == RAILGUN__KIND__KIND_NAMESPACE) {
        list_namespaces(self, list, limit, &body);
    } else if (list->sums) {
        list_summed_groups(&items, limit);
    } else {
        list_groups(self, &items, limit);
    }
    list_topics_release(&items.topics);
    VIEW_WRITE(&body, list_ok, .may_be_old = self->wait.has_failed);
    if (list->counts && counts.size > 0 && to_logd_is_linked(frontd->logd)) {
        return counts_ask(self, view, &items, counts_answer);
    }
    if (list->details) {
        list_join(buf_span(&body), span_of(""), list->parts, &joined);
        buf_set(&body, buf_span(&joined));
    }
    list_marks_answer(self->marks, view->corr, &body);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_LIST_OK, buf_span(&body));
    return 0;
}

/* Returns a frame result. */
static int usage_ask(struct session *self, const struct frame_view *view, const Railgun__List *list)
{
    LOCAL_BUF(page);
    LOCAL_BUF(counts);
    LOCAL_BUF(body);
    list_usage_begin(self, span_of_field(list->after), &counts, &page);
    if (to_logd_is_linked(self->frontd->logd)) {
        const struct list_items items = {.list = list, .out = &page, .counts = &counts};
        return counts_ask(self, view, &items, usage_answer);
    }
    list_usage_join(buf_span(&page), span_of(""), &body);
    session_send(self, view->channel, view->corr, RAILGUN__FRAME__BODY_LIST_OK, buf_span(&body));
    return 0;
}

int handle_list(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    const Railgun__List *list = frame->list;
    struct frontd *frontd = self->frontd;
    if (list->kind != RAILGUN__KIND__KIND_STREAM && list->kind != RAILGUN__KIND__KIND_GROUP &&
        list->kind != RAILGUN__KIND__KIND_EXCHANGE && list->kind != RAILGUN__KIND__KIND_NAMESPACE) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "kind: stream, group, exchange or namespace is needed");
    }
    bool is_usage =
        list->sums && !list->details && session_is_marked(self, view->corr, SESSION_CORR_OWN);
    if ((list->details && list->has_known) ||
        (list->sums && !is_usage && (!list->details || list->pushes))) {
        return frame_refuse(
            self, view, ERR_BAD_REQUEST,
            "sums: only with details, and not with pushes; details: not with known");
    }
    if (!span_equal(namespace_of(self, list), self->namespace_) &&
        auth_require_verb(self, view, ACCESS_OPERATE) != 0) {
        return FRAME_ANSWERED;
    }
    if (!catalog_is_known(frontd->catalog)) {
        return frame_await_catalog(self, view);
    }
    if (list->to_serve != NULL) {
        return pushes_answer_pushd(self, view, list->to_serve);
    }
    int result = frame_await_leader_briefly(self);
    if (result != 0) {
        return result;
    }
    struct span only = span_of_field(list->stream);
    if (list->kind == RAILGUN__KIND__KIND_GROUP && only.size != 0 &&
        auth_require_look(self, view, only) != 0) {
        return FRAME_ANSWERED;
    }
    if (list->kind == RAILGUN__KIND__KIND_GROUP && only.size != 0 &&
        catalog_find_stream(frontd->catalog, namespace_of(self, list), only) == NULL) {
        bool is_deleted =
            catalog_find_deleted(frontd->catalog, namespace_of(self, list), only) != NULL;
        return frame_refuse(self, view, is_deleted ? ERR_STREAM_DELETED : ERR_NOT_FOUND,
                            is_deleted ? NULL : "no such stream");
    }
    if (list->kind == RAILGUN__KIND__KIND_EXCHANGE && list->has_known && self->who.rules != NULL &&
        hides_exchanges(self, list)) {
        return auth_refuse(self, view, NULL,
                           "a mirror needs all exchanges: give its user the rule 'allow sub "
                           "stream:" AMQP_RELAY_STREAM "', and no deny for them");
    }
    const char *problem =
        list->has_known && list->kind == RAILGUN__KIND__KIND_STREAM && !list->deleted
            ? list_marks_ask(&self->marks, view->corr, list)
            : NULL;
    if (problem != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, problem);
    }
    return (is_usage ? usage_ask : list_answer)(self, view, list);
}
