/* positions: gives each stream its groups, from a scan that all readers share. Each group that may
 * use a wanted topic must be copied, or named in a remark. */
#include "common/base/mem.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"
#include "copier/kafka/groups.h"

/* Kafka's defaults for a share group. */
enum { SHARE_LOCK_MS = 30000, SHARE_LOCKS = 2000, SHARE_DELIVERIES = 5 };
enum { SLOW_SCAN_US = 5000000 };

struct positions {
    struct buf stream;
    struct buf groups; /* a SourceState */
    struct buf remarks;
    const struct group *remarked; /* the last group in them */
};

struct groups *positions_new(struct source *source, rd_kafka_conf_t *conf)
{
    struct groups *self = MEM_NEW(struct groups);
    *self = (struct groups){.lock = PTHREAD_MUTEX_INITIALIZER,
                            .source = source,
                            .conf = conf,
                            .all = hash_new(),
                            .share_states = hash_new(),
                            .share_next = rd_kafka_topic_partition_list_new(0),
                            .streams = hash_new()};
    return self;
}

static struct positions *stream_get(struct groups *self, const char *topic, int32_t partition)
{
    char room[NAME_SIZE_MAX];
    struct span stream = kafka_partition_name(span_of(topic), partition, room);
    struct positions *known = hash_get(self->streams, stream);
    if (known == NULL) {
        known = MEM_NEW(struct positions);
        buf_append(&known->stream, stream);
        (void) hash_put(self->streams, buf_span(&known->stream), known);
    }
    return known;
}

static void position_add(const struct group *group, const rd_kafka_topic_partition_t *position,
                         struct buf *out)
{
    LOCAL_BUF(native);
    LOCAL_BUF(lines);
    LOCAL_BUF(spec);
    kafka_group_native(&native, span_of(group->name));
    kafka_group_line(&lines, span_of(group->name));
    if (group->is_share) {
        label_append(&lines, "", span_of(KAFKA_GROUP_TYPE), span_of("share"));
        VIEW_WRITE(&spec, group_spec, .ack_wait_ms = SHARE_LOCK_MS, .max_in_flight = SHARE_LOCKS,
                   WITH_MESSAGE(dlq, dlq_spec, .max_failed = SHARE_DELIVERIES));
    }
    if (lines.size != 0) {
        gateway_settings_replace(GATEWAY_GROUP, span_of(""), "", buf_span(&lines), &spec);
    }
    VIEW_WRITE(out, source_state,
               WITH_MESSAGE(groups, source_group, .name = buf_span(&native),
                            WITH(spec, buf_span(&spec)), WITH(floor, (uint64_t) position->offset),
                            .has_note = !group->is_share,
                            .note = span_make(position->metadata, position->metadata_size)));
}

/* --- remarks --- */

static void remark_on_copied(struct group *group, bool reads_here, struct buf *out)
{
    bool is_other = group->is_modern && group->is_listed && !group->is_consumer;
    if (reads_here && (group->is_active || group->members.size != 0)) {
        remarks_add(out, REMARK(IN_USE), "group '%s' still has members in Kafka%s", group->name,
                    buf_text(&group->members));
    } else if (is_other) {
        remarks_add(out, REMARK(IN_USE),
                    "the members of %s group '%s' cannot be seen: check that they have stopped",
                    group->is_share ? "share" : "streams", group->name);
    }
    if (is_other && !group->is_share) {
        remarks_add(out, REMARK(CHANGED),
                    "streams group '%s' becomes a consumer group: start its program with "
                    "group.protocol=classic",
                    group->name);
    }
    if (group->is_share && group->has_holes) {
        remarks_add(out, REMARK(REPEATS),
                    "share group '%s' gets all records again from its oldest unfinished one on",
                    group->name);
    }
    buf_append(out, buf_span(&group->settings));
}

/* A topic's first partition gets the remarks. */
static void remark_on_topics(struct groups *self, struct group *group,
                             const rd_kafka_topic_partition_list_t *list)
{
    for (int i = 0; i < list->cnt; i++) {
        struct positions *first = stream_get(self, list->elems[i].topic, 0);
        if (first->remarked != group) {
            first->remarked = group;
            remark_on_copied(group, list == group->assigned || group->assigned->cnt == 0,
                             &first->remarks);
        }
    }
}

/* For a group whose topics are not all known. */
static void remark_on_unplaced(const struct groups *self, struct group *group, struct buf *out)
{
    bool is_unplaced = group->asked_us != 0 && !group->is_share && group->positions->cnt == 0 &&
                       group->assigned->cnt == 0;
    if (group->is_denied) {
        remarks_add(out, REMARK(LEFT_BEHIND),
                    "group '%s' is not copied: the login lacks the right Describe on it",
                    group->name);
    } else if (group->is_share && group->is_relevant && self->share_problem != NULL) {
        remarks_add(out, REMARK(REPEATS),
                    "the positions of share group '%s' may be old or missing: %s", group->name,
                    self->share_problem);
    } else if (is_unplaced && group->is_consumer) {
        remark_on_copied(group, true, out);
    } else if (is_unplaced && group->is_modern && self->share_problem != NULL) {
        remarks_add(out, REMARK(LEFT_BEHIND),
                    "group '%s' is not copied. If it is a share group, its workers may skip or "
                    "repeat records, because its positions cannot be read: %s",
                    group->name, self->share_problem);
    } else if (is_unplaced) {
        remarks_add(out, REMARK(LEFT_BEHIND), "group '%s' (%s) is not copied: it has no positions",
                    group->name,
                    group->is_modern ? "share or streams" : buf_text(&group->protocol));
    }
}

/* --- sorting a scan --- */

static int by_name(const void *a, const void *b)
{
    return strcmp((*(const struct group *const *) a)->name,
                  (*(const struct group *const *) b)->name);
}

static void group_place(struct groups *self, struct group *group)
{
    for (int i = 0; i < group->positions->cnt; i++) {
        const rd_kafka_topic_partition_t *each = &group->positions->elems[i];
        if (each->offset >= 0) {
            position_add(group, each, &stream_get(self, each->topic, each->partition)->groups);
        } else if (group->is_share) {
            remarks_add(&stream_get(self, each->topic, each->partition)->remarks,
                        REMARK(LEFT_BEHIND),
                        "share group '%s' has no position yet, so share.auto.offset.reset decides "
                        "where it starts",
                        group->name);
        }
    }
    remark_on_topics(self, group, group->assigned);
    remark_on_topics(self, group, group->positions);
}

static void note_if_unread(struct groups *self, const struct group *group)
{
    if (group->is_denied ||
        (group->is_modern && !group->is_consumer && self->share_problem != NULL)) {
        buf_append_text(&self->unread, self->unread.size != 0 ? " " : "");
        kafka_group_native(&self->unread, span_of(group->name));
    }
}

/* A command that waits asks again and again, which must leave time for the records. */
static bool needs_full_scan(const struct groups *self)
{
    return self->full_us <= self->source->asked_us && client_now_us() >= self->rest_until_us;
}

static void scan(struct groups *self)
{
    LOCAL_BUF(remarks);
    self->scan_us = client_now_us();
    self->error = groups_scan(self, needs_full_scan(self));
    uint64_t took_us = client_now_us() - self->scan_us;
    if (self->full_us == self->scan_us && took_us > SLOW_SCAN_US) {
        self->rest_until_us = self->scan_us + 2 * took_us;
    }
    if (self->error != 0) {
        self->source->has_failed = true;
        return;
    }
    HASH_EACH (struct positions, known, self->streams) {
        buf_release(&known->stream);
        buf_release(&known->groups);
        buf_release(&known->remarks);
    }
    hash_destroy_all(&self->streams);
    self->streams = hash_new();
    buf_reset(&self->unread);
    buf_append(&remarks, buf_span(&self->rights));
    struct group **sorted = groups_sorted(self, by_name);
    for (struct group **group = sorted; *group != NULL; group++) {
        remark_on_unplaced(self, *group, &remarks);
        note_if_unread(self, *group);
        if ((*group)->is_relevant) {
            group_place(self, *group);
        }
    }
    mem_free((void *) sorted);
    lock_take(&self->source->lock);
    buf_set(&self->source->remarks, buf_span(&remarks));
    lock_give(&self->source->lock);
}

void positions_refresh(struct groups *self, const struct source_list *list)
{
    self->waiter = list;
    lock_take(&self->lock);
    if (needs_full_scan(self)) {
        scan(self);
    }
    self->waiter = NULL;
    lock_give(&self->lock);
}

int positions_of(const struct reader *reader, uint64_t since_us, struct buf *groups,
                 struct source_state *state, struct buf *why)
{
    struct groups *self = reader->source->groups;
    lock_take(&self->lock);
    if (self->scan_us < since_us) {
        scan(self);
    }
    const struct positions *known = hash_get(self->streams, span_of(reader->stream));
    if (known != NULL) {
        buf_append(groups, buf_span(&known->groups));
        buf_append(&state->remarks, buf_span(&known->remarks));
    }
    buf_append(&state->unread, buf_span(&self->unread));
    state->lacks_groups = self->unread.size != 0;
    if (self->awaits_shares) { /* what was not read may be about any topic */
        buf_printf(&state->problem, "cannot read the positions of share groups: %s",
                   self->share_problem);
    }
    int result = kafka_check(self->error, "read the positions of the groups", why);
    lock_give(&self->lock);
    return result;
}
