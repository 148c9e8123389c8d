/* limits: see the header. Must check all limits of records that logd would check for a native
 * client: it gives every batch of the gateway the large ones (common/wire/large.h). */
#include "frontd/kafka/core/limits.h"

#include "common/base/clock.h"
#include "common/base/label.h"
#include "common/gateways/timer_table.h"
#include "common/wire/large.h"

#include "frontd/kafka/core/records.h"
#include "frontd/kafka/core/topics.h"

enum {
    FRAME_OVERHEAD = 64 << 10,
    LOG_OVERHEAD = 12, /* Kafka's default is 1 MiB and these bytes */
};

/* A native client must be able to get each record in a frame. */
static uint64_t large_bytes(const struct settings *settings)
{
    return min_u64(LARGE_BATCH_BYTES, settings->frame_bytes_max - FRAME_OVERHEAD);
}

/* The highest max.message.bytes that can take effect. */
static uint64_t message_bytes_most(const struct frontd *frontd)
{
    return max_u64(frontd->settings->record_bytes_max, large_bytes(frontd->settings));
}

uint64_t kafka_message_bytes(const struct frontd *frontd, const struct catalog_stream *stream)
{
    uint64_t own = stream != NULL ? stream_spec_view(stream->spec).record_max_bytes : 0;
    return own != 0 ? min_u64(own, message_bytes_most(frontd)) : frontd->settings->record_bytes_max;
}

uint64_t kafka_message_bytes_default(const struct frontd *frontd)
{
    return kafka_message_bytes(frontd, NULL) + LOG_OVERHEAD;
}

static void limit_sizes(struct kafka_rules *rules, const struct frontd *frontd,
                        const struct catalog_stream *stream, size_t sent_bytes)
{
    const struct settings *settings = frontd->settings;
    uint64_t message_bytes = kafka_message_bytes(frontd, stream);
    if (sent_bytes <= message_bytes + LOG_OVERHEAD) {
        rules->bytes_max = max_u64(settings->batch_bytes_max, large_bytes(settings));
        return;
    }
    rules->native = batch_limits_default();
    rules->native.batch_bytes_max = rules->bytes_max = settings->batch_bytes_max;
    rules->native.records_max = (uint32_t) settings->batch_records_max;
    rules->native.record_bytes_max = min_u64(settings->record_bytes_max, message_bytes);
    rules->too_large = "the batch is larger than the topic's max.message.bytes";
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

static struct kafka_times allowed_times(const struct kafka_partition *partition)
{
    uint64_t before_ms =
        distance_ms_max(partition->settings, "kafka.config.message.timestamp.before.max.ms");
    uint64_t after_ms =
        distance_ms_max(partition->settings, "kafka.config.message.timestamp.after.max.ms");
    if (partition->gives_append_time || (before_ms == INT64_MAX && after_ms == INT64_MAX)) {
        return (struct kafka_times){0, UINT64_MAX};
    }
    uint64_t now_ms = clock_real_us() / 1000;
    return (struct kafka_times){now_ms - min_u64(before_ms, now_ms), now_ms + after_ms};
}

static uint64_t unpacked_record_bytes_max(struct span settings)
{
    struct span limit = label_of(settings, "kafka.config.max.decompressed.message.bytes");
    uint64_t most = 0;
    return str_to_u64(limit, &most) == 0 ? most : UINT64_MAX;
}

static bool keeps_packed(const struct catalog_stream *stream, struct span settings)
{
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    return !spec.table && spec.per_key == 0 && !spec.recompress &&
           !span_is(label_of(settings, "kafka.config.compression.type"), "uncompressed");
}

static bool runs_need_keys(const struct kafka_call *call, const struct catalog_stream *table)
{
    struct span name;
    (void) kafka_partition_of(stream_spec_view(table->spec).timers_of, &name); /* any partition */
    const struct catalog_stream *first = session_stream(call->session, name);
    return first != NULL && kafka_is_compacted(first);
}

struct kafka_rules kafka_rules_of(const struct kafka_call *call,
                                  const struct catalog_stream *stream,
                                  const struct kafka_partition *partition)
{
    struct span settings = partition->settings;
    unsigned codec = kafka_records_codec(partition->records);
    struct kafka_rules rules = {
        .record_bytes_max = codec != PACKED_NONE ? unpacked_record_bytes_max(settings) : UINT64_MAX,
        .times = allowed_times(partition),
        .needs_keys = partition->is_compacted,
        .may_be_old = call->in.version < 3,
        .marks_times = partition->gives_append_time != partition->has_append_time,
        .shows_stored_time = partition->gives_append_time,
        .compresses_anew = kafka_compresses_anew(settings, codec),
        .may_pack = codec != PACKED_NONE && stream != NULL && keeps_packed(stream, settings),
    };
    if (stream != NULL && kafka_is_for_timers(stream)) {
        rules.sets_timers = true;
        rules.needs_keys = runs_need_keys(call, stream);
    } else if (stream != NULL && timer_table_may_be(stream->name)) {
        rules.refuses_timers = true;
        rules.may_pack = false; /* the headers must be read */
    }
    limit_sizes(&rules, call->frontd, stream, partition->records.size);
    return rules;
}
