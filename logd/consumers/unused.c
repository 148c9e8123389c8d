/* groups_unused: remembers the groups from which nobody has consumed yet. They have no position, so
 * only the catalogue has them, not the stream's log. A group whose start is relative to the end
 * gets its position as soon as possible, and so does a queue. */

#include "common/base/search.h"
#include "logd/consumers/body.h"
#include "logd/stream/body.h"
#include "logd/stream/lead.h"

enum { START_AGAIN_MS = 1000, OPEN_AGAIN_MS = 10 };

struct unused {
    uint64_t group_id;
    struct buf state; /* an encoded GroupState without a position */
    struct key_filter *filter;
    uint64_t created_us; /* 0: unknown */
    struct stall_watch watch;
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
    bool is_changed = unused != NULL;
    groups_forget_unused(self, group_id);
    unused = MEM_NEW(struct unused);
    *unused = (struct unused){group_id, state, key_filter_new(group_spec_view(spec).filter), 0,
                              stall_watch_begin(self)};
    (void) hash64_put(self->unused, group_id, unused); /* cannot fail: the id is not in the table */
    finished_replace_group(self, group_id);
    (is_changed ? inactive_use : inactive_watch)(self, group_id);
    return true;
}

void groups_forget_unused(struct groups *self, uint64_t group_id)
{
    struct unused *unused = self->unused != NULL ? hash64_remove(self->unused, group_id) : NULL;
    if (unused != NULL) {
        finished_replace_group(self, group_id);
        key_filter_destroy(&unused->filter);
        buf_release(&unused->state);
        mem_free(unused);
    }
}

/* Propose the position of a queue, or of a group that starts relative to the stream's end. With
 * `is_news`, the group was just created, so the present end counts; otherwise the end at its
 * creation. Returns 0 if the position is proposed, or if the group needs none yet. */
static int unused_start(struct groups *self, const struct unused *unused, bool is_news)
{
    struct stream *stream = self->stream;
    struct group_state_view state = group_state_view(buf_span(&unused->state));
    struct wish wish = {
        .ask = {.group_id = unused->group_id, .group = state.name, .spec = state.spec}};
    const char *detail;
    bool is_queue =
        group_spec_view(state.spec).queue && groups_why_closed(self, NULL, state.spec) == NULL;
    if (start_of_spec(state.spec, &wish.start) != 0 ||
        (!is_queue && wish.start.at != START_LATEST && wish.start.at != START_LAST_N) ||
        groups_find(self, unused->group_id) != NULL || groups_is_opening(self, unused->group_id)) {
        return 0;
    }
    if (!stream_leads(stream) || !stream_is_open(stream) || stream_settings(stream)->restoring) {
        return ERR_AGAIN;
    }
    uint64_t end = UINT64_MAX;
    uint64_t floor = 0;
    int error = wish_check(self, &wish, &detail);
    if (error == 0 && !is_queue && !is_news && unused->created_us != 0) {
        error = stream_find_time(stream, unused->created_us, &end);
    }
    if (error == 0) {
        error = end >= stream_stable_offset(stream)
                    ? groups_start_floor(self, &wish.start, wish.ask.spec, START_GAP_FIRST, &floor)
                    : start_resolve(&wish.start, START_GAP_FIRST, stream_first_offset(stream), end,
                                    &floor);
    }
    wish.start.offset = floor + 1;
    return error != 0 ? error : groups_open_unasked(self, &wish);
}

void groups_created(struct groups *self, uint64_t group_id, uint64_t created_us, bool is_news)
{
    struct unused *unused = hash64_get(self->unused, group_id);
    unused->created_us = created_us;
    if (unused_start(self, unused, is_news) != 0) {
        self->starts_at_ms = 0;
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
}

uint64_t groups_start_unused(struct groups *self)
{
    if (groups_now_ms(self) >= self->starts_at_ms) {
        self->starts_at_ms = UINT64_MAX;
        HASH64_EACH (const struct unused, unused, self->unused) {
            if (unused_start(self, unused, false) != 0) {
                self->starts_at_ms =
                    groups_now_ms(self) +
                    (stream_is_open(self->stream) ? START_AGAIN_MS : OPEN_AGAIN_MS);
            }
        }
    }
    return self->starts_at_ms;
}

int groups_start_late(struct groups *self, uint64_t group_id)
{
    const struct unused *unused = self->unused != NULL ? hash64_get(self->unused, group_id) : NULL;
    return unused == NULL || stream_settings(self->stream)->restoring
               ? 0
               : unused_start(self, unused, false);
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

bool groups_next_unused(const struct groups *self, size_t *cursor, uint64_t *ret_group_id)
{
    const struct unused *unused;
    while (self->unused != NULL && (unused = hash64_next(self->unused, cursor)) != NULL) {
        if (groups_find(self, unused->group_id) == NULL) {
            *ret_group_id = unused->group_id;
            return true;
        }
    }
    return false;
}

struct stall_watch *groups_unused_watch(const struct groups *self, uint64_t group_id,
                                        const struct key_filter **ret_filter)
{
    struct unused *unused = self->unused != NULL ? hash64_get(self->unused, group_id) : NULL;
    *ret_filter = unused != NULL ? unused->filter : NULL;
    return unused != NULL ? &unused->watch : NULL;
}

struct known_group groups_known_one(const struct groups *self, uint64_t group_id)
{
    const struct hosted *hosted = groups_find(self, group_id);
    if (hosted != NULL) {
        const struct group_state *state = group_replicated(hosted->group);
        return (struct known_group){group_id, span_of(state->name), buf_span(&state->spec)};
    }
    const struct unused *unused = self->unused != NULL ? hash64_get(self->unused, group_id) : NULL;
    struct group_state_view state =
        group_state_view(unused != NULL ? buf_span(&unused->state) : span_of(""));
    return (struct known_group){state.group_id, state.name, state.spec};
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
    hash64_destroy_all(&self->uncommitted);
}
