/* saved_streams: see the header. Owns nothing between calls. */
#include "adminctl/store/saved_streams.h"

#include <stdlib.h>
#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/ranges.h"
#include "common/chunk/key.h"
#include "common/chunk/recents.h"
#include "common/chunk/relatives.h"
#include "common/chunk/stream_head.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/backup/rebuild.h"
#include "adminctl/base/ctl.h"
#include "adminctl/store/reader.h"

enum {
    FOLDER_BYTES = 35, /* h/, 32 digits and a / */
    HEAD_NAME_BYTES = FOLDER_BYTES + 37,
    STATE_MAX = 64 << 20,
};

/* --- the folders with states --- */

static uint64_t time_of(const char *head)
{
    return strtoull(head + FOLDER_BYTES, NULL, 16);
}

static bool add_head(void *ud, const char *name)
{
    struct buf *all = ud;
    struct lost_folder fresh = {0};
    if (strlen(name) != HEAD_NAME_BYTES || !relatives_stream_of(span_of(name), &fresh.id)) {
        return true; /* not ours, or not complete */
    }
    struct lost_folder *folders = (struct lost_folder *) (void *) all->data;
    size_t count = all->size / sizeof(fresh);
    if (count == 0 || !uuid_equal(&folders[count - 1].id, &fresh.id)) {
        fresh.oldest_us = time_of(name);
        buf_append(all, span_make(&fresh, sizeof(fresh)));
        folders = (struct lost_folder *) (void *) all->data;
        count++;
    }
    struct lost_folder *last = &folders[count - 1];
    memmove(last->heads[1], last->heads[0], sizeof(last->heads) - sizeof(last->heads[0]));
    memcpy(last->heads[0], name, HEAD_NAME_BYTES + 1);
    return true;
}

int lost_list_folders(struct ctl *ctl, struct lost_folders *ret_folders)
{
    struct buf all = {0};
    int result = lost_walk(ctl, "h/", "", add_head, &all);
    ret_folders->items = (struct lost_folder *) (void *) all.data;
    ret_folders->count = all.size / sizeof(struct lost_folder);
    return result;
}

size_t lost_folder_from(const struct lost_folders *self, const struct uuid *id)
{
    size_t low = 0;
    for (size_t high = self->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (memcmp(&self->items[middle].id, id, sizeof(*id)) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* --- the state of a stream --- */

void lost_stream_release(struct lost_stream *self)
{
    backup_release(&self->backup);
    mem_free(self->group_ids);
    buf_release(&self->outbox);
    buf_release(&self->timers.state);
    saved_uploads_release(&self->uploads);
    saved_set_release(&self->removed);
    mem_free(self->path);
    *self = (struct lost_stream){0};
}

static void take_end(struct lost_stream *stream)
{
    const struct saved_uploads *uploads = &stream->uploads;
    stream->backup.next_offset = max_u64(uploads->end, 1);
    stream->missing = uploads->next_offset - min_u64(uploads->next_offset, uploads->end);
}

static void copy_list(struct buf *out, struct view_list list)
{
    for (struct span item; view_next_bytes(&list, &item);) {
        pb_append_bytes(out, list.number, item);
    }
}

static int read_stream(struct span bytes, struct lost_stream *stream)
{
    struct stream_state_view state = stream_state_view(bytes);
    struct backup *backup = &stream->backup;
    struct entry_config_view config = entry_config_view(state.config);
    struct span path = config.name;
    struct span name = name_path_name(path);
    int error = SCAN_UNPACK(config.spec, railgun__stream_spec, &backup->spec);
    if (error != 0 || name.size == 0) {
        return ERR_BAD_FORMAT;
    }
    (void) uuid_from_bytes(config.stream_id, &backup->stream_id); /* else it stays nil */
    stream->sender = backup->stream_id;
    (void) uuid_from_bytes(config.sender_id, &stream->sender); /* only after a repair */
    stream->path = mem_text(path.data, path.size);
    backup->name = mem_text(name.data, name.size);
    backup->version = config.version;
    struct copy_info_view copy = copy_info_view(state.copy);
    buf_append(&backup->source_id, copy.source_id);
    buf_set(&backup->mirror, copy.mirror);
    backup->fork = copy.fork;
    backup->first_offset = stream->uploads.first_offset;
    take_end(stream);
    backup->spec->epochs_above += (uint64_t) config.repairs * REBUILD_EPOCHS;
    copy_list(&stream->outbox, state.outbox);
    copy_list(&stream->outbox, state.received);
    copy_list(&stream->outbox, state.rewinds);
    copy_list(&stream->outbox, state.kept_runs);
    VIEW_WRITE(&stream->outbox, stream_state, .kept = state.kept);
    if (backup_timers_of(backup).size != 0) {
        buf_set(&backup->timer_mark, state.timer_mark);
        buf_set(&stream->timers.state, bytes);
    }
    return 0;
}

/* The group continues after its position. Messages that were about to become dead letters are
 * delivered again. */
static int read_group(struct span bytes, struct lost_stream *stream)
{
    struct group_state_view state = group_state_view(bytes);
    struct backup_group *group = backup_add_group(&stream->backup);
    struct span name = state.name;
    group->name = mem_text(name.data, name.size);
    group->version = 1;
    group->id = state.group_id;
    group->epoch = epoch_view(state.epoch).epoch;
    stream->group_ids = mem_resize(stream->group_ids, stream->backup.group_count, sizeof(uint64_t));
    stream->group_ids[stream->backup.group_count - 1] = state.group_id;
    group->position = state.floor;
    group->bypassed_first = offset_range_view(state.bypassed).first;
    group->bypassed_last = offset_range_view(state.bypassed).last;
    group->paused = state.paused != 0;
    group->has_position = state.has_floor;
    struct group_note_view note = group_note_view(state.note);
    group->has_note = state.note.size != 0 && !note.has_push;
    buf_append(&group->note, note.text);
    if (note.used_us != 0 && note.kept_until_us > note.used_us) {
        group->keep_ms = (note.kept_until_us - note.used_us) / 1000;
    }
    group->has_note_floor = note.has_floor;
    group->note_floor = note.floor;
    group->note_holds = note.has_settled && note.settled == state.floor - state.gap_records;
    VIEW_EACH (dead, dying, state.dying) {
        if (dying.first != 0 && group->position >= dying.first) {
            group->position = dying.first - 1;
        }
    }
    dead_list_take(group, bytes);
    return SCAN_UNPACK(state.spec, railgun__group_spec, &group->spec);
}

void lost_name_dead_streams(struct lost_stream *stream, const struct lost_stream *all, size_t count)
{
    for (size_t i = 0; i < stream->backup.group_count; i++) {
        struct backup_group *group = &stream->backup.groups[i];
        struct ranges *used = dead_list_log_groups(group);
        struct range found;
        for (size_t j = 0; j < count && ranges_count(used) != 0; j++) {
            if (ranges_find(used, all[j].log_group, &found)) {
                dead_list_name_stream(group, all[j].log_group, span_of(all[j].backup.name));
            }
        }
        ranges_destroy(&used);
    }
}

static int read_state(struct span bytes, struct lost_stream *stream)
{
    struct state_content_view state = state_content_view(bytes);
    struct span item;
    int error = read_stream(state.stream, stream);
    error = error == 0 ? saved_set_read(&stream->removed, bytes) : error;
    stream->time_us = stream->uploads.saved_us;
    stream->log_group = state.has_log_group ? state.log_group : stream->log_group;
    (void) uuid_from_bytes(state.cluster, &stream->cluster); /* else it stays nil */
    while (error == 0 && view_next_bytes(&state.groups, &item)) {
        error = read_group(item, stream);
    }
    return error;
}

/* The new cluster has only the newest master key. */
static int wrap_key(struct span masters, struct span bytes, struct lost_stream *stream)
{
    struct stream_head_view head = stream_head_view(bytes);
    uint8_t key[CHUNK_KEY_BYTES];
    int error = uuid_from_bytes(head.key_id, &stream->key_id);
    error = error == 0 ? chunk_key_unwrap(masters, &stream->key_id, head.wrapped, key) : error;
    error = error == 0 ? chunk_key_wrap(masters.data, &stream->key_id, key, stream->wrapped_key)
                       : error;
    OPENSSL_cleanse(key, sizeof(key));
    return error;
}

/* Returns 0, or an error if the state is damaged; ERR_DENIED: no master key opens it. */
static int read_head(struct span masters, struct recents *recents, const struct uuid *id,
                     const char *name, struct span object, struct lost_stream *stream)
{
    LOCAL_BUF(state);
    int error = stream_head_read(masters, object, &state);
    if (error == 0 && recents != NULL) {
        stream->is_forked = recents_take_state(recents, id, masters, object, &state);
    }
    error = error == 0 ? saved_uploads_read(&stream->uploads, buf_span(&state), name) : error;
    error = error == 0 ? read_state(buf_span(&state), stream) : error;
    return error == 0 ? wrap_key(masters, object, stream) : error;
}

/* A state that may be readable later is not replaced by an older one: then the stream would lack
 * records for good. */
int lost_read_state(struct ctl *ctl, struct span masters, struct recents *recents,
                    const struct lost_folder *folder, struct lost_stream *ret_stream,
                    int *ret_error, struct buf *problem)
{
    const char *name = "";
    char *refusal = NULL;
    int result = 0;
    int error = ERR_CORRUPT;
    for (size_t i = 0;
         result == 0 && error == ERR_CORRUPT && i < LOST_HEADS && folder->heads[i][0] != '\0';
         i++) {
        LOCAL_BUF(object);
        name = folder->heads[i];
        *ret_stream = (struct lost_stream){.is_older = i != 0};
        result = lost_read(ctl, name, 0, STATE_MAX, &object, &refusal);
        error = result != 0 || refusal != NULL
                    ? ERR_TIER_UNAVAILABLE
                    : read_head(masters, recents, &folder->id, name, buf_span(&object), ret_stream);
        if (error != 0 && error != ERR_DENIED && error != ERR_TIER_UNAVAILABLE) {
            error = ERR_CORRUPT;
        }
        if (error == 0 && !uuid_equal(&ret_stream->backup.stream_id, &folder->id)) {
            error = ERR_CORRUPT; /* it was copied into the wrong folder */
        }
        if (error != 0) {
            lost_stream_release(ret_stream);
        }
    }
    if (error != 0) {
        buf_printf(problem, "%s: %s", name,
                   refusal != NULL ? refusal : "it is damaged, or needs another master key");
    }
    mem_free(refusal);
    *ret_error = error;
    return result;
}

/* --- its objects --- */

int lost_objects_open(struct ctl *ctl, struct span masters, struct lost_stream *stream,
                      struct saved_objects **ret_objects)
{
    int result = saved_objects_open((struct saved_reader){lost_walk, lost_read, ctl},
                                    &stream->uploads, ret_objects);
    saved_objects_unlock(*ret_objects, masters, &stream->key_id, stream->wrapped_key);
    take_end(stream);
    return result;
}

/* --- its removed offsets --- */

static bool add_name(void *ud, const char *name)
{
    if (strlen(name) == HEAD_NAME_BYTES) {
        buf_append(ud, span_make(name, HEAD_NAME_BYTES + 1));
    }
    return true;
}

int lost_look_back(struct ctl *ctl, struct span masters, struct recents *recents,
                   const struct lost_stream *stream, recents_state_fn *visit, void *ud)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    LOCAL_BUF(names);
    bool is_found = false;
    chunk_object_folder(&stream->backup.stream_id, folder);
    folder[0] = 'h';
    int result = lost_walk(ctl, folder, "", add_name, &names);
    for (size_t at = names.size; result == 0 && !is_found && at != 0;) {
        LOCAL_BUF(object);
        LOCAL_BUF(state);
        char *refusal = NULL;
        at -= HEAD_NAME_BYTES + 1;
        const char *name = (const char *) names.data + at;
        result = lost_read(ctl, name, 0, STATE_MAX, &object, &refusal);
        if (stream_head_read(masters, buf_span(&object), &state) == 0) {
            is_found = visit(ud, buf_span(&state));
        } else {
            recents_add_problem(recents, name, "records that it has removed may be back");
        }
        mem_free(refusal);
    }
    return result;
}

static bool offer_set(void *ud, struct span state)
{
    return saved_set_offer(ud, state);
}

int lost_choose_removed(struct ctl *ctl, struct span masters, struct recents *recents,
                        struct lost_stream *stream)
{
    struct saved_set *set = &stream->removed;
    if (saved_set_end_at(set, stream->backup.next_offset)) {
        return 0;
    }
    recents_offer(recents, &stream->backup.stream_id, set);
    int result = lost_look_back(ctl, masters, recents, stream, offer_set, set);
    if (!set->counts) {
        saved_set_force(set, 0, UINT64_MAX);
    }
    return result;
}
