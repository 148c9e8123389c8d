/* limits: see the header. Must check all limits of records that logd would check for a native
 * client: it gives every batch of the gateway the large ones (common/wire/large.h). */
#include "frontd/kafka/limits.h"

#include "common/base/clock.h"
#include "common/base/label.h"
#include "common/wire/large.h"

#include "frontd/kafka/records.h"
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

uint64_t kafka_message_bytes_default(const struct frontd *frontd)
{
    return kafka_message_bytes(frontd, NULL) + LOG_OVERHEAD;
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
static uint64_t distance_ms_max(struct span settings, const char *name)
{
    static const char both[] = "kafka.config.message.timestamp.difference.max.ms";
    uint64_t ms = INT64_MAX;
    bool has_own = str_to_u64(label_of(settings, name), &ms) == 0 && ms < INT64_MAX;
    return has_own || str_to_u64(label_of(settings, both), &ms) == 0 ? min_u64(ms, INT64_MAX)
                                                                     : INT64_MAX;
}

struct kafka_times kafka_allowed_times(const struct kafka_partition *partition)
{
    uint64_t before_ms =
        distance_ms_max(partition->settings, "kafka.config.message.timestamp.before.max.ms");
    uint64_t after_ms =
        distance_ms_max(partition->settings, "kafka.config.message.timestamp.after.max.ms");
    if (partition->gives_append_time || (before_ms == INT64_MAX && after_ms == INT64_MAX)) {
        return (struct kafka_times){0, UINT64_MAX};
    }
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    return (struct kafka_times){now_ms - min_u64(before_ms, now_ms), now_ms + after_ms};
}

static bool unpacks_too_much(const struct kafka_partition *partition, struct span batch)
{
    struct span limit =
        label_of(partition->settings, "kafka.config.max.decompressed.message.bytes");
    uint64_t most = 0;
    if (str_to_u64(limit, &most) != 0 || batch.size <= most ||
        kafka_records_codec(partition->records) == 0) {
        return false;
    }
    for (struct batch_record record; batch_next(&batch, &record) == 1;) {
        if (record.raw.size > most) {
            return true;
        }
    }
    return false;
}

bool kafka_takes_batch(const struct frontd *frontd, const struct catalog_stream *stream,
                       struct kafka_partition *partition, struct span batch)
{
    if (!is_small_as_sent(frontd, stream, partition) &&
        !fits_native_limits(frontd, stream, batch)) {
        partition->error = KAFKA_MESSAGE_TOO_LARGE;
        partition->problem =
            span_of(has_large_limits(frontd)
                        ? "the batch is larger than the topic's max.message.bytes"
                        : "larger records and more headers need `adminctl cluster upgrade`");
    } else if (unpacks_too_much(partition, batch)) {
        partition->error = KAFKA_INVALID_RECORD;
        partition->problem = span_of("a record is larger than max.decompressed.message.bytes");
    }
    return partition->error == KAFKA_OK;
}
