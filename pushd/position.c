/* position: see the header. Where it is not known how much the streams share, the push's own
 * position is the limit. */
#include "pushd/position.h"

#include "common/base/minmax.h"

uint64_t position_limit(const struct position_trust *self, const Railgun__PushEntry *entry,
                        uint64_t from)
{
    if (self->agreed > entry->repairs) {
        return POSITION_ANY;
    }
    uint64_t restored = entry->restored_end != 0 ? entry->restored_end : POSITION_ANY;
    if (entry->repairs == 0) {
        return restored == POSITION_ANY && self->is_foreign ? from : restored;
    }
    if (entry->lost_from == 0) { /* a repair of format 3 has not noted it, and may be long ago */
        return self->agreed != 0 || self->is_foreign ? min_u64(from, restored) : restored;
    }
    if (self->agreed == entry->repairs) {
        return entry->lost_from;
    }
    /* The position may be older than an earlier repair, than the restore, or than the stream. */
    bool is_unknown = entry->repairs > 1 || (self->is_foreign && restored == POSITION_ANY);
    return min_u64(min_u64(entry->lost_from, restored), is_unknown ? from : POSITION_ANY);
}

bool position_agree(struct position_trust *self, const Railgun__PushEntry *entry)
{
    bool is_new = self->agreed <= entry->repairs;
    self->agreed = is_new ? entry->repairs + 1 : self->agreed;
    return is_new;
}
