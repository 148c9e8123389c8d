/* origins: reads CatalogStream.origins, the names under which a stream's records were published. */
#ifndef COMMON_GATEWAYS_ORIGINS_H
#define COMMON_GATEWAYS_ORIGINS_H

#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"

/* Is this stream among the origins? A partition counts as its topic, and "#" stands for all. */
static inline bool origins_have(struct span origins, struct span stream)
{
    struct span topic;
    (void) kafka_partition_of(stream, &topic); /* any partition */
    while (origins.size != 0) {
        struct span known = str_take(&origins, ' ');
        if (span_equal(known, topic) || span_is(known, "#")) {
            return true;
        }
    }
    return false;
}

#endif
