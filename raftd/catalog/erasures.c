/* catalog_erasures: numbers each erasure, and notes how far all nodes are
 * (docs/internals/erasure.md). Must never change a stream's version: its settings stay the same. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/origins.h"
#include "common/wire/message.h"

/* After a repair, clients know a stream by another ID than the nodes do. */
static bool has_id(const struct catalog_stream *stream, struct span id)
{
    return span_equal(id, uuid_span(&stream->id)) ||
           span_equal(id, uuid_span(catalog_stream_sender(stream)));
}

/* Also finds a deleted or renamed stream. */
static struct catalog_stream *find_by_id(const struct catalog *self, struct span namespace_,
                                         struct span id)
{
    HASH64_EACH (struct catalog_stream, stream, self->streams_by_group) {
        if (has_id(stream, id) && span_equal(catalog_stream_namespace(stream), namespace_)) {
            return stream;
        }
    }
    return NULL;
}

/* Returns 0 or an error. *ret_stream is NULL if the ID's stream is deleted for good. */
static int find_target(const struct catalog *self, const Railgun__CatalogErase *message,
                       struct catalog_stream **ret_stream)
{
    struct span namespace_ = span_of(message->namespace_);
    struct span name = span_of(message->erase->stream);
    struct span id = bytes_of(message->erase->stream_id);
    struct catalog_stream *stream = catalog_stream_of(self, namespace_, name);
    if (id.size == 0 && stream == NULL) {
        return catalog_missing(self, namespace_, name);
    }
    if (id.size != 0 && (stream == NULL || !has_id(stream, id))) {
        stream = find_by_id(self, namespace_, id);
    }
    if (stream != NULL && !span_is(name, stream->name)) {
        return ERR_STREAM_CHANGED; /* the client's rights were checked for the name */
    }
    *ret_stream = stream;
    return 0;
}

size_t catalog_erasure_targets(const struct catalog *self, const Railgun__CatalogErase *message,
                               uint64_t ret_log_groups[2])
{
    struct catalog_stream *stream = NULL;
    if (find_target(self, message, &stream) != 0 || stream == NULL) {
        return 0;
    }
    const struct catalog_stream *table = catalog_timers_table(self, stream);
    ret_log_groups[0] = stream->log_group;
    ret_log_groups[1] = table != NULL ? table->log_group : 0;
    return table != NULL ? 2 : 1;
}

/* Give the stream the newest erasure. Accepts NULL. */
static void mark(const struct catalog *self, struct catalog_stream *stream)
{
    if (stream != NULL && stream->erasure != self->mode.erasures.newest) {
        stream->erasure = self->mode.erasures.newest;
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    }
}

static void mark_with_copies(const struct catalog *self, struct catalog_stream *stream)
{
    mark(self, stream);
    mark(self, catalog_timers_table(self, stream));
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        struct span dlq = span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM));
        if (dlq.size != 0) {
            mark(self, catalog_stream_of(self, catalog_stream_namespace(stream), dlq));
        }
    }
}

/* Mark the streams that may have dead letters of former groups, or of a deleted stream. */
static void mark_former_dlqs(const struct catalog *self, const Railgun__CatalogErase *message)
{
    HASH64_EACH (struct catalog_stream, stream, self->streams_by_group) {
        if (stream->origins.size != 0 && stream->deleted_us == 0 &&
            span_is(catalog_stream_namespace(stream), message->namespace_) &&
            origins_have(buf_span(&stream->origins), span_of(message->erase->stream))) {
            mark(self, stream);
        }
    }
}

int catalog_apply_erase(struct catalog *self, const Railgun__CatalogErase *message, uint64_t now_us,
                        struct catalog_outcome *outcome)
{
    struct cluster_erasures *erasures = &self->mode.erasures;
    struct catalog_stream *stream = NULL;
    if (message->namespace_ == NULL || message->erase == NULL || message->erase->stream == NULL) {
        return ERR_BAD_FORMAT;
    }
    outcome->error = find_target(self, message, &stream);
    if (outcome->error != 0) {
        return 0;
    }
    if (erasures->done == erasures->newest) {
        erasures->since_us = now_us;
    }
    erasures->newest = max_u64(erasures->newest + 1, now_us);
    if (message->erase->hurries) {
        erasures->hurried = erasures->newest;
    }
    if (stream != NULL) {
        mark_with_copies(self, stream);
    }
    mark_former_dlqs(self, message);
    catalog_tell_mode(self);
    return 0;
}

void catalog_note_erased(struct catalog *self, uint64_t erased, uint64_t now_us)
{
    struct cluster_erasures *erasures = &self->mode.erasures;
    uint64_t done = min_u64(erased, erasures->newest);
    if (done > erasures->done) {
        erasures->done = done;
        /* A number is a time, and the open erasures have higher numbers. */
        erasures->since_us = done == erasures->newest ? 0 : min_u64(done, now_us);
    }
}
