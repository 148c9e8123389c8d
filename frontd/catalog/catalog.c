/* catalog: see the header. Owns its entries and reads messages in place. Finds a stream by its path
 * or its log group, and a group by its id or its stream; exchanges.c has the exchanges. Sorts lists
 * for paging only when asked. Must never return a stream under a name that was given to another
 * one. */
#include "frontd/catalog/catalog.h"

#include <stdlib.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/search.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/bindings.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"

#include "frontd/catalog/dead_sources.h"
#include "frontd/catalog/exchanges.h"
#include "frontd/catalog/group_sets.h"
#include "frontd/catalog/kinds.h"
#include "frontd/catalog/observer.h"
#include "frontd/catalog/sorted.h"
#include "frontd/catalog/stream_entry.h"
#include "frontd/catalog/subjects.h"

struct stream {
    struct catalog_stream view;
    uint8_t *bytes; /* the encoded CatalogStream, then the path */
    struct span path;
    struct hash *groups;                        /* table of struct group by name; NULL: no groups */
    const struct catalog_group **sorted_groups; /* NULL until needed */
    uint64_t generation;                        /* the last snapshot that contained this stream */
};

struct group {
    struct catalog_group view;
    uint8_t *bytes; /* the encoded CatalogGroup */
    struct group_set_link in_set;
    struct stream *of;
    uint64_t generation;
};

struct catalog {
    struct hash64 *by_log_group; /* table of struct stream; owns them */
    struct hash *by_path;        /* streams that are not deleted */
    struct hash *by_id;          /* the same */
    struct hash *deleted;        /* by path: the stream with this name that was deleted last */
    struct hash64 *of_kind[STREAM_KINDS]; /* by log group */
    struct hash64 *groups;                /* table of struct group by ID; owns them */
    struct hash64 *pushes;                /* some of them: see catalog_walk_pushes */
    struct hash *group_sets;              /* see group_sets.h */
    size_t deleted_group_count;           /* the groups of deleted streams */
    uint64_t streams_serial;
    uint64_t copied_serial;
    catalog_stream_fn *on_stream;
    void *ud;
    catalog_event_fn *on_event;
    void *event_ud;
    struct catalog_observer observer;
    const struct stream *kept; /* is being changed, but keeps its name and its bindings */
    struct catalog_exchanges *exchanges;
    struct dead_sources *dead_sources;
    struct subjects *subjects;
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
    struct stream **sorted_streams; /* those of `by_path`; NULL until needed */
};

struct catalog *catalog_new(void)
{
    struct catalog *self = MEM_NEW(struct catalog);
    self->by_path = hash_new();
    self->by_id = hash_new();
    self->deleted = hash_new();
    self->by_log_group = hash64_new();
    for (unsigned i = 0; i < STREAM_KINDS; i++) {
        self->of_kind[i] = hash64_new();
    }
    self->groups = hash64_new();
    self->pushes = hash64_new();
    self->group_sets = hash_new();
    self->exchanges = catalog_exchanges_new(&self->observer);
    self->dead_sources = dead_sources_new();
    self->subjects = subjects_new(self);
    self->rosters.by_key = hash_new();
    self->users = users_new();
    return self;
}

void catalog_listen(struct catalog *self, catalog_stream_fn *on_stream, void *ud)
{
    self->on_stream = on_stream;
    self->ud = ud;
}

void catalog_follow(struct catalog *self, catalog_event_fn *on_event, void *ud)
{
    self->on_event = on_event;
    self->event_ud = ud;
}

void catalog_observe(struct catalog *self, struct catalog_observer observer)
{
    self->observer = observer;
}

static void tell(const struct catalog *self, const struct catalog_event *event)
{
    if (self->on_event != NULL && event->stream->deleted_us == 0) {
        self->on_event(self->event_ud, event);
    }
}

static void group_tell(const struct catalog *self, const struct group *group,
                       enum catalog_action action)
{
    tell(self, &(struct catalog_event){action, &group->of->view, .group = &group->view});
}

/* Its groups go with it, and come again after an undelete. */
static void stream_tell(const struct catalog *self, const struct stream *stream,
                        enum catalog_action action)
{
    if (action == CATALOG_DELETED) {
        HASH_EACH (const struct group, group, stream->groups) {
            tell(self, &(struct catalog_event){action, &stream->view, &group->view,
                                               .is_with_stream = true});
        }
    }
    tell(self, &(struct catalog_event){.action = action, .stream = &stream->view});
    if (action == CATALOG_CREATED) {
        HASH_EACH (const struct group, group, stream->groups) {
            group_tell(self, group, action);
        }
    }
}

static void group_remove(struct catalog *self, struct group *group)
{
    group_set_remove(&group->in_set, self->group_sets);
    dead_sources_remove(self->dead_sources, &group->of->view, group->view.spec);
    MEM_FREE(group->of->sorted_groups);
    self->deleted_group_count -= group->of->view.deleted_us != 0;
    (void) hash64_remove(self->groups, group->view.group_id);
    (void) hash64_remove(self->pushes, group->view.group_id);
    (void) hash_remove(group->of->groups, group->view.name);
    self->copied_serial += group_spec_view(group->view.spec).copied;
    group->of->view.group_count--;
    mem_free(group->bytes);
    mem_free(group);
}

static int stream_compare(const struct stream *stream, struct span namespace_, struct span name)
{
    int order = span_compare(stream->view.namespace_, namespace_);
    return order != 0 ? order : span_compare(stream->view.name, name);
}

/* How many of the sorted streams come before this name? */
static size_t stream_place(const struct catalog *self, struct span namespace_, struct span name)
{
    size_t at = 0;
    SEARCH_SORTED(at, hash_count(self->by_path),
                  stream_compare(self->sorted_streams[at], namespace_, name) < 0);
    return at;
}

/* Call it just before the stream enters or leaves `by_path`. */
static void stream_announce(struct catalog *self, struct stream *stream, bool has_come)
{
    if (self->sorted_streams != NULL) {
        size_t count = hash_count(self->by_path);
        size_t at = stream_place(self, stream->view.namespace_, stream->view.name);
        self->sorted_streams = mem_resize(self->sorted_streams, count + 1, sizeof(struct stream *));
        struct stream **place = self->sorted_streams + at;
        if (has_come) {
            memmove(place + 1, place, (count - at) * sizeof(struct stream *));
            *place = stream;
        } else {
            memmove(place, place + 1, (count - at - 1) * sizeof(struct stream *));
        }
    }
    self->streams_serial++;
    if (self->on_stream != NULL) {
        self->on_stream(self->ud, &stream->view, has_come);
    }
    if (self->observer.on_stream != NULL && stream != self->kept) {
        self->observer.on_stream(self->observer.ud, &stream->view, has_come);
    }
}

/* Remove the name of a stream, so that it is no longer found by name. */
static void stream_unname(struct catalog *self, struct stream *stream)
{
    self->deleted_group_count -= stream->view.deleted_us != 0 ? stream->view.group_count : 0;
    for (unsigned i = 0; i < STREAM_KINDS; i++) {
        (void) hash64_remove(self->of_kind[i], stream->view.log_group); /* it may be absent */
    }
    if (hash_get(self->by_path, stream->path) == stream) {
        stream_announce(self, stream, false);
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
    bool lives = stream->view.deleted_us == 0;
    const bool is_of_kind[STREAM_KINDS] = {
        [STREAMS_DELETED] = !lives,
        [STREAMS_OF_MIRRORS] = lives && stream->view.is_mirror,
        [STREAMS_OF_TRANSACTIONS] = lives && span_is(stream->view.name, KAFKA_TXN_TABLE),
        [STREAMS_WITH_EPOCHS] = lives && stream_spec_view(stream->view.spec).epochs_above != 0,
        [STREAMS_WITH_ORIGINS] = lives && stream->view.origins.size != 0,
    };
    for (unsigned i = 0; i < STREAM_KINDS; i++) {
        if (is_of_kind[i]) {
            (void) hash64_put(self->of_kind[i], stream->view.log_group, stream); /* it is new */
        }
    }
    if (stream->view.deleted_us != 0) {
        (void) hash_put(self->deleted, stream->path, stream); /* replaces an earlier one */
        self->deleted_group_count += stream->view.group_count;
    } else {
        stream_announce(self, stream, true);
        (void) hash_put(self->by_path, stream->path, stream);
        (void) hash_put(self->by_id, uuid_span(&stream->view.id), stream); /* IDs are unique */
    }
}

static void stream_remove(struct catalog *self, struct stream *stream)
{
    stream_tell(self, stream, CATALOG_DELETED);
    HASH_EACH (struct group, group, stream->groups) {
        group_remove(self, group);
    }
    hash_destroy(&stream->groups);
    (void) hash64_remove(self->by_log_group, stream->view.log_group);
    stream_unname(self, stream);
    line_set_destroy(&stream->view.bindings);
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
    MEM_FREE(catalog->sorted_streams);
    HASH64_EACH (struct stream, stream, catalog->by_log_group) {
        stream_remove(catalog, stream);
    }
    hash_destroy(&catalog->group_sets);
    hash64_destroy(&catalog->pushes);
    hash_destroy(&catalog->by_path);
    hash_destroy(&catalog->by_id);
    hash_destroy(&catalog->deleted);
    hash64_destroy(&catalog->by_log_group);
    for (unsigned i = 0; i < STREAM_KINDS; i++) {
        hash64_destroy(&catalog->of_kind[i]);
    }
    hash64_destroy(&catalog->groups);
    catalog_exchanges_destroy(&catalog->exchanges);
    dead_sources_destroy(&catalog->dead_sources);
    subjects_destroy(&catalog->subjects);
    rosters_release(&catalog->rosters);
    users_destroy(&catalog->users);
    mem_free(catalog);
}

/* --- applying changes --- */

/* Copy the catalogue's message about an entry, and behind it the entry's path. */
static uint8_t *entry_own(struct span message, struct span path, struct span *ret_path)
{
    uint8_t *bytes = (uint8_t *) mem_new(message.size + path.size);
    memcpy(bytes, message.data, message.size);
    *ret_path = span_make(memcpy(bytes + message.size, path.data, path.size), path.size);
    return bytes;
}

/* Append a CatalogStream without its bindings. Returns all bytes of `out`. */
static struct span put_without_bindings(struct buf *out, const struct catalog_stream *stream)
{
    pb_append_without(out, stream->message, CATALOG_STREAM__SPEC);
    size_t spec = pb_begin(out, CATALOG_STREAM__SPEC);
    (void) bindings_put_spec(out, stream->spec, span_of("")); /* returns `out` */
    pb_end(out, spec);
    return buf_span(out);
}

static int catalog_put_stream(struct catalog *self, struct span message)
{
    LOCAL_BUF(shorter);
    struct catalog_stream view;
    uint8_t room[NAME_PATH_SIZE_MAX];
    int result = stream_entry_read(message, &view);
    struct span path = result == 0 ? name_path(view.namespace_, view.name, room) : (struct span){0};
    if (path.size == 0) {
        return ERR_PROTOCOL;
    }
    struct stream *stream = hash64_get(self->by_log_group, view.log_group);
    struct stream *namesake = hash_get(self->by_path, path);
    if (view.deleted_us == 0 && namesake != NULL && namesake != stream) {
        stream_remove(self, namesake); /* the name was given to a new stream */
    }
    bool is_new = stream == NULL || stream->view.deleted_us != 0;
    bool is_changed = is_new || stream->view.version != view.version;
    if (!is_new && view.deleted_us != 0) {
        stream_tell(self, stream, CATALOG_DELETED);
    }
    struct span lines = stream_spec_view(view.spec).bindings;
    bool keeps_bindings = stream != NULL && hash_get(self->by_path, path) == stream &&
                          view.deleted_us == 0 && lines.size != 0 &&
                          span_equal(lines, line_set_text(stream->view.bindings));
    self->kept = keeps_bindings ? stream : NULL;
    if (stream == NULL) {
        stream = MEM_NEW(struct stream);
        /* the key was not in the table */
        (void) hash64_put(self->by_log_group, view.log_group, stream);
    } else {
        stream_unname(self, stream); /* the stream gets its name back below, with the new bytes */
    }
    uint8_t *old = stream->bytes;
    size_t group_count = stream->view.group_count;
    message = lines.size != 0 ? put_without_bindings(&shorter, &view) : message;
    struct line_set *bindings = stream->view.bindings;
    if (!keeps_bindings) {
        line_set_destroy(&bindings);
        bindings = lines.size != 0 ? line_set_new(lines) : NULL;
    }
    stream->bytes = entry_own(message, path, &stream->path);
    /* cannot fail: the same bytes were read above */
    (void) stream_entry_read(span_make(stream->bytes, message.size), &stream->view);
    stream->view.group_count = group_count;
    stream->view.bindings = bindings;
    stream->generation = self->generation;
    mem_free(old);
    stream_name(self, stream);
    self->kept = NULL;
    if (keeps_bindings && self->observer.on_settings != NULL) {
        self->observer.on_settings(self->observer.ud, &stream->view);
    }
    dead_sources_forget_verdicts(self->dead_sources);
    HASH_EACH (struct group, group, stream->groups) {
        group->view.stream = stream->view.name;
        group_set_invalidate(&group->in_set);
    }
    if (is_changed) {
        stream_tell(self, stream, is_new ? CATALOG_CREATED : CATALOG_UPDATED);
    }
    return 0;
}

static struct catalog_group group_of(const struct stream *stream,
                                     const struct catalog_group_view *view)
{
    return (struct catalog_group){
        .stream = stream->view.name,
        .name = view->name,
        .group_id = view->group_id,
        .log_group = view->log_group,
        .version = view->version,
        .created_us = view->created_us,
        .spec = view->spec,
        .message = view->encoded,
    };
}

/* `old` is the stream's group of the same name, or NULL. */
static void group_tell_coming(const struct catalog *self, const struct stream *stream,
                              const struct group *old, const struct catalog_group_view *view)
{
    struct catalog_group group = group_of(stream, view);
    if (old != NULL && old->view.group_id != group.group_id) {
        group_tell(self, old, CATALOG_DELETED);
        old = NULL;
    }
    if (old == NULL) {
        tell(self, &(struct catalog_event){CATALOG_CREATED, &stream->view, .group = &group});
    } else if (old->view.version != group.version) {
        tell(self, &(struct catalog_event){CATALOG_UPDATED, &stream->view, &group,
                                           .old_spec = old->view.spec});
    }
}

static int catalog_put_group(struct catalog *self, struct span message)
{
    struct catalog_group_view view;
    if (catalog_group_view_read(message, &view) != 0 || view.name.size == 0 ||
        view.name.size > NAME_SIZE_MAX || view.group_id == 0) {
        return ERR_PROTOCOL;
    }
    struct stream *stream = hash64_get(self->by_log_group, view.log_group);
    if (stream == NULL) {
        return ERR_PROTOCOL; /* a stream always comes before its groups */
    }
    struct group *group = hash64_get(self->groups, view.group_id);
    struct group *namesake =
        stream->groups != NULL ? (struct group *) hash_get(stream->groups, view.name) : NULL;
    group_tell_coming(self, stream, namesake, &view);
    if (group != NULL && group != namesake) {
        group_remove(self, group); /* IDs are never reused, so the old entry was wrong */
    }
    if (namesake != NULL) {
        group_remove(self, namesake);
    }
    group = MEM_NEW(struct group);
    group->bytes = mem_copy(message.data, message.size);
    view = catalog_group_view(span_make(group->bytes, message.size)); /* now of the copy */
    group->view = group_of(stream, &view);
    group->of = stream;
    group_set_add(&group->in_set, self->group_sets, &stream->view, &group->view);
    group->generation = self->generation;
    if (stream->groups == NULL) {
        stream->groups = hash_new();
    }
    (void) hash_put(stream->groups, group->view.name, group);     /* the key was not in the table */
    (void) hash64_put(self->groups, group->view.group_id, group); /* the key was not in the table */
    if (group_spec_view(view.spec).push.size != 0 ||
        memmem(message.data, message.size, "deliver_subject", strlen("deliver_subject")) != NULL) {
        (void) hash64_put(self->pushes, view.group_id, group);
    }
    self->copied_serial += group_spec_view(view.spec).copied;
    dead_sources_add(self->dead_sources, &stream->view, view.spec);
    stream->view.group_count++;
    self->deleted_group_count += stream->view.deleted_us != 0;
    MEM_FREE(stream->sorted_groups);
    return 0;
}

/* The snapshot is complete: remove what it did not name. */
static void catalog_sweep(struct catalog *self)
{
    HASH64_EACH (struct stream, stream, self->by_log_group) {
        if (stream->generation != self->generation) {
            stream_remove(self, stream);
        }
    }
    HASH64_EACH (struct group, group, self->groups) {
        if (group->generation != self->generation) {
            group_tell(self, group, CATALOG_DELETED);
            group_remove(self, group);
        }
    }
    catalog_exchanges_sweep(self->exchanges, self->generation);
    rosters_sweep(&self->rosters, self->generation, NULL, NULL);
}

static void catalog_drop(struct catalog *self, bool is_stream, uint64_t id)
{
    void *entry = hash64_get(is_stream ? self->by_log_group : self->groups, id);
    if (entry != NULL && is_stream) {
        stream_remove(self, entry);
    } else if (entry != NULL) {
        group_tell(self, entry, CATALOG_DELETED);
        group_remove(self, entry);
    }
}

/* After an interrupted snapshot, the object may be newer than the change, and so gone or without
 * bindings. Then the whole object follows. */
static void catalog_change_bindings(struct catalog *self, struct span message)
{
    struct catalog_bindings_view item = catalog_bindings_view(message);
    const struct binding_change_view change = binding_change_view(item.change);
    const struct catalog_stream *stream = catalog_find_log_group(self, item.log_group);
    const struct stream *entry = hash64_get(self->by_log_group, item.log_group);
    const struct catalog_exchange *exchange =
        catalog_find_exchange(self, item.namespace_, item.exchange);
    struct line_set *lines = entry != NULL      ? entry->view.bindings
                             : exchange != NULL ? exchange->bindings
                                                : NULL;
    if (lines == NULL) {
        return;
    }
    line_set_change(lines, change.removed, change.added);
    if (self->observer.on_bindings != NULL && (stream != NULL || exchange != NULL)) {
        self->observer.on_bindings(self->observer.ud, stream, exchange, &change);
    }
}

static int catalog_apply_item(struct catalog *self, const struct catalog_changes_view *changes,
                              const struct view_item *item)
{
    int error = 0;
    if (item->mistyped == &changes->streams_deleted || item->mistyped == &changes->groups_deleted) {
        error = ERR_PROTOCOL; /* raftd does not pack these numbers */
    } else if (item->list == &changes->streams_deleted || item->list == &changes->groups_deleted) {
        catalog_drop(self, item->list == &changes->streams_deleted, item->number);
    } else if (item->list == &changes->streams) {
        error = catalog_put_stream(self, item->bytes);
    } else if (item->list == &changes->groups) {
        error = catalog_put_group(self, item->bytes);
    } else if (item->list == &changes->exchanges) {
        error = catalog_exchanges_put(self->exchanges, item->bytes, self->generation);
    } else if (item->list == &changes->exchanges_deleted) {
        error = catalog_exchanges_drop(self->exchanges, item->bytes);
    } else if (item->list == &changes->bindings) {
        catalog_change_bindings(self, item->bytes);
    } else if (item->list == &changes->rosters) {
        rosters_put(&self->rosters, item->bytes, self->generation);
    } else if (item->list == &changes->users) {
        error = users_set(self->users, item->bytes);
        self->users_serial += error == 0;
    } else if (item->list == &changes->user_changes) {
        self->users_serial++;
        error = users_apply(self->users, item->bytes);
    }
    return error;
}

static void catalog_update_known(struct catalog *self)
{
    if (self->is_watched && !self->is_partial && self->revision >= self->watch_revision) {
        self->is_known = true;
    }
}

int catalog_apply(struct catalog *self, struct span changes)
{
    struct catalog_changes_view head; /* read first, so that a truncated message changes nothing */
    if (catalog_changes_view_read(changes, &head) != 0) {
        return ERR_PROTOCOL;
    }
    if (head.reset && !self->is_reset) {
        self->is_reset = true;
        self->generation++;
        MEM_FREE(self->sorted_streams); /* cheaper than moving each stream */
    }
    (void) cluster_mode_learn(&self->mode, changes); /* most changes leave it as it is */
    VIEW_EACH_ITEM (catalog_changes, item, &head) {
        if (catalog_apply_item(self, &head, &item) != 0) {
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

uint64_t catalog_copied_serial(const struct catalog *self)
{
    return self->copied_serial;
}

uint64_t catalog_streams_serial(const struct catalog *self)
{
    return self->streams_serial;
}

const struct rosters *catalog_rosters(const struct catalog *self)
{
    return &self->rosters;
}

struct dead_sources *catalog_dead_sources(const struct catalog *self)
{
    return self->dead_sources;
}

struct hash *catalog_group_sets(const struct catalog *self)
{
    return self->group_sets;
}

struct subjects *catalog_subjects(const struct catalog *self)
{
    return self->subjects;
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
    return hash64_count(self->groups) - self->deleted_group_count;
}

/* `name` may be anything that a client sent. */
static const struct catalog_stream *stream_find(const struct hash *by_path, struct span namespace_,
                                                struct span name)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    const struct stream *stream = hash_get(by_path, name_path(namespace_, name, room));
    /* "games/orders" is no name: it must not find "orders" in another namespace */
    return stream != NULL && stream->view.name.size == name.size ? &stream->view : NULL;
}

const struct catalog_stream *catalog_find_deleted(const struct catalog *self,
                                                  struct span namespace_, struct span name)
{
    return stream_find(self->deleted, namespace_, name);
}

const struct catalog_stream *catalog_walk_kind(const struct catalog *self, enum stream_kind kind,
                                               size_t *cursor)
{
    const struct stream *stream = hash64_next(self->of_kind[kind], cursor);
    return stream != NULL ? &stream->view : NULL;
}

const struct catalog_stream *catalog_next_deleted(const struct catalog *self, size_t *cursor)
{
    return catalog_walk_kind(self, STREAMS_DELETED, cursor);
}

const struct catalog_stream *catalog_walk_streams(const struct catalog *self, size_t *cursor)
{
    const struct stream *stream;
    while ((stream = hash64_next(self->by_log_group, cursor)) != NULL) {
        if (stream->view.deleted_us == 0) {
            return &stream->view;
        }
    }
    return NULL;
}

static const struct catalog_group *groups_walk(const struct hash64 *table, size_t *cursor,
                                               const struct catalog_stream **ret_stream)
{
    const struct group *group;
    while ((group = hash64_next(table, cursor)) != NULL) {
        if (group->of->view.deleted_us == 0) {
            *ret_stream = &group->of->view;
            return &group->view;
        }
    }
    return NULL;
}

const struct catalog_group *catalog_walk_groups(const struct catalog *self, size_t *cursor,
                                                const struct catalog_stream **ret_stream)
{
    return groups_walk(self->groups, cursor, ret_stream);
}

const struct catalog_group *catalog_walk_pushes(const struct catalog *self, size_t *cursor,
                                                const struct catalog_stream **ret_stream)
{
    return groups_walk(self->pushes, cursor, ret_stream);
}

const struct catalog_exchange *catalog_walk_exchanges(const struct catalog *self, size_t *cursor)
{
    return catalog_exchanges_walk(self->exchanges, cursor);
}

uint64_t catalog_undelete_until_us(const struct catalog_stream *stream)
{
    uint64_t grace_ms = stream_spec_view(stream->spec).delete_grace_ms;
    /* cannot overflow: raftd limits the grace period */
    return stream->deleted_us + grace_ms * 1000;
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

const struct catalog_stream *catalog_find_log_group(const struct catalog *self, uint64_t log_group)
{
    const struct stream *stream = hash64_get(self->by_log_group, log_group);
    return stream != NULL && stream->view.deleted_us == 0 ? &stream->view : NULL;
}

bool catalog_has_log_group(const struct catalog *self, uint64_t log_group)
{
    return hash64_get(self->by_log_group, log_group) != NULL;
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
        stream != NULL ? hash64_get(self->by_log_group, stream->log_group) : NULL;
    if (of == NULL || of->groups == NULL) {
        return NULL;
    }
    const struct group *group = hash_get(of->groups, name);
    return group != NULL ? &group->view : NULL;
}

/* --- in order of name --- */

static int stream_order(const void *a, const void *b)
{
    const struct catalog_stream *other = &(*(struct stream *const *) b)->view;
    return stream_compare(*(struct stream *const *) a, other->namespace_, other->name);
}

static int group_order(const void *a, const void *b)
{
    const struct catalog_group *one = *(const struct catalog_group *const *) a;
    const struct catalog_group *other = *(const struct catalog_group *const *) b;
    return span_compare(one->name, other->name);
}

static void catalog_sort(struct catalog *self)
{
    size_t count = 0;
    if (self->sorted_streams != NULL) {
        return;
    }
    self->sorted_streams = MEM_NEW_ARRAY(hash_count(self->by_path), struct stream *);
    HASH_EACH (struct stream, stream, self->by_path) {
        self->sorted_streams[count++] = stream;
    }
    qsort(self->sorted_streams, count, sizeof(struct stream *), stream_order);
}

/* The sorted stream at this place, if it is in the namespace; else NULL. */
static struct stream *stream_at(const struct catalog *self, struct span namespace_, size_t at)
{
    struct stream *stream = at < hash_count(self->by_path) ? self->sorted_streams[at] : NULL;
    return stream != NULL && span_equal(stream->view.namespace_, namespace_) ? stream : NULL;
}

const struct catalog_stream *catalog_next_stream(struct catalog *self, struct span namespace_,
                                                 struct span after, struct span prefix)
{
    catalog_sort(self);
    size_t at = stream_place(self, namespace_, span_compare(after, prefix) < 0 ? prefix : after);
    const struct stream *found = stream_at(self, namespace_, at);
    if (found != NULL && span_equal(found->view.name, after)) {
        found = stream_at(self, namespace_, at + 1);
    }
    return found != NULL && span_begins_with(found->view.name, prefix) ? &found->view : NULL;
}

struct catalog_places catalog_places(struct catalog *self, struct span namespace_,
                                     struct span after)
{
    struct catalog_places places;
    catalog_sort(self);
    SEARCH_SORTED(places.end, hash_count(self->by_path),
                  span_compare(self->sorted_streams[places.end]->view.namespace_, namespace_) <= 0);
    SEARCH_SORTED(places.first, places.end,
                  stream_compare(self->sorted_streams[places.first], namespace_, after) <= 0);
    return places;
}

const struct catalog_stream *catalog_stream_at(const struct catalog *self, size_t place)
{
    return &self->sorted_streams[place]->view;
}

static const struct catalog_group *stream_next_group(struct stream *self, struct span after,
                                                     struct span prefix)
{
    size_t count = self->view.group_count;
    size_t at = 0;
    if (self->sorted_groups == NULL && count != 0) {
        self->sorted_groups = MEM_NEW_ARRAY(count, const struct catalog_group *);
        for (size_t i = 0; i < count; i++) {
            self->sorted_groups[i] = &((struct group *) hash_next(self->groups, &at))->view;
        }
        qsort(self->sorted_groups, count, sizeof(struct catalog_group *), group_order);
    }
    const struct catalog_group **all = self->sorted_groups;
    SEARCH_SORTED(at, count,
                  span_compare(all[at]->name, after) <= 0 ||
                      span_compare(all[at]->name, prefix) < 0);
    return at < count && span_begins_with(all[at]->name, prefix) ? all[at] : NULL;
}

const struct catalog_group *catalog_next_group(struct catalog *self, struct span namespace_,
                                               struct span after_stream, struct span after_group,
                                               struct span only, struct span prefix)
{
    catalog_sort(self);
    const struct catalog_group *found = NULL;
    struct stream *stream = NULL;
    size_t at =
        stream_place(self, namespace_, span_compare(after_stream, only) < 0 ? only : after_stream);
    while (found == NULL && (stream = stream_at(self, namespace_, at++)) != NULL &&
           (only.size == 0 || span_equal(stream->view.name, only))) {
        bool is_begun = span_equal(stream->view.name, after_stream);
        found = stream_next_group(stream, is_begun ? after_group : span_of(""), prefix);
    }
    return found;
}
