/* groups_unused: remembers the groups from which nobody has consumed yet. They have no position, so
 * only the catalogue has them, not the stream's log. */

#include "common/base/search.h"
#include "logd/consumers/body.h"

struct unused {
    uint64_t group_id;
    struct buf state; /* an encoded GroupState without a position */
    struct key_filter *filter;
};

bool groups_note_unused(struct groups *self, uint64_t group_id, struct span name, struct span spec)
{
    struct buf state = {0};
    VIEW_WRITE(&state, group_state, WITH(group_id, group_id), WITH(name, name), WITH(spec, spec));
    if (self->unused == NULL) {
        self->unused = hash64_new();
    }
    struct unused *unused = hash64_get(self->unused, group_id);
    if (unused != NULL && span_equal(buf_span(&unused->state), buf_span(&state))) {
        buf_release(&state);
        return false;
    }
    groups_forget_unused(self, group_id);
    unused = MEM_NEW(struct unused);
    *unused = (struct unused){group_id, state, key_filter_new(group_spec_view(spec).filter)};
    (void) hash64_put(self->unused, group_id, unused); /* cannot fail: the id is not in the table */
    return true;
}

void groups_forget_unused(struct groups *self, uint64_t group_id)
{
    struct unused *unused = self->unused != NULL ? hash64_remove(self->unused, group_id) : NULL;
    if (unused != NULL) {
        key_filter_destroy(&unused->filter);
        buf_release(&unused->state);
        mem_free(unused);
    }
}

int groups_visit_unused(struct groups *self, groups_save_fn *visit, void *ud)
{
    int error = 0;
    HASH64_EACH (const struct unused, unused, self->unused) {
        if (error == 0 && groups_find(self, unused->group_id) == NULL) {
            error = visit(ud, unused->group_id, false, buf_span(&unused->state));
        }
    }
    return error;
}

bool groups_next_unused(const struct groups *self, size_t *cursor,
                        const struct key_filter **ret_filter)
{
    const struct unused *unused;
    while (self->unused != NULL && (unused = hash64_next(self->unused, cursor)) != NULL) {
        if (groups_find(self, unused->group_id) == NULL) {
            *ret_filter = unused->filter;
            return true;
        }
    }
    return false;
}

struct known_group *groups_known(const struct groups *self)
{
    size_t most =
        hash64_count(self->hosted) + (self->unused != NULL ? hash64_count(self->unused) : 0);
    struct known_group *all = MEM_NEW_ARRAY(most + 1, struct known_group);
    size_t count = 0;
    const struct unused *unused;
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        if (!hosted->is_in_memory && !groups_is_dropped(self, state->id)) {
            all[count++] =
                (struct known_group){state->id, span_of(state->name), buf_span(&state->spec)};
        }
    }
    for (size_t at = 0;
         self->unused != NULL && (unused = hash64_next(self->unused, &at)) != NULL;) {
        struct group_state_view state = group_state_view(buf_span(&unused->state));
        if (groups_find(self, unused->group_id) == NULL) {
            all[count++] = (struct known_group){unused->group_id, state.name, state.spec};
        }
    }
    SORT_BY(all, count, id);
    return all;
}

void groups_release_unused(struct groups *self)
{
    HASH64_EACH (struct unused, unused, self->unused) {
        buf_release(&unused->state);
        key_filter_destroy(&unused->filter);
        mem_free(unused);
    }
    hash64_destroy(&self->unused);
}
