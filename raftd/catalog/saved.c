/* catalog_saved: restores a saved state into a new catalogue, and packs a catalogue's state for
 * saving. A message is restored completely or not at all. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/spec/push.h"

void catalog_restore_spec(struct spec *to, struct spec *from)
{
    spec_release(to);
    *to = *from;
    spec_fill(to);
}

int catalog_stream_take(struct catalog_stream *stream, const Railgun__CatalogStream *message)
{
    uint64_t locked = 0;
    const char *unknown;
    struct catalog_placement *placement;
    if (lock_read(SPEC_STREAM, message->locked, message->n_locked, &locked, &unknown) != 0 ||
        catalog_placement_from(message, &placement) != 0) {
        return ERR_BAD_FORMAT;
    }
    mem_free(stream->placement);
    stream->placement = placement;
    stream->locked = locked;
    stream->version = message->version;
    stream->changed_at = message->changed_at;
    stream->deleted_us = message->deleted_us;
    stream->deleted_steady_us =
        message->has_deleted_steady_us ? message->deleted_steady_us : message->deleted_us;
    buf_set(&stream->former_name, span_or_empty(message->former_name));
    buf_set(&stream->origins, span_or_empty(message->origins));
    stream->erasure = message->erasure;
    stream->grows = message->grows;
    stream->is_lowered = message->lowered;
    struct spec spec;
    spec_from_stream(message->spec, &spec);
    spec_set_text(&spec, SPEC_STREAM_MIRROR_SECRET, message->mirror_secret);
    catalog_restore_spec(&stream->spec, &spec);
    return 0;
}

int catalog_restore_stream(struct catalog *self, struct span bytes)
{
    INVARIANT(self->applied == 0 || self->follows);

    LOCAL_MESSAGE(Railgun__CatalogStream, message);
    if (SCAN_UNPACK(bytes, railgun__catalog_stream, &message) != 0 ||
        ensure_name_problem(message->namespace_) != NULL ||
        ensure_name_problem(message->name) != NULL || !message->has_log_group ||
        hash64_get(self->streams_by_group, message->log_group) != NULL ||
        (message->deleted_us == 0 &&
         catalog_stream_of(self, span_of(message->namespace_), span_of(message->name)) != NULL)) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_stream *stream =
        catalog_stream_new(span_of(message->namespace_), span_of(message->name));
    stream->log_group = message->log_group;
    stream->created_us = message->created_us;
    if (uuid_from_bytes(bytes_of(message->stream_id), &stream->id) != 0 ||
        catalog_replicas_from(message->founders, message->n_founders, &stream->founders) != 0 ||
        catalog_stream_take(stream, message) != 0) {
        catalog_stream_destroy(&stream);
        return ERR_BAD_FORMAT;
    }
    catalog_add_stream(self, stream);
    return 0;
}

void catalog_group_take(struct catalog_group *group, const Railgun__CatalogGroup *message)
{
    struct spec spec;
    const char *unknown;
    group->version = message->has_version ? message->version : 1;
    (void) lock_read(SPEC_GROUP, message->locked, message->n_locked, &group->locked,
                     &unknown); /* or the locks stay */
    spec_from_group(message->spec, &spec);
    spec_push_take_secrets(&spec, message);
    catalog_restore_spec(&group->spec, &spec);
}

int catalog_restore_group(struct catalog *self, struct span bytes)
{
    INVARIANT(self->applied == 0 || self->follows);

    LOCAL_MESSAGE(Railgun__CatalogGroup, message);
    uint64_t locked = 0;
    const char *unknown;
    if (SCAN_UNPACK(bytes, railgun__catalog_group, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    if (stream == NULL || ensure_name_problem(message->name) != NULL || !message->has_group_id ||
        hash64_get(self->groups_by_id, message->group_id) != NULL ||
        lock_read(SPEC_GROUP, message->locked, message->n_locked, &locked, &unknown) != 0 ||
        catalog_group_of(self, stream, span_of(message->name)) != NULL) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_group *group = catalog_group_new(stream, span_of(message->name));
    group->id = message->group_id;
    group->created_us = message->created_us;
    catalog_group_take(group, message);
    catalog_add_group(self, group);
    return 0;
}

int catalog_restore_exchange(struct catalog *self, struct span bytes)
{
    INVARIANT(self->applied == 0 || self->follows);

    LOCAL_MESSAGE(Railgun__CatalogExchange, message);
    if (SCAN_UNPACK(bytes, railgun__catalog_exchange, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (ensure_name_problem(message->namespace_) != NULL ||
        ensure_name_problem(message->name) != NULL ||
        catalog_exchange_of(self, span_of(message->namespace_), span_of(message->name)) != NULL) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_exchange *exchange =
        catalog_exchange_new(span_of(message->namespace_), span_of(message->name));
    exchange->version = message->version;
    exchange->created_us = message->created_us;
    exchange->changed_at = message->changed_at;
    struct spec spec;
    spec_from_exchange(message->spec, &spec);
    catalog_restore_spec(&exchange->spec, &spec);
    catalog_add_exchange(self, exchange);
    return 0;
}

void catalog_take_numbers(struct catalog *self, const Railgun__CatalogState *state)
{
    self->next_log_group = state->next_log_group;
    self->next_group_id = state->next_group_id;
    railgun__catalog_numbers__init(&self->lost);
    if (state->lost != NULL) {
        self->lost = *state->lost;
        /* the unknown fields are freed with the message */
        self->lost.base.n_unknown_fields = 0;
        self->lost.base.unknown_fields = NULL;
    }
}

int catalog_restore_state(struct catalog *self, struct span bytes)
{
    INVARIANT(self->applied == 0);

    LOCAL_MESSAGE(Railgun__CatalogState, message);
    if (SCAN_UNPACK(bytes, railgun__catalog_state, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    int error = ERR_BAD_FORMAT;
    if (message->node != NULL && message->applied_index > 0 &&
        message->next_log_group >= CATALOG_LOG_GROUP_FIRST &&
        message->next_group_id >= CATALOG_GROUP_ID_FIRST) {
        error = catalog_apply_bootstrap(self, message->node);
    }
    if (error == 0) {
        error = cluster_mode_read(bytes_of(message->mode), &self->mode);
    }
    if (error == 0 && message->users.len != 0) { /* only a state of level 2 has them */
        error = users_set(self->users, bytes_of(message->users));
    }
    if (error == 0 && message->cluster != NULL) {
        catalog_set_nodes(self, cluster_table_from(message->cluster));
        error = self->nodes != NULL ? 0 : ERR_BAD_FORMAT;
    }
    if (error == 0) {
        error = catalog_take_results(self, message);
    }
    if (error == 0) {
        self->applied = message->applied_index;
        catalog_take_numbers(self, message);
    }
    return error;
}

int catalog_restore_users(struct catalog *self, struct span changes)
{
    struct catalog_changes_view row;
    int error = catalog_changes_view_read(changes, &row);
    for (struct span table; error == 0 && view_next_bytes(&row.users, &table);) {
        error = users_set(self->users, table);
    }
    for (struct span change; error == 0 && view_next_bytes(&row.user_changes, &change);) {
        error = users_apply(self->users, change);
    }
    return error == 0 ? 0 : ERR_BAD_FORMAT;
}

void catalog_pack_state(const struct catalog *self, struct buf *out)
{
    LOCAL_BUF(lost);
    scan_pack(&lost, &self->lost.base);
    const struct catalog_state_view state = {
        WITH(applied_index, self->applied),
        WITH(next_log_group, self->next_log_group),
        WITH(next_group_id, self->next_group_id),
        WITH_MESSAGE(node, catalog_node, WITH(node, self->node),
                     .cluster = uuid_span(&self->cluster), WITH(created_us, self->node_created_us)),
        WITH(lost, buf_span(&lost)),
    };
    catalog_state_view_write(out, &state);
    if (self->nodes != NULL) {
        LOCAL_BUF(nodes);
        cluster_table_write(self->nodes, true, &nodes);
        pb_append_bytes(out, CATALOG_STATE__CLUSTER, buf_span(&nodes));
    }
    size_t mode = pb_begin(out, CATALOG_STATE__MODE);
    cluster_mode_write(&self->mode, out);
    pb_end(out, mode);
    if (self->results != NULL) {
        size_t results = pb_begin(out, CATALOG_STATE__RESULTS);
        results_write(self->results, out);
        pb_end(out, results);
    }
}
