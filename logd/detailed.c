/* detailed: the metrics of each stream and consumer group, at /metrics/detailed. The answer is made
 * piece by piece, so that a node with many streams keeps serving its clients meanwhile. Each stream
 * is visited only once, because that takes most of the time. Reads only memory. */
#include "logd/detailed.h"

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
};

struct detailed {
    const struct logd *logd;
    uint64_t *log_groups; /* log groups of the streams that existed at the beginning */
    size_t count;
    size_t next;                /* the next element of log_groups */
    size_t items;               /* streams and groups visited for this piece */
    struct span stream;         /* the name of the stream that is being written */
    struct buf lines[FAMILIES]; /* the lines of each metric that were not sent yet */
    enum family family;         /* the metric that is being sent */
};

static void put_group(void *ud, const char *name, const struct groups_item *item)
{
    struct detailed *self = ud;
    const uint64_t values[FAMILIES] = {
        [GROUP_LAG] = item->lag, [GROUP_IN_FLIGHT] = item->in_flight, [GROUP_DEAD] = item->dead};
    self->items++;
    for (unsigned i = GROUP_LAG; i < FAMILIES; i++) {
        buf_printf(&self->lines[i], "%s{stream=\"%.*s\",group=\"%s\"} %" PRIu64 "\n",
                   families[i].name, (int) self->stream.size, (const char *) self->stream.data,
                   name, values[i]);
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
    for (unsigned i = 0; i < FAMILIES; i++) {
        prometheus_begin(&self->lines[i], families[i].name, families[i].help, "gauge");
    }
    http_answer_pieces(request, PROMETHEUS_TYPE, detailed_piece, detailed_release, self);
}
