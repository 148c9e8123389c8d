/* fsck_stream: see the header. Ignores what it does not understand: the daemon reports that. */
#include "adminctl/diagnose/fsck_stream.h"

#include <stdio.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/raft/members.h"
#include "common/replica/found.h"
#include "common/replica/replica.h"
#include "common/wire/log.view.h"

/* Kinds of entries, see docs/internals/disk-format.md. */
enum { KIND_CONFIG = 2, KIND_TRIM = 5, KIND_STATE = 7, KIND_SHIPPED = 10, KIND_REMOVE = 13 };

struct fsck_stream *fsck_stream_new(uint64_t log_group)
{
    struct fsck_stream *self = MEM_NEW(struct fsck_stream);
    self->log_group = log_group;
    self->first = 1;
    self->end = 1;
    self->intact = ranges_new();
    self->lost = ranges_new();
    return self;
}

void fsck_stream_free(struct fsck_stream *self)
{
    ranges_destroy(&self->intact);
    ranges_destroy(&self->lost);
    offset_set_release(&self->removed);
    buf_release(&self->snapshot);
    mem_free(self);
}

/* --- what the log says --- */

static void take_config(struct fsck_stream *self, struct span bytes)
{
    struct entry_config_view config;
    if (entry_config_view_read(bytes, &config) != 0) {
        return;
    }
    struct span name = config.name;
    (void) uuid_from_bytes(config.stream_id, &self->id); /* else it stays nil */
    if (name.size != 0 && name.size < sizeof(self->name)) {
        (void) snprintf(self->name, sizeof(self->name), "%.*s", (int) name.size,
                        (const char *) name.data);
    }
    self->is_gone = self->is_gone || config.deleted;
}

/* Records without a mark are lost. */
static void take_mark(struct fsck_stream *self, uint64_t from, uint64_t end, uint64_t mark)
{
    if (mark == 0 && from < end) {
        ranges_set(self->lost, from, end - 1, 0);
    }
}

/* Each mark is for the records up to the next one. */
static void take_marks(struct fsck_stream *self, struct view_list marks, uint64_t end)
{
    struct shipped_mark_view last = {.mark = 1}; /* before the first one, nothing is lost */
    struct shipped_mark_view next;
    for (struct span item; view_next_bytes(&marks, &item);) {
        if (shipped_mark_view_read(item, &next) == 0) {
            take_mark(self, last.from, next.from, last.mark);
            last = next;
        }
    }
    take_mark(self, last.from, end, last.mark);
}

/* A snapshot begins with the stream, which may take several parts. Groups follow. */
static void take_state(struct fsck_stream *self, struct span entry)
{
    struct entry_state_view snapshot;
    struct stream_state_view state;
    struct shipped_view shipped;
    if (entry_state_view_read(entry, &snapshot) != 0 ||
        (snapshot.part != 0 && snapshot.part != self->parts)) {
        return;
    }
    if (snapshot.part == 0) {
        buf_reset(&self->snapshot);
    }
    buf_append(&self->snapshot, snapshot.content);
    self->parts = snapshot.part + 1;
    struct state_content_view content = state_content_view(buf_span(&self->snapshot));
    if (content.has_stream && stream_state_view_read(content.stream, &state) == 0 &&
        shipped_view_read(state.shipped, &shipped) == 0) {
        take_config(self, state.config);
        self->first = max_u64(self->first, state.first_offset);
        self->end = max_u64(self->end, state.next_offset);
        self->stored = max_u64(self->stored, shipped.end);
        take_marks(self, shipped.marks, shipped.end);
        (void) offset_set_read(&self->removed, state.removed);
        buf_release(&self->snapshot);
        self->parts = 0;
    }
}

static void take_shipped(struct fsck_stream *self, struct span entry)
{
    struct entry_shipped_view shipped;
    if (entry_shipped_view_read(entry, &shipped) == 0 &&
        (shipped.from == self->stored ||
         (shipped.stream_id.size != 0 && shipped.from > self->stored))) {
        self->stored = max_u64(self->stored, shipped.end);
        self->end = max_u64(self->end, shipped.end);
        take_mark(self, shipped.from, shipped.end, shipped.mark);
    }
}

static void take_members(struct fsck_stream *self, const struct raft_members *members)
{
    self->has_replicas = members->count != 1; /* 0: not known yet */
}

/* Entries after a gap are an unfinished copy until a hard state includes them. */
static void take_index(struct fsck_stream *self, uint64_t index)
{
    if (index <= self->copied_from) {
        self->copied_from = 0;
    } else if (self->copied_from == 0 && self->last_index != 0 && index > self->last_index + 1) {
        self->copied_from = index;
    }
    self->last_index = index;
}

void fsck_stream_take(struct fsck_stream *self, const struct journal_entry *entry)
{
    struct span payload = entry->payload.bytes;
    struct raft_members members;
    struct replica_hard hard;
    if (entry->type == JOURNAL_HARD_STATE &&
        replica_hard_decode(payload, entry->term, &hard) == 0) {
        self->incarnation = hard.id.incarnation;
        self->copied_from = hard.commit >= self->copied_from ? 0 : self->copied_from;
        take_members(self, &hard.members);
    }
    if (entry->type != JOURNAL_ENTRY) {
        return;
    }
    take_index(self, entry->index);
    if (entry->count != 0) {
        fsck_stream_has(self, entry->base, entry->count);
    } else if (entry->kind == KIND_CONFIG) {
        take_config(self, payload);
    } else if (entry->kind == KIND_STATE) {
        take_state(self, payload);
    } else if (entry->kind == KIND_SHIPPED) {
        take_shipped(self, payload);
    } else if (entry->kind == KIND_REMOVE) {
        (void) offset_set_read(&self->removed, entry_remove_view(payload).offsets);
    } else if (entry->kind == KIND_TRIM) {
        uint64_t first = entry_trim_view(payload).first_offset;
        self->first = max_u64(self->first, first);
        self->end = max_u64(self->end, first);
    } else if (entry->kind == REPLICA_KIND_MEMBERS &&
               raft_members_decode(payload.data, payload.size, &members) == 0) {
        take_members(self, &members);
    }
}

/* --- offsets --- */

static void end_run(struct fsck_stream *self)
{
    if (self->run.value != 0) {
        ranges_set(self->intact, self->run.first, self->run.last, 0);
    }
    self->run = (struct range){0};
}

void fsck_stream_has(struct fsck_stream *self, uint64_t first, uint64_t count)
{
    if (self->run.value == 0 || first != self->run.last + 1) {
        end_run(self);
        self->run = (struct range){.first = first, .value = 1};
    }
    self->run.last = first + count - 1;
}

void fsck_stream_forget(struct fsck_stream *self, uint64_t first, uint64_t count)
{
    end_run(self);
    (void) ranges_clear_range(self->intact, first, first + count - 1);
}

bool fsck_stream_lacks(struct fsck_stream *self, uint64_t from, uint64_t last,
                       struct range *ret_range)
{
    struct range range;
    end_run(self);
    from = offset_set_skip(&self->removed, max_u64(from, self->first));
    while (ranges_find(self->intact, from, &range)) {
        from = offset_set_skip(&self->removed, range.last + 1);
    }
    if (from > last || self->is_gone) {
        return false;
    }
    *ret_range = (struct range){.first = from, .last = last};
    if (ranges_find_from(self->intact, from, &range) && range.first <= last) {
        ret_range->last = range.first - 1;
    }
    return true;
}

bool fsck_stream_is_stored(const struct fsck_stream *self, struct range *range)
{
    struct range lost;
    bool is_lost = false;
    if (ranges_find_from(self->lost, range->first, &lost)) {
        is_lost = lost.first <= range->first;
        uint64_t last = is_lost ? lost.last : lost.first - 1;
        range->last = last < range->last ? last : range->last;
    }
    return !is_lost && range->last < self->stored;
}
