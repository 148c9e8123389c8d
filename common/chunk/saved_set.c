/* saved_set: see the header. Owns its two sets. Must never choose an offset that the newest state
 * keeps: an older state may be from before a data directory was set back. */
#include "common/chunk/saved_set.h"

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"

void saved_set_release(struct saved_set *self)
{
    offset_set_release(&self->newest);
    offset_set_release(&self->chosen);
    *self = (struct saved_set){0};
}

int saved_set_read(struct saved_set *self, struct span newest_state)
{
    struct stream_state_view state = stream_state_view(state_content_view(newest_state).stream);
    self->repairs = entry_config_view(state.config).repairs;
    self->next_offset = state.next_offset;
    return offset_set_read(&self->newest, state.removed);
}

static uint64_t choose(struct saved_set *self, uint64_t first, uint64_t end)
{
    return offset_set_add_from(&self->chosen, &self->newest, first, min_u64(end, self->end));
}

bool saved_set_end_at(struct saved_set *self, uint64_t end)
{
    self->end = end;
    self->counts = self->next_offset <= end || offset_set_count(&self->newest, 0, end) == 0;
    if (self->counts) {
        choose(self, 0, end);
    }
    return self->counts;
}

bool saved_set_offer(struct saved_set *self, struct span older_state)
{
    LOCAL_OFFSET_SET(older);
    struct stream_state_view state = stream_state_view(state_content_view(older_state).stream);
    /* A stream that was being restored may have got further blanks, which are in its objects. */
    bool is_restoring = stream_spec_view(entry_config_view(state.config).spec).restoring;
    if (is_restoring || !state.has_next_offset || state.next_offset > self->end ||
        entry_config_view(state.config).repairs != self->repairs ||
        offset_set_read(&older, state.removed) != 0) {
        return false;
    }
    for (struct range run = {0}; offset_set_find_from(&older, run.last + 1, &run);) {
        choose(self, run.first, run.last + 1);
    }
    self->counts = true;
    return true;
}

void saved_set_force(struct saved_set *self, uint64_t first, uint64_t end)
{
    self->may_lack_keys = choose(self, first, end) != 0 || self->may_lack_keys;
}
