/* topics: lists the wanted partitions, and knows their leaders and their topics' IDs. Kafka can
 * only list all topics, so a large cluster is asked seldom. Must not take a topic for deleted
 * unless Kafka says so. */
#include <poll.h>

#include "common/base/bytes.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "copier/kafka/private.h"

enum {
    TOPICS_US_MIN = 2000000,
    TOPICS_US_MAX = 60000000,
    PARTITION_US = 20000, /* between two lists of all topics, for each partition in them */
    IDLE_MS = 2,          /* between two lists of ends that are equal, for each of them */
    IDLE_MS_MAX = 2000,
};

struct topics {
    const rd_kafka_metadata_t *all;
    struct hash *wanted; /* struct topic, by name */
    struct hash *mapped; /* struct mapped, by stream */
    uint64_t due_us;
};

struct topic {
    const rd_kafka_metadata_topic_t *listed;
    struct uuid id;
};

struct mapped {
    const char *topic;
    char stream[NAME_SIZE_MAX];
};

static const char *stream_name(const char *topic, int32_t partition, struct buf *name)
{
    char room[NAME_SIZE_MAX];
    buf_set(name, kafka_partition_name(span_of(topic), partition, room));
    return buf_text(name);
}

/* --- IDs, which need librdkafka 2.3 --- */

struct id_calls {
    void *(*names_new)(const char **names, size_t count);
    void (*names_destroy)(void *names);
    void (*describe)(rd_kafka_t *client, const void *names, const rd_kafka_AdminOptions_t *options,
                     rd_kafka_queue_t *queue);
    const void **(*topics)(const rd_kafka_event_t *answer, size_t *ret_count);
    const char *(*name)(const void *topic);
    const void *(*id)(const void *topic);
    int64_t (*high)(const void *id);
    int64_t (*low)(const void *id);
};

static bool id_calls_find(struct id_calls *self)
{
    return admin_find((void *) &self->names_new, "rd_kafka_TopicCollection_of_topic_names") &&
           admin_find((void *) &self->names_destroy, "rd_kafka_TopicCollection_destroy") &&
           admin_find((void *) &self->describe, "rd_kafka_DescribeTopics") &&
           admin_find((void *) &self->topics, "rd_kafka_DescribeTopics_result_topics") &&
           admin_find((void *) &self->name, "rd_kafka_TopicDescription_name") &&
           admin_find((void *) &self->id, "rd_kafka_TopicDescription_topic_id") &&
           admin_find((void *) &self->high, "rd_kafka_Uuid_most_significant_bits") &&
           admin_find((void *) &self->low, "rd_kafka_Uuid_least_significant_bits");
}

static rd_kafka_resp_err_t ids_read(struct source *source, const struct topics *topics)
{
    struct id_calls calls = {0};
    size_t count = 0;
    source->lacks_ids = !id_calls_find(&calls);
    if (source->lacks_ids || hash_count(topics->wanted) == 0) {
        return RD_KAFKA_RESP_ERR_NO_ERROR;
    }
    const char **names = MEM_NEW_ARRAY(hash_count(topics->wanted), const char *);
    HASH_EACH (const struct topic, topic, topics->wanted) {
        names[count++] = topic->listed->topic;
    }
    void *request = calls.names_new(names, count);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(source->admin);
    /* A bootstrap address has no ID. Without one, the request would wait for a controller. */
    const rd_kafka_metadata_t *all = topics->all;
    bool needs_other = all->orig_broker_id < 0 && all->broker_cnt != 0;
    rd_kafka_AdminOptions_t *options =
        admin_options(source->admin, needs_other ? all->brokers[0].id : all->orig_broker_id);
    calls.describe(source->admin, request, options, queue);
    rd_kafka_AdminOptions_destroy(options);
    calls.names_destroy(request);
    mem_free((void *) names);
    rd_kafka_event_t *answer = admin_answer(queue);
    rd_kafka_resp_err_t error = rd_kafka_event_error(answer);
    const void **found = error == 0 ? calls.topics(answer, &count) : NULL;
    for (size_t i = 0; found != NULL && i < count; i++) {
        struct topic *topic =
            found[i] != NULL ? hash_get(topics->wanted, span_of(calls.name(found[i]))) : NULL;
        if (topic != NULL) {
            bytes_put_big_u64(topic->id.bytes, (uint64_t) calls.high(calls.id(found[i])));
            bytes_put_big_u64(topic->id.bytes + 8, (uint64_t) calls.low(calls.id(found[i])));
        }
    }
    rd_kafka_event_destroy(answer);
    return error;
}

/* --- all topics --- */

static void topics_destroy(struct topics **self)
{
    if (*self != NULL) {
        rd_kafka_metadata_destroy((*self)->all);
        hash_destroy_all(&(*self)->wanted);
        hash_destroy_all(&(*self)->mapped);
    }
    MEM_FREE(*self);
}

static void topic_add(struct topics *self, const rd_kafka_metadata_topic_t *listed)
{
    struct span name = span_of(listed->topic);
    struct topic *topic = MEM_NEW(struct topic);
    topic->listed = listed;
    mem_free(hash_put(self->wanted, name, topic));
    for (int i = 0; i < listed->partition_cnt && i < KAFKA_PARTITIONS_MAX; i++) {
        if (kafka_is_mapped(name, i)) {
            struct mapped *mapped = MEM_NEW(struct mapped);
            mapped->topic = listed->topic;
            mem_free(hash_put(self->mapped, kafka_partition_name(name, i, mapped->stream), mapped));
        }
    }
}

static struct topics *topics_new(const rd_kafka_metadata_t *all, const struct source_list *list)
{
    LOCAL_BUF(name);
    uint64_t pause_us = 0;
    struct topics *self = MEM_NEW(struct topics);
    *self = (struct topics){.all = all, .wanted = hash_new(), .mapped = hash_new()};
    for (int i = 0; i < all->topic_cnt; i++) {
        const rd_kafka_metadata_topic_t *topic = &all->topics[i];
        pause_us += (uint64_t) topic->partition_cnt * PARTITION_US;
        if (strcmp(topic->topic, SHARE_STATE_TOPIC) == 0 ||
            (!kafka_is_internal(span_of(topic->topic)) &&
             source_list_wants(list, stream_name(topic->topic, 0, &name)))) {
            topic_add(self, topic);
        }
    }
    self->due_us = client_now_us() + min_u64(pause_us, TOPICS_US_MAX);
    return self;
}

/* A client that has not connected yet knows only the mirror's address, whose broker may die. */
static void brokers_note(struct source *self, const rd_kafka_metadata_t *all)
{
    LOCAL_BUF(brokers);
    uint64_t sum = 0;
    for (int i = 0; i < all->broker_cnt; i++) {
        const rd_kafka_metadata_broker_t *broker = &all->brokers[i];
        size_t begin = brokers.size;
        buf_printf(&brokers, strchr(broker->host, ':') != NULL ? "[%s]:%d," : "%s:%d,",
                   broker->host, broker->port);
        sum += hash_bytes(span_after(buf_span(&brokers), begin), (uint64_t) broker->id);
    }
    if (sum != self->brokers_sum && brokers.size != 0) {
        brokers.size--;
        buf_set(&self->brokers, buf_span(&brokers));
        self->brokers_sum = sum;
        (void) rd_kafka_brokers_add(self->admin, buf_text(&brokers)); /* returns their number */
        (void) rd_kafka_brokers_add(self->pages, buf_text(&brokers));
        (void) rd_kafka_brokers_add(self->singles, buf_text(&brokers));
    }
}

rd_kafka_resp_err_t topics_refresh(struct source *self, const struct source_list *list)
{
    const rd_kafka_metadata_t *all = NULL;
    uint64_t now_us = client_now_us();
    if (self->topics != NULL && self->topics_us >= source_list_asked_us(list) &&
        now_us <
            max_u64(self->topics_us + TOPICS_US_MIN, self->has_failed ? 0 : self->topics->due_us)) {
        return RD_KAFKA_RESP_ERR_NO_ERROR;
    }
    rd_kafka_resp_err_t error = rd_kafka_metadata(self->admin, true, NULL, &all, SOURCE_TIMEOUT_MS);
    struct topics *topics = error == 0 ? topics_new(all, list) : NULL;
    if (topics != NULL && (error = ids_read(self, topics)) == 0) {
        struct topics *old = self->topics;
        lock_take(&self->lock);
        self->topics = topics;
        brokers_note(self, all);
        lock_give(&self->lock);
        self->topics_us = now_us;
        self->has_failed = false;
        topics = old;
    }
    topics_destroy(&topics);
    return error;
}

/* --- the list --- */

static const char *topic_problem(const rd_kafka_metadata_topic_t *topic,
                                 const struct source_list *list)
{
    LOCAL_BUF(last);
    struct span name = span_of(topic->topic);
    if (topic->partition_cnt == 0) {
        return "Kafka does not show the topic's partitions";
    }
    if (topic->partition_cnt > KAFKA_PARTITIONS_MAX) {
        return "the topic has more than 10,000 partitions";
    }
    if (span_is(name, KAFKA_BROKER_STREAM) || span_is(name, KAFKA_GROUP_SETTINGS)) {
        return "Railgun keeps its own settings under this name";
    }
    if (!source_list_wants(list, stream_name(topic->topic, topic->partition_cnt - 1, &last))) {
        return "the topic's other partitions get shortened names, which --streams does not match";
    }
    return kafka_topic_problem(name);
}

/* Add the partitions to the list, and those with a leader also to `ends`. */
static void topic_list(struct source *self, const rd_kafka_metadata_topic_t *topic,
                       struct source_list *list, rd_kafka_topic_partition_list_t *ends)
{
    LOCAL_BUF(name);
    const char *problem = topic_problem(topic, list);
    if (problem != NULL) {
        source_list_add(list, &(struct source_item){.name = stream_name(topic->topic, 0, &name),
                                                    .problem = problem});
        return;
    }
    for (int i = 0; i < topic->partition_cnt; i++) {
        int32_t id = topic->partitions[i].id;
        source_list_add(list, &(struct source_item){.name = stream_name(topic->topic, id, &name)});
        if (topic->partitions[i].leader >= 0) {
            rd_kafka_topic_partition_list_add(ends, topic->topic, id)->offset = RD_KAFKA_OFFSET_END;
        } else {
            self->has_failed = true;
        }
    }
}

void topics_list(struct source *self, struct source_list *list)
{
    LOCAL_BUF(name);
    uint64_t sum = 0;
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_new(1);
    HASH_EACH (const struct topic, topic, self->topics->wanted) {
        if (strcmp(topic->listed->topic, SHARE_STATE_TOPIC) != 0) {
            topic_list(self, topic->listed, list, ends);
        }
    }
    if (self->is_idle) { /* a shorter pause does no harm */
        (void) poll(NULL, 0, (int) min_u64((uint64_t) ends->cnt * IDLE_MS, IDLE_MS_MAX));
    }
    bool has_ends = rd_kafka_offsets_for_times(self->admin, ends, SOURCE_TIMEOUT_MS) == 0;
    for (int i = 0; i < ends->cnt; i++) {
        const rd_kafka_topic_partition_t *end = &ends->elems[i];
        if (!has_ends || end->err != 0 || end->offset < 0) {
            self->has_failed = true;
            continue;
        }
        const struct topic *topic = hash_get(self->topics->wanted, span_of(end->topic));
        const struct source_item item = {.name = stream_name(end->topic, end->partition, &name),
                                         .id = topic->id,
                                         .end = (uint64_t) end->offset + 1};
        source_list_add(list, &item);
        sum += hash_bytes(buf_span(&name), item.end);
    }
    self->is_idle = sum == self->ends_sum;
    self->ends_sum = sum;
    rd_kafka_topic_partition_list_destroy(ends);
}

/* --- one partition --- */

char *topics_name_of(struct source *self, const char *stream, int32_t *ret_partition)
{
    struct span topic;
    *ret_partition = (int32_t) kafka_partition_of(span_of(stream), &topic);
    lock_take(&self->lock);
    const struct mapped *mapped = hash_get(self->topics->mapped, span_of(stream));
    char *name = mapped != NULL ? mem_strdup(mapped->topic) : mem_text(topic.data, topic.size);
    lock_give(&self->lock);
    return name;
}

struct listed topics_find(struct source *self, const char *name, int32_t partition)
{
    struct listed found = {0};
    lock_take(&self->lock);
    const struct topic *topic = hash_get(self->topics->wanted, span_of(name));
    int count = topic != NULL && partition >= 0 ? topic->listed->partition_cnt : 0;
    for (int i = 0; partition < count && i < count && found.partitions == 0; i++) {
        const rd_kafka_metadata_partition_t *each =
            &topic->listed->partitions[(partition + i) % count]; /* they are often in order */
        if (each->id == partition) {
            found = (struct listed){count, each->leader, each->replica_cnt, topic->id};
        }
    }
    lock_give(&self->lock);
    return found;
}

bool topics_name_by_id(struct source *self, struct span id, struct buf *name)
{
    lock_take(&self->lock);
    HASH_EACH (const struct topic, topic, self->topics->wanted) {
        if (span_equal(uuid_span(&topic->id), id)) {
            buf_set(name, span_of(topic->listed->topic));
        }
    }
    lock_give(&self->lock);
    return name->size != 0;
}

/* The list also lacks the topics that the login may not see. */
int topics_explain_missing(const struct reader *reader, struct buf *why)
{
    rd_kafka_t *admin = reader->source->admin;
    const rd_kafka_metadata_t *found = NULL;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(admin, reader->topic, NULL);
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__INVALID_ARG;
    if (topic != NULL) {
        error = rd_kafka_metadata(admin, false, topic, &found, SOURCE_TIMEOUT_MS);
        rd_kafka_topic_destroy(topic);
    }
    if (error == 0) {
        error = found->topic_cnt == 1 ? found->topics->err : RD_KAFKA_RESP_ERR__BAD_MSG;
        if (error == 0) {
            error = found->topics->partition_cnt > reader->partition
                        ? RD_KAFKA_RESP_ERR__OUTDATED
                        : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
        }
        rd_kafka_metadata_destroy(found);
    }
    if (error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        return kafka_check(error, "find the topic", why);
    }
    buf_append_text(why, "the source has no such topic or partition");
    return ERR_NOT_FOUND;
}
