/* catalog: see the header. Owns its entries and reads messages in place. Finds a stream by its path
 * or its log group, and a group by its id or its path; exchanges.c has the exchanges. Sorts lists
 * for paging only when asked. Must never return a stream under a name that was given to another
 * one. */
#include "frontd/catalog/catalog.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/wire/changes.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/exchanges.h"

struct stream {
    struct catalog_stream view;
    uint8_t *bytes; /* the encoded CatalogStream, then the path */
    struct span path;
    struct hash *groups; /* table of struct group by name; NULL: no groups */
    uint64_t generation; /* the last snapshot that contained this stream */
};

struct group {
    struct catalog_group view;
    uint8_t *bytes; /* the encoded CatalogGroup */
    struct stream *of;
    uint64_t generation;
};

struct catalog {
    struct hash64 *by_log_group; /* table of struct stream; owns them */
    struct hash *by_path;        /* streams that are not deleted */
    struct hash *by_id;          /* the same */
    struct hash *deleted;        /* by path: the stream with this name that was deleted last */
    struct hash64 *groups;       /* table of struct group by ID; owns them */
    struct catalog_exchanges *exchanges;
    struct rosters rosters;
    struct users *users;
    uint64_t users_serial;
    struct cluster_mode mode;
    uint64_t revision;
    uint64_t watch_revision; /* the catalogue is complete when `revision` reaches this */
    uint64_t generation;     /* the number of snapshots so far */
    bool is_watched;
    bool is_partial; /* `more` was set: the rest of a revision or snapshot follows */
    /* a snapshot is arriving; at its end, entries that it did not name are removed */
    bool is_reset;
    bool is_known;
    struct stream **sorted_streams; /* NULL until needed */
    struct group **sorted_groups;
    size_t sorted_group_count;
};

struct catalog *catalog_new(void)
{
    struct catalog *self = MEM_NEW(struct catalog);
    self->by_path = hash_new();
    self->by_id = hash_new();
    self->deleted = hash_new();
    self->by_log_group = hash64_new();
    self->groups = hash64_new();
    self->exchanges = catalog_exchanges_new();
    self->rosters.by_key = hash_new();
    self->users = users_new();
    return self;
}

static void catalog_unsort(struct catalog *self)
{
    MEM_FREE(self->sorted_streams);
    MEM_FREE(self->sorted_groups);
}

static void group_remove(struct catalog *self, struct group *group)
{
    catalog_unsort(self);
    (void) hash64_remove(self->groups, group->view.group_id);
    (void) hash_remove(group->of->groups, group->view.name);
    group->of->view.group_count--;
    mem_free(group->bytes);
    mem_free(group);
}

/* Remove the name of a stream, so that it is no longer found by name. */
static void stream_unname(struct catalog *self, struct stream *stream)
{
    if (hash_get(self->by_path, stream->path) == stream) {
        (void) hash_remove(self->by_path, stream->path);
    }
    if (hash_get(self->by_id, uuid_span(&stream->view.id)) == stream) {
        (void) hash_remove(self->by_id, uuid_span(&stream->view.id));
    }
    if (hash_get(self->deleted, stream->path) == stream) {
        (void) hash_remove(self->deleted, stream->path);
    }
}

static void stream_name(struct catalog *self, struct stream *stream)
{
    struct hash *by_path = stream->view.deleted_us != 0 ? self->deleted : self->by_path;
    (void) hash_put(by_path, stream->path, stream); /* replaces an earlier deleted stream */
    if (stream->view.deleted_us == 0) {
        (void) hash_put(self->by_id, uuid_span(&stream->view.id), stream); /* IDs are unique */
    }
}

static void stream_remove(struct catalog *self, struct stream *stream)
{
    size_t cursor = 0;
    struct group *group = NULL;
    catalog_unsort(self);
    while (stream->groups != NULL &&
           (group = (struct group *) hash_next(stream->groups, &cursor)) != NULL) {
        group_remove(self, group);
    }
    hash_destroy(&stream->groups);
    (void) hash64_remove(self->by_log_group, stream->view.log_group);
    stream_unname(self, stream);
    mem_free(stream->bytes);
    mem_free(stream);
}

void catalog_destroy(struct catalog **self)
{
    struct catalog *catalog = *self;
    *self = NULL;
    if (catalog == NULL) {
        return;
    }
    size_t cursor = 0;
    struct stream *stream = NULL;
    while ((stream = (struct stream *) hash64_next(catalog->by_log_group, &cursor)) != NULL) {
        stream_remove(catalog, stream);
    }
    catalog_unsort(catalog);
    hash_destroy(&catalog->by_path);
    hash_destroy(&catalog->by_id);
    hash_destroy(&catalog->deleted);
    hash64_destroy(&catalog->by_log_group);
    hash64_destroy(&catalog->groups);
    catalog_exchanges_destroy(&catalog->exchanges);
    rosters_release(&catalog->rosters);
    users_destroy(&catalog->users);
    mem_free(catalog);
}

/* --- applying changes --- */

static uint8_t *entry_own(struct span message)
{
    uint8_t *bytes = (uint8_t *) mem_new(message.size);
    memcpy(bytes, message.data, message.size);
    return bytes;
}

static bool has_two_founders(struct span message)
{
    unsigned count = 0;
    struct pb_field field;
    while (pb_next(&message, &field) == 1) {
        count += field.number == CATALOG_STREAM__FOUNDERS;
    }
    return count > 1;
}

static int stream_read(struct span message, struct catalog_stream *ret_view)
{
    struct catalog_stream view = {.namespace_ = span_of(NAME_NAMESPACE), .message = message};
    struct span id = {0};
    struct span founder = {0};
    uint64_t report = 0;
    int result = PB_READ(
        message, PB_TO(CATALOG_STREAM__NAMESPACE, &view.namespace_),
        PB_TO(CATALOG_STREAM__NAME, &view.name), PB_TO(CATALOG_STREAM__STREAM_ID, &id),
        PB_TO(CATALOG_STREAM__FOUNDERS, &founder), PB_TO(CATALOG_STREAM__REPORT, &report),
        PB_TO(CATALOG_STREAM__LOG_GROUP, &view.log_group),
        PB_TO(CATALOG_STREAM__VERSION, &view.version), PB_TO(CATALOG_STREAM__SPEC, &view.spec),
        PB_TO(CATALOG_STREAM__CREATED_US, &view.created_us),
        PB_TO(CATALOG_STREAM__DELETED_US, &view.deleted_us));
    struct span repair = pb_find_bytes(message, CATALOG_STREAM__REPAIR);
    if (repair.size != 0) { /* offsets are used again: for clients, it is another stream */
        id = pb_find_bytes(repair, CATALOG_REPAIR__SENDER_ID);
    }
    if (result != 0 || (id.data != NULL && uuid_from_bytes(id, &view.id) != 0) ||
        view.name.size == 0 || view.log_group == 0) {
        return ERR_PROTOCOL;
    }
    /* The founders are the first replicas. If more were added later, `report` is set. */
    view.is_replicated = report != 0 || (founder.size != 0 && has_two_founders(message));
    view.home = founder.size != 0 ? (uint32_t) pb_find_varint(founder, CATALOG_REPLICA__NODE)
                                  : CLUSTER_FOUNDER;
    *ret_view = view;
    return 0;
}

/* Keep a copy of the catalogue's message about the stream, and of the stream's path. */
static void stream_own(struct stream *self, struct span message, struct span path)
{
    self->bytes = (uint8_t *) mem_new(message.size + path.size);
    memcpy(self->bytes, message.data, message.size);
    memcpy(self->bytes + message.size, path.data, path.size);
    self->path = span_make(self->bytes + message.size, path.size);
    /* cannot fail: the same bytes were read before */
    (void) stream_read(span_make(self->bytes, message.size), &self->view);
}

static int catalog_put_stream(struct catalog *self, struct span message)
{
    struct catalog_stream view;
    uint8_t room[NAME_PATH_SIZE_MAX];
    int result = stream_read(message, &view);
    struct span path = result == 0 ? name_path(view.namespace_, view.name, room) : (struct span){0};
    if (path.size == 0) {
        return ERR_PROTOCOL;
    }
    struct stream *stream = (struct stream *) hash64_get(self->by_log_group, view.log_group);
    struct stream *namesake = (struct stream *) hash_get(self->by_path, path);
    if (view.deleted_us == 0 && namesake != NULL && namesake != stream) {
        stream_remove(self, namesake); /* the name was given to a new stream */
    }
    catalog_unsort(self);
    if (stream == NULL) {
        stream = MEM_NEW(struct stream);
        /* the key was not in the table */
        (void) hash64_put(self->by_log_group, view.log_group, stream);
    } else {
        stream_unname(self, stream); /* the stream gets its name back below, with the new bytes */
    }
    uint8_t *old = stream->bytes;
    size_t group_count = stream->view.group_count;
    stream_own(stream, message, path);
    stream->view.group_count = group_count;
    stream->generation = self->generation;
    mem_free(old);
    stream_name(self, stream);
    size_t cursor = 0;
    struct group *group = NULL;
    while (stream->groups != NULL &&
           (group = (struct group *) hash_next(stream->groups, &cursor)) != NULL) {
        group->view.stream = stream->view.name;
    }
    return 0;
}

static int group_read(struct span message, struct catalog_group *ret_view)
{
    struct catalog_group view = {.message = message};
    int result = PB_READ(
        message, PB_TO(CATALOG_GROUP__GROUP_ID, &view.group_id),
        PB_TO(CATALOG_GROUP__LOG_GROUP, &view.log_group), PB_TO(CATALOG_GROUP__NAME, &view.name),
        PB_TO(CATALOG_GROUP__VERSION, &view.version), PB_TO(CATALOG_GROUP__SPEC, &view.spec),
        PB_TO(CATALOG_GROUP__CREATED_US, &view.created_us));
    if (result != 0 || view.name.size == 0 || view.group_id == 0) {
        return ERR_PROTOCOL;
    }
    *ret_view = view;
    return 0;
}

static int catalog_put_group(struct catalog *self, struct span message)
{
    struct catalog_group view;
    int result = group_read(message, &view);
    if (result != 0) {
        return result;
    }
    struct stream *stream = (struct stream *) hash64_get(self->by_log_group, view.log_group);
    if (stream == NULL) {
        return ERR_PROTOCOL; /* a stream always comes before its groups */
    }
    struct group *group = (struct group *) hash64_get(self->groups, view.group_id);
    struct group *namesake =
        stream->groups != NULL ? (struct group *) hash_get(stream->groups, view.name) : NULL;
    if (group != NULL && group != namesake) {
        group_remove(self, group); /* IDs are never reused, so the old entry was wrong */
    }
    if (namesake != NULL) {
        group_remove(self, namesake);
    }
    catalog_unsort(self);
    group = MEM_NEW(struct group);
    group->bytes = entry_own(message);
    /* cannot fail: the same bytes were read above */
    (void) group_read(span_make(group->bytes, message.size), &group->view);
    group->view.stream = stream->view.name;
    group->of = stream;
    group->generation = self->generation;
    if (stream->groups == NULL) {
        stream->groups = hash_new();
    }
    (void) hash_put(stream->groups, group->view.name, group);     /* the key was not in the table */
    (void) hash64_put(self->groups, group->view.group_id, group); /* the key was not in the table */
    stream->view.group_count++;
    return 0;
}

/* The snapshot is complete: remove what it did not name. */
static void catalog_sweep(struct catalog *self)
{
    size_t cursor = 0;
    struct stream *stream = NULL;
    while ((stream = (struct stream *) hash64_next(self->by_log_group, &cursor)) != NULL) {
        if (stream->generation != self->generation) {
            stream_remove(self, stream);
        }
    }
    cursor = 0;
    struct group *group = NULL;
    while ((group = (struct group *) hash64_next(self->groups, &cursor)) != NULL) {
        if (group->generation != self->generation) {
            group_remove(self, group);
        }
    }
    catalog_exchanges_sweep(self->exchanges, self->generation);
    rosters_sweep(&self->rosters, self->generation, NULL, NULL);
}

static void catalog_drop_stream(struct catalog *self, uint64_t log_group)
{
    struct stream *stream = (struct stream *) hash64_get(self->by_log_group, log_group);
    if (stream != NULL) {
        stream_remove(self, stream);
    }
}

static void catalog_drop_group(struct catalog *self, uint64_t group_id)
{
    struct group *group = (struct group *) hash64_get(self->groups, group_id);
    if (group != NULL) {
        group_remove(self, group);
    }
}

/* Called for each number of a repeated field. */
typedef void drop_fn(struct catalog *self, uint64_t number);
static int catalog_drop_each(struct catalog *self, const struct pb_field *field, drop_fn *drop)
{
    if (field->type == PB_VARINT) {
        drop(self, field->value);
        return 0;
    }
    return ERR_PROTOCOL; /* raftd does not pack these numbers */
}

static int catalog_apply_field(struct catalog *self, const struct pb_field *field)
{
    if (field->number == CATALOG_CHANGES__STREAMS && field->type == PB_BYTES) {
        return catalog_put_stream(self, field->bytes);
    }
    if (field->number == CATALOG_CHANGES__GROUPS && field->type == PB_BYTES) {
        return catalog_put_group(self, field->bytes);
    }
    if (field->number == CATALOG_CHANGES__STREAMS_DELETED) {
        return catalog_drop_each(self, field, catalog_drop_stream);
    }
    if (field->number == CATALOG_CHANGES__GROUPS_DELETED) {
        return catalog_drop_each(self, field, catalog_drop_group);
    }
    if (field->number == CATALOG_CHANGES__EXCHANGES && field->type == PB_BYTES) {
        return catalog_exchanges_put(self->exchanges, field->bytes, self->generation);
    }
    if (field->number == CATALOG_CHANGES__EXCHANGES_DELETED && field->type == PB_BYTES) {
        return catalog_exchanges_drop(self->exchanges, field->bytes);
    }
    if (field->number == CATALOG_CHANGES__ROSTERS && field->type == PB_BYTES) {
        rosters_put(&self->rosters, field->bytes, self->generation);
    }
    if (field->number == CATALOG_CHANGES__USERS && field->type == PB_BYTES) {
        int result = users_set(self->users, field->bytes);
        self->users_serial += result == 0;
        return result;
    }
    if (field->number == CATALOG_CHANGES__USER_CHANGES && field->type == PB_BYTES) {
        self->users_serial++;
        return users_apply(self->users, field->bytes);
    }
    return 0;
}

static void catalog_update_known(struct catalog *self)
{
    if (self->is_watched && !self->is_partial && self->revision >= self->watch_revision) {
        self->is_known = true;
    }
}

int catalog_apply(struct catalog *self, struct span changes)
{
    struct changes_head head;
    if (changes_read_head(changes, &head) != 0) {
        return ERR_PROTOCOL;
    }
    if (head.reset && !self->is_reset) {
        self->is_reset = true;
        self->generation++;
    }
    (void) cluster_mode_learn(&self->mode, changes); /* most changes leave it as it is */
    struct pb_field field;
    while (pb_next(&changes, &field) == 1) {
        if (catalog_apply_field(self, &field) != 0) {
            return ERR_PROTOCOL;
        }
    }
    self->is_partial = head.more;
    if (!head.more) {
        if (self->is_reset) {
            catalog_sweep(self);
            self->is_reset = false;
        }
        self->revision = head.revision;
        catalog_update_known(self);
    }
    return 0;
}

void catalog_watched(struct catalog *self, uint64_t revision)
{
    self->is_watched = true;
    self->watch_revision = revision;
    catalog_update_known(self);
}

void catalog_unwatched(struct catalog *self)
{
    self->is_watched = false;
    self->is_partial = false;
    self->is_reset = false;
}

void catalog_distrust(struct catalog *self)
{
    catalog_unwatched(self);
    self->revision = 0;
}

bool catalog_is_known(const struct catalog *self)
{
    return self->is_known;
}

const struct cluster_mode *catalog_mode(const struct catalog *self)
{
    return &self->mode;
}

const struct users *catalog_users(const struct catalog *self)
{
    return self->users;
}

uint64_t catalog_users_serial(const struct catalog *self)
{
    return self->users_serial;
}

const struct rosters *catalog_rosters(const struct catalog *self)
{
    return &self->rosters;
}

uint64_t catalog_revision(const struct catalog *self)
{
    return self->revision;
}

size_t catalog_stream_count(const struct catalog *self)
{
    return hash_count(self->by_path);
}

size_t catalog_group_count(const struct catalog *self)
{
    size_t count = hash64_count(self->groups);
    const struct catalog_stream *stream;
    for (size_t cursor = 0; (stream = catalog_next_deleted(self, &cursor)) != NULL;) {
        count -= stream->group_count;
    }
    return count;
}

/* `name` may be anything that a client sent. */
static const struct catalog_stream *stream_find(const struct hash *by_path, struct span namespace_,
                                                struct span name)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    const struct stream *stream =
        (const struct stream *) hash_get(by_path, name_path(namespace_, name, room));
    /* "games/orders" is no name: it must not find "orders" in another namespace */
    return stream != NULL && stream->view.name.size == name.size ? &stream->view : NULL;
}

const struct catalog_stream *catalog_find_deleted(const struct catalog *self,
                                                  struct span namespace_, struct span name)
{
    return stream_find(self->deleted, namespace_, name);
}

const struct catalog_stream *catalog_next_deleted(const struct catalog *self, size_t *cursor)
{
    const struct stream *stream;
    bool has_some = hash_count(self->by_path) < hash64_count(self->by_log_group);
    while (has_some &&
           (stream = (const struct stream *) hash64_next(self->by_log_group, cursor)) != NULL) {
        if (stream->view.deleted_us != 0) {
            return &stream->view;
        }
    }
    return NULL;
}

const struct catalog_stream *catalog_walk_streams(const struct catalog *self, size_t *cursor)
{
    const struct stream *stream;
    while ((stream = (const struct stream *) hash64_next(self->by_log_group, cursor)) != NULL) {
        if (stream->view.deleted_us == 0) {
            return &stream->view;
        }
    }
    return NULL;
}

const struct catalog_group *catalog_walk_groups(const struct catalog *self, size_t *cursor,
                                                const struct catalog_stream **ret_stream)
{
    const struct group *group;
    while ((group = (const struct group *) hash64_next(self->groups, cursor)) != NULL) {
        if (group->of->view.deleted_us == 0) {
            *ret_stream = &group->of->view;
            return &group->view;
        }
    }
    return NULL;
}

const struct catalog_exchange *catalog_walk_exchanges(const struct catalog *self, size_t *cursor)
{
    return catalog_exchanges_walk(self->exchanges, cursor);
}

uint64_t catalog_undelete_until_us(const struct catalog_stream *stream)
{
    uint64_t grace_ms = pb_find_varint(stream->spec, STREAM_SPEC__DELETE_GRACE_MS);
    /* cannot overflow: raftd limits the grace period */
    return stream->deleted_us + grace_ms * 1000;
}

bool catalog_stream_has_dedup(const struct catalog_stream *stream)
{
    struct span dedup = pb_find_bytes(stream->spec, STREAM_SPEC__DEDUP);
    return dedup.data != NULL &&
           pb_find_varint(dedup, DEDUP_SPEC__MODE) != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
}

size_t catalog_exchange_count(const struct catalog *self)
{
    return catalog_exchanges_count(self->exchanges);
}

const struct catalog_exchange *catalog_find_exchange(const struct catalog *self,
                                                     struct span namespace_, struct span name)
{
    return catalog_exchanges_find(self->exchanges, namespace_, name);
}

const struct catalog_exchange *catalog_next_exchange(struct catalog *self, struct span namespace_,
                                                     struct span after, struct span prefix)
{
    return catalog_exchanges_next(self->exchanges, namespace_, after, prefix);
}

const struct catalog_stream *catalog_find_stream(const struct catalog *self, struct span namespace_,
                                                 struct span name)
{
    return stream_find(self->by_path, namespace_, name);
}

const struct catalog_stream *catalog_find_stream_id(const struct catalog *self, struct span id)
{
    const struct stream *stream = hash_get(self->by_id, id);
    return stream != NULL ? &stream->view : NULL;
}

const struct catalog_group *catalog_find_group(const struct catalog *self,
                                               const struct catalog_stream *stream,
                                               struct span name)
{
    const struct stream *of =
        (const struct stream *) hash64_get(self->by_log_group, stream->log_group);
    if (of == NULL || of->groups == NULL) {
        return NULL;
    }
    const struct group *group = (const struct group *) hash_get(of->groups, name);
    return group != NULL ? &group->view : NULL;
}

/* --- in order of name --- */

static int stream_order(const void *a, const void *b)
{
    const struct catalog_stream *one = &(*(struct stream *const *) a)->view;
    const struct catalog_stream *other = &(*(struct stream *const *) b)->view;
    int order = span_compare(one->namespace_, other->namespace_);
    return order != 0 ? order : span_compare(one->name, other->name);
}

static int group_order(const void *a, const void *b)
{
    const struct group *one = *(struct group *const *) a;
    const struct group *other = *(struct group *const *) b;
    int order = span_compare(one->of->view.namespace_, other->of->view.namespace_);
    order = order != 0 ? order : span_compare(one->view.stream, other->view.stream);
    return order != 0 ? order : span_compare(one->view.name, other->view.name);
}

static void catalog_sort(struct catalog *self)
{
    size_t cursor = 0;
    size_t count = 0;
    if (self->sorted_streams != NULL) {
        return;
    }
    struct stream *stream = NULL;
    self->sorted_streams = MEM_NEW_ARRAY(hash_count(self->by_path), struct stream *);
    while ((stream = (struct stream *) hash_next(self->by_path, &cursor)) != NULL) {
        self->sorted_streams[count++] = stream;
    }
    qsort(self->sorted_streams, count, sizeof(struct stream *), stream_order);
    struct group *group = NULL;
    cursor = 0;
    count = 0;
    self->sorted_groups = MEM_NEW_ARRAY(hash64_count(self->groups), struct group *);
    while ((group = (struct group *) hash64_next(self->groups, &cursor)) != NULL) {
        if (group->of->view.deleted_us == 0) {
            self->sorted_groups[count++] = group;
        }
    }
    self->sorted_group_count = count;
    qsort(self->sorted_groups, count, sizeof(struct group *), group_order);
}

const struct catalog_stream *catalog_next_stream(struct catalog *self, struct span namespace_,
                                                 struct span after, struct span prefix)
{
    catalog_sort(self);
    size_t low = 0;
    size_t high = hash_count(self->by_path);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct catalog_stream *stream = &self->sorted_streams[middle]->view;
        int order = span_compare(stream->namespace_, namespace_);
        if (order < 0 || (order == 0 && (span_compare(stream->name, after) <= 0 ||
                                         span_compare(stream->name, prefix) < 0))) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == hash_count(self->by_path)) {
        return NULL;
    }
    const struct catalog_stream *found = &self->sorted_streams[low]->view;
    return span_equal(found->namespace_, namespace_) && span_begins_with(found->name, prefix)
               ? found
               : NULL;
}

const struct catalog_group *catalog_next_group(struct catalog *self, struct span namespace_,
                                               struct span after_stream, struct span after_group,
                                               struct span only, struct span prefix)
{
    catalog_sort(self);
    size_t low = 0;
    size_t high = self->sorted_group_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct catalog_group *group = &self->sorted_groups[middle]->view;
        int home = span_compare(self->sorted_groups[middle]->of->view.namespace_, namespace_);
        int order = span_compare(group->stream, after_stream);
        order = order != 0 ? order : span_compare(group->name, after_group);
        if (home < 0 || (home == 0 && (order <= 0 || span_compare(group->stream, only) < 0))) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < self->sorted_group_count; low++) {
        const struct catalog_group *group = &self->sorted_groups[low]->view;
        if (!span_equal(self->sorted_groups[low]->of->view.namespace_, namespace_) ||
            (only.size != 0 && !span_equal(group->stream, only))) {
            return NULL;
        }
        if (span_begins_with(group->name, prefix)) {
            return group;
        }
    }
    return NULL;
}
