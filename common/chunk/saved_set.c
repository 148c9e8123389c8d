/* saved_set: see the header. Owns its sets. Must never choose an offset that the newest state
 * keeps: an older state may be from before a data directory was set back. */
#include "common/chunk/saved_set.h"

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"

void saved_set_release(struct saved_set *self)
{
    offset_set_release(&self->newest);
    offset_set_release(&self->chosen);
    offset_set_release(&self->open);
    *self = (struct saved_set){0};
}

static int read_open(const struct stream_state_view *state, struct offset_set *out)
{
    int error = 0;
    VIEW_EACH (entry_open, each, state->transactions) {
        error = error == 0 ? offset_set_read(out, each.offsets) : error;
    }
    return error;
}

int saved_set_read(struct saved_set *self, struct span newest_state)
{
    struct stream_state_view state = stream_state_view(state_content_view(newest_state).stream);
    self->repairs = entry_config_view(state.config).repairs;
    self->next_offset = state.next_offset;
    struct stream_spec_view spec = stream_spec_view(entry_config_view(state.config).spec);
    self->has_txns = state.first_open_index != 0;
    self->only_aborts = self->has_txns && !spec.table && spec.per_key == 0;
    int error = read_open(&state, &self->open);
    return error == 0 ? offset_set_read(&self->newest, state.removed) : error;
}

static uint64_t choose(struct saved_set *self, uint64_t first, uint64_t end)
{
    return offset_set_add_from(&self->chosen, &self->newest, first, min_u64(end, self->end));
}

bool saved_set_end_at(struct saved_set *self, uint64_t end)
{
    self->end = end;
    self->counts = self->next_offset <= end || self->only_aborts ||
                   offset_set_count(&self->newest, 0, end) == 0;
    if (self->counts) {
        choose(self, 0, end);
    }
    return self->counts;
}

bool saved_set_offer(struct saved_set *self, struct span older_state)
{
    LOCAL_OFFSET_SET(older);
    LOCAL_OFFSET_SET(open);
    struct stream_state_view state = stream_state_view(state_content_view(older_state).stream);
    /* A stream that was being restored may have got further blanks, which are in its objects. */
    bool is_restoring = stream_spec_view(entry_config_view(state.config).spec).restoring;
    if (is_restoring || !state.has_next_offset || state.next_offset > self->end ||
        entry_config_view(state.config).repairs != self->repairs ||
        offset_set_read(&older, state.removed) != 0 || read_open(&state, &open) != 0) {
        return false;
    }
    for (struct range run = {0}; offset_set_find_from(&older, run.last + 1, &run);) {
        choose(self, run.first, run.last + 1);
    }
    struct range oldest;
    bool has_open = offset_set_find_from(&open, 0, &oldest);
    self->stable = max_u64(self->stable, has_open ? oldest.first : state.next_offset);
    self->counts = true;
    return true;
}

void saved_set_force(struct saved_set *self, uint64_t first, uint64_t end)
{
    self->may_lack_keys = choose(self, first, end) != 0 || self->may_lack_keys;
}

uint64_t saved_set_add_aborted(const struct saved_set *self, uint64_t first, struct offset_set *out)
{
    if (!self->has_txns) {
        return 0;
    }
    offset_set_add_from(out, &self->newest, max_u64(first, self->stable), self->end);
    return offset_set_add_from(out, &self->open, first, self->end) +
           offset_set_add(out, max_u64(first, self->next_offset), self->end - 1);
}
