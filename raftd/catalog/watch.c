/* watch: see the header. Owns the ring of revisions, the watchers, and snapshots. A snapshot is the
 * whole state at one revision, encoded once and shared by watchers that need one at about the same
 * time. Must never exceed the limits in the header or skip a revision. */
#include "raftd/catalog/watch.h"

#include "common/access/users.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

/* Which revisions may share an event. The kinds of a revision's changes are combined with OR. */
enum watch_kind {
    WATCH_KEEPS = 1,         /* it deletes nothing */
    WATCH_DELETES_GROUP = 2, /* of a stream whose retention does not depend on groups */
    WATCH_ALONE = WATCH_KEEPS | WATCH_DELETES_GROUP,
};

/* The changes of one revision. */
struct watch_change {
    struct buf content; /* fields of CatalogChanges, which are joined without decoding them */
    unsigned kind;      /* enum watch_kind; 0: nothing has changed */
};

struct watch_snapshot {
    unsigned refs;
    uint64_t revision;
    size_t part_count;
    struct buf *parts; /* each part is a complete CatalogChanges */
};

struct watcher {
    struct list link;
    struct bus_link *peer;
    uint64_t position;               /* the last revision that was sent to this watcher */
    struct watch_snapshot *snapshot; /* the snapshot that it is receiving; NULL: none */
    size_t part_next;
    bool is_waiting; /* the watcher waits for bus credit */
};

struct watch {
    const struct catalog *catalog;
    watch_send_fn *send;
    void *ud;
    struct list watchers;
    size_t watcher_count;
    /* The last `count` revisions; revision r is in ring[r % WATCH_HISTORY_MAX]. */
    struct watch_change ring[WATCH_HISTORY_MAX];
    uint64_t revision;
    uint64_t count;
    uint64_t bytes;
    struct watch_change gathering;
    struct watch_snapshot *latest; /* borrowed; valid while a watcher refers to it */
    struct buf scratch;
    struct buf item;
};

struct watch *watch_new(const struct catalog *catalog, watch_send_fn *send, void *ud)
{
    struct watch *self = MEM_NEW(struct watch);
    self->catalog = catalog;
    self->send = send;
    self->ud = ud;
    self->revision = catalog_revision(catalog);
    list_init(&self->watchers);
    return self;
}

/* --- snapshots --- */

static void watch_snapshot_unref(struct watch *self, struct watch_snapshot **snapshot)
{
    struct watch_snapshot *gone = *snapshot;
    *snapshot = NULL;
    if (gone == NULL || --gone->refs > 0) {
        return;
    }
    if (self->latest == gone) {
        self->latest = NULL;
    }
    for (size_t i = 0; i < gone->part_count; i++) {
        buf_release(&gone->parts[i]);
    }
    mem_free(gone->parts);
    mem_free(gone);
}

/* The part to append to; a new one when it is full. The order of fields does not matter, so the
 * head is appended when the part is complete. */
static struct buf *watch_snapshot_part(struct watch_snapshot *snapshot)
{
    if (snapshot->part_count == 0 ||
        snapshot->parts[snapshot->part_count - 1].size >= WATCH_EVENT_BYTES) {
        snapshot->parts = (struct buf *) mem_resize(snapshot->parts, snapshot->part_count + 1,
                                                    sizeof(struct buf));
        snapshot->parts[snapshot->part_count] = (struct buf){0};
        snapshot->part_count++;
    }
    return &snapshot->parts[snapshot->part_count - 1];
}

static void watch_snapshot_add(void *ud, uint32_t field, struct span object)
{
    pb_append_bytes(watch_snapshot_part(ud), field, object);
}

static void watch_put_users_checksum(const struct watch *self, struct buf *out)
{
    pb_append_varint(out, CATALOG_CHANGES__USERS_CHECKSUM,
                     users_checksum(catalog_users(self->catalog)));
}

static struct watch_snapshot *watch_snapshot_make(struct watch *self)
{
    struct watch_snapshot *snapshot = MEM_NEW(struct watch_snapshot);
    snapshot->revision = self->revision;
    (void) watch_snapshot_part(snapshot); /* send at least one part, even for an empty catalogue */
    catalog_pack_all(self->catalog, watch_snapshot_add, snapshot);
    struct buf *last = &snapshot->parts[snapshot->part_count - 1];
    watch_put_users_checksum(self, last);
    pb_append_varint(last, CATALOG_CHANGES__NEXT_GROUP_ID, catalog_next_group_id(self->catalog));
    for (size_t i = 0; i < snapshot->part_count; i++) {
        VIEW_WRITE(&snapshot->parts[i], catalog_changes, WITH(revision, snapshot->revision),
                   WITH(reset, i == 0), WITH(more, i + 1 < snapshot->part_count));
    }
    return snapshot;
}

/* Does the ring have all changes after this revision? */
static bool watch_remembers(const struct watch *self, uint64_t revision)
{
    return revision <= self->revision && self->revision - revision <= self->count;
}

static void watch_give_snapshot(struct watch *self, struct watcher *watcher)
{
    watch_snapshot_unref(self, &watcher->snapshot);
    if (self->latest == NULL || !watch_remembers(self, self->latest->revision)) {
        self->latest = watch_snapshot_make(self);
    }
    self->latest->refs++;
    watcher->snapshot = self->latest;
    watcher->part_next = 0;
}

/* --- changes --- */

/* A node that gets a replica of the stream has not been told about its groups before. */
static void watch_put_groups(struct watch *self, const struct catalog_stream *stream)
{
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        buf_reset(&self->item);
        catalog_group_pack(group, &self->item);
        pb_append_bytes(&self->gathering.content, CATALOG_CHANGES__GROUPS, buf_span(&self->item));
    }
}

static void watch_put_bindings(struct watch *self, const struct catalog_change *change)
{
    struct catalog_bindings_view item = {.change = change->bindings};
    if (change->stream != NULL) {
        item.log_group = change->stream->log_group;
    } else {
        item.namespace_ = name_path_namespace(span_of(change->exchange->key));
        item.exchange = span_of(change->exchange->name);
    }
    VIEW_WRITE(&self->gathering.content, catalog_changes, .bindings_view = &item);
}

/* Before logd deletes the groups of an event, it removes the records that all groups have finished.
 * With two deletions in one event, it would keep the records that only the first group has held. */
static enum watch_kind watch_kind_of(const struct catalog_change *change)
{
    if (change->kind == CATALOG_GROUP_GONE) {
        uint64_t retention = change->group->stream->spec.numbers[SPEC_STREAM_RETENTION];
        return retention == RAILGUN__STREAM_SPEC__RETENTION__LIMITS ? WATCH_DELETES_GROUP
                                                                    : WATCH_ALONE;
    }
    bool deletes = change->kind == CATALOG_STREAM_GONE || change->kind == CATALOG_EXCHANGE_GONE;
    return deletes ? WATCH_ALONE : WATCH_KEEPS;
}

void watch_put(struct watch *self, const struct catalog_change *change)
{
    struct watch_change *to = &self->gathering;
    to->kind |= watch_kind_of(change);
    buf_reset(&self->item);
    switch (change->kind) {
    case CATALOG_STREAM_PUT:
    case CATALOG_STREAM_DELETED:   /* deleted_us tells the watchers; groups follow their stream */
    case CATALOG_STREAM_UNDELETED: /* the groups are undeleted with their stream */
        catalog_stream_pack(change->stream, &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__STREAMS, buf_span(&self->item));
        watch_put_groups(self, change->stream);
        break;
    case CATALOG_STREAM_RENAMING: /* watchers know a stream by its log group */
        break;
    case CATALOG_STREAM_GONE:
        pb_append_varint(&to->content, CATALOG_CHANGES__STREAMS_DELETED, change->stream->log_group);
        break;
    case CATALOG_GROUP_PUT:
        catalog_group_pack(change->group, &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__GROUPS, buf_span(&self->item));
        break;
    case CATALOG_GROUP_GONE:
        pb_append_varint(&to->content, CATALOG_CHANGES__GROUPS_DELETED, change->group->id);
        break;
    case CATALOG_EXCHANGE_PUT:
        catalog_exchange_pack(change->exchange, &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__EXCHANGES, buf_span(&self->item));
        break;
    case CATALOG_EXCHANGE_GONE:
        catalog_exchange_pack_name(change->exchange, &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__EXCHANGES_DELETED, buf_span(&self->item));
        break;
    case CATALOG_BINDINGS_CHANGED:
        watch_put_bindings(self, change);
        break;
    case CATALOG_ROSTER_CHANGED:
        pb_append_bytes(&to->content, CATALOG_CHANGES__ROSTERS, change->roster);
        break;
    case CATALOG_NODES_CHANGED:
        cluster_table_write(catalog_nodes(self->catalog), false, &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__CLUSTER, buf_span(&self->item));
        break;
    case CATALOG_MODE_CHANGED:
        cluster_mode_write(catalog_mode(self->catalog), &self->item);
        pb_append_bytes(&to->content, CATALOG_CHANGES__MODE, buf_span(&self->item));
        watch_put_users_checksum(self, &to->content);
        break;
    case CATALOG_USERS_CHANGED:
        if (change->user_change.size != 0) {
            pb_append_bytes(&to->content, CATALOG_CHANGES__USER_CHANGES, change->user_change);
        } else {
            pb_append_bytes(&to->content, CATALOG_CHANGES__USERS,
                            users_bytes(catalog_users(self->catalog)));
        }
        watch_put_users_checksum(self, &to->content);
        break;
    }
}

static struct watch_change *watch_slot(struct watch *self, uint64_t revision)
{
    return &self->ring[revision % WATCH_HISTORY_MAX];
}

static void watch_forget_oldest(struct watch *self)
{
    struct watch_change *oldest = watch_slot(self, self->revision - self->count + 1);
    self->bytes -= oldest->content.size;
    self->count--;
    buf_release(&oldest->content);
    oldest->kind = 0;
}

void watch_seal(struct watch *self)
{
    INVARIANT(catalog_revision(self->catalog) == self->revision + 1);
    if (self->count == WATCH_HISTORY_MAX) {
        watch_forget_oldest(self);
    }
    self->revision++;
    self->count++;
    self->bytes += self->gathering.content.size;
    *watch_slot(self, self->revision) = self->gathering;
    self->gathering = (struct watch_change){0};
    /* Also the newest one, if it is too large for an event: a snapshot is sent in parts. */
    while (self->bytes > WATCH_HISTORY_BYTES_MAX) {
        watch_forget_oldest(self);
    }
}

void watch_restart(struct watch *self)
{
    while (self->count > 0) {
        watch_forget_oldest(self);
    }
    buf_release(&self->gathering.content);
    self->gathering.kind = 0;
    self->revision = catalog_revision(self->catalog);
    self->latest = NULL; /* outdated, but kept until all watchers have received it */
    LIST_EACH (struct watcher, watcher, &self->watchers, link) {
        watch_give_snapshot(self, watcher);
    }
}

/* --- watchers --- */

static struct watcher *watch_find(const struct watch *self, const struct bus_link *link)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, link) {
        if (watcher->peer == link) {
            return watcher;
        }
    }
    return NULL;
}

void watch_remove(struct watch *self, const struct bus_link *link)
{
    struct watcher *watcher = watch_find(self, link);
    if (watcher == NULL) {
        return;
    }
    list_remove(&watcher->link);
    self->watcher_count--;
    watch_snapshot_unref(self, &watcher->snapshot);
    mem_free(watcher);
}

void watch_destroy(struct watch **self)
{
    struct watch *watch = *self;
    if (watch == NULL) {
        return;
    }
    LIST_EACH (struct watcher, watcher, &watch->watchers, link) {
        watch_remove(watch, watcher->peer);
    }
    while (watch->count > 0) {
        watch_forget_oldest(watch);
    }
    buf_release(&watch->gathering.content);
    buf_release(&watch->scratch);
    buf_release(&watch->item);
    MEM_FREE(*self);
}

void watch_add(struct watch *self, struct bus_link *link, uint64_t after_revision)
{
    watch_remove(self, link);
    struct watcher *watcher = MEM_NEW(struct watcher);
    watcher->peer = link;
    watcher->position = after_revision;
    list_push_back(&self->watchers, &watcher->link);
    self->watcher_count++;
    if (after_revision == 0 || !watch_remembers(self, after_revision)) {
        watch_give_snapshot(self, watcher);
    }
}

void watch_ready(struct watch *self, const struct bus_link *link)
{
    struct watcher *watcher = watch_find(self, link);
    if (watcher != NULL) {
        watcher->is_waiting = false;
    }
}

size_t watch_count(const struct watch *self)
{
    return self->watcher_count;
}

/* --- sending --- */

/* Join the revisions after `position` into one event, as many as fit. The changes keep their
 * order, and a deletion shares its event at most with other deletions of groups. Returns the last
 * revision in the event. */
static uint64_t watch_join(struct watch *self, uint64_t position)
{
    buf_reset(&self->scratch);
    uint64_t at = position;
    unsigned kind = 0;
    while (at < self->revision) {
        const struct watch_change *change = watch_slot(self, at + 1);
        bool is_first = at == position;
        kind |= change->kind;
        if (!is_first && (kind == WATCH_ALONE ||
                          self->scratch.size + change->content.size > (size_t) WATCH_EVENT_BYTES)) {
            break;
        }
        buf_append(&self->scratch, buf_span(&change->content));
        at++;
    }
    pb_append_varint(&self->scratch, CATALOG_CHANGES__REVISION, at);
    return at;
}

/* Send one event. Returns false if the watcher must wait or has everything. */
static bool watch_step(struct watch *self, struct watcher *watcher)
{
    if (watcher->is_waiting) {
        return false;
    }
    if (watcher->snapshot == NULL && watcher->position == self->revision) {
        return false;
    }
    if (watcher->snapshot == NULL && !watch_remembers(self, watcher->position)) {
        watch_give_snapshot(self, watcher);
    }
    uint64_t reached = watcher->position;
    struct span event;
    if (watcher->snapshot != NULL) {
        event = buf_span(&watcher->snapshot->parts[watcher->part_next]);
    } else {
        reached = watch_join(self, watcher->position);
        event = buf_span(&self->scratch);
    }
    if (self->send(self->ud, watcher->peer, event) != 0) {
        watcher->is_waiting = true; /* until there is credit, or until the session ends */
        return false;
    }
    if (watcher->snapshot == NULL) {
        watcher->position = reached;
    } else if (++watcher->part_next == watcher->snapshot->part_count) {
        watcher->position = watcher->snapshot->revision;
        watch_snapshot_unref(self, &watcher->snapshot);
    }
    return true;
}

void watch_flush(struct watch *self)
{
    LIST_EACH (struct watcher, watcher, &self->watchers, link) {
        while (watch_step(self, watcher)) {
        }
    }
}
