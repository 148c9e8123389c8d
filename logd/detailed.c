/* detailed: the metrics of each stream and consumer group, at /metrics/detailed. The answer is made
 * piece by piece, so that a node with many streams keeps serving its clients meanwhile. Each stream
 * is visited only once, because that takes most of the time. The number of series is bounded:
 * beyond groups.metrics, a group gets only the series that alerts need, and only if they are
 * not 0. */
#include "logd/detailed.h"

#include "common/base/search.h"
#include "common/gateways/kafka_topic.h"
#include "common/http/prometheus.h"
#include "logd/consumers/groups.h"
#include "logd/stream/body.h"
#include "logd/readers/info.h"

enum { PIECE_ITEMS = 100 }; /* streams and groups to look at for one piece */

enum family {
    STREAM_RECORDS,
    STREAM_BYTES,
    STREAM_NEXT_OFFSET,
    STREAM_HIDDEN,
    GROUP_LAG,
    GROUP_IN_FLIGHT,
    GROUP_DEAD,
    GROUP_AGE, /* from here on, only the leader has the numbers */
    GROUP_MEMBERS,
    GROUP_ACKED,
    GROUP_STALLED,
    LEFT_OUT,
    FAMILIES,
};

static const struct {
    const char *name;
    const char *help;
} families[FAMILIES] = {
    [STREAM_RECORDS] = {"railgun_stream_records", "Records that the stream keeps."},
    [STREAM_BYTES] = {"railgun_stream_bytes", "Size of the records that the stream keeps."},
    [STREAM_NEXT_OFFSET] = {"railgun_stream_next_offset",
                            "Offset of the next record. Its rate is the rate of publishing."},
    [STREAM_HIDDEN] = {"railgun_stream_hidden_records",
                       "Records that an open Kafka transaction holds back. Absent: none."},
    [GROUP_LAG] = {"railgun_group_lag_records", "Records that the group has not acknowledged."},
    [GROUP_IN_FLIGHT] = {"railgun_group_in_flight_records",
                         "Records that consumers of the group hold and have not acknowledged."},
    [GROUP_DEAD] = {"railgun_group_dead_letters",
                    "Dead letters of the group that were neither replayed nor dropped."},
    [GROUP_AGE] = {"railgun_group_oldest_age_seconds",
                   "Age of the oldest record that the group has not acknowledged."},
    [GROUP_MEMBERS] = {"railgun_group_members", "Consumers of the group, of any protocol."},
    [GROUP_ACKED] = {"railgun_group_finished_records_total",
                     "Records that the group has acknowledged or committed at this logd."},
    [GROUP_STALLED] = {"railgun_group_stalled",
                       "1 if the group is stalled. Then the label cause says why."},
    [LEFT_OUT] = {"railgun_groups_left_out",
                  "Groups beyond groups.metrics, which lack most of their series."},
};

struct detailed {
    const struct logd *logd;
    uint64_t *log_groups; /* log groups of the streams that existed at the beginning */
    size_t count;
    size_t next;        /* the next element of log_groups */
    size_t items;       /* streams and groups visited for this piece */
    struct span stream; /* the name of the stream that is being written */
    struct span topic;  /* Kafka's name of that stream, without the namespace */
    int64_t partition;
    bool is_topic; /* the stream is known to belong to a Kafka topic */
    bool leads;
    uint64_t groups;            /* that were visited so far */
    struct buf lines[FAMILIES]; /* the lines of each metric that were not sent yet */
    enum family family;         /* the metric that is being sent */
};

/* The names of streams, groups and topics have no characters that a label must escape. */
static void put_labels(const struct detailed *self, struct span group, bool is_of_kafka,
                       struct buf *out)
{
    buf_printf(out, "stream=\"%.*s\",group=\"%.*s\"", (int) self->stream.size,
               (const char *) self->stream.data, (int) group.size, (const char *) group.data);
    if (self->is_topic || is_of_kafka) {
        buf_printf(out, ",topic=\"%.*s\",partition=\"%" PRId64 "\"", (int) self->topic.size,
                   (const char *) self->topic.data, self->partition);
    }
}

static void put_group(void *ud, struct span name, const struct groups_item *item)
{
    struct detailed *self = ud;
    const uint64_t values[FAMILIES] = {[GROUP_LAG] = item->lag,
                                       [GROUP_IN_FLIGHT] = item->in_flight,
                                       [GROUP_DEAD] = item->dead,
                                       [GROUP_AGE] = item->lag_ms / 1000,
                                       [GROUP_MEMBERS] = item->members,
                                       [GROUP_ACKED] = item->acked,
                                       [GROUP_STALLED] = item->stall_cause != NULL};
    bool has_room = self->groups++ < self->logd->options.metrics_groups_max;
    LOCAL_BUF(labels);
    put_labels(self, name, item->is_of_kafka, &labels);
    self->items++;
    for (unsigned i = GROUP_LAG; i < (self->leads ? LEFT_OUT : GROUP_AGE); i++) {
        bool is_alarm = (i == GROUP_DEAD || i == GROUP_STALLED) && values[i] != 0;
        if (i == GROUP_STALLED && is_alarm) {
            buf_printf(&labels, ",cause=\"%s\"", item->stall_cause);
        }
        if (has_room || is_alarm) {
            buf_printf(&self->lines[i], "%s{%s} %" PRIu64 "\n", families[i].name, buf_text(&labels),
                       values[i]);
        }
    }
}

static void put_stream(struct detailed *self, struct stream *stream)
{
    const uint64_t values[GROUP_LAG] = {
        [STREAM_RECORDS] = info_records(stream),
        [STREAM_BYTES] = size_shown(stream),
        [STREAM_NEXT_OFFSET] = stream->next_offset,
        [STREAM_HIDDEN] = removal_kept(stream, stream_stable_offset(stream), UINT64_MAX)};
    for (unsigned i = 0; i < (values[STREAM_HIDDEN] != 0 ? GROUP_LAG : STREAM_HIDDEN); i++) {
        buf_printf(&self->lines[i], "%s{stream=\"%.*s\"} %" PRIu64 "\n", families[i].name,
                   (int) self->stream.size, (const char *) self->stream.data, values[i]);
    }
    struct span spec = entry_config_view(buf_span(&stream->config)).spec;
    self->partition = kafka_partition_in(stream_name(stream), spec, &self->topic);
    self->is_topic = self->partition != 0 || gateway_state_of(GATEWAY_STREAM, spec).partitions > 1;
    self->leads = stream_leads(stream);
    groups_list(stream->groups, put_group, self);
}

/* Write the next piece. Prometheus requires that all values of a metric are together. So while the
 * streams are visited, only the lines of the first metric are sent. Those of the other metrics are
 * kept until all streams were visited. */
static void detailed_piece(void *ud, struct buf *out)
{
    struct detailed *self = ud;
    if (self->family == FAMILIES) {
        return;
    }
    for (self->items = 0; self->next < self->count && self->items < PIECE_ITEMS; self->items++) {
        struct stream *stream = streams_find(self->logd, self->log_groups[self->next++]);
        if (stream != NULL && !stream_is_gone(stream) && stream->groups != NULL) {
            self->stream = stream_path(stream);
            if (self->stream.size != 0) {
                put_stream(self, stream);
            }
        }
    }
    if (self->family == LEFT_OUT) {
        uint64_t shown = min_u64(self->groups, self->logd->options.metrics_groups_max);
        buf_printf(&self->lines[LEFT_OUT], "%s %" PRIu64 "\n", families[LEFT_OUT].name,
                   self->groups - shown);
    }
    /* exchange the buffers: copying the lines of many streams would take long */
    struct buf empty = *out;
    *out = self->lines[self->family];
    self->lines[self->family] = empty;
    if (self->next == self->count) {
        self->family++;
    }
    if (out->size == 0) {
        buf_append_byte(out, '\n'); /* an empty piece would end the answer */
    }
}

static void detailed_release(void *ud)
{
    struct detailed *self = ud;
    for (unsigned i = 0; i < FAMILIES; i++) {
        buf_release(&self->lines[i]);
    }
    mem_free(self->log_groups);
    mem_free(self);
}

void detailed_handle(void *ud, struct http_request *request)
{
    struct logd *logd = ud;
    struct detailed *self = MEM_NEW(struct detailed);
    self->logd = logd;
    self->log_groups = mem_new_array(hash64_count(logd->streams), sizeof(self->log_groups[0]));
    STREAM_EACH (logd, stream) {
        self->log_groups[self->count++] = stream->log_group;
    }
    /* The oldest streams come first, so that each answer has the same groups. */
    SORT_NUMBERS(self->log_groups, self->count);
    for (unsigned i = 0; i < FAMILIES; i++) {
        prometheus_begin(&self->lines[i], families[i].name, families[i].help,
                         i == GROUP_ACKED ? "counter" : "gauge");
    }
    http_answer_pieces(request, PROMETHEUS_TYPE, detailed_piece, detailed_release, self);
}
