/* first_match: see the header. Owns the set of open searches; each group's place is in its
 * stall_watch. Must never read more than SEARCH_PAGES in one call. */
#include "logd/consumers/first_match.h"

#include "logd/consumers/body.h"
#include "logd/stream/lead.h"
#include "logd/stream/pick.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/removal.h"

enum {
    SEARCH_PAGES = 8,
    SEARCH_RECORDS = 4096,
    SEARCH_BYTES = 64 << 10,
    STEP_PAUSE_MS = 10,
    PATIENCE_MS = 10000, /* for records that cannot be read now */
};

/* Exists only while a search is open. */
struct match_searches {
    struct ranges *open; /* IDs of the groups whose search goes on */
    uint64_t step_at_ms;
    uint64_t until_ms; /* the searches are given up if no record can be read before this time */
};

struct match_search {
    struct hosted *hosted;           /* NULL: the group has no position */
    struct stall_watch *watch;       /* NULL: there is no such group */
    const struct key_filter *filter; /* NULL: the group wants all records */
    uint64_t from;
};

uint64_t groups_kept_from(const struct groups *self, uint64_t at)
{
    return offset_set_skip(removal_hidden(self->stream),
                           max_u64(at, stream_first_offset(self->stream)));
}

static struct match_search search_of(const struct groups *self, uint64_t group_id)
{
    struct match_search search = {.hosted = groups_find(self, group_id), .from = 1};
    if (search.hosted == NULL) {
        search.watch = groups_unused_watch(self, group_id, &search.filter);
        return search;
    }
    search.watch = &search.hosted->watch;
    search.filter = group_replicated(search.hosted->group)->filter;
    search.from = group_numbers(search.hosted->group).cursor;
    return search;
}

/* Search one page from watch->searched on. If the group has a position, the summaries of keys can
 * rule out many records. Returns false if the records cannot be read now. */
static bool search_page(struct groups *self, const struct match_search *search, uint64_t end)
{
    struct stall_watch *watch = search->watch;
    struct stream_page page = {0};
    uint64_t at = watch->searched;
    uint64_t unread_last = 0;
    int error =
        search->hosted != NULL
            ? groups_read(self, search->hosted, at, end - 1, SEARCH_BYTES, &page, &unread_last)
            : read_rate_scan(self->stream, at, SEARCH_RECORDS, SEARCH_BYTES, &page, &unread_last);
    if (error == ERR_REMOVED || error == ERR_CORRUPT) {
        watch->searched = unread_last + 1;
        return true;
    }
    struct page_walk walk = page_walk_begin(&page);
    while (error == 0 && !watch->is_found && page_walk_next(&walk) && walk.offset < end) {
        watch->is_found = key_filter_matches(search->filter, walk.key);
        watch->searched = walk.offset + !watch->is_found;
    }
    stream_page_release(&page);
    return error == 0;
}

/* Search a few pages. Returns true if the search has found a match, or has reached the end. */
static bool search_step(struct groups *self, const struct match_search *search)
{
    struct stall_watch *watch = search->watch;
    uint64_t end = stream_stable_offset(self->stream);
    for (unsigned pages = 0;; pages++) {
        uint64_t next = groups_kept_from(self, max_u64(search->from, watch->searched));
        watch->is_found &= next == watch->searched;
        watch->searched = next;
        if (watch->is_found || next >= end) {
            return true;
        }
        if (pages == SEARCH_PAGES || !search_page(self, search, end)) {
            return false;
        }
        if (self->searches != NULL) {
            self->searches->step_at_ms = groups_now_ms(self) + STEP_PAUSE_MS;
            self->searches->until_ms = groups_now_ms(self) + PATIENCE_MS;
        }
    }
}

static void keep_open(struct groups *self, uint64_t group_id)
{
    if (self->searches == NULL) {
        uint64_t now_ms = groups_now_ms(self);
        self->searches = MEM_NEW(struct match_searches);
        *self->searches = (struct match_searches){.open = ranges_new(),
                                                  .step_at_ms = now_ms + STEP_PAUSE_MS,
                                                  .until_ms = now_ms + PATIENCE_MS};
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
    ranges_set(self->searches->open, group_id, group_id, 0);
}

void first_match_stop(struct groups *self)
{
    if (self->searches != NULL) {
        ranges_destroy(&self->searches->open);
        MEM_FREE(self->searches);
    }
}

uint64_t first_match_find(struct groups *self, uint64_t group_id)
{
    struct match_search search = search_of(self, group_id);
    if (search.watch == NULL) {
        return 0;
    }
    if (search.filter == NULL) {
        uint64_t first = groups_kept_from(self, search.from);
        return first < stream_stable_offset(self->stream) ? first : 0;
    }
    uint64_t hash = hash_bytes(groups_known_one(self, group_id).spec, 0);
    search.watch->searched = hash == search.watch->filter_hash ? search.watch->searched : 0;
    search.watch->filter_hash = hash;
    /* Reads from the object store cost money, so only questions cause them. */
    if (!search_step(self, &search) && !stream_is_evicted(self->stream, search.watch->searched)) {
        keep_open(self, group_id);
    }
    return search.watch->is_found ? search.watch->searched : 0;
}

uint64_t first_match_turn(struct groups *self)
{
    struct match_searches *searches = self->searches;
    struct range group_ids;
    if (searches == NULL) {
        return UINT64_MAX;
    }
    uint64_t now_ms = groups_now_ms(self);
    if (!ranges_lowest(searches->open, &group_ids) || now_ms >= searches->until_ms ||
        !stream_leads(self->stream)) {
        first_match_stop(self);
        return UINT64_MAX;
    }
    /* A step that could read nothing is repeated without a pause, when it is the stream's turn. */
    if (now_ms >= searches->step_at_ms) {
        (void) ranges_clear_range(searches->open, group_ids.first, group_ids.first);
        (void) first_match_find(self, group_ids.first); /* the next question gets the result */
    }
    return searches->step_at_ms > now_ms ? searches->step_at_ms : now_ms + STEP_PAUSE_MS;
}
