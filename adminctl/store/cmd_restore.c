/* restore: makes the streams of a lost cluster again. Their records stay in the object store, and
 * are read from there when they are needed. The new streams have new IDs, so the records of the
 * lost cluster are neither changed nor deleted. */
#include "adminctl/store/cmd_restore.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/chunk/recents.h"
#include "common/chunk/relatives.h"
#include "common/run/aws_address.h"
#include "common/wire/catalog.view.h"
#include "common/wire/mirror.h"
#include "common/wire/scan.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/store/key_file.h"
#include "adminctl/store/live_streams.h"
#include "adminctl/store/saved_moves.h"
#include "adminctl/store/saved_records.h"
#include "adminctl/store/saved_streams.h"
#include "adminctl/store/saved_timers.h"
#include "adminctl/store/saved_users.h"
#include "adminctl/store/store.h"
#include "adminctl/store/store_hold.h"

enum { WAIT_MS = 10000, LOOK_MS = 100 };

struct restore_all {
    struct ctl *ctl;
    struct buf keys; /* the master keys, the newest first */
    bool was_set;    /* the cluster used the store before */
    /* what the cluster has taken from the store so far, as in StoreRestored */
    struct uuid predecessor;
    bool has_streams;
    bool has_users;
    bool drops_max_age;
    bool skips_open; /* the caller has compared the open streams with the store */
    struct lost_wish wish;
    struct lost_live live;
    uint64_t existing;
    uint64_t doubts;     /* notes about what may be missing */
    uint64_t lost_moves; /* messages that may be neither in their source nor in their target */
    struct lost_counts counts;
    struct lost_access access;
};

/* --- the store --- */

/* Append the address without the slashes at the end of its path, which mean nothing. */
static void put_plain(const char *address, struct buf *out)
{
    size_t end = strcspn(address, "?");
    size_t size = end;
    while (size != 0 && address[size - 1] == '/') {
        size--;
    }
    buf_append(out, span_make(address, size));
    buf_append_text(out, address + end);
}

static bool is_spelling_of(const char *address, const char *url)
{
    LOCAL_BUF(one);
    LOCAL_BUF(other);
    put_plain(address, &one);
    put_plain(url, &other);
    return strcmp(buf_text(&one), buf_text(&other)) == 0;
}

/* Does `url` mean the cluster's address? That also has what the settings of AWS have added. */
static bool is_same_store(const char *address, const char *url)
{
    LOCAL_BUF(complete);
    LOCAL_BUF(sources);
    LOCAL_BUF(problem);
    return is_spelling_of(address, url) ||
           (strncmp(url, "s3:", 3) == 0 &&
            aws_address_complete(url, true, &complete, &sources, &problem) == 0 &&
            is_spelling_of(address, buf_text(&complete)));
}

/* Use the store, unless the cluster has another one. */
static int use_store(struct restore_all *self, const char *url)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = store_ask(self->ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &answer);
    if (result != 0) {
        return result;
    }
    const char *address = answer->store != NULL ? answer->store->address : NULL;
    if (address != NULL && !is_same_store(address, url)) {
        result = ctl_refuse(ERR_DIFFERS,
                            "this cluster keeps its records in another store, %s: restore to an "
                            "empty cluster",
                            address);
    }
    self->was_set = address != NULL;
    char *spelling = mem_strdup(address != NULL ? address : url);
    SCAN_FREE(&answer);
    Railgun__Cluster request = {MESSAGE(cluster), .has_master_key = true,
                                .master_key = {CHUNK_KEY_BYTES, self->keys.data}};
    result = result == 0 ? store_use(self->ctl, spelling, &request, &answer) : result;
    mem_free(spelling);
    return result;
}

/* tierd learns the address a moment later. */
static void wait_for_store(struct restore_all *self)
{
    int error = ERR_TIER_UNAVAILABLE;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STORE_LIST)};
    for (unsigned ms = 0; error == ERR_TIER_UNAVAILABLE && ms < WAIT_MS; ms += LOOK_MS) {
        error = ASK_QUIETLY(self->ctl, &request, NULL, NULL);
        if (error == ERR_TIER_UNAVAILABLE) {
            (void) poll(NULL, 0, LOOK_MS);
        }
    }
}

/* Keep in the cluster what it has taken from the store. Its own copy of the catalogue says it,
 * too. */
static int note_progress(struct restore_all *self)
{
    Railgun__StoreRestored restored = {
        MESSAGE(store_restored),
        .has_cluster = !uuid_is_nil(&self->predecessor),
        .cluster = {sizeof(struct uuid), self->predecessor.bytes},
        WITH(streams, self->has_streams),
        WITH(users, self->has_users),
    };
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__NOTE_RESTORE),
                                .restored = &restored};
    return ASK(self->ctl, &request, "note the progress of the restore", NULL);
}

/* --- what to restore --- */

/* Unless the user names the cluster, it is the one that has used the store last, or the one whose
 * restore was begun. */
static int find_cluster(struct restore_all *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    struct uuid *cluster = &self->wish.cluster;
    struct uuid own;
    struct uuid owner = {{0}};
    bool is_named = !uuid_is_nil(cluster);
    int result = store_ask(self->ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__StoreInfo *store = answer->store;
    const Railgun__StoreRestored *restored = store != NULL ? store->restored : NULL;
    bool works = store != NULL && store->state != NULL && strcmp(store->state, "works") == 0;
    self->has_streams = restored != NULL && restored->streams;
    self->has_users = restored != NULL && restored->users;
    bool is_begun = lost_predecessor(restored, &self->predecessor) && !self->has_streams;
    result = lost_own_cluster(self->ctl, &own);
    result = result == 0 ? lost_owner(self->ctl, &owner) : result;
    bool uploads = works && uuid_equal(&owner, &own);
    if (result == 0 && uploads) { /* else the copy has streams that are deleted */
        result = lost_copy_wait(self->ctl);
    }
    if (result == 0 && !is_named && is_begun && !uploads) {
        *cluster = self->predecessor;
    } else if (result == 0 && !is_named) {
        result = lost_last_cluster(self->ctl, &owner, cluster);
    }
    self->wish.is_own = uuid_equal(cluster, &own);
    if (!self->wish.is_own && (uuid_is_nil(&self->predecessor) || !self->has_streams)) {
        self->predecessor = *cluster;
    }
    return result;
}

static int find_streams(struct restore_all *self, const char *url)
{
    struct lost_live *live = &self->live;
    wait_for_store(self);
    int result = find_cluster(self);
    result =
        result == 0 ? lost_live_find(self->ctl, buf_span(&self->keys), &self->wish, live) : result;
    if (result != 0) {
        return result;
    }
    if (live->lacks_key) {
        return ctl_refuse(
            ERR_BAD_FORMAT,
            "nothing is restored: this master key does not open the newest objects in "
            "%s. Add the key of the cluster that was lost to the file, one key in each "
            "line, the newest last, and repeat the command. If there is no other key, "
            "an object is damaged: delete it, then the one before it is used:%s",
            url, buf_text(&live->problems));
    }
    if (live->count == 0 && live->unreadable != 0) {
        return ctl_refuse(
            live->refused != 0 ? ERR_TIER_UNAVAILABLE : ERR_BAD_FORMAT,
            "nothing is restored, because the states of the streams cannot be read:%s",
            buf_text(&live->problems));
    }
    if (live->folders == 0 && live->copies[0]->error != 0) {
        return ctl_refuse(
            ERR_NOT_FOUND,
            "there are no streams in %s, so there is nothing to restore: is the address right?",
            url);
    }
    if (self->wish.namespace_ != NULL && live->elsewhere != 0 &&
        live->count + live->deleted + live->unreadable == 0) {
        return ctl_refuse(ERR_NOT_FOUND,
                          "nothing is restored: the store has no streams of the namespace '%s'. "
                          "Correct its name, or leave out --namespace",
                          self->wish.namespace_);
    }
    return 0;
}

/* --- streams that exist --- */

/* Has the store lost all records from this offset on? */
static bool has_no_more(const struct restore_all *self, struct ctl *ctl, struct lost_stream *stream,
                        uint64_t offset)
{
    struct saved_objects *objects = NULL;
    struct saved_piece piece = {0};
    int result = lost_objects_open(ctl, buf_span(&self->keys), stream, &objects);
    result = result == 0 ? saved_find(objects, offset, &piece) : result;
    bool has = piece.end != 0;
    saved_piece_close(&piece);
    saved_objects_close(&objects);
    return result == 0 && !has;
}

/* Was the stream of `info` restored from this lost stream? Its ID does not tell that if it was
 * restored in format 2. */
static bool is_same(const struct restore_all *self, struct ctl *ctl, struct lost_stream *stream,
                    const Railgun__StreamInfo *info)
{
    const struct backup *backup = &stream->backup;
    struct uuid id = {{0}};
    (void) uuid_from_bytes(bytes_of(info->stream_id), &id); /* or nil */
    if (relatives_are(&id, &backup->stream_id)) {
        return true;
    }
    if (info->spec != NULL && info->spec->restoring) {
        return info->spec->epochs_above == 0;
    }
    bool is_empty = backup->next_offset + stream->missing == backup->first_offset;
    return (is_empty && info->first_offset >= backup->next_offset) ||
           (info->n_restored_from != 0 && info->spec != NULL && info->spec->epochs_above == 0 &&
            (info->shipped >= backup->next_offset ||
             has_no_more(self, ctl, stream, info->shipped)));
}

static int add_name(void *ud, const Railgun__ListItem *item)
{
    char *name = mem_strdup(item->name);
    mem_free(hash_put(ud, span_of(name), name));
    return 0;
}

/* Find out whether the restore is possible, before anything is changed. */
static int look(struct restore_all *self, struct ctl *ctl, size_t first, size_t end)
{
    struct hash *names = hash_new();
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM)};
    int result = namespaces_walk(ctl, &request, "look for streams", add_name, names);
    request.prefix = borrowed(MIRROR_PREFIX);
    result =
        result != 0 ? result : namespaces_walk(ctl, &request, "look for mirrors", add_name, names);
    for (size_t i = first; result == 0 && i < end; i++) {
        struct lost_stream *stream = &self->live.items[i];
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        if (hash_get(names, span_of(stream->backup.name)) == NULL) {
            continue;
        }
        result = ask_describe(ctl, stream->backup.name, NULL, "look for streams", &answer);
        if (result == 0 && !is_same(self, ctl, stream, answer->stream)) {
            result = ctl_refuse(ERR_DIFFERS,
                                "stream '%s' exists: restore to an empty cluster, or delete it",
                                stream->path);
        } else if (result == 0) {
            stream->end = answer->stream->next_offset;
            stream->is_open = answer->stream->spec == NULL || !answer->stream->spec->restoring;
            self->existing += stream->is_open;
        }
    }
    hash_destroy_all(&names);
    return result;
}

/* --- new streams --- */

static void note_doubts(struct restore_all *self, const struct lost_stream *stream)
{
    if (stream->is_older) {
        ctl_note("stream '%s': its newest state in the store is damaged, so newer records, groups "
                 "and positions may be missing",
                 stream->path);
    } else if (stream->time_us == 0) {
        ctl_note(
            "stream '%s' is empty: the store has no state of it. It was created shortly before "
            "the loss, or its objects were deleted",
            stream->path);
    }
    if (stream->is_forked) {
        ctl_note(
            "stream '%s' has changes up to %s that a later state in the store lacks. Unless a "
            "clock was wrong, they are of a copy of the cluster, or from before its disks were "
            "set back. Check its newest records and its groups",
            stream->path, TIME_TEXT(stream->time_us));
    }
    self->doubts += stream->is_older || stream->is_forked || stream->time_us == 0;
}

/* Say again what an earlier run has found missing: that one may have been interrupted, or nobody
 * has read what it said. */
static int check_stream(struct restore_all *self, struct ctl *ctl, struct lost_stream *stream)
{
    note_doubts(self, stream);
    int result = lost_records_send(ctl, buf_span(&self->keys), self->live.recents, stream, NULL,
                                   UINT64_MAX, &self->counts);
    if (result == 0 && stream->end < stream->backup.next_offset) {
        self->doubts++;
        ctl_note("stream '%s' exists, but lacks the records %" PRIu64 " to %" PRIu64
                 ", which the store has now. To get them, delete it, and repeat the command",
                 stream->path, stream->end, stream->backup.next_offset - 1);
    }
    return result;
}

static int add_stream(struct restore_all *self, struct ctl *ctl, struct lost_stream *stream)
{
    const struct backup *backup = &stream->backup;
    struct uuid *id = &stream->id;
    bool is_new = false;
    note_doubts(self, stream);
    if (self->drops_max_age && backup->spec->max_age_ms != 0) {
        ctl_note("stream '%s' gets no max_age. To set it again: %s", stream->path,
                 HINT("adminctl stream set %s max_age_ms=%" PRIu64 " --allow-data-loss",
                      backup->name, backup->spec->max_age_ms));
        backup->spec->max_age_ms = 0;
    }
    int result = rebuild_create(ctl, backup->name, backup, &backup->stream_id, id, &is_new);
    if (result == 0 && !is_new && stream->end == 0) {
        return ctl_refuse(ERR_DIFFERS,
                          "stream '%s' was created during the restore: stop the program that does "
                          "it, delete the stream, and repeat the command",
                          stream->path);
    }
    return result == 0 ? lost_records_send(ctl, buf_span(&self->keys), self->live.recents, stream,
                                           id, stream->end, &self->counts)
                       : result;
}

/* Records keep their times, so max_age may remove them as soon as the stream is opened. */
static int open_stream(struct ctl *ctl, const struct lost_stream *stream)
{
    const struct backup *backup = &stream->backup;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    uint64_t max_age_ms = rebuild_max_age_ms(backup);
    int result =
        max_age_ms != 0 ? ask_describe(ctl, backup->name, NULL, "restore a stream", &answer) : 0;
    if (answer != NULL && answer->stream->records != 0 &&
        answer->stream->first_ts_us / 1000 + max_age_ms <= now_ms) {
        ctl_note("stream '%s': the records before %s are older than its max_age, and will expire. "
                 "To keep them, delete the stream before `store take-over`, and repeat the command "
                 "with --no-max-age",
                 stream->path, TIME_TEXT((now_ms - max_age_ms) * 1000));
    }
    return result == 0 ? rebuild_open(ctl, backup->name, backup) : result;
}

static bool is_table(const struct lost_stream *stream)
{
    return backup_timers_of(&stream->backup).size != 0;
}

/* The store may lack the removal, and only the user knows its keys. */
static void note_open_erasure(const struct restore_all *self, const struct lost_stream *stream)
{
    const struct lost_copy *copy = self->live.copies[0];
    if (copy != NULL && stream->entry->stream->erasure > copy->mode.erasures.done) {
        ctl_note("an erasure of '%s' was not finished: repeat it with `adminctl stream erase`",
                 stream->path);
    }
}

/* Groups come after all streams, because they may name dead-letter streams. */
static int add_streams(struct restore_all *self, struct ctl *ctl, size_t first, size_t end)
{
    struct lost_stream *all = &self->live.items[first];
    size_t count = end - first;
    /* the store of this cluster has what it has done since the restore */
    bool checks = !self->wish.is_own && !self->skips_open;
    struct progress progress;
    int result = 0;
    progress_start(&progress, "restored stream", count, 0);
    for (size_t i = 0; result == 0 && i < count; i++) {
        const struct lost_stream *timed = lost_live_stream_of(&self->live, &all[i]);
        if (timed != NULL && (checks || !timed->is_open)) { /* by its name, it came earlier */
            result =
                lost_timers_fit(ctl, buf_span(&self->keys), self->live.recents, &all[i], timed);
        }
        result = result != 0       ? result
                 : !all[i].is_open ? add_stream(self, ctl, &all[i])
                 : checks          ? check_stream(self, ctl, &all[i])
                                   : 0;
        progress_step(&progress, 1);
    }
    (void) progress_stop(&progress); /* the time is not shown */
    for (size_t i = 0; result == 0 && i < count; i++) {
        if (!all[i].is_open || checks) {
            result = lost_moves_rewind(ctl, &all[i], all, count, &self->lost_moves);
        }
    }
    for (size_t i = 0; result == 0 && i < count; i++) {
        const struct backup *backup = &all[i].backup;
        if (all[i].is_open) {
            continue;
        }
        lost_name_dead_streams(&all[i], all, count);
        result = lost_moves_send(ctl, &all[i], all, count);
        for (size_t j = 0; result == 0 && j < backup->group_count; j++) {
            result =
                rebuild_group(ctl, backup->name, backup, &backup->groups[j], &backup->stream_id);
        }
        if (result == 0 && all[i].entry != NULL) {
            note_open_erasure(self, &all[i]);
            result = lost_access_locks(ctl, all[i].entry);
        }
    }
    for (size_t i = 0; result == 0 && i < count; i++) { /* so an open stream has its timers */
        result = !all[i].is_open && is_table(&all[i]) ? open_stream(ctl, &all[i]) : 0;
    }
    progress_start(&progress, "opened stream", count, 0);
    for (size_t i = 0; result == 0 && i < count; i++) {
        const struct backup *backup = &all[i].backup;
        bool is_whole = true;
        result = all[i].is_open || is_table(&all[i]) ? 0 : open_stream(ctl, &all[i]);
        result = result == 0 ? rebuild_check_topic(ctl, backup->name, backup, &is_whole) : result;
        self->doubts += !is_whole;
        progress_step(&progress, 1);
    }
    (void) progress_stop(&progress); /* the time is not shown */
    if (result == 0) {
        lost_timers_count(ctl, all, count);
    }
    return result;
}

/* --- namespaces --- */

int restore_enter(struct ctl *ctl, const char *namespace_, struct ctl *ret_inside)
{
    const char *ours = context_namespace(ctl) != NULL ? context_namespace(ctl) : NAME_NAMESPACE;
    bool is_ours = strcmp(namespace_, ours) == 0;
    int result = namespaces_enter(ctl, is_ours ? NULL : namespace_, ret_inside);
    return result == 0 && !is_ours ? access_connect_root(ret_inside, NULL) : result;
}

typedef int streams_fn(struct restore_all *self, struct ctl *ctl, size_t first, size_t end);
static int each_namespace(struct restore_all *self, streams_fn *visit)
{
    const struct lost_live *live = &self->live;
    int result = 0;
    for (size_t first = 0, end = 0; result == 0 && first < live->count; first = end) {
        struct span name = name_path_namespace(span_of(live->items[first].path));
        char *namespace_ = mem_text(name.data, name.size);
        struct ctl inside;
        while (end < live->count &&
               span_equal(name_path_namespace(span_of(live->items[end].path)), name)) {
            end++;
        }
        result = restore_enter(self->ctl, namespace_, &inside);
        result = result == 0 ? visit(self, &inside, first, end) : result;
        namespaces_leave(self->ctl, &inside);
        mem_free(namespace_);
    }
    return result;
}

/* --- users and exchanges --- */

/* *ret_copy is NULL if no users or exchanges are left to restore. */
static int find_copy(struct restore_all *self, const struct lost_copy **ret_copy)
{
    *ret_copy = self->wish.is_own ? NULL : self->live.copies[0];
    return self->wish.is_own && !(self->has_users && self->has_streams)
               ? lost_live_copy(self->ctl, buf_span(&self->keys), &self->live, 1, ret_copy)
               : 0;
}

/* They come before the streams: an open queue sends its expired messages to an exchange at once. */
static int add_exchanges(struct restore_all *self)
{
    const struct lost_copy *copy = NULL;
    int result = find_copy(self, &copy);
    if (copy == NULL || self->live.lacks_copy) {
        return result;
    }
    VIEW_EACH (catalog_exchange, exchange,
               catalog_changes_view(buf_span(&copy->content)).exchanges) {
        struct span name = exchange.namespace_;
        if (result == 0 &&
            (self->wish.namespace_ == NULL || span_is(name, self->wish.namespace_))) {
            char *namespace_ = mem_text(name.data, name.size);
            struct ctl inside;
            result = restore_enter(self->ctl, namespace_, &inside);
            result = result == 0 ? lost_access_exchange(&inside, exchange.encoded, &self->access)
                                 : result;
            namespaces_leave(self->ctl, &inside);
            mem_free(namespace_);
        }
    }
    return result;
}

/* A cluster takes the users only once: afterwards, some may have been deleted. */
static int add_access(struct restore_all *self)
{
    const struct lost_copy *copy = self->live.copies[0];
    const Railgun__StoreRestored *before = copy->list != NULL ? copy->list->restored : NULL;
    int result = find_copy(self, &copy);
    if (!self->wish.is_own && before != NULL && !before->users && !self->has_users) {
        self->doubts++;
        ctl_note(
            "the lost cluster had not restored all users of the one before it: they are missing");
    }
    if (result != 0 || copy == NULL) {
        return result;
    }
    if (self->live.lacks_copy || (copy->error != 0 && copy->error != ERR_NOT_FOUND)) {
        self->doubts++;
        ctl_note(
            "users, quotas and exchanges are not restored, and deleted streams may be back: the "
            "copy of the catalogue cannot be read: %s",
            (const char *) copy->problem.data);
        return 0;
    }
    if (copy->error == 0 && !self->has_users) {
        result = lost_settings(self->ctl, &copy->mode.settings);
        result = result == 0 ? lost_access_users(self->ctl, copy->users, &self->access) : result;
        self->has_users = result == 0;
        result = result == 0 ? note_progress(self) : result;
    }
    return result;
}

/* --- the command --- */

static uint64_t records_of(const struct lost_stream *stream)
{
    return stream->backup.next_offset - stream->backup.first_offset - stream->holes -
           stream->removed.chosen.total;
}

static void put_streams(const struct restore_all *self, struct output *out)
{
    output_list(out, "restored");
    for (size_t i = 0; i < self->live.count; i++) {
        const struct lost_stream *stream = &self->live.items[i];
        if (!stream->is_open) {
            output_object(out, NULL);
            output_text(out, "namespace", name_path_namespace(span_of(stream->path)));
            output_text(out, "stream", span_of(stream->backup.name));
            output_number(out, "records", records_of(stream));
            report_time(out, "as_of", stream->time_us);
            output_end(out);
        }
    }
    output_end(out);
}

static void tell(const struct restore_all *self)
{
    const struct lost_live *live = &self->live;
    if (live->unreadable != 0) {
        ctl_note("%zu streams are not restored, because their states cannot be read:%s\nCorrect "
                 "this, and repeat the command. If another master key is needed: the key file may "
                 "have several, one in each line",
                 live->unreadable, (const char *) live->problems.data);
    }
    if (recents_problems(live->recents)[0] != '\0') {
        ctl_note(
            "the newest records and positions of streams may be missing, because these objects "
            "cannot be read:%s",
            recents_problems(live->recents));
    }
    if (self->counts.refused != 0) {
        ctl_note("the streams have the %" PRIu64 " records that the store does not give now, and "
                 "read them as soon as it does: correct what prevents it",
                 self->counts.refused);
    }
    if (live->elsewhere != 0) {
        ctl_note("other namespaces have %zu streams: to restore them, repeat the command without "
                 "--namespace",
                 live->elsewhere);
    }
    if (live->count != self->existing && live->copies[0]->list == NULL && !live->lacks_copy) {
        ctl_note("this store has format 2, which does not note which streams were "
                 "deleted. Those that could still be undeleted are back: delete them again");
    }
    if (live->count != self->existing) {
        ctl_note("not restored: delays and failures of messages, join "
                 "tokens, and certificate authorities. If clients use TLS, correct `ca` in their "
                 "connection strings: `adminctl cert ls` shows the pin. Kafka and NATS clients "
                 "need the file from `adminctl cert ca`");
    }
    if (self->counts.lost != 0) {
        ctl_note("groups wait at lost records: let them continue with `adminctl group seek`");
    }
}

/* Nothing says how many records a damaged object has had, or has known of. */
static bool may_have_lost(const struct lost_live *live)
{
    bool may = recents_have_damage(live->recents);
    for (size_t i = 0; i < live->count; i++) {
        may = may || live->items[i].is_older;
    }
    return may;
}

static bool is_complete(const struct restore_all *self)
{
    const struct lost_live *live = &self->live;
    return live->unreadable == 0 && live->guessed == 0 && self->doubts == 0 &&
           self->lost_moves == 0 && self->counts.incomplete == 0 && self->counts.refused == 0 &&
           recents_problems(live->recents)[0] == '\0' && !rebuild_has_omitted();
}

static int show(const struct restore_all *self)
{
    const struct lost_live *live = &self->live;
    const Railgun__StoreCopy *list = live->copies[0]->list;
    struct output *out = report_object(self->ctl);
    uint64_t records = 0;
    uint64_t missing = 0;
    for (size_t i = 0; i < live->count; i++) {
        const struct lost_stream *stream = &live->items[i];
        records += stream->is_open ? 0 : records_of(stream);
        missing += stream->is_open ? 0 : stream->missing + stream->timers.not_uploaded;
    }
    output_number(out, "streams", live->count - self->existing);
    output_number(out, "records", records);
    lost_timers_put(live->items, live->count, out);
    output_number(out, "existing", self->existing);
    output_number(out, "deleted", live->deleted);
    output_number(out, "not_uploaded", missing);
    if (self->counts.lost == 0 && may_have_lost(live)) {
        output_unknown(out, "lost");
    } else {
        output_number(out, "lost", self->counts.lost);
    }
    output_number(out, "lost_moves", self->lost_moves);
    output_number(out, "refused", self->counts.refused);
    output_number(out, "unreadable", live->unreadable);
    output_number(out, "guessed", live->guessed);
    output_number(out, "users", self->access.users);
    output_number(out, "quotas", self->access.quotas);
    output_number(out, "exchanges", self->access.exchanges);
    report_time(out, "catalogue_as_of", list != NULL ? list->saved_us : 0);
    put_streams(self, out);
    output_end(out);
    tell(self);
    if (self->wish.is_own && self->existing != 0) {
        ctl_note("`lost` leaves out the streams that exist: `adminctl stream verify --all` names "
                 "their lost records");
    }
    return output_finish(&out) < 0 || !is_complete(self) ? CTL_FAILED : CTL_OK;
}

/* Restore the exchanges, streams and users. The catalogue notes the beginning and the end, so that
 * an interrupted restore can be repeated. */
static int add_all(struct restore_all *self)
{
    bool has_predecessor = !self->wish.is_own || !uuid_is_nil(&self->predecessor);
    int result = has_predecessor ? note_progress(self) : 0;
    if (result != 0) {
        return result;
    }
    result = add_exchanges(self);
    if (result != 0) {
        return result;
    }
    result = each_namespace(self, add_streams);
    if (result != 0) {
        return result;
    }
    result = add_access(self);
    if (result != 0 || !has_predecessor || self->live.elsewhere + self->live.unreadable != 0) {
        return result;
    }
    self->has_streams = true;
    return note_progress(self);
}

static int run(struct restore_all *self, const char *url)
{
    int result = use_store(self, url);
    if (result != 0) {
        return result;
    }
    result = find_streams(self, url);
    result = result == 0 ? each_namespace(self, look) : result;
    if (result != 0) {
        /* Leave the cluster as it was: no stream was restored. */
        if (!self->was_set) { /* errors are printed */
            (void) store_ask(self->ctl, RAILGUN__CLUSTER__OP__UNSET_STORE, "unset the store", NULL);
        }
        return result;
    }
    message_catch_stop();
    result = self->wish.is_own ? 0 : store_hold_begin(self->ctl);
    result = result == 0 ? add_all(self) : result;
    return result == 0 ? show(self) : result;
}

int restore_streams(struct ctl *ctl, struct span masters, struct lost_live *live,
                    bool *ret_is_complete)
{
    struct restore_all self = {.ctl = ctl, .live = *live, .skips_open = true};
    buf_append(&self.keys, masters);
    int result = add_exchanges(&self);
    result = result == 0 ? each_namespace(&self, add_streams) : result;
    *ret_is_complete = is_complete(&self);
    *live = self.live;
    buf_erase(&self.keys);
    return result;
}

static const char *given_url;
static const char *given_key;
static const char *given_cluster;
static struct option_texts given_id_texts;
static bool given_drops_max_age;
static const struct option_spec restore_specs[] = {
    {"from", 0, OPTION_TEXT, &given_url, "URL", "the store, as for `adminctl store set`"},
    {"key", 0, OPTION_TEXT, &given_key, "FILE", "what `adminctl store key` has printed"},
    {"cluster", 0, OPTION_TEXT, &given_cluster, "ID",
     "the lost cluster; default: the one that has used the store last"},
    {"id", 0, OPTION_TEXTS, &given_id_texts, "ID",
     "also this stream or Kafka topic, even if it was deleted; may be repeated"},
    {"no-max-age", 0, OPTION_FLAG, &given_drops_max_age, NULL,
     "give the streams no max_age, so that old records do not expire at once"},
};

static int cmd_restore(struct ctl *ctl)
{
    struct uuid ids[OPTION_TEXTS_MAX];
    if (given_url == NULL || given_key == NULL) {
        return ctl_usage("%s is missing", given_url == NULL ? "--from URL" : "--key FILE");
    }
    struct restore_all self = {
        .ctl = ctl,
        .drops_max_age = given_drops_max_age,
        .wish = {.namespace_ = ctl->namespace_, .ids = ids, .id_count = given_id_texts.count}};
    if (given_cluster != NULL && uuid_parse(span_of(given_cluster), &self.wish.cluster) != 0) {
        return ctl_usage("--cluster: give an ID as in the names of the store's folder `catalogue`, "
                         "without .2");
    }
    for (size_t i = 0; i < given_id_texts.count; i++) {
        if (uuid_parse(span_of(given_id_texts.values[i]), &ids[i]) != 0) {
            return ctl_usage("--id: give the ID of a stream, as `adminctl restore` prints it");
        }
    }
    int result = key_file_open(given_key, &self.keys);
    result = result == 0 ? run(&self, given_url) : result;
    buf_erase(&self.keys);
    lost_live_release(&self.live);
    return result;
}

const struct command restore_commands[] = {
    {.usage = "adminctl restore --from URL --key FILE",
     .summary = "make all streams again from the object store",
     .help =
         "Restore the streams of a lost cluster in an empty one: all records that were uploaded, "
         "at their offsets, and the groups with their positions. Users, quotas and exchanges come "
         "back, too. The records stay in the store, and are read from there when they are "
         "needed.\nIt covers all namespaces, unless you give -N. If the command is interrupted, "
         "repeat it: it continues. The exit code is 1 if something is missing, or is a guess.",
     OPTIONS(restore_specs),
     .run = cmd_restore},
    {0},
};
