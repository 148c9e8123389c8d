/* origins: a stream remembers the names under which its records were first published, so that a
 * rule which denies reading them goes on to count (CatalogStream.origins). While a group names a
 * dead-letter stream, frontd sees that in the group. Must change nothing below level 7. */
#include "raftd/catalog/origins.h"

#include "common/base/name.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/origins.h"
#include "raftd/catalog/private.h"

enum { ORIGINS_BYTES_MAX = 16 << 10 };
#define ALL_NAMES "# " /* stands for more names than fit */

/* A partition counts as its topic. */
static void add_name(struct buf *origins, struct span name)
{
    if (origins_have(buf_span(origins), name)) {
        return;
    }
    struct span topic;
    (void) kafka_partition_of(name, &topic); /* any partition */
    buf_append(origins, topic);
    buf_append_byte(origins, ' ');
    if (origins->size > ORIGINS_BYTES_MAX) {
        buf_set(origins, span_of(ALL_NAMES));
    }
}

static void add_names(struct buf *origins, struct span names)
{
    while (names.size != 0) {
        add_name(origins, str_take(&names, ' '));
    }
}

void catalog_origins_leave(struct catalog *self, const struct catalog_group *group)
{
    const struct catalog_stream *source = group->stream;
    struct span name = span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM));
    /* A trial is undone, and AMQP's relay passes its records on. */
    if (self->mode.level < CLUSTER_LEVEL_SEVEN || self->undo != NULL || name.size == 0 ||
        span_is(name, AMQP_RELAY_STREAM)) {
        return;
    }
    struct catalog_stream *target = catalog_stream_of(self, catalog_stream_namespace(source), name);
    if (target == NULL || target == source) {
        return;
    }
    size_t size_before = target->origins.size;
    add_name(&target->origins, span_of(source->name));
    add_names(&target->origins, buf_span(&source->origins));
    if (target->origins.size != size_before) {
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = target});
    }
}

void catalog_origins_leave_all(struct catalog *self, const struct catalog_stream *stream)
{
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        catalog_origins_leave(self, group);
    }
}

void catalog_origins_keep_name(const struct catalog *self, struct catalog_stream *stream)
{
    if (self->mode.level >= CLUSTER_LEVEL_SEVEN) {
        add_name(&stream->origins, span_of(stream->name));
    }
}

bool catalog_origins_are_valid(const char *origins)
{
    struct span rest = span_or_empty(origins);
    bool are_valid = rest.size <= (size_t) 2 * ORIGINS_BYTES_MAX;
    while (are_valid && rest.size != 0) {
        struct span name = str_take(&rest, ' ');
        are_valid = span_is(name, "#") || name_check(name) == NULL;
    }
    return are_valid;
}

bool catalog_origins_are_new(const struct catalog *self, const struct ensure_request *request,
                             const char *origins)
{
    bool applies = origins != NULL && request->kind == SPEC_STREAM &&
                   request->mode != ENSURE_MODE_CHECK && self->mode.level >= CLUSTER_LEVEL_SEVEN;
    const struct catalog_stream *stream =
        applies ? catalog_stream_of(self, request->namespace_, request->name) : NULL;
    if (stream == NULL) {
        return false;
    }
    LOCAL_BUF(all);
    buf_append(&all, buf_span(&stream->origins));
    add_names(&all, span_of(origins));
    return !span_equal(buf_span(&all), buf_span(&stream->origins));
}

void catalog_origins_add(struct catalog *self, const struct ensure_request *request,
                         const char *origins)
{
    if (self->undo == NULL && catalog_origins_are_new(self, request, origins)) {
        struct catalog_stream *stream = catalog_stream_of(self, request->namespace_, request->name);
        add_names(&stream->origins, span_of(origins));
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    }
}

void catalog_origins_take(struct catalog_stream *stream, const Railgun__CatalogStream *saved)
{
    add_names(&stream->origins, span_or_empty(saved->origins));
}
