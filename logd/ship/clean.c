/* clean: see the header. Looks at one stream after the other. Must never delete an object that a
 * stream still needs. chunk/shipped.h explains which objects are valid. */
#include "logd/ship/clean.h"

#include "common/base/bytes.h"
#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "common/chunk/stream_head.h"
#include "common/wire/tier.view.h"
#include "logd/consumers/remote.h"
#include "logd/base/clocks.h"
#include "logd/ship/due.h"
#include "logd/stream/body.h"

enum {
    LIST_MAX = 100,
    DELETES_MAX = 2, /* at the same time: tierd has few connections, and readers need some */
    FAILED_LOOKS = 60,
};

enum step {
    IDLE,
    FINDING_HEAD, /* the newest one that is old enough */
    READING_HEAD,
    DELETING_HEADS,
    DELETING_RECORDS,
    FINDING_RELATIVE,
};

struct cleaner {
    struct logd *logd;
    struct store *store;
    struct rewriter *rewriter;
    uint64_t *deletes; /* counter */
    bool is_quick;     /* only streams that are deleted for good */
    /* Log groups of the streams to look at. A cursor would miss some if their table is rebuilt. */
    struct buf unseen;
    /* The streams that are not deleted, by the first bytes of their IDs and of their keys' IDs; the
     * cleaner itself where there are several. NULL: not collected yet. */
    struct hash64 *users;
    struct buf unsettled; /* log groups of those that may yet get the key of another stream */
    uint64_t streams;     /* how many had been made when these two were collected */
    enum step step;
    /* the stream that is being looked at: */
    uint64_t log_group;
    /* log group of the last stream that was looked at because it may use the same objects */
    uint64_t successor;
    /* its objects are looked at: this stream, or one that shares objects with it */
    struct uuid id;
    uint64_t first;            /* records below this offset may be deleted */
    struct offset_set removed; /* and these ones */
    uint64_t shipped_end;      /* objects below this offset may be written again */
    size_t source;             /* the next of its marks to look at, which may name another stream */
    bool is_deleted;           /* the whole stream */
    bool has_found;            /* there was something to delete */
    bool has_failed;           /* not everything could be deleted */
    char heads[CHUNK_OBJECT_NAME_BYTES];     /* heads with names before this one may be deleted */
    char records[CHUNK_OBJECT_NAME_BYTES];   /* the same for records */
    char after[CHUNK_OBJECT_NAME_BYTES];     /* the last name that was seen */
    char relatives[CHUNK_OBJECT_NAME_BYTES]; /* look for relatives of the stream after this name */
    char young[CHUNK_OBJECT_NAME_BYTES];     /* look for a head with a name before this one */
    bool has_more;
    struct buf page; /* a list of names: these objects are being deleted */
    bool is_in_page;
    struct tier_list_ok_view rest; /* the part of `page` that was not read yet */
    unsigned waiting;              /* number of deletions that were not answered yet */
};

/* Does a stream with this state have records in objects of the stream `id`? A restored stream
 * may. */
static bool uses(const struct shipped *self, const struct uuid *id)
{
    size_t i = 0;
    while (i < self->count && !uuid_equal(&self->marks[i].stream, id)) {
        i++;
    }
    return i < self->count;
}

/* Does a stream with this state have records in objects that may be deleted with `stream`? */
static bool shares(const struct shipped *self, const struct stream *stream)
{
    bool is_shared = uses(self, &stream->id);
    for (size_t i = 0; i < stream->shipped.count; i++) {
        is_shared = is_shared || uses(self, &stream->shipped.marks[i].stream);
    }
    return is_shared;
}

static bool is_successor(const struct stream *other, const struct stream *stream)
{
    return other != NULL && other != stream && !stream_is_deleted(other) &&
           ((stream_is_deleted(stream) && relatives_are(&other->id, &stream->id)) ||
            shares(&other->shipped, stream));
}

static void add_user(struct cleaner *self, const struct uuid *id, struct stream *stream)
{
    uint64_t key = bytes_get_u64(id->bytes);
    if (!uuid_is_nil(id) && hash64_put(self->users, key, stream) != NULL) {
        (void) hash64_put(self->users, key, self); /* replaces the stream */
    }
}

/* A stream comes to share objects only while it is restored, that is, while it is new. */
static void collect_users(struct cleaner *self)
{
    hash64_destroy(&self->users);
    buf_reset(&self->unsettled);
    self->users = hash64_new();
    self->streams = self->logd->streams_made;
    STREAM_EACH (self->logd, stream) {
        if (stream_is_deleted(stream)) {
            continue;
        }
        add_user(self, &stream->id, stream);
        add_user(self, &stream->shipped.key_id, stream);
        if (stream->is_restoring || stream->config.size == 0) {
            buf_append(&self->unsettled, span_make(&stream->log_group, sizeof(uint64_t)));
        }
    }
}

static bool has_other_user(const struct cleaner *self, const struct uuid *id,
                           const struct stream *stream)
{
    const void *user = hash64_get(self->users, bytes_get_u64(id->bytes));
    return user != NULL && user != stream;
}

/* Does another stream on this node use the objects? It was restored from this one. Looks at all
 * streams only if one has the same key, or is a relative. */
static bool has_successor(struct cleaner *self, const struct stream *stream)
{
    bool has = false;
    if (self->users == NULL || self->streams != self->logd->streams_made) {
        collect_users(self);
    }
    for (size_t at = 0; !has && at < self->unsettled.size; at += sizeof(uint64_t)) {
        uint64_t log_group;
        memcpy(&log_group, self->unsettled.data + at, sizeof(log_group));
        has = is_successor(streams_find(self->logd, log_group), stream);
    }
    bool may_have = has_other_user(self, &stream->id, stream) ||
                    has_other_user(self, &stream->shipped.key_id, stream);
    STREAM_EACH_WHILE (self->logd, other, may_have && !has) {
        has = is_successor(other, stream);
    }
    return has;
}

/* Returns the stream if this node may delete its objects, else NULL. */
static struct stream *current(const struct cleaner *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    bool is_right = stream != NULL && stream_is_deleted(stream) == self->is_deleted &&
                    (stream_is_deleted(stream) ||
                     (stream_leads(stream) && !stream_is_gone(stream) && stream_is_usable(stream)));
    return is_right && store_is_usable(self->store) ? stream : NULL;
}

/* Ask for the names after the last one. */
static void list(struct cleaner *self, bus_done_fn *done)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&self->id, folder);
    folder[0] = self->after[0];
    self->has_more = false;
    if (current(self) == NULL ||
        store_list_to_erase(self->store, folder, self->after, LIST_MAX, done, self) != 0) {
        self->step = IDLE;
    }
}

/* Read the next name of a list, into `after`. */
static bool next_name(struct cleaner *self, struct tier_list_ok_view *rest)
{
    struct span item;
    if (!view_next_bytes(&rest->objects, &item)) {
        self->has_more = rest->more;
        return false;
    }
    return str_copy(self->after, sizeof(self->after), tier_object_view(item).name) == 0;
}

/* --- deleting --- */

static void on_names(void *ud, enum bus_outcome outcome, const struct bus_message *reply);

static void begin_deleting(struct cleaner *self, enum step step)
{
    self->step = step;
    chunk_object_before(&self->id, 0, self->after);
    self->after[0] = step == DELETING_HEADS ? 'h' : 's';
    list(self, on_names);
}

/* Delete all heads with this id, and the records that are not needed. */
static void begin_folder(struct cleaner *self, const struct uuid *id)
{
    self->id = *id;
    chunk_object_before(id, UINT64_MAX, self->heads);
    self->heads[0] = 'h';
    chunk_object_before(id, self->first, self->records);
    begin_deleting(self, DELETING_HEADS);
}

/* Continue with the objects of a deleted stream from which this one was restored. Returns false if
 * there is none left. */
static bool begin_source(struct cleaner *self, const struct stream *stream)
{
    while (self->source < stream->shipped.count) {
        const struct uuid *id = &stream->shipped.marks[self->source++].stream;
        const struct stream *other = hash_get(self->logd->stream_ids, uuid_span(id));
        if (!uuid_equal(id, &self->id) && !uuid_equal(id, &stream->id) &&
            (other == NULL || stream_is_deleted(other)) &&
            !remote_has_id(self->logd->remote_streams, id)) {
            begin_folder(self, id);
            return true;
        }
    }
    return false;
}

static void finish(struct cleaner *self, struct stream *stream)
{
    static const uint8_t erased[CHUNK_WRAPPED_BYTES];
    offset_set_release(&self->removed);
    self->step = IDLE;
    if (stream != NULL && self->is_deleted && !self->has_failed) {
        bool is_first = memcmp(stream->shipped.key, erased, sizeof(erased)) != 0;
        memset(stream->shipped.key, 0, sizeof(stream->shipped.key));
        if (self->has_found) {
            store_forget_cached(self->store, &stream->id);
        }
        if (!self->has_found && !is_first) {
            /* From now on nobody looks for objects of this stream. So not after the first look: an
             * upload may still be going on. */
            shipped_release(&stream->shipped);
        }
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    }
}

static void find_relative(struct cleaner *self);

/* Relatives are looked for first among the heads, then among the records. */
static void on_relative(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    struct stream *stream = current(self);
    struct uuid id;
    if (outcome != BUS_OK || reply->status != 0 || stream == NULL || has_successor(self, stream)) {
        self->step = IDLE;
        return;
    }
    struct tier_list_ok_view rest = tier_list_ok_view(reply->meta);
    if (next_name(self, &rest) && relatives_stream_of(span_of(self->after), &id) &&
        relatives_are(&id, &stream->id)) {
        relatives_behind(&id, self->relatives[0], self->relatives);
        begin_folder(self, &id);
    } else if (self->relatives[0] == 'h') {
        id = relatives_first(&stream->id);
        relatives_behind(&id, 's', self->relatives);
        find_relative(self);
    } else {
        finish(self, stream);
    }
}

static void find_relative(struct cleaner *self)
{
    const char *folder = self->relatives[0] == 'h' ? "h/" : "s/";
    self->step = FINDING_RELATIVE;
    if (store_list(self->store, folder, self->relatives, 1, on_relative, self) != 0) {
        self->step = IDLE;
    }
}

/* Everything on the page is deleted. A stream whose restore was given up leaves the objects of the
 * lost stream alone: the next restore needs them. */
static void go_on(struct cleaner *self)
{
    struct stream *stream = current(self);
    if (stream != NULL && !self->has_more && self->step == DELETING_RECORDS && !self->is_deleted &&
        !self->has_failed && !stream->is_restoring) {
        rewriter_add(self->rewriter, stream, &self->id,
                     &(struct rewrite_scope){self->first, self->shipped_end, &self->removed});
    }
    if (stream != NULL && self->has_more) {
        list(self, on_names);
    } else if (stream != NULL && self->step == DELETING_HEADS) {
        begin_deleting(self, DELETING_RECORDS);
    } else if (stream == NULL || stream->is_restoring) {
        finish(self, stream);
    } else if (!begin_source(self, stream)) {
        if (self->is_deleted) {
            find_relative(self);
        } else {
            finish(self, stream);
        }
    }
}

static void delete_some(struct cleaner *self);

static void on_deleted(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    bool is_done = outcome == BUS_OK && reply->status == 0;
    *self->deletes += is_done;
    self->has_failed = self->has_failed || !is_done;
    self->waiting--;
    delete_some(self);
}

/* Does the object that was listed last have only records that may be deleted? The stream must have
 * removed them, too: its data directory may have been set back. */
static bool is_all_removed(const struct cleaner *self)
{
    struct chunk_object object;
    if (chunk_object_parse(span_of(self->after), &object) != 0) {
        return false;
    }
    const struct stream *stream = current(self);
    return offset_set_skip(&self->removed, max_u64(object.first, self->first)) > object.last &&
           offset_set_skip(&stream->removal.removed, max_u64(object.first, stream->first_offset)) >
               object.last;
}

static void delete_some(struct cleaner *self)
{
    const char *limit = self->step == DELETING_HEADS ? self->heads : self->records;
    while (self->waiting < DELETES_MAX && self->is_in_page && current(self) != NULL) {
        bool has_name = next_name(self, &self->rest);
        bool is_below = strcmp(self->after, limit) < 0;
        bool goes_on = is_below || (self->step == DELETING_RECORDS && self->removed.total != 0);
        if (has_name && (is_below || is_all_removed(self))) {
            bool is_asked = store_remove(self->store, self->after, on_deleted, self) == 0;
            self->has_found = true;
            self->has_failed = self->has_failed || !is_asked;
            self->waiting += is_asked;
        } else if (!has_name || !goes_on) {
            self->has_more = self->has_more && goes_on;
            self->is_in_page = false;
        }
    }
    if (self->waiting == 0) {
        go_on(self);
    }
}

static void on_names(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    if (outcome != BUS_OK || reply->status != 0) {
        self->step = IDLE;
        return;
    }
    buf_set(&self->page, reply->meta);
    self->rest = tier_list_ok_view(buf_span(&self->page));
    self->is_in_page = true;
    delete_some(self);
}

/* --- heads --- */

static void look_for_successor(struct cleaner *self, const struct stream *stream);
static void list_heads(struct cleaner *self);

/* Read the newest head of a stream that has the name of the deleted one. If it was restored from
 * the deleted one, it may use the same objects: keep them. */
static void on_successor(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    LOCAL_BUF(state);
    struct shipped shipped = {0};
    const struct stream *stream = current(self);
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 && stream != NULL) {
        error = stream_head_read(store_master_keys(self->store), reply->body.bytes, &state);
    }
    struct span saved = state_content_view(buf_span(&state)).stream;
    if (error == 0) {
        error = shipped_read(&shipped, stream_state_view(saved).shipped);
    }
    if (error != 0 || stream == NULL || shares(&shipped, stream)) {
        self->step = IDLE;
    } else {
        look_for_successor(self, stream);
    }
    shipped_release(&shipped);
}

/* The newest head that is old enough. Records that had been removed when it was written may be
 * deleted, if its set counts (common/chunk/saved_set.h). */
static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    LOCAL_BUF(state);
    const struct stream *stream = current(self);
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 && stream != NULL) {
        error = stream_head_read(store_master_keys(self->store), reply->body.bytes, &state);
    }
    if (error != 0 || stream == NULL) {
        self->step = IDLE;
        return;
    }
    struct stream_state_view saved = stream_state_view(state_content_view(buf_span(&state)).stream);
    /* An old copy of the disks counts its repairs again, but gets another sender ID. */
    struct span sender = entry_config_view(saved.config).sender_id;
    bool is_same_history = entry_config_view(saved.config).repairs == stream->repairs &&
                           !stream_is_other(stream, sender);
    bool has_set = saved.removed.size != 0 && is_same_history;
    if (has_set && saved.next_offset > due_begin(stream)) { /* a restore needs an earlier head */
        memcpy(self->young, self->heads, sizeof(self->young));
        list_heads(self);
        return;
    }
    if (has_set && stream->ship.missing == NULL) {
        (void) offset_set_read(&self->removed, saved.removed); /* or fewer objects are deleted */
    }
    uint64_t first = saved.first_offset;
    /* If the data directory was replaced by an older copy, the head may be newer than the
     * stream. */
    first = first < stream->first_offset ? first : stream->first_offset;
    self->first = first;
    self->shipped_end = is_same_history ? shipped_view(saved.shipped).end : 0;
    chunk_object_before(&self->id, first, self->records);
    begin_deleting(self, DELETING_HEADS);
}

static void on_heads(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct cleaner *self = ud;
    if (outcome != BUS_OK || reply->status != 0) {
        self->step = IDLE;
        return;
    }
    struct tier_list_ok_view rest = tier_list_ok_view(reply->meta);
    while (next_name(self, &rest) && strcmp(self->after, self->young) < 0) {
        memcpy(self->heads, self->after, sizeof(self->heads));
    }
    if (self->has_more && strcmp(self->after, self->young) < 0) {
        list(self, on_heads);
        return;
    }
    self->step = READING_HEAD;
    if (self->heads[0] == '\0' || store_get(self->store, self->heads, 0, 0,
                                            self->is_deleted ? on_successor : on_head, self) != 0) {
        self->step = IDLE; /* no head is old enough */
    }
}

static void list_heads(struct cleaner *self)
{
    self->heads[0] = '\0';
    self->step = FINDING_HEAD;
    chunk_object_before(&self->id, 0, self->after);
    self->after[0] = 'h';
    list(self, on_heads);
}

static void find_head(struct cleaner *self, const struct uuid *id)
{
    uint64_t now_us = clocks_real_us(self->logd);
    uint64_t age_us = self->logd->options.clean_after_ms * 1000;
    uint64_t until_us = self->is_deleted ? UINT64_MAX : now_us > age_us ? now_us - age_us : 0;
    self->id = *id;
    chunk_object_before(id, until_us, self->young);
    self->young[0] = 'h';
    list_heads(self);
}

/* Would has_successor have found out if this stream uses the objects? Not from a replica that has
 * yet to catch up. */
static bool is_known_here(const struct logd *logd, uint64_t log_group)
{
    const struct stream *stream = streams_find(logd, log_group);
    return stream != NULL && (stream_leads(stream) || stream->shipped.count != 0);
}

/* Streams with the same name may have replicas on other nodes only. Look at one after the other,
 * also at deleted ones: they may be undeleted. Then delete the objects. */
static void look_for_successor(struct cleaner *self, const struct stream *stream)
{
    const struct remote_streams *all = self->logd->remote_streams;
    const struct remote_stream *successor;
    do {
        successor = remote_next(all, stream_path(stream), &stream->id, self->successor);
        if (successor != NULL && successor->log_group != stream->log_group &&
            relatives_are(&successor->id, &stream->id)) {
            self->step = IDLE;
            return;
        }
        self->successor = successor != NULL ? successor->log_group : 0;
    } while (successor != NULL && successor->is_deleted &&
             is_known_here(self->logd, self->successor));
    if (successor != NULL) {
        find_head(self, &successor->id);
    } else {
        begin_folder(self, &stream->id);
    }
}

/* --- all streams --- */

/* Is the stream deleted for good, and may it have objects? There is a pause between two looks. */
static bool is_due(const struct cleaner *self, struct stream *stream)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    bool is_fresh = stream_is_deleted(stream) && stream->ship.after_ms <= now_ms &&
                    !uuid_is_nil(&stream->shipped.key_id);
    if (is_fresh) {
        stream->ship.after_ms = now_ms + self->logd->options.ship_look_ms * FAILED_LOOKS;
    }
    return is_fresh;
}

static void begin(struct cleaner *self, const struct stream *stream)
{
    self->log_group = stream->log_group;
    self->id = stream->id;
    self->source = 0;
    offset_set_release(&self->removed);
    self->successor = 0;
    self->is_deleted = stream_is_deleted(stream);
    self->has_found = false;
    self->has_failed = false;
    if (uuid_is_nil(&stream->shipped.key_id) || current(self) == NULL ||
        has_successor(self, stream)) {
        return;
    }
    if (stream_is_deleted(stream)) {
        struct uuid first = relatives_first(&stream->id);
        relatives_behind(&first, 'h', self->relatives);
        self->first = UINT64_MAX;
        look_for_successor(self, stream);
    } else {
        find_head(self, &stream->id);
    }
}

void cleaner_turn(struct cleaner *self)
{
    while (self->unseen.size != 0 && self->step == IDLE && store_is_usable(self->store) &&
           logd_catalog_is_current(self->logd)) { /* it has the streams on other nodes */
        uint64_t log_group;
        self->unseen.size -= sizeof(log_group);
        memcpy(&log_group, self->unseen.data + self->unseen.size, sizeof(log_group));
        struct stream *stream = streams_find(self->logd, log_group);
        if (stream != NULL && (!self->is_quick || is_due(self, stream))) {
            begin(self, stream);
        }
    }
}

bool cleaner_is_idle(const struct cleaner *self)
{
    return self->unseen.size == 0 && self->step == IDLE;
}

static void begin_round(struct cleaner *self, bool is_quick)
{
    self->is_quick = is_quick;
    hash64_destroy(&self->users);
    buf_release(&self->unseen);
    STREAM_EACH (self->logd, stream) {
        if (!is_quick || stream_is_deleted(stream)) {
            buf_append(&self->unseen, span_make(&stream->log_group, sizeof(uint64_t)));
        }
    }
}

void cleaner_begin(struct cleaner *self)
{
    begin_round(self, false);
}

void cleaner_look(struct cleaner *self)
{
    if (cleaner_is_idle(self)) {
        begin_round(self, true);
    }
}

static void cleaner_on_end(void *ud)
{
    struct cleaner *self = ud;
    buf_release(&self->unseen);
    buf_release(&self->page);
    offset_set_release(&self->removed);
    buf_release(&self->unsettled);
    hash64_destroy(&self->users);
}

struct cleaner *cleaner_new(struct logd *logd, struct store *store, struct rewriter *rewriter)
{
    struct cleaner *self = OWNER_NEW(logd->owner, struct cleaner);
    self->logd = logd;
    self->store = store;
    self->rewriter = rewriter;
    self->deletes = metrics_counter(logd->options.metrics, "railgun_ship_deletes_total",
                                    "Objects deleted in the object store.");
    owner_on_end(logd->workers, cleaner_on_end, self);
    return self;
}
