/* known: what the copy has of a Railgun source's state, so that only changes are read. Must never
 * count as known what was not stored. */
#include "common/wire/fields.h"
#include "copier/copy.h"

void known_ask(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    attempt->state.known = attempt->known;
    attempt->state.copier = erasure_name_copier(self);
    if (attempt->has_sample) { /* it is compared with the whole set */
        attempt->state.known.removed = 0;
    }
}

/* Join the groups that have changed with the roster. Both have the same order. */
static void join_roster(struct attempt *attempt)
{
    struct view_list news = source_state_view(buf_span(&attempt->state.groups)).groups;
    struct buf all = {0};
    struct span next;
    bool has_next = view_next_bytes(&news, &next);
    VIEW_EACH (source_group, group, source_state_view(buf_span(&attempt->roster)).groups) {
        for (; has_next && span_equal(source_group_view(next).name, group.name);
             has_next = view_next_bytes(&news, &next)) {
            group.state = source_group_view(next).state;
            group.unchanged = false;
            VIEW_WRITE(&all, source_state, .groups_view = &group);
        }
        if (group.unchanged) {
            pb_append_bytes(&all, SOURCE_STATE__GROUPS, group.encoded);
        }
    }
    buf_release(&attempt->state.groups);
    attempt->state.groups = all;
}

void known_complete(struct copy *self)
{
    if (self->attempt.state.same_groups) {
        join_roster(&self->attempt);
    }
}

void known_stored(struct copy *self, bool has_removed)
{
    struct attempt *attempt = &self->attempt;
    const struct source_state *state = &attempt->state;
    struct span previous = {0}; /* a large group has several parts */
    bool has_all = attempt->taken.size == 0 && attempt->refused.size == 0;
    attempt->known = has_all ? state->mark : (struct state_mark_view){0};
    attempt->known.removed = has_removed ? attempt->known.removed : 0;
    if (state->same_groups || state->mark.session == 0) {
        return;
    }
    buf_reset(&attempt->roster);
    VIEW_EACH (source_group, group, source_state_view(buf_span(&state->groups)).groups) {
        if (!span_equal(group.name, previous)) {
            VIEW_WRITE(&attempt->roster, source_state,
                       WITH_MESSAGE(groups, source_group, .name = group.name,
                                    .version = group.version, WITH(spec, group.spec),
                                    .unchanged = true));
        }
        previous = group.name;
    }
}
