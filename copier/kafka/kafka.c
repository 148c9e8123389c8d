/* railgun-copier-kafka: copies the topics of a Kafka cluster. This file connects, and describes
 * the partitions. */
#include <stdio.h>
#include <unistd.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "copier/kafka/private.h"

enum { THREADS = 16 };

/* --- connecting --- */

/* A call only times out. The cause, such as a wrong password, is reported here. */
static _Thread_local char cause[TEXT_SIZE];

/* Does this client log in with SCRAM, in a librdkafka that repeats its nonce? */
static bool has_faulty_scram(rd_kafka_t *client)
{
    enum { SCRAM_VERSION = 0x02060100 };
    char mechanism[TEXT_SIZE] = "";
    size_t size = sizeof(mechanism);
    (void) rd_kafka_conf_get(rd_kafka_conf(client), "sasl.mechanisms", mechanism, &size);
    return rd_kafka_version() < SCRAM_VERSION &&
           span_begins_with(span_of(mechanism), span_of("SCRAM"));
}

static void on_error(rd_kafka_t *client, int error, const char *text, void *ud)
{
    (void) ud;
    if (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && has_faulty_scram(client)) {
        (void) str_format(cause, TEXT_SIZE,
                          "check the password. Also, librdkafka %s cannot log in at Kafka 4 with "
                          "SCRAM: install 2.6.1 or later (docs/reference/install-details.md), or "
                          "use PLAIN or a client certificate. %s",
                          rd_kafka_version_str(), text);
    } else if (error != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        (void) str_format(cause, TEXT_SIZE, "%s", text);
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
    static struct source self = {.lock = PTHREAD_MUTEX_INITIALIZER};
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
    self.groups = positions_new(&self, conf);
    *ret_source = &self;
    return 0;
}

/* --- listing --- */

static int list_partitions(struct source *self, struct source_list *list, struct buf *why)
{
    bool is_asked = self->topics == NULL || self->asked_us != source_list_asked_us(list);
    rd_kafka_resp_err_t error = topics_refresh(self, list);
    (void) rd_kafka_poll(self->pages, 0); /* calls on_error */
    (void) rd_kafka_poll(self->singles, 0);
    (void) rd_kafka_poll(self->admin, 0);
    if (error != 0) {
        buf_printf(why, "cannot reach the source: %s", *cause ? cause : rd_kafka_err2str(error));
        return ERR_AGAIN;
    }
    if (!self->has_failed) {
        *cause = '\0';
    }
    if (is_asked) {
        self->asked_us = source_list_asked_us(list);
        positions_refresh(self->groups, list);
    }
    topics_list(self, list);
    if (self->lacks_ids) {
        remarks_add(source_list_remarks(list), REMARK(CHANGED),
                    "librdkafka %s shows no topic IDs, so a topic that was created again is "
                    "recognised only by its records",
                    rd_kafka_version_str());
    }
    lock_take(&self->lock);
    buf_append(source_list_remarks(list), buf_span(&self->remarks));
    lock_give(&self->lock);
    return 0;
}

/* --- one partition --- */

static int reader_open(struct source *source, const char *name, struct reader **ret_reader,
                       struct buf *why)
{
    (void) why;
    struct reader *self = *ret_reader = MEM_NEW(struct reader);
    self->source = source;
    self->stream = mem_strdup(name);
    self->topic = topics_name_of(source, name, &self->partition);
    return 0;
}

static void reader_close(struct reader *self)
{
    mem_free(self->stream);
    mem_free(self->topic);
    mem_free(self);
}

static struct listed reader_find(const struct reader *self)
{
    return topics_find(self->source, self->topic, self->partition);
}

static uint64_t reader_connection(struct reader *self)
{
    return (self->source->closed + self->moves) << 32 | (uint32_t) reader_find(self).leader;
}

static int reader_range(const struct reader *self, uint64_t *ret_first, uint64_t *ret_end,
                        struct buf *why)
{
    if (reader_find(self).partitions == 0) {
        return topics_explain_missing(self, why);
    }
    int result = fetch_offset(self, RD_KAFKA_OFFSET_BEGINNING, ret_first, why);
    return result != 0 ? result : fetch_offset(self, RD_KAFKA_OFFSET_END, ret_end, why);
}

static int reader_describe(struct reader *self, struct source_info *ret_info, struct buf *why)
{
    LOCAL_BUF(lines);
    struct listed listed = reader_find(self);
    int result = reader_range(self, &ret_info->first, &ret_info->end, why);
    if (result == 0) {
        result = admin_settings(self, listed.leader, &lines, &ret_info->remarks, why);
    }
    if (result == ERR_AGAIN) {
        self->source->has_failed = true;
    }
    if (ret_info->end > 1 && !uuid_is_nil(&listed.id)) { /* an empty topic may be replaced */
        buf_append(&ret_info->id, uuid_span(&listed.id));
    }
    if (kafka_is_mapped(span_of(self->topic), 0)) {
        remarks_add(&ret_info->remarks, REMARK(CHANGED),
                    "the topic '%s' keeps its name only for Kafka's clients", self->topic);
    }
    LOCAL_BUF(note);
    kafka_segment_note(buf_span(&lines), &note);
    buf_append(&lines, buf_span(&note));
    struct span settings = buf_span(&lines);
    kafka_settings_to_limits(settings, &ret_info->spec);
    if ((kafka_policy_of(settings) & 1) != 0) {
        kafka_settings_to_compaction(settings, 1, &ret_info->spec);
        ret_info->lag_max_ms = stream_spec_view(buf_span(&ret_info->spec)).tombstone_ms;
    }
    if (self->partition != 0) {
        buf_set(&lines, buf_span(&note));
        buf_reset(&ret_info->remarks);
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
    int result = positions_of(self, since_us, &groups, ret_state, why);
    result = result != 0 ? result : reader_range(self, &ret_state->first, &ret_state->end, why);
    VIEW_EACH (source_group, group, source_state_view(buf_span(&groups)).groups) {
        if (group.floor >= ret_state->end) {
            LOCAL_BUF(name);
            kafka_group_name(&name, group.name, group.spec);
            remarks_add(&ret_state->remarks, REMARK(CHANGED),
                        "group '%s' has committed an offset beyond the end: here it is at the end",
                        buf_text(&name));
        }
        group.floor = min_u64(group.floor, ret_state->end - 1);
        VIEW_WRITE(&ret_state->groups, source_state, .groups_view = &group);
    }
    return result;
}

int main(int argc, char **argv)
{
    static const struct source_type kafka = {
        .id_is_stable = true,
        .is_costly_to_describe = true,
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
