/* railgun-copier-kafka: copies the topics of a Kafka cluster. This file connects, and lists and
 * describes the partitions. */
#include <stdio.h>
#include <unistd.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"
#include "common/gateways/kafka_topic.h"
#include "copier/kafka/private.h"

enum { TOPICS_US = 2000000, THREADS = 16 };

/* --- connecting --- */

/* A call only times out. The cause, such as a wrong password, is reported here. */
static _Thread_local char cause[TEXT_SIZE];

static void on_error(rd_kafka_t *client, int error, const char *text, void *ud)
{
    (void) client;
    (void) ud;
    if (error != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        login_explain(text, cause);
    }
}

static int on_close(int fd, void *ud)
{
    ((struct source *) ud)->closed++;
    return close(fd);
}

static int connect_to(const char *from, const char *secret, struct source **ret_source,
                      struct buf *why)
{
    static struct source self = {.topics_lock = PTHREAD_MUTEX_INITIALIZER,
                                 .positions_lock = PTHREAD_MUTEX_INITIALIZER};
    rd_kafka_conf_t *conf = login_conf(secret, why);
    if (conf == NULL) {
        return ERR_BAD_CONFIG;
    }
    rd_kafka_conf_set_opaque(conf, &self);
    rd_kafka_conf_set_error_cb(conf, on_error);
    rd_kafka_conf_set_log_cb(conf, NULL);
    bool is_made =
        rd_kafka_conf_set(conf, "bootstrap.servers", from + strlen("kafka://"), NULL, 0) == 0 &&
        login_client(conf,
                     "client.id=railgun-copier socket.timeout.ms=10000 socket.nagle.disable=true "
                     "topic.metadata.refresh.interval.ms=30000 isolation.level=read_uncommitted",
                     &self.admin, why) &&
        login_client(
            conf,
            "isolation.level=read_committed auto.offset.reset=error auto.commit.enable=false "
            "enable.auto.commit=false enable.partition.eof=true check.crcs=true "
            "fetch.wait.max.ms=1 "
            "fetch.queue.backoff.ms=10 max.partition.fetch.bytes=16384 queued.min.messages=100",
            &self.singles, why);
    rd_kafka_conf_set_closesocket_cb(conf, on_close);
    is_made =
        is_made && login_client(conf,
                                "max.partition.fetch.bytes=1048576 queued.min.messages=100000 "
                                "queued.max.messages.kbytes=8192",
                                &self.pages, why);
    if (!is_made) {
        rd_kafka_conf_destroy(conf);
        return ERR_BAD_CONFIG;
    }
    rd_kafka_conf_set_closesocket_cb(conf, NULL);
    self.groups_conf = conf;
    self.positions = hash_new();
    *ret_source = &self;
    return 0;
}

/* --- listing --- */

static int topics_refresh(struct source *self, struct buf *why)
{
    const rd_kafka_metadata_t *topics = NULL;
    rd_kafka_resp_err_t error =
        rd_kafka_metadata(self->admin, true, NULL, &topics, SOURCE_TIMEOUT_MS);
    (void) rd_kafka_poll(self->pages, 0); /* calls on_error */
    (void) rd_kafka_poll(self->singles, 0);
    (void) rd_kafka_poll(self->admin, 0);
    if (error != 0) {
        buf_printf(why, "cannot reach the source: %s", *cause ? cause : rd_kafka_err2str(error));
        return ERR_AGAIN;
    }
    lock_take(&self->topics_lock);
    if (self->topics != NULL) {
        rd_kafka_metadata_destroy(self->topics);
    }
    self->topics = topics;
    lock_give(&self->topics_lock);
    self->topics_us = client_now_us();
    *cause = '\0';
    return 0;
}

static const char *stream_name(const char *topic, int32_t partition, struct buf *name)
{
    char room[NAME_SIZE_MAX];
    buf_reset(name);
    buf_append(name, kafka_partition_name(span_of(topic), partition, room));
    return buf_text(name);
}

/* Add the partitions to the list, and those with a leader also to `ends`. */
static int topic_list(const rd_kafka_metadata_topic_t *topic, struct source_list *list,
                      rd_kafka_topic_partition_list_t *ends, struct buf *why)
{
    LOCAL_BUF(name);
    if (kafka_is_internal(span_of(topic->topic)) ||
        !source_list_wants(list, stream_name(topic->topic, 0, &name))) {
        return 0;
    }
    const char *problem = topic->partition_cnt > KAFKA_PARTITIONS_MAX
                              ? "it has more than 10,000 partitions"
                              : kafka_topic_problem(span_of(topic->topic));
    if (problem != NULL) {
        buf_printf(why, "leave the topic '%s' out with --streams: %s", topic->topic, problem);
        return ERR_BAD_CONFIG;
    }
    for (int i = 0; i < topic->partition_cnt; i++) {
        int32_t id = topic->partitions[i].id;
        source_list_add(list, &(struct source_item){.name = stream_name(topic->topic, id, &name)});
        if (topic->partitions[i].leader >= 0) {
            rd_kafka_topic_partition_list_add(ends, topic->topic, id)->offset = RD_KAFKA_OFFSET_END;
        }
    }
    return 0;
}

static int list_partitions(struct source *self, struct source_list *list, struct buf *why)
{
    LOCAL_BUF(name);
    bool is_fresh = self->topics != NULL && client_now_us() < self->topics_us + TOPICS_US;
    int result = is_fresh ? 0 : topics_refresh(self, why);
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_new(1);
    for (int i = 0; result == 0 && i < self->topics->topic_cnt; i++) {
        result = topic_list(&self->topics->topics[i], list, ends, why);
    }
    bool has_ends =
        result == 0 && rd_kafka_offsets_for_times(self->admin, ends, SOURCE_TIMEOUT_MS) == 0;
    for (int i = 0; has_ends && i < ends->cnt; i++) {
        const rd_kafka_topic_partition_t *end = &ends->elems[i];
        source_list_add(
            list, &(struct source_item){
                      .name = stream_name(end->topic, end->partition, &name),
                      .end = end->err == 0 && end->offset >= 0 ? (uint64_t) end->offset + 1 : 0});
    }
    rd_kafka_topic_partition_list_destroy(ends);
    return result;
}

/* --- one partition --- */

static int reader_open(struct source *source, const char *name, struct reader **ret_reader,
                       struct buf *why)
{
    (void) why;
    struct span topic;
    struct reader *self = *ret_reader = MEM_NEW(struct reader);
    self->source = source;
    self->partition = (int32_t) kafka_partition_of(span_of(name), &topic);
    self->stream = mem_strdup(name);
    LOCAL_BUF(other);
    lock_take(&source->topics_lock);
    for (int i = 0; source->topics != NULL && i < source->topics->topic_cnt; i++) {
        const char *listed = source->topics->topics[i].topic;
        if (strcmp(stream_name(listed, self->partition, &other), name) ==
            0) { /* it may be mapped */
            topic = span_of(listed);
            break;
        }
    }
    self->topic = mem_text(topic.data, topic.size);
    lock_give(&source->topics_lock);
    return 0;
}

static void reader_close(struct reader *self)
{
    mem_free(self->stream);
    mem_free(self->topic);
    mem_free(self);
}

struct listed {
    int partitions; /* of the topic; 0: the partition is gone */
    int32_t leader;
    int factor;
};

static struct listed reader_find(const struct reader *self)
{
    struct listed found = {0};
    lock_take(&self->source->topics_lock);
    for (int i = 0; i < self->source->topics->topic_cnt && found.partitions == 0; i++) {
        const rd_kafka_metadata_topic_t *topic = &self->source->topics->topics[i];
        for (int k = strcmp(topic->topic, self->topic) == 0 ? topic->partition_cnt : 0; k-- > 0;) {
            if (topic->partitions[k].id == self->partition) {
                found = (struct listed){topic->partition_cnt, topic->partitions[k].leader,
                                        topic->partitions[k].replica_cnt};
            }
        }
    }
    lock_give(&self->source->topics_lock);
    return found;
}

static uint64_t reader_connection(struct reader *self)
{
    return self->source->closed << 32 | (uint32_t) reader_find(self).leader;
}

static int reader_range(const struct reader *self, uint64_t *ret_first, uint64_t *ret_end,
                        struct buf *why)
{
    if (reader_find(self).partitions == 0) {
        buf_append_text(why, "the source has no such topic or partition");
        return ERR_NOT_FOUND;
    }
    int result = fetch_offset(self, RD_KAFKA_OFFSET_BEGINNING, ret_first, why);
    return result != 0 ? result : fetch_offset(self, RD_KAFKA_OFFSET_END, ret_end, why);
}

static int reader_describe(struct reader *self, struct source_info *ret_info, struct buf *why)
{
    LOCAL_BUF(lines);
    int result = reader_range(self, &ret_info->first, &ret_info->end, why);
    result = result != 0 ? result : admin_settings(self, reader_find(self).leader, &lines, why);
    struct span settings = buf_span(&lines);
    kafka_settings_to_limits(settings, &ret_info->spec);
    if ((kafka_policy_of(settings) & 1) != 0) {
        kafka_settings_to_compaction(settings, 1, &ret_info->spec);
        ret_info->lag_max_ms = stream_spec_view(buf_span(&ret_info->spec)).tombstone_ms;
    }
    struct listed listed = reader_find(self);
    if (self->partition != 0) {
        buf_reset(&lines);
    }
    kafka_notes_add(&lines, span_of(self->topic), self->partition, listed.factor, span_of(""));
    if (self->partition == 0) {
        kafka_settings_to_first(buf_span(&lines), span_of(""), listed.partitions, &ret_info->spec);
    } else {
        kafka_lines_to_spec(buf_span(&lines), span_of(""), &ret_info->spec);
    }
    return result;
}

static int reader_state(struct reader *self, uint64_t since_us, struct source_state *ret_state,
                        struct buf *why)
{
    LOCAL_BUF(groups);
    int result = admin_groups(self, since_us, &groups, why);
    result = result != 0 ? result : reader_range(self, &ret_state->first, &ret_state->end, why);
    VIEW_EACH (source_group, group, source_state_view(buf_span(&groups)).groups) {
        group.floor = min_u64(group.floor, ret_state->end - 1);
        VIEW_WRITE(&ret_state->groups, source_state, .groups_view = &group);
    }
    return result;
}

int main(int argc, char **argv)
{
    static const struct source_type kafka = {
        .threads = THREADS,
        .connect = connect_to,
        .list = list_partitions,
        .open = reader_open,
        .close = reader_close,
        .connection = reader_connection,
        .describe = reader_describe,
        .state = reader_state,
        .read = fetch_page,
        .peek = fetch_one,
    };
    return copier_main(argc, argv, &kafka);
}
