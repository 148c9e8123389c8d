/* fsck_stream: see the header. Ignores what it does not understand: the daemon reports that. */
#include "adminctl/diagnose/fsck_stream.h"

#include <stdio.h>

#include "common/base/mem.h"
#include "common/raft/members.h"
#include "common/replica/found.h"
#include "common/replica/replica.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

/* Kinds of entries, see docs/internals/disk-format.md. */
enum { KIND_CONFIG = 2, KIND_TRIM = 5, KIND_STATE = 7, KIND_SHIPPED = 10 };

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
    mem_free(self);
}

/* --- what the log says --- */

static void raise(uint64_t *value, uint64_t to)
{
    *value = to > *value ? to : *value;
}

static void take_config(struct fsck_stream *self, struct span config)
{
    struct span id = {0};
    struct span name = {0};
    bool is_deleted = false;
    int error =
        PB_READ(config, PB_TO(ENTRY_CONFIG__STREAM_ID, &id), PB_TO(ENTRY_CONFIG__NAME, &name),
                PB_TO(ENTRY_CONFIG__DELETED, &is_deleted));
    if (error != 0) {
        return;
    }
    (void) uuid_from_bytes(id, &self->id); /* else it stays nil */
    if (name.size != 0 && name.size < sizeof(self->name)) {
        (void) snprintf(self->name, sizeof(self->name), "%.*s", (int) name.size,
                        (const char *) name.data);
    }
    self->is_gone = self->is_gone || is_deleted;
}

/* Records without a mark are lost. */
static void take_mark(struct fsck_stream *self, uint64_t from, uint64_t end, uint64_t mark)
{
    if (mark == 0 && from < end) {
        ranges_set(self->lost, from, end - 1, 0);
    }
}

/* Each mark is for the records up to the next one. */
static void take_marks(struct fsck_stream *self, struct span shipped, uint64_t end)
{
    struct span item;
    uint64_t from = 0;
    uint64_t mark = 1; /* before the first one, nothing is lost */
    while (pb_next_bytes(&shipped, SHIPPED__MARKS, &item)) {
        uint64_t next = 0;
        uint64_t next_mark = 0;
        int error =
            PB_READ(item, PB_TO(SHIPPED_MARK__FROM, &next), PB_TO(SHIPPED_MARK__MARK, &next_mark));
        if (error == 0) {
            take_mark(self, from, next, mark);
            from = next;
            mark = next_mark;
        }
    }
    take_mark(self, from, end, mark);
}

static void take_stream_state(struct fsck_stream *self, struct span state)
{
    struct span config = {0};
    struct span shipped = {0};
    uint64_t first = 0;
    uint64_t next = 0;
    uint64_t stored = 0;
    int error = PB_READ(
        state, PB_TO(STREAM_STATE__CONFIG, &config), PB_TO(STREAM_STATE__FIRST_OFFSET, &first),
        PB_TO(STREAM_STATE__NEXT_OFFSET, &next), PB_TO(STREAM_STATE__SHIPPED, &shipped));
    if (error == 0) {
        error = PB_READ(shipped, PB_TO(SHIPPED__END, &stored));
    }
    if (error == 0) {
        take_config(self, config);
        raise(&self->first, first);
        raise(&self->end, next);
        raise(&self->stored, stored);
        take_marks(self, shipped, stored);
    }
}

/* Only the first part of a snapshot has the stream; the others have groups. */
static void take_state(struct fsck_stream *self, struct span entry)
{
    struct span content = {0};
    struct pb_field field;
    uint32_t part = 0;
    int error =
        PB_READ(entry, PB_TO(ENTRY_STATE__PART, &part), PB_TO(ENTRY_STATE__CONTENT, &content));
    if (error == 0 && part == 0 && pb_next(&content, &field) == 1 &&
        field.number == STATE_CONTENT__STREAM) {
        take_stream_state(self, field.bytes);
    }
}

static void take_shipped(struct fsck_stream *self, struct span entry)
{
    struct span other = {0};
    uint64_t from = 0;
    uint64_t end = 0;
    uint64_t mark = 0;
    int error = PB_READ(entry, PB_TO(ENTRY_SHIPPED__FROM, &from), PB_TO(ENTRY_SHIPPED__END, &end),
                        PB_TO(ENTRY_SHIPPED__MARK, &mark), PB_TO(ENTRY_SHIPPED__STREAM_ID, &other));
    if (error == 0 && (from == self->stored || (other.size != 0 && from > self->stored))) {
        raise(&self->stored, end);
        raise(&self->end, end);
        take_mark(self, from, end, mark);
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
    uint64_t first = 0;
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
    } else if (entry->kind == KIND_TRIM) {
        (void) PB_READ(payload, PB_TO(ENTRY_TRIM__FIRST_OFFSET, &first)); /* else it stays 0 */
        raise(&self->first, first);
        raise(&self->end, first);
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
    from = from > self->first ? from : self->first;
    if (ranges_find(self->intact, from, &range)) {
        from = range.last + 1;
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
