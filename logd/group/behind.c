/* group_behind: see the header. Must stay deterministic: only log entries decide. */
#include "logd/group/behind.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "logd/group/state.h"

uint64_t group_key_hash(struct span key, uint64_t seed)
{
    return max_u64(hash_bytes(key, seed) & ~UINT64_C(1), 2);
}

void group_behind_release(struct group_behind *self)
{
    ranges_destroy(&self->offsets);
    ranges_destroy(&self->counts);
    self->lowest = 0;
}

int group_behind_apply(struct group_behind *self, struct span bytes)
{
    struct behind_view view;
    int error = behind_view_read(bytes, &view);
    if (error != 0 || view.key == 0 || view.key % 2 != 0 || view.offset > GROUP_OFFSET_MAX) {
        return ERR_BAD_FORMAT;
    }
    if (self == NULL) {
        return 0;
    }
    self->offsets = self->offsets != NULL ? self->offsets : ranges_new();
    if (view.offset != 0) {
        ranges_set(self->offsets, view.key, view.key, view.offset);
    } else {
        ranges_clear_range(self->offsets, view.key, view.key);
    }
    if (view.offset != 0 && view.count != 0) {
        self->counts = self->counts != NULL ? self->counts : ranges_new();
        ranges_set(self->counts, view.key, view.key, view.count);
    } else if (self->counts != NULL) {
        ranges_clear_range(self->counts, view.key, view.key);
    }
    return 0;
}

void group_behind_raise(struct group_behind *self, uint64_t offset)
{
    self->lowest = 0;
    RANGE_EACH (key, self->offsets) {
        if (key.value < offset) {
            key.value = offset;
            ranges_set(self->offsets, key.first, key.last, offset);
        }
        self->lowest = self->lowest != 0 ? min_u64(self->lowest, key.value) : key.value;
    }
}

uint64_t group_behind_total(const struct group_behind *self)
{
    uint64_t total = 0;
    RANGE_EACH (key, self->counts) {
        total += key.value;
    }
    return total;
}

void group_behind_append(struct buf *out, uint32_t number, const struct ranges *offsets,
                         const struct ranges *counts)
{
    RANGE_EACH (key, offsets) {
        struct range count;
        bool has_count = counts != NULL && ranges_find(counts, key.first, &count);
        size_t behind = pb_begin(out, number);
        VIEW_WRITE(out, behind, WITH(key, key.first), WITH(offset, key.value),
                   .count = has_count ? count.value : 0);
        pb_end(out, behind);
    }
}
