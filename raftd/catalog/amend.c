/* catalog_amend: applies the commands that make up for lost changes (lost_changes.h). Each may be
 * applied twice. Must never remove a stream: a deletion only begins a grace period. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/message.h"
#include "raftd/catalog/origins.h"

static void skip_below(struct cluster_skipped *skipped, uint64_t *next, uint64_t end)
{
    if (*next < end) {
        cluster_skipped_add(skipped, *next, end - 1);
        *next = end;
    }
}

/* Replace the stored settings. The long bindings of a saved catalogue follow (amend_bindings). A
 * replica without bindings may have had too many to store, so the stored ones stay. */
static void replace_spec(const struct catalog *self, struct spec *stored, struct spec *given,
                         bool is_from_replica)
{
    unsigned field = spec_bindings_field(stored->kind);
    bool keeps = is_from_replica ? self->mode.level >= CLUSTER_LEVEL_SEVEN
                                 : catalog_has_long_bindings(self, stored);
    if (keeps && !spec_is_given(given, field)) {
        spec_set_text(given, field, spec_text(stored, field));
    }
    catalog_restore_spec(stored, given);
}

static void take_settings(const struct catalog *self, struct catalog_stream *stream,
                          const Railgun__CatalogStream *message)
{
    struct spec spec;
    spec_from_stream(message->spec, &spec);
    spec_set_text(&spec, SPEC_STREAM_MIRROR_SECRET,
                  message->name != NULL ? message->mirror_secret
                                        : spec_text(&stream->spec, SPEC_STREAM_MIRROR_SECRET));
    replace_spec(self, &stream->spec, &spec, message->name == NULL);
    stream->version = message->version;
}

/* Only a deleted stream can be renamed. */
static void take_name(struct catalog *self, struct catalog_stream *stream,
                      const Railgun__CatalogStream *message, const struct catalog_time *time)
{
    char numbered[NAME_SIZE_MAX + 1];
    const char *name = message->name;
    if (message->deleted_us == 0 && catalog_namesake(self, stream, name) != NULL) {
        catalog_numbered_name(name, stream->log_group, numbered);
        name = numbered;
    }
    if (message->deleted_us == 0 && catalog_namesake(self, stream, name) != NULL) {
        return;
    }
    bool renames = strcmp(name, stream->name) != 0;
    if (stream->deleted_us == 0 && (renames || message->deleted_us != 0)) {
        catalog_mark_deleted(self, stream, time);
    }
    if (renames) {
        catalog_tell(self,
                     &(struct catalog_change){.kind = CATALOG_STREAM_RENAMING, .stream = stream});
        catalog_stream_rename(stream, span_of(name));
    }
    if (message->deleted_us != 0) {
        stream->deleted_us = max_u64(time->now_us, message->deleted_us);
        stream->deleted_steady_us = time->steady_us;
    } else if (stream->deleted_us != 0) {
        catalog_undelete_stream(self, stream);
    }
}

static int amend_stream(struct catalog *self, const Railgun__CatalogStream *message,
                        const struct catalog_time *time)
{
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    const char *unknown;
    if (stream == NULL || !span_equal(bytes_of(message->stream_id), uuid_span(&stream->id))) {
        return ERR_NOT_FOUND;
    }
    if (message->version >= stream->version + (message->name == NULL)) {
        take_settings(self, stream, message);
        catalog_stamp(self, &stream->changed_at);
    }
    if (message->name != NULL) {
        (void) lock_read(SPEC_STREAM, message->locked, message->n_locked, &stream->locked,
                         &unknown); /* the leader has written the paths */
        stream->is_lowered |= message->lowered;
        catalog_origins_take(stream, message);
        take_name(self, stream, message, time);
    }
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    return 0;
}

static void amend_group(struct catalog *self, const Railgun__CatalogGroup *message)
{
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    struct catalog_group *group = hash64_get(self->groups_by_id, message->group_id);
    if (group != NULL && group->stream == stream && message->version >= group->version) {
        catalog_group_take(group, message);
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
    } else if (group == NULL && stream != NULL) {
        catalog_enter_group(self, stream, message);
        catalog_tell_mode(self);
    }
}

static void amend_exchange(struct catalog *self, const Railgun__CatalogExchange *message)
{
    struct span namespace_ = span_of(message->namespace_);
    struct catalog_exchange *exchange =
        catalog_exchange_of(self, namespace_, span_of(message->name));
    struct spec spec;
    if (exchange == NULL) {
        exchange = catalog_exchange_new(namespace_, span_of(message->name));
        exchange->created_us = message->created_us;
        catalog_add_exchange(self, exchange);
    }
    exchange->version = message->version;
    catalog_stamp(self, &exchange->changed_at);
    spec_from_exchange(message->spec, &spec);
    replace_spec(self, &exchange->spec, &spec, false);
    catalog_tell(self,
                 &(struct catalog_change){.kind = CATALOG_EXCHANGE_PUT, .exchange = exchange});
}

static void amend_bindings(struct catalog *self, const Railgun__CatalogBindings *message)
{
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    struct catalog_exchange *exchange = catalog_exchange_of(
        self, span_or_empty(message->namespace_), span_or_empty(message->exchange));
    if (stream != NULL || exchange != NULL) {
        catalog_change_bindings(self, stream, exchange, message->change);
    }
}

int catalog_apply_amendment(struct catalog *self, const Railgun__CatalogAmendment *message,
                            const struct catalog_time *time, struct catalog_outcome *outcome)
{
    const Railgun__CatalogExchange *exchange = message->exchange;
    if (message->next != NULL) {
        skip_below(&self->mode.log_groups, &self->next_log_group, message->next->log_group);
        skip_below(&self->mode.group_ids, &self->next_group_id, message->next->group_id);
        catalog_tell_mode(self);
    } else if (message->stream != NULL && message->stream->spec != NULL) {
        outcome->error = amend_stream(self, message->stream, time);
        outcome->begins_grace = message->stream->deleted_us != 0;
    } else if (message->group != NULL && message->group->spec != NULL) {
        amend_group(self, message->group);
    } else if (message->has_group_deleted) {
        struct catalog_group *group = hash64_get(self->groups_by_id, message->group_deleted);
        if (group != NULL) {
            catalog_drop_group(self, group);
        }
    } else if (exchange != NULL && exchange->namespace_ != NULL && exchange->name != NULL) {
        amend_exchange(self, exchange);
    } else if (message->bindings != NULL && message->bindings->change != NULL) {
        amend_bindings(self, message->bindings);
    } else if (message->has_user_change) {
        outcome->error = catalog_change_users(self, bytes_of(message->user_change));
    } else {
        return ERR_BAD_FORMAT;
    }
    return 0;
}
