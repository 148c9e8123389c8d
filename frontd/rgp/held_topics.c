/* held_topics: see the header. Reads the rosters only during the first step of a freeze. */
#include "frontd/rgp/held_topics.h"

#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/rosters.h"

static bool is_closing(const struct catalog_stream *stream)
{
    return stream_spec_view(stream->spec).frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING;
}

static void index_add(struct hash64 *index, const struct catalog_stream *first,
                      struct roster *roster)
{
    if (first != NULL && is_closing(first)) {
        (void) hash64_put(index, first->log_group, roster); /* one of its groups is enough */
    }
}

static struct hash64 *index_new(const struct catalog *catalog, struct span namespace_)
{
    struct hash64 *index = hash64_new();
    HASH_EACH (struct roster, roster, catalog_rosters(catalog)->by_key) {
        if (!span_equal(name_path_namespace(roster->key), namespace_)) {
            continue;
        }
        struct catalog_roster_view fields = catalog_roster_view(buf_span(&roster->message));
        for (struct span id; view_next_bytes(&fields.held_ids, &id);) {
            index_add(index, catalog_find_stream_id(catalog, id), roster);
        }
        for (struct span topic; view_next_bytes(&fields.held_names, &topic);) {
            char room[NAME_SIZE_MAX];
            struct span name = kafka_partition_name(topic, 0, room);
            index_add(index, catalog_find_stream(catalog, namespace_, name), roster);
        }
    }
    return index;
}

bool held_topics_any(const struct catalog *catalog, struct span namespace_)
{
    struct hash64 *index = index_new(catalog, namespace_);
    bool has_any = hash64_count(index) != 0;
    hash64_destroy(&index);
    return has_any;
}

void held_topics_explain(struct hash64 **index, const struct catalog *catalog,
                         const struct catalog_stream *stream, struct buf *reason)
{
    if (!is_closing(stream)) {
        return;
    }
    *index = *index != NULL ? *index : index_new(catalog, stream->namespace_);
    const struct roster *roster = hash64_get(*index, stream->log_group);
    if (roster != NULL) {
        buf_append_text(reason, KAFKA_GROUP_AWAITED " '");
        buf_append(reason, name_path_name(roster->key));
        buf_append_text(reason, "' to give up their partitions");
    }
}
