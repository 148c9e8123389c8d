/* admin: asks Kafka for the settings of topics and the positions of groups. A broker that does not
 * know these requests has neither. Must never leave out a group because of a failure. */
#include <stdlib.h>

#include "common/base/label.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "copier/kafka/private.h"

enum { GROUPS_AT_ONCE = 100, OFFSETS_PARTITIONS = 50 /* Kafka's default */ };

struct positions {
    struct buf stream;
    struct buf groups;
};

/* Wait for the answer to a request, which has a deadline of its own. Destroys the queue. */
static rd_kafka_event_t *answer_from(rd_kafka_queue_t *queue)
{
    rd_kafka_event_t *answer = NULL;
    while (answer == NULL) {
        answer = rd_kafka_queue_poll(queue, SOURCE_TIMEOUT_MS);
    }
    rd_kafka_queue_destroy(queue);
    return answer;
}

/* Kafka's defaults are ours, except for retention.ms. A broker's own setting is no default.
 * A long value lists replicas that the source is moving, and might not fit. */
static bool is_copied(const rd_kafka_ConfigEntry_t *entry)
{
    enum { VALUE_SIZE_MAX = 2048 };
    const char *value = rd_kafka_ConfigEntry_value(entry);
    return value != NULL && strlen(value) <= VALUE_SIZE_MAX && strchr(value, '\n') == NULL &&
           (rd_kafka_ConfigEntry_is_default(entry) != 1 ||
            (strcmp(rd_kafka_ConfigEntry_name(entry), "retention.ms") == 0 && *value != '-'));
}

/* Tools remove a topic's own settings if their files lack them. So note which are the brokers'. */
static void settings_put(const rd_kafka_ConfigEntry_t **entries, size_t count, struct buf *out)
{
    LOCAL_BUF(inherited);
    for (size_t i = 0; i < count; i++) {
        const char *name = rd_kafka_ConfigEntry_name(entries[i]);
        if (!is_copied(entries[i])) {
            continue;
        }
        label_append(out, "", span_of(name), span_of(rd_kafka_ConfigEntry_value(entries[i])));
        if (rd_kafka_ConfigEntry_source(entries[i]) > RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG) {
            buf_printf(&inherited, "%s,", name);
        }
    }
    if (inherited.size != 0) {
        label_append(out, "", span_of(KAFKA_NOTE_INHERITED), buf_span(&inherited));
    }
}

int admin_settings(const struct reader *reader, int32_t leader, struct buf *settings,
                   struct buf *why)
{
    rd_kafka_queue_t *queue = rd_kafka_queue_new(reader->source->admin);
    rd_kafka_ConfigResource_t *topic =
        rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, reader->topic);
    rd_kafka_AdminOptions_t *options =
        rd_kafka_AdminOptions_new(reader->source->admin, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
    (void) rd_kafka_AdminOptions_set_broker(options, leader, NULL, 0); /* else the controller */
    rd_kafka_DescribeConfigs(reader->source->admin, &topic, 1, options, queue);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_ConfigResource_destroy(topic);
    rd_kafka_event_t *answer = answer_from(queue);
    rd_kafka_resp_err_t error = rd_kafka_event_error(answer);
    if (error == 0) {
        size_t count = 0;
        const rd_kafka_ConfigResource_t **found =
            rd_kafka_DescribeConfigs_result_resources(answer, &count);
        error = count == 1 ? rd_kafka_ConfigResource_error(*found) : RD_KAFKA_RESP_ERR__BAD_MSG;
        const rd_kafka_ConfigEntry_t **entries =
            error == 0 ? rd_kafka_ConfigResource_configs(*found, &count) : NULL;
        settings_put(entries, entries != NULL ? count : 0, settings);
    }
    rd_kafka_event_destroy(answer);
    return error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE
               ? 0
               : kafka_check(error, "read the topic's settings", why);
}

static void position_add(struct source *self, struct span group,
                         const rd_kafka_topic_partition_t *position)
{
    char room[NAME_SIZE_MAX];
    struct span stream = kafka_partition_name(span_of(position->topic), position->partition, room);
    struct positions *known = hash_get(self->positions, stream);
    if (known == NULL) {
        known = MEM_NEW(struct positions);
        buf_append(&known->stream, stream);
        (void) hash_put(self->positions, buf_span(&known->stream), known);
    }
    LOCAL_BUF(native);
    LOCAL_BUF(line);
    kafka_group_native(&native, group);
    kafka_group_line(&line, group);
    VIEW_WRITE(&known->groups, source_state,
               WITH_MESSAGE(groups, source_group, .name = buf_span(&native),
                            WITH_MESSAGE(spec, group_spec, .labels = buf_span(&line)),
                            WITH(floor, (uint64_t) position->offset),
                            WITH(note, span_make(position->metadata, position->metadata_size))));
}

static rd_kafka_resp_err_t positions_take(struct source *self, const rd_kafka_event_t *answer)
{
    size_t count = 0;
    const rd_kafka_group_result_t *group =
        *rd_kafka_ListConsumerGroupOffsets_result_groups(answer, &count);
    const rd_kafka_topic_partition_list_t *list = rd_kafka_group_result_partitions(group);
    rd_kafka_resp_err_t error = rd_kafka_error_code(rd_kafka_group_result_error(group));
    for (int i = 0; error == 0 && list != NULL && i < list->cnt; i++) {
        error = list->elems[i].err;
        if (list->elems[i].offset >= 0) {
            position_add(self, span_of(rd_kafka_group_result_name(group)), &list->elems[i]);
        }
    }
    return error;
}

/* Read the positions of `groups`. If `groups` is NULL, probe `count` partitions of
 * __consumer_offsets instead, with made-up group names whose hashes are consecutive. */
static rd_kafka_resp_err_t
positions_ask(struct source *self, const rd_kafka_ConsumerGroupListing_t **groups, size_t count)
{
    rd_kafka_queue_t *queues[GROUPS_AT_ONCE];
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (size_t i = 0; i < count; i++) {
        LOCAL_BUF(probe);
        buf_printf(&probe, "railgun-copier-%c", 'A' + (int) i);
        rd_kafka_ListConsumerGroupOffsets_t *request = rd_kafka_ListConsumerGroupOffsets_new(
            groups != NULL ? rd_kafka_ConsumerGroupListing_group_id(groups[i]) : buf_text(&probe),
            NULL);
        queues[i] = rd_kafka_queue_new(self->groups);
        rd_kafka_ListConsumerGroupOffsets(self->groups, &request, 1, NULL, queues[i]);
        rd_kafka_ListConsumerGroupOffsets_destroy(request);
    }
    for (size_t i = 0; i < count; i++) {
        rd_kafka_event_t *answer = answer_from(queues[i]);
        error = error != 0 ? error : rd_kafka_event_error(answer);
        error = error != 0 ? error : positions_take(self, answer);
        rd_kafka_event_destroy(answer);
    }
    return error;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(rd_kafka_ConsumerGroupListing_group_id(*(const void *const *) a),
                  rd_kafka_ConsumerGroupListing_group_id(*(const void *const *) b));
}

static rd_kafka_resp_err_t positions_read(struct source *self)
{
    HASH_EACH (struct positions, known, self->positions) {
        buf_release(&known->groups);
    }
    /* It never joins. Without a group, librdkafka 2.0 crashes when a coordinator has moved. */
    const rd_kafka_metadata_t *brokers = NULL;
    LOCAL_BUF(ignored);
    if (!login_client(self->groups_conf, "group.id=railgun-copier", &self->groups, &ignored) ||
        rd_kafka_metadata(self->groups, false, NULL, &brokers, SOURCE_TIMEOUT_MS) != 0) {
        return RD_KAFKA_RESP_ERR__TRANSPORT;
    }
    rd_kafka_metadata_destroy(brokers); /* the client now knows whom to ask */
    rd_kafka_queue_t *queue = rd_kafka_queue_new(self->groups);
    rd_kafka_ListConsumerGroups(self->groups, NULL, queue);
    rd_kafka_event_t *answer = answer_from(queue);
    rd_kafka_resp_err_t error = rd_kafka_event_error(answer);
    if (error == 0) {
        size_t count = 0;
        const rd_kafka_error_t **errors = rd_kafka_ListConsumerGroups_result_errors(answer, &count);
        error = count != 0 ? rd_kafka_error_code(*errors) : error;
        const rd_kafka_ConsumerGroupListing_t **groups =
            rd_kafka_ListConsumerGroups_result_valid(answer, &count);
        if (count != 0) {
            qsort((void *) groups, count, sizeof(void *), by_name);
        }
        for (size_t i = 0; error == 0 && i < count; i += GROUPS_AT_ONCE) {
            error = positions_ask(self, groups + i, min_u64(count - i, GROUPS_AT_ONCE));
        }
    }
    rd_kafka_event_destroy(answer);
    /* The list silently omits the groups of an offline partition of __consumer_offsets. The mirror
     * may lack the right to describe that topic, so probe each partition instead. */
    if (error == 0) {
        error = positions_ask(self, NULL, OFFSETS_PARTITIONS);
        error = error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ? RD_KAFKA_RESP_ERR_NO_ERROR
                                                                      : error;
    }
    return error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

int admin_groups(const struct reader *reader, uint64_t since_us, struct buf *groups,
                 struct buf *why)
{
    struct source *self = reader->source;
    lock_take(&self->positions_lock);
    if (self->positions_us < since_us) {
        self->positions_us = client_now_us();
        self->positions_error = positions_read(self);
    }
    /* A client forgets neither a former coordinator nor a broker that has left. */
    if (self->positions_error != 0 && self->groups != NULL) {
        rd_kafka_destroy_flags(self->groups, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
        self->groups = NULL;
    }
    const struct positions *known = hash_get(self->positions, span_of(reader->stream));
    buf_append(groups, known != NULL ? buf_span(&known->groups) : span_of(""));
    int result = kafka_check(self->positions_error, "read the positions of the groups", why);
    lock_give(&self->positions_lock);
    return result;
}
