/* snapshot: writes and reads snapshots. Owns nothing. A snapshot must contain exactly what is
 * applied, and must never replace a newer state. */
#include "logd/recovery/snapshot.h"

#include "logd/consumers/groups.h"
#include "logd/stream/group_index.h"
#include "logd/base/clocks.h"
#include "logd/recovery/database.h"
#include "logd/stream/body.h"
#include "logd/stream/peaks.h"
#include "logd/stream/repeats.h"
#include "logd/stream/snapshot_part.h"

enum {
    SNAPSHOT_PART_BYTES = 256 << 10,
    STORED_OUTPUTS_BYTES_MAX = 48 << 20, /* a head is read with one request */
    STORED_BYTES_MAX = 63 << 20,
};

/* --- writing --- */

static int snapshot_put_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    (void) group_id;
    (void) dropped;
    pb_append_bytes(ud, STATE_CONTENT__GROUPS, state);
    return 0;
}

/* After a restore, its delayed messages come at once, and their attempts count from the start. */
static int snapshot_put_short_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    LOCAL_BUF(shorter);
    LOCAL_BUF(shortest);
    pb_append_without(&shorter, state, GROUP_STATE__DELAYED);
    pb_append_without(&shortest, buf_span(&shorter), GROUP_STATE__ATTEMPTS);
    return snapshot_put_group(ud, group_id, dropped, buf_span(&shortest));
}

static void make(struct snapshot *self, struct stream *stream, bool is_for_store,
                 groups_save_fn *put_group)
{
    buf_reset(&self->content);
    size_t state = pb_begin(&self->content, STATE_CONTENT__STREAM);
    database_encode_stream(stream, &self->content);
    outbox_write(&stream->outbox, !is_for_store || snapshot_stores_outputs(stream), &self->content);
    if (is_for_store) {
        keep_save(stream, &self->content);
    } else {
        repeats_save(stream, &self->content);
    }
    peaks_write(stream, &self->content);
    size_save(stream, &self->content);
    groups_save_idle(stream->groups, &self->content);
    pb_end(&self->content, state);
    int error = groups_visit(stream->groups, put_group, &self->content);
    INVARIANT(error == 0);

    self->stream = stream;
    self->applied_index = stream->applied_index;
    self->part = 0;
    self->parts = (uint32_t) ((self->content.size + SNAPSHOT_PART_BYTES - 1) / SNAPSHOT_PART_BYTES);
}

void snapshot_make(struct snapshot *self, struct stream *stream)
{
    make(self, stream, false, snapshot_put_group);
    stream->state_bytes = self->content.size - min_u64(self->content.size, stream->outbox.bytes);
}

bool snapshot_stores_outputs(const struct stream *stream)
{
    return stream->outbox.bytes <= STORED_OUTPUTS_BYTES_MAX;
}

void snapshot_make_for_store(struct snapshot *self, struct stream *stream)
{
    make(self, stream, true, snapshot_put_group);
    if (self->content.size > STORED_BYTES_MAX) {
        make(self, stream, true, snapshot_put_short_group);
    }
    int error = groups_visit_unused(self->stream->groups, snapshot_put_group, &self->content);
    INVARIANT(error == 0);
    VIEW_WRITE(&self->content, state_content, WITH(saved_us, clocks_real_us(self->stream->logd)),
               WITH(cluster, uuid_span(&self->stream->logd->cluster)),
               WITH(log_group, self->stream->log_group));
}

int snapshot_go_on(struct snapshot *self)
{
    struct stream *stream = self->stream;
    LOCAL_BUF(entry);
    int error = 0;
    while (self->part < self->parts && error == 0) {
        size_t at = (size_t) self->part * SNAPSHOT_PART_BYTES;
        size_t size = self->content.size - at;
        size = size < SNAPSHOT_PART_BYTES ? size : SNAPSHOT_PART_BYTES;
        buf_reset(&entry);
        VIEW_WRITE(&entry, entry_state, WITH(applied_index, self->applied_index),
                   WITH(part, self->part), WITH(parts, self->parts),
                   WITH(content, span_make(self->content.data + at, size)));
        uint64_t index;
        error = stream_propose_control(stream, LOG_KIND_STATE, buf_span(&entry), &index);
        if (error == 0) {
            self->part++;
            stream->state_proposed = index;
        }
    }
    if (error == 0) {
        (*stream->logd->count.states)++;
    }
    return error;
}

void snapshot_drop(struct snapshot *self)
{
    buf_release(&self->content);
    *self = (struct snapshot){0};
}

/* --- recovery --- */

struct snapshot_search {
    uint64_t applied; /* index of the last applied entry: older snapshots are of no use */
    struct buf found; /* content of the newest complete snapshot */
    uint64_t found_index;
    struct buf growing;
    uint64_t growing_index;
    uint64_t parts;
};

static int search_visit(void *ud, const struct journal_entry *entry, uint64_t position,
                        uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct snapshot_search *self = ud;
    struct entry_state_view part;
    if (entry->type != JOURNAL_ENTRY || entry->count != 0 || entry->kind != LOG_KIND_STATE ||
        snapshot_part_read(entry->payload.bytes, &part) != 0 ||
        part.applied_index <= self->applied) {
        return 0;
    }
    if (part.part == 0) {
        buf_reset(&self->growing);
        self->growing_index = part.applied_index;
        self->parts = 0;
    }
    if (part.applied_index != self->growing_index || part.part != self->parts) {
        self->growing_index = 0; /* an earlier part is missing */
        return 0;
    }
    buf_append(&self->growing, part.content);
    self->parts++;
    if (self->parts == part.parts) {
        struct buf complete = self->growing;
        self->growing = self->found;
        self->found = complete;
        self->found_index = part.applied_index;
        self->growing_index = 0;
    }
    return 0;
}

static int content_check(struct span content)
{
    struct pb_field field;
    int more;
    while ((more = pb_next(&content, &field)) == 1) {
        if (field.type != PB_BYTES) {
            return ERR_BAD_FORMAT;
        }
    }
    return more;
}

static int content_load_group(struct stream *stream, struct span state)
{
    int error = groups_load(stream->groups, state);
    if (error == 0) {
        group_index_put(stream->logd->groups, group_state_view(state).group_id, stream, 0);
    }
    return error;
}

static int snapshot_load(struct stream *stream, struct span content, uint64_t applied_index)
{
    uint64_t next_offset = stream->next_offset;
    int error = content_check(content);
    groups_unload(stream->groups);
    stream->groups_replaced = true;
    struct state_content_view view = state_content_view(content);
    error = error == 0 && view.has_stream ? database_decode_stream(stream, view.stream) : error;
    for (struct span group;
         error == 0 && stream->groups != NULL && view_next_bytes(&view.groups, &group);) {
        error = content_load_group(stream, group);
    }
    if (error != 0) {
        return error;
    }
    if (stream->groups != NULL) {
        groups_mark_unsaved(stream->groups);
    }
    stream->applied_index = applied_index;
    stream->state_index = applied_index;
    stream->next_offset = next_offset > stream->next_offset ? next_offset : stream->next_offset;
    return 0;
}

int snapshot_recover(struct stream *stream, uint64_t from, bool *ret_found)
{
    struct snapshot_search search = {.applied = stream->applied_saved};
    int error = 0;
    size_t i = extents_find_index(&stream->extents, from);
    for (; i < stream->extents.count && error == 0; i++) {
        bool damaged = false;
        if (stream->extents.items[i].has_control) {
            error = cold_walk(stream->logd->journal, &stream->extents.items[i], search_visit,
                              &search, &damaged);
        }
    }
    if (error == 0 && search.found_index != 0 && !stream_is_deleted(stream)) {
        error = snapshot_load(stream, buf_span(&search.found), search.found_index);
    }
    *ret_found = error == 0 && search.found_index != 0 && !stream_is_deleted(stream);
    buf_release(&search.found);
    buf_release(&search.growing);
    return error;
}
