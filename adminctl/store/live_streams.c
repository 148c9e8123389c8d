/* live_streams: see the header. Changes nothing. Must never choose between streams by time without
 * counting it as a guess. */
#include "adminctl/store/live_streams.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/hint.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/chunk/relatives.h"
#include "common/wire/scan.h"

#include "adminctl/base/partitions.h"
#include "adminctl/spec/stored.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/saved_streams.h"

enum { NAMED_MAX = 100 }; /* streams in a message */

struct chosen {
    struct lost_stream stream;
    uint64_t oldest_us; /* of its states */
    bool is_wished;
    bool lacks_stream; /* it is a table of timers */
    struct buf rivals; /* lines with the other streams of this name */
};

struct finding {
    struct ctl *ctl;
    struct span masters;
    const struct lost_wish *wish;
    struct lost_live *live;
    struct lost_folders folders;
    struct hash *paths; /* struct chosen */
    uint64_t denied_us; /* time of the newest state that needs another master key */
    uint64_t opened_us; /* and of the newest one that does not */
};

void lost_live_release(struct lost_live *self)
{
    for (size_t i = 0; i < self->count; i++) {
        lost_stream_release(&self->items[i]);
    }
    for (size_t i = 0; i < LOST_COPIES_MAX && self->copies[i] != NULL; i++) {
        lost_copy_release(self->copies[i]);
        mem_free(self->copies[i]);
    }
    mem_free(self->items);
    recents_destroy(&self->recents);
    buf_release(&self->problems);
    *self = (struct lost_live){0};
}

int lost_live_copy(struct ctl *ctl, struct span masters, struct lost_live *self, size_t number,
                   const struct lost_copy **ret_copy)
{
    const Railgun__StoreCopy *list = self->copies[number - 1]->list;
    struct uuid cluster;
    int result = 0;
    *ret_copy = NULL;
    if (number == LOST_COPIES_MAX || list == NULL || !lost_predecessor(list->restored, &cluster)) {
        return 0;
    }
    if (self->copies[number] == NULL) {
        self->copies[number] = MEM_NEW(struct lost_copy);
        result = lost_copy_read(ctl, masters, &cluster, self->copies[number]);
    }
    *ret_copy = self->copies[number];
    return result;
}

/* --- helpers --- */

static void add_unreadable(struct finding *self, const char *path, int error, const char *problem)
{
    struct lost_live *live = self->live;
    live->refused += error == ERR_TIER_UNAVAILABLE;
    if (++live->unreadable <= NAMED_MAX) {
        buf_printf(&live->problems, "\n  %s%s%s", path, path[0] != '\0' ? ": " : "", problem);
    }
}

static bool is_wanted(const struct finding *self, const char *path)
{
    const char *wanted = self->wish->namespace_;
    return wanted == NULL || span_is(name_path_namespace(span_of(path)), wanted);
}

static const struct lost_folder *find_folder(const struct finding *self, const struct uuid *id)
{
    size_t at = lost_folder_from(&self->folders, id);
    bool is_there = at < self->folders.count && uuid_equal(&self->folders.items[at].id, id);
    return is_there ? &self->folders.items[at] : NULL;
}

/* Of the relatives that have a state, the one that was made last, as far as the clocks tell. */
static const struct lost_folder *guess_relative(const struct finding *self, const struct uuid *id,
                                                size_t *ret_count)
{
    struct uuid first = relatives_first(id);
    const struct lost_folder *found = NULL;
    *ret_count = 0;
    for (size_t at = lost_folder_from(&self->folders, &first);
         at < self->folders.count && relatives_are(&self->folders.items[at].id, id); at++) {
        const struct lost_folder *folder = &self->folders.items[at];
        found = found == NULL || folder->oldest_us > found->oldest_us ? folder : found;
        ++*ret_count;
    }
    return found;
}

/* The stream stays empty if its state cannot be read. `path` is "" if it is not known. */
static int read_state(struct finding *self, const struct lost_folder *folder, const char *path,
                      struct lost_stream *ret_stream)
{
    LOCAL_BUF(problem);
    int error = 0;
    int result = lost_read_state(self->ctl, self->masters, self->live->recents, folder, ret_stream,
                                 &error, &problem);
    uint64_t time_us = strtoull(strrchr(folder->heads[0], '/') + 1, NULL, 16);
    uint64_t *newest_us = error == ERR_DENIED ? &self->denied_us : &self->opened_us;
    if (time_us > *newest_us && (error == 0 || error == ERR_DENIED)) {
        *newest_us = time_us;
    }
    /* With a list, a state that nobody names and that needs an older key is of no interest. */
    if (error != 0 &&
        (error != ERR_DENIED || path[0] != '\0' || self->live->copies[0]->list == NULL)) {
        add_unreadable(self, path, error, buf_text(&problem));
    }
    return result;
}

static struct chosen *choose(struct finding *self, struct lost_stream *stream)
{
    struct chosen *chosen = MEM_NEW(struct chosen);
    chosen->stream = *stream;
    *stream = (struct lost_stream){0};
    (void) hash_put(self->paths, span_of(chosen->stream.path), chosen); /* the path is free */
    return chosen;
}

static uint64_t deleted_apart_us(const struct lost_entry *a, const struct lost_entry *b)
{
    uint64_t one = a->stream->deleted_us;
    uint64_t other = b->stream->deleted_us;
    return max_u64(one, other) - min_u64(one, other);
}

/* --- tables of timers --- */

/* The path of the stream `name` in the namespace of `path`. */
static struct span path_beside(const char *path, const char *name, struct buf *room)
{
    buf_set(room, span_make(path, strlen(path) - name_path_name(span_of(path)).size));
    buf_append_text(room, name);
    return span_of(buf_text(room));
}

static struct chosen *chosen_beside(const struct finding *self, const char *path, const char *name)
{
    LOCAL_BUF(room);
    return hash_get(self->paths, path_beside(path, name, &room));
}

/* Is the table as live as its stream? The user may have named one that was deleted. */
static bool goes_with_stream(const struct finding *self, const struct lost_copy *copy,
                             const struct lost_entry *table)
{
    const struct chosen *chosen = chosen_beside(self, table->path, table->stream->spec->timers_of);
    const struct lost_entry *entry =
        chosen != NULL ? lost_copy_relative(copy, &chosen->stream.backup.stream_id) : NULL;
    if (entry == NULL || entry->stream->deleted_us == 0) {
        return table->stream->deleted_us == 0;
    }
    bool is_nearest = entry->stream->spec->timers && table->stream->deleted_us != 0;
    for (const struct lost_entry *other = copy->entries; other < copy->entries + copy->count;
         other++) {
        is_nearest &= deleted_apart_us(other, entry) >= deleted_apart_us(table, entry) ||
                      strcmp(other->path, table->path) != 0;
    }
    return is_nearest;
}

/* Returns false for a table whose stream is left out. The stream's state may be older than it. */
static bool join_stream(const struct finding *self, const struct lost_stream *table)
{
    if (backup_timers_of(&table->backup).size == 0) {
        return true;
    }
    struct chosen *chosen = chosen_beside(self, table->path, table->backup.spec->timers_of);
    if (chosen != NULL) {
        chosen->stream.backup.spec->has_timers = chosen->stream.backup.spec->timers = true;
    }
    return chosen != NULL;
}

/* --- streams that the user names --- */

static int add_wished(struct finding *self, const struct uuid *id)
{
    const struct lost_folder *folder = find_folder(self, id);
    struct lost_stream stream = {0};
    size_t count = 0;
    const char *text = UUID_TEXT(id);
    if (folder == NULL) { /* it was restored, and deleted before it had a state of its own */
        folder = guess_relative(self, id, &count);
    }
    if (folder == NULL || count > 1) {
        return ctl_refuse(ERR_NOT_FOUND, "--id: the store has no state of the stream %s", text);
    }
    int result = read_state(self, folder, text, &stream);
    if (stream.path != NULL && !is_wanted(self, stream.path)) {
        result = ctl_usage("--id: '%s' is in another namespace", stream.path);
    } else if (stream.path != NULL && hash_get(self->paths, span_of(stream.path)) != NULL) {
        result = ctl_usage("--id: two of these streams have the name '%s'", stream.path);
    } else if (stream.path != NULL) {
        choose(self, &stream)->is_wished = true;
    }
    lost_stream_release(&stream);
    return result;
}

static int add_listed(struct finding *self, size_t number, const struct lost_entry *entry);

/* The ID of a deleted topic stands for all its partitions. Of several streams with a partition's
 * name, take the one that was deleted together with the first. */
static int add_wished_partitions(struct finding *self, const struct uuid *id)
{
    const struct lost_copy *copy = self->live->copies[0];
    const struct lost_entry *first = copy->list != NULL ? lost_copy_relative(copy, id) : NULL;
    if (first == NULL || first->stream->deleted_us == 0) {
        return 0;
    }
    uint32_t count = stored_partitions(first->stream->spec);
    const struct lost_entry **found = MEM_NEW_ARRAY(count, const struct lost_entry *);
    struct span namespace_ = name_path_namespace(span_of(first->path));
    for (const struct lost_entry *each = copy->entries; each < copy->entries + copy->count;
         each++) {
        uint32_t at = 0;
        if (span_equal(name_path_namespace(span_of(each->path)), namespace_) &&
            partitions_number(first->stream->name, each->stream->name, &at) && at < count &&
            (found[at] == NULL ||
             deleted_apart_us(each, first) < deleted_apart_us(found[at], first))) {
            found[at] = each;
        }
    }
    int result = 0;
    for (uint32_t i = 1; result == 0 && i < count; i++) {
        if (found[i] == NULL || hash_get(self->paths, span_of(found[i]->path)) != NULL) {
            continue;
        }
        result = find_folder(self, &found[i]->id) != NULL ? add_wished(self, &found[i]->id)
                                                          : add_listed(self, 0, found[i]);
    }
    mem_free((void *) found);
    return result;
}

/* --- streams that a copy lists --- */

static bool on_object(void *ud, const char *name)
{
    struct chunk_object object;
    *(bool *) ud = chunk_object_parse(span_of(name), &object) == 0;
    return !*(bool *) ud;
}

/* A restored stream stores its recent changes before its first head. The head of a relative has the
 * key for them. The stream stays empty if there are none, or if they cannot be opened. */
static int read_headless(struct finding *self, const struct uuid *id,
                         struct lost_stream *ret_stream)
{
    size_t count = 0;
    const struct lost_folder *relative = guess_relative(self, id, &count);
    if (relative == NULL || recents_newest(self->live->recents, id) == NULL) {
        return 0;
    }
    struct lost_folder folder = *relative;
    LOCAL_BUF(problem);
    int error = 0;
    folder.id = *id;
    return lost_read_state(self->ctl, self->masters, self->live->recents, &folder, ret_stream,
                           &error, &problem);
}

/* Read the state of this very stream, if it has one that is complete. *ret_is_done is false if the
 * stream that it was restored from may have it. */
static int read_own(struct finding *self, const struct lost_entry *entry,
                    struct lost_stream *ret_stream, bool *ret_is_done)
{
    const struct lost_folder *folder = find_folder(self, &entry->id);
    char name[CHUNK_OBJECT_NAME_BYTES];
    *ret_is_done = false;
    if (entry->stream->spec->restoring) {
        return 0;
    }
    if (folder != NULL) {
        int result = read_state(self, folder, entry->path, ret_stream);
        *ret_is_done = ret_stream->path == NULL || !ret_stream->backup.spec->restoring;
        if (!*ret_is_done) {
            lost_stream_release(ret_stream);
        }
        return result;
    }
    chunk_object_folder(&entry->id, name);
    int result = lost_walk(self->ctl, name, "", on_object, ret_is_done);
    if (*ret_is_done) {
        add_unreadable(self, entry->path, ERR_NOT_FOUND,
                       "the store has records of it, but has lost its states, which have the key");
    } else if (result == 0) {
        result = read_headless(self, &entry->id, ret_stream);
        *ret_is_done = ret_stream->path != NULL;
    }
    return result;
}

/* No copy says from which relative the stream was restored. */
static int read_relative(struct finding *self, const struct lost_entry *entry,
                         struct lost_stream *ret_stream, bool *ret_is_done)
{
    size_t count = 0;
    const struct lost_folder *folder = guess_relative(self, &entry->id, &count);
    *ret_is_done = folder != NULL;
    int result = folder != NULL ? read_state(self, folder, entry->path, ret_stream) : 0;
    if (ret_stream->path != NULL && ret_stream->backup.spec->restoring) {
        lost_stream_release(ret_stream);
        *ret_is_done = false;
    } else if (ret_stream->path != NULL && count > 1) {
        self->live->guessed++;
        ctl_note("stream '%s' was restored before, and the store does not say from which of %zu "
                 "streams. The one that was made last is used",
                 entry->path, count);
    }
    return result;
}

/* Find the state of a stream in copies[number]. *entry becomes that of an earlier cluster if the
 * stream's own restore was not completed. *ret_is_done is false if it has no state. */
static int read_listed(struct finding *self, size_t number, const struct lost_entry **entry,
                       struct lost_stream *ret_stream, bool *ret_is_done)
{
    const struct lost_entry *at = *entry;
    for (;;) {
        const struct lost_copy *before = NULL;
        int result = read_own(self, at, ret_stream, ret_is_done);
        if (result != 0 || *ret_is_done || at->stream->spec->epochs_above == 0) {
            return result; /* without epochs_above, it was not restored */
        }
        result = lost_live_copy(self->ctl, self->masters, self->live, ++number, &before);
        const struct lost_entry *origin =
            before != NULL && before->list != NULL ? lost_copy_relative(before, &at->id) : NULL;
        if (result != 0 || origin == NULL) {
            return result != 0 ? result : read_relative(self, at, ret_stream, ret_is_done);
        }
        at = origin;
        *entry = (*entry)->stream->spec->restoring ? origin : *entry;
    }
}

static void note_deleted(struct finding *self, const struct lost_entry *entry)
{
    const struct chosen *chosen = hash_get(self->paths, span_of(entry->path));
    if (entry->stream->spec->restoring ||
        (chosen != NULL && (chosen->is_wished || chosen->stream.entry == entry))) {
        return;
    }
    const char *id = UUID_TEXT(&entry->id);
    if (++self->live->deleted <= NAMED_MAX && !self->wish->hides_deleted) {
        ctl_note(
            "stream '%s' was deleted, so it stays in the store. To get it back, or to shred it, "
            "repeat the command with %s",
            entry->path, HINT("--id %s", id));
    }
}

/* Joins the state of a stream with its entry in a copy of the catalogue. Either may be the newer
 * one. Pure. Must never give a group the position of a deleted one, nor lower an epoch or the
 * version of a configuration, which has the fence. */

/* Replace *to by a copy of the message. */
static void assign(void *to, const ProtobufCMessage *message)
{
    LOCAL_BUF(packed);
    scan_free(to);
    scan_pack(&packed, message);
    int error = scan_unpack(buf_span(&packed), message->descriptor, &scan_own, to);
    INVARIANT(error == 0); /* it was unpacked before */
}

static void merge_spec(struct backup *backup, const Railgun__CatalogStream *listed)
{
    uint64_t epoch = listed->spec->epochs_above;
    epoch = backup->spec != NULL ? max_u64(epoch, backup->spec->epochs_above) : epoch;
    for (size_t i = 0; i < backup->group_count; i++) { /* also of those that are deleted */
        epoch = max_u64(epoch, backup->groups[i].epoch);
    }
    if (backup->spec == NULL || listed->version >= backup->version) {
        assign(&backup->spec, &listed->spec->base);
        backup->version = listed->version;
    } else if (backup->spec->bindings == NULL && listed->spec->bindings != NULL) {
        /* A state omits bindings above 256 KiB, and the older catalogue may have had fewer. */
        backup->spec->bindings = mem_strdup(listed->spec->bindings);
    }
    backup->spec->epochs_above = epoch;
}

/* After a renaming, only the catalogue surely has matching names for a stream and its table. */
static void merge_pair(struct lost_stream *stream, const struct lost_entry *entry)
{
    const Railgun__StreamSpec *listed = entry->stream->spec;
    if (listed->timers || span_or_empty(listed->timers_of).size != 0) {
        mem_free(stream->path);
        mem_free(stream->backup.name);
        stream->path = mem_strdup(entry->path);
        stream->backup.name = mem_strdup(entry->stream->name);
    }
}

/* The numbers of groups mean the same only if the state is of the listed stream itself. */
static void merge_groups(struct lost_stream *stream, const struct lost_entry *entry,
                         const struct lost_copy *copy, struct hash *listed)
{
    struct backup *backup = &stream->backup;
    bool is_own = uuid_equal(&backup->stream_id, &entry->id);
    size_t kept = 0;
    for (size_t i = 0; i < backup->group_count; i++) {
        struct backup_group group = backup->groups[i];
        const Railgun__CatalogGroup *other = hash_get(listed, span_of(group.name));
        uint64_t id = stream->group_ids[i];
        bool is_same = other != NULL && (!is_own || other->group_id == id);
        bool is_newer = copy->list == NULL || (!is_own && entry->stream->spec->restoring) ||
                        (is_own && lost_copy_may_lack_group(copy, id) &&
                         (other == NULL || other->group_id < id));
        if (other != NULL && (is_same || copy->list == NULL)) {
            group.version = other->version;
            if (other->spec != NULL) {
                assign(&group.spec, &other->spec->base);
            }
        }
        if (is_same || is_newer) {
            (void) hash_remove(listed, span_of(group.name)); /* it may not be there */
            backup->groups[kept++] = group;
        } else {
            backup_group_release(&group);
        }
    }
    backup->group_count = kept;
}

void lost_merge(struct lost_stream *stream, const struct lost_entry *entry,
                const struct lost_copy *copy)
{
    struct backup *backup = &stream->backup;
    struct hash *listed = hash_new();
    stream->entry = entry;
    buf_set(&backup->origins, span_or_empty(entry->stream->origins));
    if (stream->path == NULL) {
        stream->path = mem_strdup(entry->path);
        backup->name = mem_strdup(entry->stream->name);
        backup->stream_id = entry->id;
        backup->first_offset = backup->next_offset = 1;
    }
    if (copy->list != NULL) {
        merge_spec(backup, entry->stream);
        merge_pair(stream, entry);
    }
    for (size_t i = 0; i < entry->group_count; i++) {
        (void) hash_put(listed, span_of(entry->groups[i]->name),
                        entry->groups[i]); /* each comes once */
    }
    merge_groups(stream, entry, copy, listed);
    for (size_t i = 0; copy->list != NULL && i < entry->group_count; i++) {
        const Railgun__CatalogGroup *other = entry->groups[i];
        if (hash_get(listed, span_of(other->name)) != NULL) {
            struct backup_group *group = backup_add_group(backup);
            group->name = mem_strdup(other->name);
            group->version = other->version;
            assign(&group->spec, &other->spec->base);
        }
    }
    hash_destroy(&listed);
}

static int add_listed(struct finding *self, size_t number, const struct lost_entry *entry)
{
    struct lost_stream stream = {0};
    bool is_done = false;
    int result = read_listed(self, number, &entry, &stream, &is_done);
    if (result == 0 && !is_done && number == 0 && entry->stream->spec->restoring) {
        ctl_note("stream '%s' is left out: it was being restored from a backup", entry->path);
    } else if (result == 0 && (stream.path != NULL || (!is_done && number == 0))) {
        lost_merge(&stream, entry, self->live->copies[number]);
        if (number != 0 && !self->wish->is_own) {
            self->live->guessed++;
            ctl_note("stream '%s' comes from an earlier cluster, whose restore was not completed. "
                     "Delete it if you do not need it",
                     entry->path);
        }
        (void) choose(self, &stream); /* it has no rivals yet */
    }
    lost_stream_release(&stream);
    return result;
}

/* Has one of the first `count` copies this stream, or a relative? */
static bool is_listed(const struct finding *self, size_t count, const struct uuid *id)
{
    size_t i = 0;
    while (i < count && lost_copy_relative(self->live->copies[i], id) == NULL) {
        i++;
    }
    return i < count;
}

static int add_copy(struct finding *self, size_t number)
{
    const struct lost_copy *copy = self->live->copies[number];
    int result = 0;
    for (size_t i = 0; result == 0 && i < copy->count; i++) {
        const struct lost_entry *entry = &copy->entries[i];
        bool is_table = span_or_empty(entry->stream->spec->timers_of).size != 0;
        if (is_listed(self, number, &entry->id) || entry->stream->spec->transient ||
            (is_table && !goes_with_stream(self, copy, entry))) {
            continue;
        }
        if (!is_wanted(self, entry->path)) {
            self->live->elsewhere += entry->stream->deleted_us == 0;
        } else if (entry->stream->deleted_us != 0 && !is_table) {
            note_deleted(self, entry);
        } else if (hash_get(self->paths, span_of(entry->path)) == NULL) {
            result = add_listed(self, number, entry);
        }
    }
    return result;
}

/* --- streams that no copy lists --- */

/* Is the first one more likely to be live? */
static bool is_likelier(const struct finding *self, const struct lost_stream *stream,
                        uint64_t oldest_us, const struct chosen *other)
{
    bool is_ours = uuid_equal(&stream->cluster, &self->wish->cluster);
    if (is_ours != uuid_equal(&other->stream.cluster, &self->wish->cluster)) {
        return is_ours;
    }
    return is_ours && stream->log_group != 0 ? stream->log_group > other->stream.log_group
                                             : oldest_us > other->oldest_us;
}

static void add_unlisted(struct finding *self, struct lost_stream *stream, uint64_t oldest_us)
{
    struct chosen *chosen = hash_get(self->paths, span_of(stream->path));
    if (!is_wanted(self, stream->path)) {
        self->live->elsewhere++;
    } else if (chosen == NULL) {
        choose(self, stream)->oldest_us = oldest_us;
    } else if (!chosen->is_wished) {
        if (chosen->stream.entry == NULL && is_likelier(self, stream, oldest_us, chosen)) {
            struct lost_stream other = chosen->stream;
            (void) hash_remove(self->paths, span_of(other.path)); /* it is this one */
            chosen->stream = *stream;
            chosen->oldest_us = oldest_us;
            *stream = other;
            (void) hash_put(self->paths, span_of(chosen->stream.path), chosen); /* it is free */
        }
        const char *id = UUID_TEXT(&stream->backup.stream_id);
        buf_printf(&chosen->rivals, "\n  %s, saved at %s", id, TIME_TEXT(stream->time_us));
    }
}

/* Look at the states of the streams that the first `count` copies do not list. If the last of these
 * is a list, only streams count that it cannot know. */
static int add_others(struct finding *self, size_t count, bool takes_earlier)
{
    const struct lost_copy *copy = self->live->copies[0];
    int result = 0;
    for (size_t i = 0; result == 0 && i < self->folders.count; i++) {
        const struct lost_folder *folder = &self->folders.items[i];
        struct lost_stream stream = {0};
        if (is_listed(self, count, &folder->id)) {
            continue;
        }
        result = read_state(self, folder, "", &stream);
        if (stream.path == NULL) {
            continue;
        }
        bool is_ours = uuid_equal(&stream.cluster, &copy->cluster);
        bool is_free =
            is_wanted(self, stream.path) && hash_get(self->paths, span_of(stream.path)) == NULL;
        if (copy->list == NULL) {
            self->live->lacks_copy |= copy->error != 0 && !uuid_is_nil(&stream.cluster);
            add_unlisted(self, &stream, folder->oldest_us);
        } else if (is_ours && lost_copy_may_lack_stream(copy, stream.log_group)) {
            if (is_free) {
                ctl_note(
                    "the store's copy of the catalogue does not know the stream '%s', so it may "
                    "also lack changes of users and other streams",
                    stream.path);
            }
            add_unlisted(self, &stream, folder->oldest_us);
        } else if (takes_earlier && !is_ours && (is_free || self->wish->is_own)) {
            self->live->guessed += !self->wish->is_own;
            if (!self->wish->is_own) {
                ctl_note(
                    "stream '%s' comes from an earlier cluster, whose restore was not completed. "
                    "Delete it if you do not need it",
                    stream.path);
            }
            add_unlisted(self, &stream, folder->oldest_us);
        }
        lost_stream_release(&stream);
    }
    return result;
}

/* --- all streams --- */

/* If the restore of a cluster was not completed, the one before it has further streams. */
static int add_all(struct finding *self)
{
    const struct lost_copy *copy = self->live->copies[0];
    size_t count = 0;
    int result = 0;
    bool has_more = true; /* `copy` may have further streams */
    while (result == 0 && has_more && copy->list != NULL) {
        const Railgun__StoreRestored *restored = copy->list->restored;
        result = add_copy(self, count++);
        const struct lost_copy *before = NULL;
        if (result == 0 && restored != NULL && !restored->streams) {
            result = lost_live_copy(self->ctl, self->masters, self->live, count, &before);
        }
        has_more = before != NULL;
        copy = has_more ? before : copy;
    }
    if (count != 0 && has_more && copy->error != 0 && copy->error != ERR_NOT_FOUND) {
        add_unreadable(self, "streams of the cluster before", copy->error,
                       (const char *) copy->problem.data);
        has_more = false;
    }
    return result == 0 ? add_others(self, count, has_more) : result;
}

static int compare_paths(const void *a, const void *b)
{
    const char *first = ((const struct lost_stream *) a)->path;
    const char *second = ((const struct lost_stream *) b)->path;
    struct span one = name_path_namespace(span_of(first));
    struct span other = name_path_namespace(span_of(second));
    int order = span_compare(one, other);
    return order != 0 ? order : strcmp(first, second);
}

const struct lost_stream *lost_live_stream_of(const struct lost_live *self,
                                              const struct lost_stream *table)
{
    LOCAL_BUF(path);
    if (backup_timers_of(&table->backup).size == 0) {
        return NULL;
    }
    (void) path_beside(table->path, table->backup.spec->timers_of, &path); /* it is in `path` */
    const struct lost_stream wanted = {.path = (char *) path.data};
    return bsearch(&wanted, self->items, self->count, sizeof(wanted), compare_paths);
}

static void collect(struct finding *self, bool tells)
{
    struct lost_live *live = self->live;
    live->items = MEM_NEW_ARRAY(hash_count(self->paths) + 1, struct lost_stream);
    HASH_EACH (struct chosen, chosen, self->paths) {
        chosen->lacks_stream = !join_stream(self, &chosen->stream);
    }
    HASH_EACH (struct chosen, chosen, self->paths) {
        struct lost_stream *stream = &live->items[live->count++];
        const struct lost_copy *copy = live->copies[0];
        *stream = chosen->stream;
        const char *id = UUID_TEXT(&stream->backup.stream_id);
        if (chosen->rivals.size != 0 && ++live->guessed <= NAMED_MAX && tells) {
            ctl_note("stream '%s': the store does not say which of its streams with this name is "
                     "live. %s is a guess. If it is wrong, delete the stream before `store "
                     "take-over`, and repeat the command with --id and one of these:%s",
                     stream->path, id, buf_text(&chosen->rivals));
        }
        const struct lost_entry *entry = copy->error == 0 && copy->list == NULL
                                             ? hash_get(copy->paths, span_of(stream->path))
                                             : NULL;
        if (entry != NULL) {
            lost_merge(stream, entry, copy);
        }
        if (chosen->lacks_stream) {
            ctl_note("the timers in '%s' are left out with their stream", stream->path);
            lost_stream_release(&live->items[--live->count]);
        }
        buf_release(&chosen->rivals);
        mem_free(chosen);
    }
    qsort(live->items, live->count, sizeof(*live->items), compare_paths);
}

int lost_live_find(struct ctl *ctl, struct span masters, const struct lost_wish *wish,
                   struct lost_live *ret_live)
{
    struct finding self = {ctl, masters, wish, ret_live, .paths = hash_new()};
    struct lost_copy *copy = ret_live->copies[0] = MEM_NEW(struct lost_copy);
    int result = lost_copy_read(ctl, masters, &wish->cluster, copy);
    ret_live->lacks_key = copy->error == ERR_DENIED;
    ret_live->lacks_copy = copy->error == ERR_CORRUPT;
    if (result == 0 && copy->error == ERR_TIER_UNAVAILABLE) {
        result = ctl_refuse(copy->error,
                            "nothing is restored, because the store does not give the copy of the "
                            "catalogue: %s. Correct this, and repeat the command",
                            buf_text(&copy->problem));
    }
    if (result == 0 && ret_live->lacks_key) {
        add_unreadable(&self, "", copy->error, buf_text(&copy->problem));
    } else if (result == 0) {
        result = recents_read(ctl, &ret_live->recents);
        result = result == 0 ? lost_list_folders(ctl, &self.folders) : result;
        ret_live->folders = self.folders.count;
        for (size_t i = 0; result == 0 && i < wish->id_count; i++) {
            result = add_wished(&self, &wish->ids[i]);
        }
        for (size_t i = 0; result == 0 && i < wish->id_count; i++) {
            result = add_wished_partitions(&self, &wish->ids[i]);
        }
        result = result == 0 ? add_all(&self) : result;
        /* The states that the master keys open may be older copies of those that they do not. */
        ret_live->lacks_key = copy->list == NULL && self.denied_us > self.opened_us;
    }
    collect(&self, result == 0 && !ret_live->lacks_key);
    hash_destroy(&self.paths);
    mem_free(self.folders.items);
    return result;
}
