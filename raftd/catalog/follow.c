/* catalog_follow: replaces the catalogue's objects by a snapshot of another catalogue. on_change is
 * called for each object, as after a command. Objects that the snapshot lacks are removed. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "common/wire/scan.h"

void catalog_become_follower(struct catalog *self, const struct uuid *cluster, uint64_t node)
{
    self->cluster = *cluster;
    self->node = node;
    self->follows = true;
}

/* --- streams --- */

static int follow_known_stream(struct catalog *self, struct catalog_stream *stream,
                               const Railgun__CatalogStream *message)
{
    bool was_deleted = stream->deleted_us != 0;
    bool is_deleted = message->deleted_us != 0;
    bool is_name_taken = was_deleted && catalog_find_stream(self, span_of(stream->key)) != NULL;
    if ((!is_deleted && is_name_taken) || catalog_stream_take(stream, message) != 0) {
        return ERR_BAD_FORMAT;
    }
    enum catalog_change_kind kind = CATALOG_STREAM_PUT;
    if (!was_deleted && is_deleted) {
        catalog_free_names(self, stream);
        kind = CATALOG_STREAM_DELETED;
    } else if (was_deleted && !is_deleted) {
        catalog_take_names(self, stream);
        kind = CATALOG_STREAM_UNDELETED;
    }
    catalog_tell(self, &(struct catalog_change){.kind = kind, .stream = stream});
    return 0;
}

/* Free the stream's name by deleting it, until the snapshot says what has become of it. If it were
 * removed, logd would remove its records. */
static void follow_set_aside(struct catalog *self, struct catalog_stream *stream)
{
    if (stream->deleted_us == 0) {
        catalog_free_names(self, stream);
        stream->deleted_us = 1;
        catalog_tell(self,
                     &(struct catalog_change){.kind = CATALOG_STREAM_DELETED, .stream = stream});
    }
}

static int follow_stream(struct catalog *self, struct span bytes)
{
    LOCAL_MESSAGE(Railgun__CatalogStream, message);
    if (SCAN_UNPACK(bytes, railgun__catalog_stream, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    if (stream != NULL && !span_equal(bytes_of(message->stream_id), uuid_span(&stream->id))) {
        /* The founder's data were restored from an older copy. After that, the same log group was
         * assigned again, to a new stream. */
        catalog_drop_stream(self, stream);
        stream = NULL;
    }
    struct catalog_stream *namesake =
        message->namespace_ == NULL || message->name == NULL
            ? NULL
            : catalog_stream_of(self, span_of(message->namespace_), span_of(message->name));
    if (message->deleted_us == 0 && namesake != NULL && namesake != stream) {
        if (namesake->snapshot != self->snapshot) {
            follow_set_aside(self, namesake);
        } else {
            catalog_drop_stream(self, namesake); /* the name belongs to a new stream now */
        }
    }
    if (stream != NULL && message->name != NULL && strcmp(stream->name, message->name) != 0) {
        follow_set_aside(self, stream);
        catalog_tell(self,
                     &(struct catalog_change){.kind = CATALOG_STREAM_RENAMING, .stream = stream});
        catalog_stream_rename(stream, span_of(message->name));
    }
    int error = 0;
    if (stream != NULL) {
        error = follow_known_stream(self, stream, message);
    } else if ((error = catalog_restore_stream(self, bytes)) == 0) {
        stream = hash64_get(self->streams_by_group, message->log_group);
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    }
    if (error == 0) {
        stream->snapshot = self->snapshot;
    }
    return error;
}

/* --- groups and exchanges: replaced as a whole --- */

static int follow_group(struct catalog *self, struct span bytes)
{
    struct catalog_group_view given = catalog_group_view(bytes);
    uint64_t id = given.group_id;
    const struct catalog_stream *stream = hash64_get(self->streams_by_group, given.log_group);
    if (stream == NULL) {
        return ERR_BAD_FORMAT; /* a stream always comes before its groups */
    }
    struct catalog_group *namesake = catalog_group_of(self, stream, given.name);
    if (namesake != NULL && namesake->stream == stream && namesake->id != id) {
        catalog_drop_group(self, namesake); /* the name belongs to a new group now */
    }
    struct catalog_group *group = hash64_get(self->groups_by_id, id);
    if (group != NULL) {
        catalog_forget_group(self, group);
    }
    int error = catalog_restore_group(self, bytes);
    if (error == 0) {
        group = hash64_get(self->groups_by_id, id);
        group->snapshot = self->snapshot;
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
    }
    return error;
}

/* Find an exchange by its namespace and name. */
static struct catalog_exchange *follow_find_exchange(const struct catalog *self, struct span bytes)
{
    struct catalog_exchange_view given = catalog_exchange_view(bytes);
    return catalog_exchange_of(self, given.namespace_, given.name);
}

static int follow_exchange(struct catalog *self, struct span bytes)
{
    struct catalog_exchange *exchange = follow_find_exchange(self, bytes);
    if (exchange != NULL) {
        catalog_forget_exchange(self, exchange);
    }
    int error = catalog_restore_exchange(self, bytes);
    if (error == 0) {
        exchange = follow_find_exchange(self, bytes);
        exchange->snapshot = self->snapshot;
        catalog_tell(self,
                     &(struct catalog_change){.kind = CATALOG_EXCHANGE_PUT, .exchange = exchange});
    }
    return error;
}

/* --- nodes, users, mode and rosters --- */

static int follow_nodes(struct catalog *self, struct span bytes)
{
    struct cluster_table *table = cluster_table_load(bytes);
    if (table == NULL) {
        return ERR_BAD_FORMAT;
    }
    catalog_set_nodes(self, table);
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_NODES_CHANGED});
    return 0;
}

static int follow_users(struct catalog *self, struct span bytes)
{
    int error = users_set(self->users, bytes);
    if (error == 0) {
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_USERS_CHANGED});
    }
    return error;
}

static int follow_mode(struct catalog *self, struct span bytes)
{
    int error = cluster_mode_read(bytes, &self->mode);
    if (error == 0) {
        catalog_tell_mode(self);
    }
    return error;
}

static int follow_roster(struct catalog *self, struct span bytes)
{
    catalog_put_roster(self, bytes);
    return 0;
}

/* --- the snapshot --- */

/* In the order of catalog_pack_all. */
static int follow_objects(struct catalog *self, const struct catalog_changes_view *changes)
{
    struct {
        struct view_list items;
        int (*follow)(struct catalog *self, struct span bytes);
    } kinds[] = {
        {changes->mode, follow_mode},          {changes->cluster, follow_nodes},
        {changes->streams, follow_stream},     {changes->groups, follow_group},
        {changes->exchanges, follow_exchange}, {changes->rosters, follow_roster},
        {changes->users, follow_users},
    };
    int error = 0;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        for (struct span item; error == 0 && view_next_bytes(&kinds[i].items, &item);) {
            error = kinds[i].follow(self, item);
        }
    }
    return error;
}

/* The snapshot is complete: remove what it did not name. */
static void follow_sweep(struct catalog *self)
{
    HASH64_EACH (struct catalog_stream, stream, self->streams_by_group) {
        if (stream->snapshot != self->snapshot) {
            catalog_drop_stream(self, stream);
        }
    }
    HASH64_EACH (struct catalog_group, group, self->groups_by_id) {
        if (group->snapshot != self->snapshot) {
            catalog_drop_group(self, group);
        }
    }
    HASH_EACH (struct catalog_exchange, exchange, self->exchanges) {
        if (exchange->snapshot != self->snapshot) {
            catalog_drop_exchange(self, exchange);
        }
    }
    rosters_sweep(&self->rosters, self->snapshot, catalog_tell_roster, self);
}

int catalog_follow(struct catalog *self, struct span snapshot)
{
    INVARIANT(self->follows);
    struct catalog_changes_view given;
    if (catalog_changes_view_read(snapshot, &given) != 0) {
        return ERR_BAD_FORMAT;
    }
    self->snapshot++;
    int error = follow_objects(self, &given);
    if (error != 0) {
        return error;
    }
    follow_sweep(self);
    self->applied = given.revision;
    return 0;
}
