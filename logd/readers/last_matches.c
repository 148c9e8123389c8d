/* last_matches: see the header. Owns nothing. Its memory must not grow with the matches. */
#include "logd/readers/last_matches.h"

#include "logd/stream/body.h"

enum { FIRST_WINDOW = 64, WINDOW_GROWTH = 8, SKIP_STEP = 65536 };

struct last_matches last_matches_begin(uint64_t count, uint64_t end)
{
    return (struct last_matches){.wanted = count, .first = end, .before = end, .at = end};
}

/* Count the next matches of the window. */
static int count_some(struct last_matches *self, struct stream *stream, struct search *search,
                      struct range *ret_damaged)
{
    struct pick pick __attribute__((cleanup(pick_release))) = {0};
    struct offset_set found __attribute__((cleanup(offset_set_release))) = {0};
    search->before = self->before;
    search->matches = 0;
    search->found = self->skip != 0 ? &found : NULL; /* only then does it stop after a number */
    int error = search_run(search, stream, &self->at, (uint32_t) min_u64(self->skip, SKIP_STEP),
                           UINT64_MAX, &pick, &ret_damaged->last);
    search->found = NULL;
    ret_damaged->first = self->at;
    if (search->matches == 0) {
        return error;
    }
    if (self->skip != 0 || self->wanted == 1) {
        self->offset = search->last_match;
    } else if (self->counted == 0) {
        self->offset = search->first_match;
    }
    self->counted += search->matches;
    if (self->skip != 0 && (self->skip -= search->matches) == 0) {
        self->wanted = 0;
    }
    return error;
}

/* The window is searched: end, look into it again, or take the window before it. */
static void window_end(struct last_matches *self, const struct stream *stream)
{
    if (self->skip == 0 && self->wanted > 1 && self->counted > self->wanted) {
        self->skip = self->counted - self->wanted + 1;
        self->at = self->first;
        return;
    }
    if (self->skip != 0 || self->counted >= self->wanted || self->first <= stream->first_offset) {
        self->wanted = 0;
        return;
    }
    uint64_t size = max_u64(FIRST_WINDOW, (self->before - self->first) * WINDOW_GROWTH);
    self->wanted -= self->counted;
    self->counted = 0;
    self->before = self->first;
    self->first = self->at = self->before - min_u64(size, self->before);
}

int last_matches_find(struct last_matches *self, struct stream *stream, const struct search *chosen,
                      struct range *ret_damaged)
{
    struct search search = {.filter = chosen->filter,
                            .key = chosen->key,
                            .last_per_key = chosen->last_per_key,
                            .is_uncommitted = chosen->is_uncommitted,
                            .only_counts = true}; /* it borrows the key and the filter */
    int error = 0;
    while (error == 0 && self->wanted != 0) {
        self->at = max_u64(self->at, stream->first_offset);
        if (search_is_spent(&search)) {
            error = ERR_INCOMPLETE;
        } else if (self->at < self->before) {
            error = count_some(self, stream, &search, ret_damaged);
        } else {
            window_end(self, stream);
        }
    }
    return error;
}
