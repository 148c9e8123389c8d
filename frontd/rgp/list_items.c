/* list_items: see the header. Must never count a partition that the user's rules hide, nor give a
 * sum without it. */
#include "frontd/rgp/list_items.h"

#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/gateways/uncommitted_id.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/rgp/handle.h"
#include "frontd/session/auth.h"
#include "frontd/session/pushes.h"

bool list_items_is_summed(const struct list_items *self, const struct listed_topic *topic,
                          struct span stream_prefix)
{
    return self->list->sums && topic->partition != 0 &&
           span_begins_with(topic->first->name, stream_prefix) &&
           auth_sees(self->topics.session, topic->first->name);
}

static bool has_parts(const struct list_items *self, const struct listed_topic *topic)
{
    return self->list->details && topic->count > 1 && topic->partition == 0;
}

static bool is_sum(const struct list_items *self, const struct listed_topic *topic)
{
    return self->list->sums && has_parts(self, topic);
}

static bool is_hidden(const struct list_items *self, const struct catalog_stream *stream)
{
    return stream != NULL && !auth_sees(self->topics.session, stream->name);
}

/* Ask for the numbers of the open item. It is unavailable until they come. `stream` may be NULL. */
static void ask(const struct list_items *self, const struct catalog_stream *stream,
                uint64_t group_id)
{
    VIEW_WRITE(self->out, list_item, .unavailable = self->list->details && self->list->counts);
    VIEW_WRITE(self->counts, log_counts,
               WITH_MESSAGE(items, log_count,
                            WITH(log_group, stream != NULL ? stream->log_group : 0),
                            WITH(group_id, group_id), .details = self->list->details));
}

/* A part without numbers makes the topic's sums unknown. */
static void put_hidden_part(const struct list_items *self, uint32_t partition)
{
    size_t part = pb_begin(self->out, LIST_ITEM__PARTS);
    pb_append_varint(self->out, LIST_ITEM__PARTITION, partition);
    pb_end(self->out, part);
    VIEW_WRITE(self->counts, log_counts, WITH_MESSAGE(items, log_count, WITH(log_group, 0)));
}

static void put_spec(const struct list_items *self, const struct catalog_stream *stream)
{
    if (!(self->list->details || self->list->routes) || stream == NULL) {
        return;
    }
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    if (!self->list->details) {
        struct span lines = self->bound.size != 0 ? self->bound : line_set_text(stream->bindings);
        VIEW_WRITE(self->out, list_item,
                   WITH_MESSAGE(spec, stream_spec, .queue = spec.queue, .transient = spec.transient,
                                .bindings = lines, .awaits = spec.awaits,
                                .moved_to = spec.moved_to));
        return;
    }
    VIEW_WRITE(self->out, list_item,
               WITH_MESSAGE(spec, stream_spec, .replicas = spec.replicas,
                            .max_age_ms = spec.max_age_ms, .max_bytes = spec.max_bytes,
                            .max_records = spec.max_records, .retention = spec.retention,
                            .retention_force = spec.retention_force, .restoring = spec.restoring,
                            .table = spec.table, .per_key = spec.per_key, .frozen = spec.frozen,
                            .timers = spec.timers, .timers_of = spec.timers_of, .queue = spec.queue,
                            .gateway = spec.queue ? spec.gateway : span_of("")));
}

/* What streams and groups have in common. */
static void put_head(const struct list_items *self, const struct catalog_stream *stream,
                     const struct listed_topic *topic, uint64_t group_id)
{
    if (topic->count > 1) {
        VIEW_WRITE(self->out, list_item, .partitions = topic->count, .topic = topic->name,
                   .has_partition = !is_sum(self, topic), .partition = topic->partition);
    } else if (!span_equal(topic->name, stream->name)) {
        VIEW_WRITE(self->out, list_item, .topic = topic->name);
    }
    put_spec(self, stream);
    if (is_sum(self, topic)) { /* only its parts have numbers */
        VIEW_WRITE(self->counts, log_counts, WITH_MESSAGE(items, log_count, WITH(log_group, 0)));
    } else {
        ask(self, stream, group_id);
    }
}

void list_items_stream(struct list_items *self, const struct catalog_stream *stream,
                       const struct listed_topic *topic)
{
    put_head(self, stream, topic, 0);
    if (self->list->details) {
        pb_append_varint(self->out, LIST_ITEM__GROUPS,
                         self->list->sums && topic->partition == 0
                             ? list_topics_count_groups(&self->topics, topic)
                             : stream->group_count);
    }
    for (uint32_t i = 0; has_parts(self, topic) && i < topic->count; i++) {
        const struct catalog_stream *each = list_topics_partition(&self->topics, topic, i);
        if (is_hidden(self, each)) {
            put_hidden_part(self, i);
        } else {
            size_t part = pb_begin(self->out, LIST_ITEM__PARTS);
            pb_append_varint(self->out, LIST_ITEM__PARTITION, i);
            put_spec(self, each);
            ask(self, each, 0);
            pb_end(self->out, part);
        }
    }
}

void list_items_hidden_moves(const struct list_items *self)
{
    const struct list_topics *topics = &self->topics;
    const struct span all = span_of("");
    const struct catalog_stream *stream;
    LOCAL_BUF(seen);
    for (struct span at = all;
         (stream = catalog_next_stream(topics->catalog, topics->namespace_, at, all)) != NULL;
         at = stream->name) {
        struct span lines = is_hidden(self, stream) ? stream_spec_view(stream->spec).moved_to : all;
        while (lines.size != 0) {
            struct span line = str_take(&lines, '\n');
            struct span target = line;
            (void) str_take(&target, ' '); /* the number */
            if (span_is(target, "*") || auth_sees(topics->session, target)) {
                buf_printf(&seen, "%.*s\n", (int) line.size, (const char *) line.data);
            }
        }
    }
    if (seen.size != 0) {
        VIEW_WRITE(self->out, list_ok,
                   WITH_MESSAGE(items, list_item, WITH(name, all),
                                WITH_MESSAGE(spec, stream_spec, .moved_to = buf_span(&seen))));
    }
}

/* --- groups --- */

enum { CLIENT_SIZE_MAX = 100 }; /* a client's name is repeated for each partition */

/* If logd finds that Kafka's members stall the group, list_join names this RosterMember. */
static void put_suspect(const struct list_items *self, struct span bytes)
{
    struct roster_member_view member = roster_member_view(bytes);
    member.client.size = member.client.size <= CLIENT_SIZE_MAX ? member.client.size : 0;
    if (bytes.size != 0 && self->list->details && self->list->counts) {
        VIEW_WRITE(self->out, list_item,
                   WITH_MESSAGE(stall, group_stall,
                                WITH_MESSAGE(member, member_info, .consumer = member.client,
                                             .address = member.host)));
    }
}

static void put_owner(struct buf *out, struct span bytes)
{
    struct roster_member_view member = roster_member_view(bytes);
    size_t owner = pb_begin(out, LIST_ITEM__OWNER);
    buf_append(out, member.client.size <= CLIENT_SIZE_MAX ? member.client : span_of("a client"));
    buf_append_text(out, " at ");
    buf_append(out, member.host);
    pb_end(out, owner);
}

/* Was the group made for the whole topic? Then only partitions that came later lack it. */
static bool is_outgrown(const struct list_items *self, const struct listed_topic *topic,
                        struct span name)
{
    const struct catalog_group *group =
        catalog_find_group(self->topics.catalog, topic->first, name);
    bool is_so = group != NULL && group_spec_view(group->spec).gateway.size == 0;
    for (uint32_t i = 1; is_so && i < topic->count; i++) {
        const struct catalog_stream *stream = list_topics_partition(&self->topics, topic, i);
        is_so = stream == NULL || stream->created_us > group->created_us ||
                catalog_find_group(self->topics.catalog, stream, name) != NULL;
    }
    return is_so;
}

/* Returns the group of the first partition that has one, or NULL. A part has created_us if it lacks
 * the group only because it was added later. Its records then count as lag. */
static const struct catalog_group *
put_group_parts(const struct list_items *self, const struct listed_topic *topic, struct span name)
{
    const struct catalog_group *first = NULL;
    bool counts_all = is_outgrown(self, topic, name);
    struct span *owners = list_topics_owners(topic, list_topics_roster(&self->topics, name));
    for (uint32_t i = 0; i < topic->count; i++) {
        const struct catalog_stream *stream = list_topics_partition(&self->topics, topic, i);
        if (is_hidden(self, stream)) {
            put_hidden_part(self, i);
            continue;
        }
        const struct catalog_group *group = catalog_find_group(self->topics.catalog, stream, name);
        size_t part = pb_begin(self->out, LIST_ITEM__PARTS);
        VIEW_WRITE(self->out, list_item, WITH(partition, i), .uncommitted = group == NULL,
                   .created_us =
                       counts_all && group == NULL && stream != NULL ? stream->created_us : 0);
        if (group != NULL) {
            pushes_append_item(self->topics.session->frontd, self->topics.namespace_, group,
                               self->out);
        }
        put_suspect(self, owners[i]);
        if (owners[i].size != 0 && self->list->parts) {
            put_owner(self->out, owners[i]);
        }
        ask(self, stream, group != NULL ? group->group_id : uncommitted_id(name));
        pb_end(self->out, part);
        first = first != NULL ? first : group;
    }
    mem_free(owners);
    return first;
}

void list_items_group(struct list_items *self, const struct catalog_stream *stream,
                      const struct listed_topic *topic, struct span name)
{
    const struct frontd *frontd = self->topics.session->frontd;
    const struct catalog_group *group = catalog_find_group(frontd->catalog, stream, name);
    struct buf *out = self->out;
    size_t item = pb_begin(out, LIST_OK__ITEMS);
    VIEW_WRITE(out, list_item, WITH(name, stream->name), WITH(group, name));
    put_head(self, stream, topic, group != NULL ? group->group_id : uncommitted_id(name));
    group = has_parts(self, topic) ? put_group_parts(self, topic, name) : group;
    if (group != NULL) {
        struct group_spec_view spec = group_spec_view(group->spec);
        VIEW_WRITE(out, list_item, WITH(version, group->version),
                   WITH(created_us, group->created_us), .description = spec.description,
                   .copied = spec.copied);
        pushes_append_item(frontd, stream->namespace_, group, out);
    }
    if (self->list->details && topic->count == 1) {
        struct span *owners = list_topics_owners(topic, list_topics_roster(&self->topics, name));
        put_suspect(self, owners[0]);
        if (owners[0].size != 0 && self->list->parts) {
            put_owner(out, owners[0]);
        }
        mem_free(owners);
    }
    if (self->list->details) {
        VIEW_WRITE(out, list_item, .copy_of = stream_spec_view(stream->spec).copy_of,
                   .of_kafka = list_topics_roster(&self->topics, name) != NULL,
                   .uncommitted = group == NULL);
    }
    if (self->list->counts) {
        VIEW_WRITE(out, list_item,
                   .members = list_topics_count_members(&self->topics, topic, name));
    }
    pb_end(out, item);
}
