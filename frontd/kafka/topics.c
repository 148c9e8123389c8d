/* topics: see the header. Only reads the catalogue. */
#include "frontd/kafka/topics.h"

#include "common/wire/client.view.h"
#include "common/gateways/kafka_txn.h"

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

bool kafka_has_append_time(const struct catalog_stream *first)
{
    return span_is(kafka_setting(first, "kafka.config.message.timestamp.type"), "LogAppendTime");
}

bool kafka_compresses_anew(const struct catalog_stream *first, unsigned codec)
{
    static const char *const names[] = {"gzip", "snappy", "lz4", "zstd"};
    struct span type = kafka_setting(first, "kafka.config.compression.type");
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
    return span_is(kafka_setting(first, "kafka.config.cleanup.policy"), "compact");
}

static bool sees(const struct session *session, struct span stream)
{
    return conn_state(session->conn) != CONN_CONNECTED && auth_sees(session, stream);
}

enum kafka_error kafka_find_partition(const struct kafka_call *call, struct span topic,
                                      int64_t partition, const struct catalog_stream **ret_stream)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span namespace_ = call->session->namespace_;
    char room[NAME_SIZE_MAX];
    if (kafka_topic_problem(topic) != NULL) {
        return KAFKA_INVALID_TOPIC;
    }
    if (!sees(call->session, topic)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    const struct catalog_stream *stream =
        span_is(topic, KAFKA_TXN_TABLE) ? NULL : catalog_find_stream(catalog, namespace_, topic);
    if (stream != NULL && partition != 0) {
        stream = partition > 0 && partition < kafka_partition_count(stream)
                     ? catalog_find_stream(catalog, namespace_,
                                           kafka_partition_name(topic, partition, room))
                     : NULL;
    }
    *ret_stream = stream;
    return stream != NULL ? KAFKA_OK : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}

static bool is_topic(const struct session *session, const struct catalog_stream *stream)
{
    return kafka_topic_problem(stream->name) == NULL && !span_is(stream->name, KAFKA_TXN_TABLE) &&
           !stream->is_mirror && sees(session, stream->name);
}

const struct catalog_stream *kafka_find_topic_id(const struct kafka_call *call, struct span id)
{
    const struct catalog_stream *stream = catalog_find_stream_id(call->frontd->catalog, id);
    return stream != NULL && span_equal(stream->namespace_, call->session->namespace_) &&
                   is_topic(call->session, stream)
               ? stream
               : NULL;
}

const struct catalog_stream *kafka_next_topic(const struct kafka_call *call, struct span after)
{
    const struct catalog_stream *stream = NULL;
    while ((stream = catalog_next_stream(call->frontd->catalog, call->session->namespace_, after,
                                         span_of(""))) != NULL &&
           !is_topic(call->session, stream)) {
        after = stream->name;
    }
    return stream;
}
