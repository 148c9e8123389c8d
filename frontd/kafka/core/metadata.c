/* metadata: Metadata and DescribeTopicPartitions tell clients the brokers and the topics. Only the
 * first creates topics that they ask for. */
#include "frontd/kafka/core/private.h"

#include <stdlib.h>

#include "common/access/acls.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/replicas.h"
#include "frontd/kafka/core/topics.h"

struct metadata {
    struct kafka_wanted *topics;
    int64_t count; /* -1: all */
    int64_t wants_cluster_rights;
    int64_t wants_topic_rights;
    struct hash64 *nodes; /* see kafka_node_states */
};

/* The operation's bit in "authorized operations", if the user has the right that it needs. */
static int64_t bit_if(const struct kafka_call *call, struct span topic, enum kafka_need need,
                      enum acl_operation operation)
{
    return kafka_may_topic(call, need, topic, 0) ? 1 << operation : 0;
}

static int64_t topic_rights(const struct kafka_call *call, struct span topic)
{
    return 1 << ACL_DESCRIBE | bit_if(call, topic, NEED_READ, ACL_READ) |
           bit_if(call, topic, NEED_WRITE, ACL_WRITE) |
           bit_if(call, topic, NEED_CREATE, ACL_CREATE) |
           bit_if(call, topic, NEED_GROW, ACL_ALTER) |
           bit_if(call, topic, NEED_DELETE, ACL_DELETE) |
           bit_if(call, topic, NEED_SEE_SETTINGS, ACL_DESCRIBE_CONFIGS) |
           bit_if(call, topic, NEED_CONFIGURE, ACL_ALTER_CONFIGS);
}

static void write_topic(struct kafka_call *call, const struct kafka_wanted *wanted)
{
    const struct metadata *self = call->state;
    const struct catalog_stream *first = NULL;
    struct span name = wanted->name;
    struct span id = wanted->id;
    enum kafka_error error =
        call->is_catalog_in_doubt ? KAFKA_LEADER_NOT_AVAILABLE : KAFKA_UNKNOWN_TOPIC_ID;
    int64_t count = 0;
    if (wanted->is_by_id && (first = kafka_find_topic_id(call, id)) != NULL) {
        name = kafka_topic_name(first);
    }
    if (!wanted->is_by_id || first != NULL) {
        error = kafka_find_partition(call, name, 0, &first);
    }
    if (error == KAFKA_OK && first != NULL) {
        id = uuid_span(&first->id);
        count = kafka_partition_count(first);
    } else if (wanted->error != KAFKA_OK) {
        error = wanted->error;
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(STRING, name, .before = 12),
                PUT_BYTES(NULLABLE, name, .since = 12), PUT_BYTES(UUID, id, .since = 10),
                PUT(I8, 0, .since = 1), PUT(ARRAY, count));
    for (int64_t i = 0; i < count; i++) {
        const struct catalog_stream *stream = NULL;
        bool exists = kafka_find_partition(call, name, i, &stream) == KAFKA_OK;
        kafka_replicas_write(call, self->nodes, i, exists ? stream : NULL, false);
    }
    int64_t rights = self->wants_topic_rights == 0 ? INT32_MIN
                     : count != 0                  ? topic_rights(call, name)
                                                   : 0;
    KAFKA_WRITE(&call->out, PUT(I32, rights, .since = 8), PUT_TAGS());
}

static void metadata_reply(struct kafka_call *call)
{
    struct metadata *self = call->state;
    struct kafka_out *out = &call->out;
    size_t broker_count = 0;
    const struct kafka_broker *brokers = kafka_brokers(call, &broker_count);
    KAFKA_WRITE(out, PUT(I32, 0, .since = 3), PUT(ARRAY, (int64_t) broker_count));
    for (size_t i = 0; i < broker_count; i++) {
        const struct kafka_broker *broker = &brokers[i];
        KAFKA_WRITE(out, PUT(I32, broker->id), PUT_BYTES(STRING, broker->host),
                    PUT(I32, broker->port), PUT_BYTES(NULLABLE, broker->rack, .since = 1),
                    PUT_TAGS());
    }
    KAFKA_WRITE(out, PUT_BYTES(NULLABLE, kafka_cluster_id(call), .since = 2),
                PUT(I32, kafka_controller(call->frontd, brokers, broker_count), .since = 1));
    size_t begin = kafka_begin_array(out);
    int64_t count = 0;
    self->nodes = kafka_node_states(call);
    for (; count < self->count && !call->in.is_bad; count++) {
        write_topic(call, &self->topics[count]);
        /* a short request could name a large topic again and again */
        call->in.is_bad = out->bytes.size > call->frontd->settings->outbound_bytes_max;
    }
    const struct catalog_stream *stream = NULL;
    struct span after = span_of("");
    for (; self->count < 0 && (stream = kafka_next_topic(call, after)) != NULL; count++) {
        after = stream->name;
        write_topic(call, &(struct kafka_wanted){.name = kafka_topic_name(stream)});
    }
    hash64_destroy(&self->nodes);
    kafka_end_array(out, begin, count);
    int64_t rights = self->wants_cluster_rights != 0 ? kafka_cluster_operations(call) : INT32_MIN;
    KAFKA_WRITE(out, PUT(I32, rights, .since = 8, .before = 11));
    kafka_reply(call);
}

static void on_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct kafka_wanted *wanted = ud;
    enum kafka_error error = kafka_error_of(answer->error);
    bool is_final = error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_POLICY_VIOLATION ||
                    error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    (void) call;
    wanted->error = is_final ? error : KAFKA_LEADER_NOT_AVAILABLE;
}

/* An unknown topic may just have been created through another node. The session answers only when
 * it knows. */
static void ask_for(struct kafka_call *call, struct kafka_wanted *wanted)
{
    char room[NAME_SIZE_MAX];
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, kafka_partition_name(wanted->name, 0, room)));
    kafka_ask_as_server(call, BODY(DESCRIBE), buf_span(&body), on_answer, wanted);
}

/* Is the topic just being created, or was only its first stream deleted? A new topic with one
 * partition would hide the others. */
static bool has_second_partition(const struct kafka_call *call, struct span topic)
{
    char room[NAME_SIZE_MAX];
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_,
                               kafka_partition_name(topic, 1, room)) != NULL;
}

/* Would a new topic of this name keep a stream from getting timers, or from being undeleted? */
static bool is_for_timer_table(const struct kafka_call *call, struct span topic)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span namespace_ = call->session->namespace_;
    const struct catalog_stream *deleted = catalog_find_deleted(catalog, namespace_, topic);
    return (deleted != NULL && kafka_is_for_timers(deleted)) ||
           timer_tables_target_by_name(catalog, namespace_, topic) != NULL;
}

void kafka_metadata(struct kafka_call *call)
{
    struct metadata *self = call->state = KAFKA_NEW(call, 1, struct metadata);
    struct kafka_in *in = &call->in;
    const struct settings *settings = call->frontd->settings;
    int64_t creates = 1;
    bool has_new = false;
    bool lacks_id = false;
    KAFKA_READ(in, GET(ARRAY, &self->count));
    self->count = in->version == 0 && self->count == 0 ? -1 : self->count;
    self->topics = KAFKA_NEW(call, self->count, struct kafka_wanted);
    for (int64_t i = 0; i < self->count; i++) {
        KAFKA_READ(in, GET_BYTES(UUID, &self->topics[i].id, .since = 10),
                   GET_BYTES(NULLABLE, &self->topics[i].name), SKIP(TAGS));
        struct uuid id;
        self->topics[i].is_by_id = self->topics[i].name.data == NULL;
        if (uuid_from_bytes(self->topics[i].id, &id) == 0 && !uuid_is_nil(&id) &&
            (in->version >= 12 || self->topics[i].name.size == 0)) {
            /* For an unknown ID, librdkafka needs its null name back. Java sends an empty one, and
             * its consumer never asks again after it has got null. */
            self->topics[i].name.size = 0;
            self->topics[i].is_by_id = true;
            lacks_id |= kafka_find_topic_id(call, self->topics[i].id) == NULL;
        }
    }
    KAFKA_READ(in, GET(I8, &creates, .since = 4),
               GET(I8, &self->wants_cluster_rights, .since = 8, .before = 11),
               GET(I8, &self->wants_topic_rights, .since = 8));
    creates = creates != 0 && settings->kafka_creates_topics;
    for (int64_t i = 0; i < self->count && !in->is_bad; i++) {
        struct kafka_wanted *wanted = &self->topics[i];
        const struct catalog_stream *stream = NULL;
        if (kafka_find_partition(call, wanted->name, 0, &stream) !=
                KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
            kafka_is_reserved(wanted->name)) {
            continue;
        }
        wanted->is_to_create =
            creates != 0 && kafka_may_topic(call, NEED_CREATE, wanted->name, 0) &&
            !is_for_timer_table(call, wanted->name) &&
            (settings->kafka_partitions > 1 || !has_second_partition(call, wanted->name));
        has_new |= wanted->is_to_create;
        if (!wanted->is_to_create) {
            ask_for(call, wanted);
        }
    }
    if (has_new) {
        call->kafka->parts[1].create(call, self->topics, self->count, metadata_reply);
    } else if (lacks_id || self->count < 0) {
        kafka_refresh_catalog(call, metadata_reply);
    } else {
        kafka_then(call, metadata_reply);
    }
}

/* --- DescribeTopicPartitions --- */

struct page {
    struct span *names;
    size_t count;
    size_t capacity;
    struct span topic; /* with `partition`: the cursor */
    int64_t partition;
    int64_t room; /* for partitions */
    struct hash64 *nodes;
};

static void page_add(struct page *self, struct span name)
{
    MEM_GROW(self->names, self->count, self->capacity, 16);
    self->names[self->count++] = name;
}

static int compare_names(const void *one, const void *other)
{
    return span_compare(*(const struct span *) one, *(const struct span *) other);
}

/* Returns whether the cursor is valid. */
static bool page_read(struct kafka_call *call, struct page *self)
{
    enum { PARTITIONS_MAX = 2000 }; /* as in Kafka */
    int64_t asked = 0;
    int64_t has_cursor = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &asked));
    for (int64_t i = 0; i < asked && !call->in.is_bad; i++) {
        struct span name = {0};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name), SKIP(TAGS));
        page_add(self, name);
    }
    KAFKA_READ(&call->in, GET(I32, &self->room), GET(I8, &has_cursor));
    if (has_cursor >= 0) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &self->topic), GET(I32, &self->partition));
    }
    self->room = self->room < 1 ? 1 : (int64_t) min_u64((uint64_t) self->room, PARTITIONS_MAX);
    bool is_named = has_cursor < 0 || asked <= 0;
    for (size_t i = 0; i < self->count; i++) {
        is_named |= span_equal(self->names[i], self->topic);
    }
    const struct catalog_stream *first = asked <= 0 ? kafka_next_topic(call, span_of("")) : NULL;
    for (; first != NULL; first = kafka_next_topic(call, first->name)) {
        page_add(self, kafka_topic_name(first));
    }
    if (self->count != 0) {
        qsort(self->names, self->count, sizeof(*self->names), compare_names);
    }
    return is_named && self->partition >= 0;
}

/* Write the topic at the cursor. Returns whether it has more partitions than there was room for. */
static bool page_write_topic(struct kafka_call *call, struct page *self, enum kafka_error error)
{
    const struct catalog_stream *first = NULL;
    error = error != KAFKA_OK ? error : kafka_find_partition(call, self->topic, 0, &first);
    int64_t left = first != NULL ? kafka_partition_count(first) - self->partition : 0;
    int64_t count = left <= 0 ? 0 : (int64_t) min_u64((uint64_t) left, (uint64_t) self->room);
    struct span id = first != NULL ? uuid_span(&first->id) : (struct span){0};
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(STRING, self->topic), PUT_BYTES(UUID, id),
                PUT(I8, 0), PUT(ARRAY, count));
    for (int64_t i = 0; i < count; i++, self->partition++, self->room--) {
        const struct catalog_stream *stream = NULL;
        bool exists = kafka_find_partition(call, self->topic, self->partition, &stream) == KAFKA_OK;
        kafka_replicas_write(call, self->nodes, self->partition, exists ? stream : NULL, true);
    }
    bool has_rights = error != KAFKA_INVALID_REQUEST && error != KAFKA_TOPIC_AUTHORIZATION_FAILED;
    KAFKA_WRITE(&call->out, PUT(I32, has_rights ? topic_rights(call, self->topic) : INT32_MIN),
                PUT_TAGS());
    return left > count;
}

static void page_reply(struct kafka_call *call)
{
    struct page self = {.topic = span_of(""), .nodes = kafka_node_states(call)};
    enum kafka_error error = page_read(call, &self) ? KAFKA_OK : KAFKA_INVALID_REQUEST;
    bool has_more = false;
    int64_t written = 0;
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    size_t begin = kafka_begin_array(&call->out);
    for (size_t i = 0; i < self.count && !has_more && !call->in.is_bad; i++) {
        int order = span_compare(self.names[i], self.topic);
        if ((order < 0 && error == KAFKA_OK) || (order == 0 && written != 0)) {
            continue;
        }
        self.topic = self.names[i];
        self.partition = order == 0 ? self.partition : 0;
        written += self.room != 0;
        has_more = self.room == 0 || page_write_topic(call, &self, error);
    }
    kafka_end_array(&call->out, begin, written);
    KAFKA_WRITE(&call->out, PUT(I8, has_more ? 1 : -1));
    if (has_more) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, self.topic), PUT(I32, self.partition),
                    PUT_TAGS());
    }
    hash64_destroy(&self.nodes);
    mem_free(self.names);
    kafka_reply(call);
}

void kafka_describe_partitions(struct kafka_call *call)
{
    kafka_refresh_catalog(call, page_reply);
}
