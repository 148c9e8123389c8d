/* queues: the sources of queues and of their consumers. Both choose a run of queues from the
 * catalogue, and then ask for the counts of that run. Must never report an unknown count as 0, nor
 * leave such a queue out: a scaler would stop its workers. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"

#include "frontd/catalog/sorted.h"
#include "frontd/session/auth.h"

enum { RUN_MAX = 100, LOOKS_MAX = 1000 }; /* in one step */
enum { CHOOSING, CHOSEN };                /* the cursor's stage; its lines are the run */

/* --- finding --- */

static bool is_shown(const struct manage_call *call, const struct catalog_stream *stream)
{
    return stream != NULL && stream_spec_view(stream->spec).queue &&
           auth_sees(manage_session(call), stream->name);
}

const struct catalog_stream *queues_find(const struct manage_call *call, struct span name)
{
    LOCAL_BUF(native);
    amqp_name_encode(&native, name);
    const struct catalog_stream *stream = session_stream(manage_session(call), buf_span(&native));
    return is_shown(call, stream) ? stream : NULL;
}

static const struct catalog_stream *next_stream(const struct manage_call *call, struct span after)
{
    return catalog_next_stream(manage_catalog(call), manage_session(call)->namespace_, after,
                               span_of(""));
}

void queues_add_stats(const struct manage_call *call, struct stats *stats)
{
    struct catalog *catalog = manage_catalog(call);
    struct catalog_places all =
        catalog_places(catalog, manage_session(call)->namespace_, span_of(""));
    for (size_t place = all.first; place < all.end; place++) {
        const struct catalog_stream *stream = catalog_stream_at(catalog, place);
        if (is_shown(call, stream)) {
            stats_add(stats, call->monitor->rates, stream, NULL);
        }
    }
}

/* --- items --- */

static bool lists_consumers(const struct manage_call *call)
{
    return call->route->source == consumers_source;
}

static json_t *delivery_limit_of(const struct manage_call *call,
                                 const struct catalog_stream *stream)
{
    const struct catalog_group *group =
        catalog_find_group(manage_catalog(call), stream, span_of(AMQP_GROUP));
    uint32_t failures =
        group != NULL ? dlq_spec_view(group_spec_view(group->spec).dlq).max_failed : 0;
    return failures != 0 ? value_of_number(failures - 1) : json_string("unlimited");
}

static json_t *queue_item(const struct manage_call *call, const struct catalog_stream *stream)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    (void) amqp_queue_read(stream->name, stream->spec, &room, &queue); /* it is one */
    json_t *item = amqp_export_queue(buf_span(&call->vhost), &queue);
    value_set(item, "exclusive", json_boolean(queue.owner.size != 0));
    value_set(item, "state", json_string("running"));
    value_set(item, "node", probes_node_name(stream->home));
    value_set(item, "internal", json_false());
    if (call->is_export && web_param(call->web, "VHOST") != NULL) {
        (void) json_object_del(item, "type"); /* RabbitMQ exports it only for a whole cluster */
    }
    value_set(item, "effective_policy_definition", vhost_put_policy(call, &queue, item));
    if (amqp_queue_is_quorum(&queue)) {
        value_set(item, "delivery_limit", delivery_limit_of(call, stream));
    }
    return item;
}

static json_t *consumer_item(const struct manage_call *call, const struct amqp_declared *queue,
                             const struct member_info_view *member)
{
    bool is_single = amqp_queue_has_single_consumer(queue);
    const char *status = !is_single ? "up" : member->active ? "single_active" : "waiting";
    return json_pack("{so s{so so} sb ss so s{so}}", "consumer_tag",
                     value_of_text(member->consumer), "queue", "name", value_of_text(queue->name),
                     "vhost", value_of_text(buf_span(&call->vhost)), "active",
                     !is_single || member->active, "activity_status", status,
                     "messages_unacknowledged", value_of_number(member->in_flight),
                     "channel_details", "name", value_of_text(member->address));
}

/* Give the consumers to the listing, or to the queue's item that waits for them. */
static void take_consumers(struct manage_call *call, const struct group_info_view *group)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    const struct catalog_stream *stream = session_stream(manage_session(call), group->stream);
    if (stream == NULL || !amqp_queue_read(stream->name, stream->spec, &room, &queue)) {
        return;
    }
    VIEW_EACH (member_info, member, group->members) {
        if (member.passive || member.draining) {
            continue;
        }
        if (call->cursor.item != NULL) {
            value_append(json_object_get(call->cursor.item, "consumer_details"),
                         consumer_item(call, &queue, &member));
        } else if (listing_wants(call, member.consumer)) {
            listing_add(call, consumer_item(call, &queue, &member));
        }
    }
}

static void take_counts(struct manage_call *call, const struct catalog_stream *stream,
                        const struct list_item_view *counts)
{
    LOCAL_BUF(body);
    struct stats stats = {0};
    bool is_alone = web_param(call->web, "NAME") != NULL;
    stats_add(&stats, call->monitor->rates, stream, counts);
    if (stats.values[STAT_CONSUMERS] != 0 && (is_alone || lists_consumers(call))) {
        manage_ask(call, BODY(DESCRIBE),
                   VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_GROUP,
                              .name = stream->name, .group = span_of(AMQP_GROUP)));
    }
    if (lists_consumers(call)) {
        return;
    }
    json_t *item = queue_item(call, stream);
    value_set(item, "consumers", value_of_number(stats.values[STAT_CONSUMERS]));
    stats_put_lengths(&stats, item);
    if (!span_is(manage_param(call, "disable_stats"), "true")) {
        stats_put_traffic(&stats, item);
    }
    if (is_alone) {
        value_set(item, "consumer_details", json_array());
        call->cursor.item = item;
    } else {
        listing_add(call, item);
    }
}

/* --- counting --- */

static struct span uncounted(const struct manage_cursor *cursor)
{
    return span_after(buf_span(&cursor->lines), cursor->at);
}

/* The native name of the run's next queue; empty at its end. */
static struct span next_of_run(const struct manage_cursor *cursor)
{
    struct span rest = uncounted(cursor);
    return str_take(&rest, '\n');
}

/* A queue that the list passes over has been deleted. */
static void take_list(struct manage_call *call, const struct list_ok_view *list)
{
    struct manage_cursor *cursor = &call->cursor;
    VIEW_EACH (list_item, item, list->items) {
        for (struct span name = next_of_run(cursor);
             name.size != 0 && span_compare(name, item.name) <= 0; name = next_of_run(cursor)) {
            const struct catalog_stream *stream = session_stream(manage_session(call), name);
            cursor->at += name.size + 1;
            if (!span_equal(name, item.name) || !span_is(item.group, AMQP_GROUP) ||
                !is_shown(call, stream)) {
                continue;
            }
            if (!item.has_queue) {
                manage_refuse(call, 503, "no leader answers for the stream %s",
                              STR_ESCAPE(300, name));
                return;
            }
            take_counts(call, stream, &item);
        }
    }
    cursor->at = list->more ? cursor->at : cursor->lines.size;
}

static bool on_answer(struct manage_call *call, const struct gateway_answer *answer)
{
    if (answer->type == BODY(LIST_OK)) {
        struct list_ok_view list = list_ok_view(answer->body);
        take_list(call, &list);
    } else if (answer->type == BODY(DESCRIBE_OK)) {
        struct group_info_view group = group_info_view(describe_ok_view(answer->body).group);
        take_consumers(call, &group);
    }
    return gateway_error_is_gone(answer->error); /* such a queue has no consumers */
}

static void ask_counts(struct manage_call *call)
{
    LOCAL_BUF(after);
    LOCAL_BUF(body);
    uint32_t limit = 0;
    for (struct span rest = uncounted(&call->cursor); rest.size != 0; limit++) {
        (void) str_take(&rest, '\n'); /* only counted */
    }
    buf_append(&after, next_of_run(&call->cursor));
    buf_append_byte(&after, '/');
    call->on_answer = on_answer;
    manage_ask(call, BODY(LIST),
               VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_GROUP),
                          .prefix = span_of(AMQP_GROUP), .after = buf_span(&after), .limit = limit,
                          .counts = true));
}

/* --- choosing --- */

/* Returns false if the listing does not want the queue. */
static bool choose(struct manage_call *call, const struct catalog_stream *stream)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    (void) amqp_queue_read(stream->name, stream->spec, &room, &queue); /* it is one */
    if (!lists_consumers(call) &&
        ((call->is_export && queue.owner.size != 0) || !listing_wants(call, queue.name))) {
        return false;
    }
    if (lists_consumers(call) || listing_needs(call, "message") ||
        listing_needs(call, "consumer")) {
        buf_append(&call->cursor.lines, stream->name);
        buf_append_byte(&call->cursor.lines, '\n');
    } else {
        listing_add(call, queue_item(call, stream));
    }
    return true;
}

/* A run has no gap, so that no other queue is counted. */
static void choose_run(struct manage_call *call)
{
    struct manage_cursor *cursor = &call->cursor;
    struct span only = manage_param(call, "NAME");
    buf_reset(&cursor->lines);
    cursor->at = 0;
    if (only.data != NULL) {
        const struct catalog_stream *stream = queues_find(call, only);
        (void) (stream != NULL && choose(call, stream)); /* else the listing stays empty */
        cursor->stage = CHOSEN;
        return;
    }
    for (size_t looks = 0, chosen = 0; looks < LOOKS_MAX && chosen < RUN_MAX; looks++) {
        const struct catalog_stream *stream = next_stream(call, buf_span(&cursor->after));
        if (stream == NULL) {
            cursor->stage = CHOSEN;
            return;
        }
        buf_set(&cursor->after, stream->name);
        if (!is_shown(call, stream)) {
            continue;
        }
        if (choose(call, stream)) {
            chosen++;
        } else if (chosen != 0) {
            return;
        }
    }
}

bool queues_source(struct manage_call *call)
{
    struct manage_cursor *cursor = &call->cursor;
    if (cursor->item != NULL) {
        listing_add(call, cursor->item);
        cursor->item = NULL;
    }
    if (uncounted(cursor).size == 0 && cursor->stage == CHOOSING) {
        choose_run(call);
    }
    if (uncounted(cursor).size != 0) {
        ask_counts(call);
        return false;
    }
    return cursor->stage == CHOSEN;
}

bool consumers_source(struct manage_call *call)
{
    return queues_source(call); /* see lists_consumers */
}
