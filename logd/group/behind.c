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

void group_behind_append(struct buf *out, uint32_t number, const struct ranges *offsets)
{
    RANGE_EACH (key, offsets) {
        size_t behind = pb_begin(out, number);
        VIEW_WRITE(out, behind, WITH(key, key.first), WITH(offset, key.value));
        pb_end(out, behind);
    }
}
