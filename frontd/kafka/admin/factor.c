/* factor: turns Kafka's replication factors into numbers of replicas. A factor is a minimum. Must
 * never take a replica from a stream. */
#include "frontd/kafka/admin/private.h"

#include "common/base/str.h"
#include "common/gateways/kafka_definitions.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/kafka/core/brokers.h"

enum { REPLICAS_USUAL = 3, REPLICAS_MAX = 5 };

/* A stream has an odd number of replicas, each on a machine of its own. */
static int64_t replicas_for(const struct frontd *frontd, int64_t factor)
{
    size_t machines = frontd->peers->machine_count;
    if (factor > REPLICAS_USUAL && machines >= REPLICAS_MAX) {
        return REPLICAS_MAX;
    }
    return factor > 1 && machines >= REPLICAS_USUAL ? REPLICAS_USUAL : 1;
}

/* `stream` is NULL for a new one. */
static int64_t replicas_of(const struct frontd *frontd, const struct catalog_stream *stream)
{
    if (stream != NULL) {
        return (int64_t) stream_spec_view(stream->spec).replicas;
    }
    return replicas_for(frontd, REPLICAS_USUAL);
}

int64_t factor_shown(const struct frontd *frontd, const struct catalog_stream *stream)
{
    int64_t given = stream != NULL ? kafka_factor(stream) : 0;
    return given != 0 ? given : replicas_of(frontd, stream);
}

int64_t factor_kept(const struct frontd *frontd, int64_t factor)
{
    return factor < replicas_for(frontd, factor) ? factor : replicas_for(frontd, factor);
}

void factor_to_spec(const struct frontd *frontd, const struct catalog_stream *stream,
                    int64_t factor, struct buf *spec)
{
    if (replicas_for(frontd, factor) > replicas_of(frontd, stream)) {
        VIEW_WRITE(spec, stream_spec, WITH(replicas, (uint32_t) replicas_for(frontd, factor)));
    }
}

static bool is_node(const struct frontd *frontd, int64_t id)
{
    VIEW_EACH (cluster_node, node, kafka_nodes(frontd)) {
        if (node.node == id) {
            return true;
        }
    }
    return id == (int64_t) frontd->node;
}

const char *factor_read_brokers(struct kafka_call *call, bool must_exist, int64_t *ret_factor,
                                struct span *ret_brokers)
{
    LOCAL_BUF(list);
    KAFKA_READ(&call->in, GET(ARRAY, ret_factor));
    const char *problem = *ret_factor < 1 || *ret_factor > KAFKA_FACTOR_MAX
                              ? "a partition has 1 to 32 replicas"
                              : NULL;
    for (int64_t i = 0, id = 0; i < *ret_factor; i++) {
        KAFKA_READ(&call->in, GET(I32, &id));
        const char *text = STR_FORMAT(24, "%" PRId64, id);
        if (problem == NULL && (id < 0 || (must_exist && !is_node(call->frontd, id)) ||
                                definition_list_has(buf_span(&list), span_of(text)))) {
            problem = "a broker does not exist, or is named twice";
        } else if (problem == NULL) {
            buf_printf(&list, "%s%s", i != 0 ? "," : "", text);
        }
    }
    KAFKA_READ(&call->in, SKIP(TAGS));
    *ret_brokers = kafka_keep(call, buf_span(&list));
    return problem;
}
