/* limits: see the header. Must check all limits of records that logd would check for a native
 * client: it gives every batch of the gateway the large ones (common/wire/large.h). */
#include "frontd/kafka/limits.h"

#include "common/base/clock.h"
#include "common/base/str.h"
#include "common/wire/large.h"

#include "frontd/kafka/topics.h"

enum {
    FRAME_OVERHEAD = 64 << 10,
    LOG_OVERHEAD = 12, /* Kafka's default is 1 MiB and these bytes */
};

static bool has_large_limits(const struct frontd *frontd)
{
    return catalog_mode(frontd->catalog)->level >= CLUSTER_LEVEL_JOBS;
}

/* A native client must be able to get each record in a frame. */
static uint64_t large_bytes(const struct settings *settings)
{
    return min_u64(LARGE_BATCH_BYTES, settings->frame_bytes_max - FRAME_OVERHEAD);
}

uint64_t kafka_message_bytes_most(const struct frontd *frontd)
{
    return max_u64(frontd->settings->record_bytes_max,
                   has_large_limits(frontd) ? large_bytes(frontd->settings) : 0);
}

uint64_t kafka_message_bytes(const struct frontd *frontd, const struct catalog_stream *stream)
{
    uint64_t own = stream != NULL ? stream_spec_view(stream->spec).record_max_bytes : 0;
    return own != 0 ? min_u64(own, kafka_message_bytes_most(frontd))
                    : frontd->settings->record_bytes_max;
}

static bool is_small_as_sent(const struct frontd *frontd, const struct catalog_stream *stream,
                             const struct kafka_partition *partition)
{
    return has_large_limits(frontd) &&
           partition->records.size <= kafka_message_bytes(frontd, stream) + LOG_OVERHEAD;
}

size_t kafka_unpacked_bytes_max(const struct frontd *frontd, const struct catalog_stream *stream,
                                const struct kafka_partition *partition)
{
    bool is_small = is_small_as_sent(frontd, stream, partition);
    return max_u64(frontd->settings->batch_bytes_max, is_small ? large_bytes(frontd->settings) : 0);
}

static bool fits_native_limits(const struct frontd *frontd, const struct catalog_stream *stream,
                               struct span batch)
{
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    uint32_t wrong = 0;
    limits.batch_bytes_max = frontd->settings->batch_bytes_max;
    limits.records_max = (uint32_t) frontd->settings->batch_records_max;
    limits.record_bytes_max =
        min_u64(frontd->settings->record_bytes_max, kafka_message_bytes(frontd, stream));
    return batch_check(batch, &limits, &summary, &wrong) == 0;
}

/* The value of a setting message.timestamp.*.max.ms, or of the older one for both directions. */
static uint64_t distance_ms_max(const struct catalog_stream *first, const char *name)
{
    static const char both[] = "kafka.config.message.timestamp.difference.max.ms";
    uint64_t ms = INT64_MAX;
    bool has_own = str_to_u64(kafka_setting(first, name), &ms) == 0 && ms < INT64_MAX;
    return has_own || str_to_u64(kafka_setting(first, both), &ms) == 0 ? min_u64(ms, INT64_MAX)
                                                                       : INT64_MAX;
}

static bool has_near_times(const struct catalog_stream *first, struct span batch)
{
    uint64_t before_ms = distance_ms_max(first, "kafka.config.message.timestamp.before.max.ms");
    uint64_t after_ms = distance_ms_max(first, "kafka.config.message.timestamp.after.max.ms");
    struct batch_record record;
    if (before_ms == INT64_MAX && after_ms == INT64_MAX) {
        return true;
    }
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    while (batch_next(&batch, &record) == 1) {
        if (record.has_event_ms &&
            (record.event_ms + before_ms < now_ms || record.event_ms > now_ms + after_ms)) {
            return false;
        }
    }
    return true;
}

bool kafka_takes_batch(const struct frontd *frontd, const struct catalog_stream *stream,
                       struct kafka_partition *partition, struct span batch)
{
    const struct catalog_stream *first =
        catalog_find_stream(frontd->catalog, stream->namespace_, partition->topic);
    if (!is_small_as_sent(frontd, stream, partition) &&
        !fits_native_limits(frontd, stream, batch)) {
        partition->error = KAFKA_MESSAGE_TOO_LARGE;
        partition->problem =
            span_of(has_large_limits(frontd)
                        ? "the batch is larger than the topic's max.message.bytes"
                        : "larger records and more headers need `adminctl cluster upgrade`");
    } else if (!partition->has_append_time && !has_near_times(first, batch)) {
        partition->error = KAFKA_INVALID_TIMESTAMP;
        partition->problem = span_of("a timestamp is beyond the topic's message.timestamp limits");
    }
    return partition->error == KAFKA_OK;
}
