/* topic: see the header. Owns nothing. */
#include "frontd/catalog/topic.h"

#include "common/gateways/kafka_topic.h"

struct topic topic_begun_by(const struct catalog_stream *stream)
{
    struct span name;
    if (stream->partitions > 1 && kafka_partition_in(stream->name, stream->spec, &name) == 0) {
        return (struct topic){stream, name, stream->partitions};
    }
    return (struct topic){stream, stream->name, 1};
}

struct span topic_stream_name(const struct topic *self, uint32_t partition,
                              char room[NAME_SIZE_MAX])
{
    return partition == 0 ? self->first->name : kafka_partition_name(self->name, partition, room);
}

const struct catalog_stream *topic_partition(const struct catalog *catalog,
                                             const struct topic *self, uint32_t partition)
{
    char room[NAME_SIZE_MAX];
    return catalog_find_stream(catalog, self->first->namespace_,
                               topic_stream_name(self, partition, room));
}

struct span topic_real_name(const struct catalog *catalog, struct span namespace_, struct span name)
{
    const size_t size = strlen(TOPIC_FIRST_SUFFIX);
    bool names_first = name.size > size &&
                       span_is(span_after(name, name.size - size), TOPIC_FIRST_SUFFIX) &&
                       catalog_find_stream(catalog, namespace_, name) == NULL &&
                       catalog_find_deleted(catalog, namespace_, name) == NULL;
    return names_first ? span_make(name.data, name.size - size) : name;
}
