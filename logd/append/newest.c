/* newest: finds the newest record that matches the filter of a publish's condition. It searches
 * windows that grow from the stream's end backwards, so the cost follows that record's age. Must
 * never answer from a search during which the stream has changed in a way that matters. */
#include "logd/append/private.h"

#include "common/packed/packed.h"
#include "logd/readers/search.h"
#include "logd/stream/body.h"

enum { FIRST_WINDOW = 64, WINDOW_GROWTH = 8 };

struct newest {
    uint64_t end;   /* next_proposed when the search began */
    uint64_t first; /* the window; no record after it matches */
    uint64_t before;
    uint64_t at;    /* it is searched up to here */
    uint64_t found; /* its last match so far */
};

/* The last offset of the newest publish in flight that may have a match; 0: none. */
static uint64_t match_in_flight(struct stream *stream, const struct key_filter *filter)
{
    for (struct list *node = stream->publishes.previous; node != &stream->publishes;
         node = node->previous) {
        const struct publish *publish = LIST_ENTRY(node, struct publish, link);
        struct span rest = publish->batch.bytes;
        struct span key;
        bool matches = batch_is_packed(rest);
        while (!matches && batch_next_key(&rest, &key) == 1) {
            matches = key_filter_matches(filter, key);
        }
        if (matches && publish->base + publish->count > stream->next_offset) {
            return publish->base + publish->count - 1;
        }
    }
    return 0;
}

static int search_windows(struct newest *self, struct stream *stream, struct search *search,
                          struct range *ret_damaged)
{
    struct pick pick __attribute__((cleanup(pick_release))) = {0};
    while (!search_is_spent(search)) {
        self->at = max_u64(self->at, stream->first_offset);
        if (self->at < self->before) {
            search->before = self->before;
            int error = search_run(search, stream, &self->at, UINT32_MAX, UINT64_MAX, &pick,
                                   &ret_damaged->last);
            pick_reset(&pick);
            self->found = max_u64(self->found, search->last_match);
            if (error != 0) {
                ret_damaged->first = self->at;
                return error == ERR_AGAIN ? ERR_OVERLOADED : error;
            }
        } else if (self->found != 0 || self->first <= stream->first_offset) {
            return 0;
        } else {
            uint64_t size = max_u64(FIRST_WINDOW, (self->before - self->first) * WINDOW_GROWTH);
            self->before = self->first;
            self->first = self->at = self->before - min_u64(size, self->before);
        }
    }
    return ERR_OVERLOADED;
}

int newest_find(struct publish *publish, uint64_t *ret_offset, struct range *ret_damaged)
{
    struct stream *stream = publish->stream;
    struct search search __attribute__((cleanup(search_release))) = {
        .filter = key_filter_new(publish->expect.filter), .only_counts = true};
    publish->held_for = match_in_flight(stream, search.filter);
    if (publish->held_for != 0) {
        MEM_FREE(publish->newest);
        return ERR_AGAIN;
    }
    if (publish->newest == NULL) {
        publish->newest = MEM_NEW(struct newest);
    }
    struct newest *self = publish->newest;
    if (self->end != stream->next_proposed ||
        (self->found != 0 && removal_kept(stream, self->found, self->found + 1) == 0)) {
        uint64_t end = stream->next_offset;
        *self =
            (struct newest){.end = stream->next_proposed, .first = end, .before = end, .at = end};
    }
    int error = search_windows(self, stream, &search, ret_damaged);
    *ret_offset = self->found;
    return error;
}
