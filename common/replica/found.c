/* found: see the header. An entry replaces everything from its index on, also in other extents. */
#include "common/replica/found.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/mem.h"

enum { HARD_VERSION = 1, HARD_HEAD_BYTES = 44 };
enum { HARD_RESTORED = 1, HARD_SUSPECT = 2 }; /* flags */

size_t replica_hard_encode(const struct replica_hard *self, uint8_t *at)
{
    size_t size = HARD_HEAD_BYTES;
    memset(at, 0, HARD_HEAD_BYTES);
    at[0] = HARD_VERSION;
    at[1] = self->restored ? HARD_RESTORED : 0;
    bytes_put_u32(at + 4, self->id.node);
    bytes_put_u32(at + 8, self->id.incarnation);
    bytes_put_u32(at + 12, self->vote.node);
    bytes_put_u32(at + 16, self->vote.incarnation);
    bytes_put_u64(at + 20, self->commit);
    bytes_put_u64(at + 28, self->commit_term);
    bytes_put_u64(at + 36, self->members_at);
    if (self->suspect_last != 0) {
        at[1] |= HARD_SUSPECT;
        bytes_put_u64(at + size, self->suspect_last);
        size += sizeof(uint64_t);
    }
    return size + (self->members.count != 0 ? raft_members_encode(&self->members, at + size) : 0);
}

int replica_hard_decode(struct span bytes, raft_term term, struct replica_hard *ret_hard)
{
    const uint8_t *at = bytes.data;
    size_t size = HARD_HEAD_BYTES;
    if (bytes.size < size || at[0] != HARD_VERSION || at[1] > (HARD_RESTORED | HARD_SUSPECT)) {
        return ERR_BAD_FORMAT;
    }
    struct replica_hard hard = {
        .id = {bytes_get_u32(at + 4), bytes_get_u32(at + 8)},
        .term = term,
        .vote = {bytes_get_u32(at + 12), bytes_get_u32(at + 16)},
        .commit = bytes_get_u64(at + 20),
        .commit_term = bytes_get_u64(at + 28),
        .members_at = bytes_get_u64(at + 36),
        .restored = (at[1] & HARD_RESTORED) != 0,
    };
    if ((at[1] & HARD_SUSPECT) != 0) {
        size += sizeof(uint64_t);
        if (bytes.size < size) {
            return ERR_BAD_FORMAT;
        }
        hard.suspect_last = bytes_get_u64(at + HARD_HEAD_BYTES);
    }
    if (bytes.size > size &&
        raft_members_decode(at + size, bytes.size - size, &hard.members) != 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_hard = hard;
    return 0;
}

void replica_found_release(struct replica_found *self)
{
    mem_free(self->extents);
    memset(self, 0, sizeof(*self));
}

/* Remove the entries from `from` on, because they are invalid. */
static void cut(struct replica_found *self, uint64_t from)
{
    if (from <= self->apart_from) {
        self->apart_from = 0;
    }
    while (self->count != 0 && self->extents[self->count - 1].first_index >= from) {
        self->count--;
    }
    if (self->count != 0 && self->extents[self->count - 1].last_index >= from) {
        self->extents[self->count - 1].last_index = from - 1;
        self->extents[self->count - 1].is_cut = true;
    }
}

void replica_found_extent(struct replica_found *self, const struct extent *extent)
{
    cut(self, extent->first_index);
    if (self->apart_from == 0 && self->count != 0 && extent->first_index != self->restored + 1 &&
        extent->first_index > self->extents[self->count - 1].last_index + 1) {
        self->apart_from = extent->first_index;
    }
    MEM_GROW(self->extents, self->count, self->capacity, 16);
    self->extents[self->count++] = *extent;
}

int replica_found_hard(struct replica_found *self, const struct journal_entry *entry)
{
    int error = replica_hard_decode(entry->payload.bytes, entry->term, &self->hard);
    if (error == 0) {
        self->has_hard = true;
        if (self->hard.commit >= self->apart_from) {
            self->apart_from = 0;
        }
        if (self->hard.restored) {
            self->restored = self->hard.commit;
            cut(self, self->hard.commit + 1);
        }
    }
    return error;
}

void replica_found_end(struct replica_found *self)
{
    if (self->apart_from != 0) {
        cut(self, self->apart_from);
    }
}

bool replica_found_is_new(const struct replica_found *self)
{
    const struct replica_hard *hard = &self->hard;
    return self->count == 0 &&
           (!self->has_hard || (hard->commit == 0 && hard->term <= 1 && hard->vote.node == 0));
}

uint64_t replica_found_last(const struct replica_found *self)
{
    uint64_t last = self->count != 0 ? self->extents[self->count - 1].last_index : 0;
    last = self->applied > last ? self->applied : last;
    return self->hard.commit > last ? self->hard.commit : last;
}

uint64_t replica_found_committed(const struct replica_found *self)
{
    return self->has_hard ? self->hard.commit : replica_found_last(self);
}

struct reading {
    uint64_t next;
    uint64_t upto; /* last index that is needed from this extent */
    bool is_stopped;
    journal_visit_fn *visit;
    void *ud;
};

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    struct reading *reading = ud;
    if (entry->type != JOURNAL_ENTRY || entry->index != reading->next ||
        entry->index > reading->upto) {
        return 0; /* the entry is already known, or invalid */
    }
    reading->next++;
    reading->is_stopped = reading->visit(reading->ud, entry, position, frame_bytes) != 0;
    return reading->is_stopped;
}

int replica_found_read(const struct replica_found *self, struct journal *journal, uint64_t group,
                       uint64_t after, uint64_t upto, journal_visit_fn *visit, void *ud)
{
    struct reading reading = {.next = after + 1, .visit = visit, .ud = ud};
    for (size_t i = 0; i < self->count && reading.next <= upto && !reading.is_stopped; i++) {
        const struct extent *extent = &self->extents[i];
        uint64_t corrupt_at;
        if (extent->last_index < reading.next) {
            continue;
        }
        reading.upto = extent->last_index < upto ? extent->last_index : upto;
        int error = journal_read(journal, group, extent->position, extent->bytes, on_frame,
                                 &reading, &corrupt_at);
        if (error != 0) {
            return error == ERR_NOT_FOUND ? ERR_CORRUPT : error;
        }
    }
    return reading.next <= upto && !reading.is_stopped ? ERR_CORRUPT : 0;
}
