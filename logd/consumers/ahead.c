/* ahead: counts the records that a group with a filter has yet to get. Owns hosted.ahead, a count
 * that moves along with the deliveries, so that each of them reads little. Must never count too
 * few: clients stop at 0. */

#include "logd/consumers/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/removal.h"
#include "logd/stream/table.h"

enum {
    PAGES_MAX = 64,         /* that one count reads */
    NEAR_RECORDS = 256,     /* a shorter backlog is counted for each delivery */
    FAR_RECORDS = 32768,    /* a longer backlog is not counted, */
    FAR_BYTES = 8 << 20,    /* nor is a larger one */
    RECOUNTED_PER_MS = 256, /* records, after removals */
};

/* Count on, up to `end` or a record that cannot be read now. With `is_brief`, a match far from the
 * end is enough. */
static void count_on(struct hosted *hosted, struct match_count *count, uint64_t end, bool is_brief)
{
    const struct key_filter *filter = group_replicated(hosted->group)->filter;
    const struct offset_set *hidden = removal_hidden(hosted->groups->stream);
    bool is_done = false;
    count->at = min_u64(offset_set_skip(hidden, count->at), end);
    for (unsigned i = 0; i < PAGES_MAX && !is_done && count->at < end; i++) {
        struct stream_page read = {0};
        uint64_t removed_last;
        int error = groups_read(hosted->groups, hosted, count->at, end - 1, GROUP_PAGE_BYTES_MAX,
                                &read, &removed_last);
        if (error == ERR_REMOVED) {
            count->at = min_u64(removed_last + 1, end);
            continue;
        }
        if (error != 0) {
            break;
        }
        struct page_walk walk = page_walk_begin(&read);
        while (!is_done && page_walk_next(&walk) && walk.offset < end) {
            count->matches += key_filter_matches(filter, walk.key);
            count->at = walk.offset + 1;
            count->bytes += walk.bytes.size;
            is_done = is_brief ? count->matches != 0 && (end - count->at > NEAR_RECORDS ||
                                                         count->bytes > GROUP_PAGE_BYTES_MAX)
                               : count->bytes > FAR_BYTES;
        }
        count->at = min_u64(offset_set_skip(hidden, count->at), end);
        stream_page_release(&read);
    }
}

/* Take the records below `at` out of the count. Returns false if it must begin again. */
static bool move_to(struct groups *self, struct hosted *hosted, uint64_t at)
{
    struct ahead *ahead = &hosted->ahead;
    struct match_count passed = {.at = ahead->first};
    if (ahead->first < stream_first_offset(self->stream) || at < ahead->first ||
        at >= ahead->count.at) {
        return false;
    }
    ahead->is_high |= ahead->kept != removal_kept(self->stream, ahead->first, ahead->count.at);
    if (ahead->is_high && groups_now_ms(self) >= self->recount_at_ms) {
        self->recount_at_ms = groups_now_ms(self) + ahead->kept / RECOUNTED_PER_MS;
        return false;
    }
    count_on(hosted, &passed, at, false);
    ahead->count.matches -= min_u64(passed.matches, ahead->count.matches);
    ahead->count.bytes -= min_u64(passed.bytes, ahead->count.bytes);
    ahead->first = passed.at;
    return true;
}

static struct match_count count_far(struct groups *self, struct hosted *hosted, uint64_t at,
                                    uint64_t end)
{
    struct ahead *ahead = &hosted->ahead;
    if (!move_to(self, hosted, at)) {
        *ahead = (struct ahead){.first = at, .count.at = at};
    }
    count_on(hosted, &ahead->count, end, false);
    ahead->kept = removal_kept(self->stream, ahead->first, ahead->count.at);
    ahead->too_many = ahead->count.bytes > FAR_BYTES ? ahead->kept : 0;
    return ahead->count;
}

uint64_t groups_count_ahead(struct groups *self, struct hosted *hosted, uint64_t at)
{
    uint64_t end = stream_stable_offset(self->stream);
    uint64_t all = removal_kept(self->stream, at, end);
    struct match_count count = {.at = at};
    if (group_replicated(hosted->group)->filter == NULL || at < stream_first_offset(self->stream)) {
        return all;
    }
    read_rate_lend(self->stream, true); /* programs wait for the count 0 */
    count_on(hosted, &count, end, true);
    read_rate_lend(self->stream, false);
    uint64_t most = count.matches + removal_kept(self->stream, count.at, end);
    /* the gateway counts for those who list a table */
    if (count.at < end && table_peek(self->stream) == NULL &&
        all < (hosted->ahead.too_many != 0 ? hosted->ahead.too_many : FAR_RECORDS)) {
        count = count_far(self, hosted, at, end);
        most = min_u64(most, count.matches + removal_kept(self->stream, count.at, end));
    }
    return most;
}
