/* newest: finds the newest record that matches the filter of a publish's condition. The cost
 * follows that record's age (last_matches.h). Must never answer from a search during which the
 * stream has changed in a way that matters. */
#include "logd/append/private.h"

#include "common/packed/packed.h"
#include "logd/readers/last_matches.h"
#include "logd/stream/body.h"

struct newest {
    uint64_t end; /* stream->next_proposed when the search began */
    struct last_matches last;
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

int newest_find(struct publish *publish, uint64_t *ret_offset, struct range *ret_damaged)
{
    struct stream *stream = publish->stream;
    struct search search __attribute__((cleanup(search_release))) = {
        .filter = key_filter_new(publish->expect.filter)};
    publish->held_for = match_in_flight(stream, search.filter);
    if (publish->held_for != 0) {
        MEM_FREE(publish->newest);
        return ERR_AGAIN;
    }
    if (publish->newest == NULL) {
        publish->newest = MEM_NEW(struct newest);
    }
    struct newest *self = publish->newest;
    uint64_t found = self->last.offset;
    if (self->end != stream->next_proposed ||
        (found != 0 && removal_kept(stream, found, found + 1) == 0)) {
        *self = (struct newest){stream->next_proposed, last_matches_begin(1, stream->next_offset)};
    }
    int error = last_matches_find(&self->last, stream, &search, ret_damaged);
    *ret_offset = self->last.offset;
    return error == ERR_INCOMPLETE || error == ERR_AGAIN ? ERR_OVERLOADED : error;
}
