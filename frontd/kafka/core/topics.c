/* topics: see the header. Only reads the catalogue. */
#include "frontd/kafka/core/topics.h"

#include "common/base/label.h"
#include "common/wire/client.view.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_txn.h"
#include "common/gateways/timer_table.h"

#include "frontd/session/auth.h"

struct span kafka_setting(const struct catalog_stream *first, const char *name)
{
    return gateway_setting(GATEWAY_STREAM, first->spec, name);
}

int64_t kafka_partition_count(const struct catalog_stream *first)
{
    uint32_t count = gateway_state_of(GATEWAY_STREAM, first->spec).partitions;
    return count != 0 ? count : 1;
}

int64_t kafka_factor(const struct catalog_stream *stream)
{
    uint64_t factor = 0;
    struct span text = kafka_setting(stream, KAFKA_SETTING_PREFIX KAFKA_NOTE_FACTOR);
    return str_to_u64(text, &factor) == 0 && factor <= KAFKA_FACTOR_MAX ? (int64_t) factor : 0;
}

bool kafka_compresses_anew(struct span settings, unsigned codec)
{
    static const char *const names[] = {"gzip", "snappy", "lz4", "zstd"};
    struct span type = label_of(settings, "kafka.config.compression.type");
    for (unsigned i = 0; i < sizeof(names) / sizeof(*names); i++) {
        if (span_is(type, names[i])) {
            return codec != i + 1;
        }
    }
    return false;
}

bool kafka_is_compacted(const struct catalog_stream *first)
{
    struct span policy = kafka_setting(first, "kafka.config.cleanup.policy");
    return memmem(policy.data, policy.size, "compact", strlen("compact")) != NULL;
}

bool kafka_keeps_all(const struct catalog_stream *first)
{
    return kafka_policy_bits(kafka_setting(first, "kafka.config.cleanup.policy")) == 1;
}

int64_t kafka_topic_of(const struct catalog_stream *stream, struct span *ret_topic)
{
    return kafka_partition_in(stream->name, stream->spec, ret_topic);
}

struct span kafka_topic_name(const struct catalog_stream *first)
{
    struct span topic;
    (void) kafka_topic_of(first, &topic); /* it is partition 0 */
    return topic;
}

const struct catalog_stream *kafka_first_stream(const struct kafka_call *call, struct span topic)
{
    char room[NAME_SIZE_MAX];
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_,
                               kafka_partition_name(topic, 0, room));
}

/* The gateway keeps its own state in these streams. */
static bool is_hidden(struct span stream)
{
    return span_is(stream, KAFKA_TXN_TABLE) || span_is(stream, KAFKA_BROKER_STREAM) ||
           span_is(stream, KAFKA_GROUP_SETTINGS);
}

bool kafka_is_reserved(struct span topic)
{
    return kafka_is_internal(topic) || is_hidden(topic);
}

static bool sees(const struct session *session, struct span stream)
{
    return conn_state(session->conn) != CONN_CONNECTED && auth_sees(session, stream);
}

enum kafka_error kafka_find_any_partition(const struct kafka_call *call, struct span topic,
                                          int64_t partition,
                                          const struct catalog_stream **ret_stream)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span namespace_ = call->session->namespace_;
    char room[NAME_SIZE_MAX];
    if (kafka_topic_problem(topic) != NULL) {
        return KAFKA_INVALID_TOPIC;
    }
    struct span name = kafka_partition_name(topic, 0, room);
    const struct catalog_stream *stream =
        is_hidden(name) ? NULL : catalog_find_stream(catalog, namespace_, name);
    if (stream != NULL && !span_equal(kafka_topic_name(stream), topic)) {
        return KAFKA_INVALID_TOPIC; /* one of the two names is the mapped form of the other */
    }
    if (stream != NULL && partition != 0) {
        stream = partition > 0 && partition < kafka_partition_count(stream)
                     ? catalog_find_stream(catalog, namespace_,
                                           kafka_partition_name(topic, partition, room))
                     : NULL;
    }
    *ret_stream = stream;
    if (stream != NULL) {
        return KAFKA_OK;
    }
    return call->is_catalog_in_doubt ? KAFKA_LEADER_NOT_AVAILABLE
                                     : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}

enum kafka_error kafka_find_partition(const struct kafka_call *call, struct span topic,
                                      int64_t partition, const struct catalog_stream **ret_stream)
{
    if (kafka_topic_problem(topic) == NULL &&
        (conn_state(call->session->conn) == CONN_CONNECTED ||
         (call->session->who.rules != NULL && !kafka_may_topic(call, NEED_SEE, topic, 0)))) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    return kafka_find_any_partition(call, topic, partition, ret_stream);
}

enum kafka_error kafka_find_topic_for(const struct kafka_call *call, enum kafka_need need,
                                      struct span topic, const struct catalog_stream **ret_first)
{
    if (kafka_topic_problem(topic) == NULL && !kafka_allows_topic(call, need, topic, 0)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    return kafka_find_any_partition(call, topic, 0, ret_first);
}

static bool is_topic(const struct session *session, const struct catalog_stream *stream)
{
    return !kafka_is_mapped(stream->name, 0) && !is_hidden(stream->name) && !stream->is_mirror &&
           sees(session, stream->name);
}

const struct catalog_stream *kafka_find_topic_id(const struct kafka_call *call, struct span id)
{
    const struct catalog_stream *stream = catalog_find_stream_id(call->frontd->catalog, id);
    return stream != NULL && span_equal(stream->namespace_, call->session->namespace_) &&
                   is_topic(call->session, stream)
               ? stream
               : NULL;
}

bool kafka_is_for_timers(const struct catalog_stream *stream)
{
    return timer_table_may_be(stream->name) && stream_spec_view(stream->spec).timers_of.size != 0;
}

const struct catalog_stream *kafka_next_topic(const struct kafka_call *call, struct span after)
{
    const struct catalog_stream *stream = NULL;
    while ((stream = catalog_next_stream(call->frontd->catalog, call->session->namespace_, after,
                                         span_of(""))) != NULL &&
           (!is_topic(call->session, stream) || kafka_is_for_timers(stream))) {
        after = stream->name;
    }
    return stream;
}
