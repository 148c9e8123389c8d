/* groups_keyed: reads keys or priorities for the scans of groups (logd/group/keys.h), ends
 * members whose messages were taken back, and shows blocked keys. */

#include "common/base/bytes.h"
#include "common/base/str.h"
#include "common/wire/batch.h"
#include "logd/consumers/body.h"
#include "logd/group/keys.h"
#include "logd/stream/body.h"
#include "logd/stream/pick.h"

enum { BLOCKED_KEY_SIZE_MAX = 256, SCAN_STEP_KEYS = 32 };

/* The log has hashes of keys, so this is the first ID, which no repair changes. */
uint64_t groups_key_seed(const struct groups *self, const struct group_state *state)
{
    const struct uuid *id = stream_first_id(self->stream);
    return state->key_seed != 0 ? state->key_seed : bytes_get_u64(id->bytes + 8);
}

/* Kafka's batches are stored as they come, so no gateway can turn the header into the field. */
uint64_t groups_priority_key(struct span batch)
{
    struct batch_record record;
    struct span name;
    struct span value;
    if (batch_next(&batch, &record) != 1) {
        return group_priority_key(0);
    }
    uint64_t priority = record.priority;
    while (record.priority == 0 && record.headers != 0 &&
           batch_header_next(&record.raw, &name, &value) == 1) {
        if (str_is_any_case(name, "railgun-priority") && str_to_u64(value, &priority) != 0) {
            priority = 0;
        }
    }
    return group_priority_key((uint32_t) min_u64(priority, GROUP_PRIORITY_MAX));
}

bool groups_is_settled(const struct groups *self, const struct hosted *hosted, uint64_t offset)
{
    struct group *group = hosted->group;
    struct stream_page read = {0};
    uint64_t corrupt_last;
    bool is_settled = group_is_settled(group, offset);
    if (!is_settled || !group_replicated(group)->limits.has_priorities ||
        offset <= group_floor(group) || offset < stream_first_offset(self->stream) ||
        offset >= stream_next_offset(self->stream)) {
        return is_settled;
    }
    int error = stream_read(self->stream, offset, 1, 1, &read, &corrupt_last);
    is_settled =
        error == ERR_REMOVED ||
        (error == 0 && !group_is_passed_over(group, offset, groups_priority_key(read.batch.bytes)));
    stream_page_release(&read);
    return is_settled;
}

static void scan_page(struct groups *self, struct group *group, struct group_scan *scan,
                      const struct stream_page *read)
{
    const struct key_filter *filter = group_replicated(group)->filter;
    uint64_t seed = groups_key_seed(self, group_replicated(group));
    struct page_walk walk = page_walk_begin(read);
    bool has_priorities = group_replicated(group)->limits.has_priorities;
    bool wants_more = true;
    while (wants_more && walk.done < read->count) {
        uint64_t keys[SCAN_STEP_KEYS];
        uint64_t offsets[SCAN_STEP_KEYS];
        size_t count = 0;
        while (count < SCAN_STEP_KEYS && page_walk_next(&walk)) {
            offsets[count] = walk.offset;
            bool is_wanted =
                key_filter_matches(filter, walk.key) ||
                (scan->kind == GROUP_SCAN_PENDING && group_is_owed(group, walk.offset));
            keys[count++] = !is_wanted           ? GROUP_KEY_FILTERED
                            : has_priorities     ? groups_priority_key(walk.bytes)
                            : walk.key.size == 0 ? GROUP_KEY_NONE
                                                 : group_key_hash(walk.key, seed);
        }
        group_scan_expect(group, keys, count);
        for (size_t i = 0; wants_more && i < count; i++) {
            wants_more = (offsets[i] == scan->at || group_scan_pass(group, scan, offsets[i] - 1)) &&
                         group_scan_add(group, scan, keys[i]);
        }
    }
}

/* Returns false if the stream cannot be read now. */
static bool scan_read(struct groups *self, struct hosted *hosted, struct group_scan *scan)
{
    struct stream_page read = {0};
    uint64_t first = scan->at;
    uint64_t corrupt_last = first;
    int error =
        groups_read(self, hosted, first, scan->last, GROUP_PAGE_BYTES_MAX, &read, &corrupt_last);
    if (error == ERR_CORRUPT) {
        group_scan_skip(hosted->group, scan, corrupt_last);
    } else if (error == ERR_REMOVED) {
        (void) group_scan_pass(hosted->group, scan, corrupt_last); /* the scan ends anyway */
    } else if (error == 0) {
        scan_page(self, hosted->group, scan, &read);
        stream_page_release(&read);
    } else {
        return error == ERR_NOT_FOUND;
    }
    group_scan_end(hosted->group, scan);
    *self->count->scanned += scan->at - first;
    if (error == ERR_CORRUPT) {
        groups_tell_skipped(self, hosted, NULL, first, scan->at - 1);
    }
    return true;
}

bool groups_scan(struct groups *self, struct hosted *hosted, bool *ret_is_readable)
{
    struct group_scan scan;
    group_limit_entries(hosted->group, self->stream->logd->options.journal.file_bytes / 2);
    bool is_wanted = group_scan_begin(hosted->group, stream_stable_offset(self->stream), &scan);
    if (is_wanted) {
        *ret_is_readable = scan_read(self, hosted, &scan);
    }
    if (is_wanted && scan.kind == GROUP_SCAN_PENDING) {
        groups_end_members(self, hosted);
    }
    *self->count->filtered += scan.filtered;
    *self->count->passed_over += scan.passed;
    groups_propose_soon(self, hosted);
    return is_wanted;
}

void groups_end_members(struct groups *self, struct hosted *hosted)
{
    bool has_gaps = group_replicated(hosted->group)->limits.has_gaps;
    struct group_member *next;
    for (struct group_member *share = group_member_next(hosted->group, NULL); share != NULL;
         share = next) {
        struct member *member = member_of(share);
        next = group_member_next(hosted->group, share);
        if (member->link != NULL && (share->is_stale || (has_gaps && !member->takes_skips))) {
            member_cancel(member, share->is_stale ? ERR_STALE_DELIVERY : ERR_UNSUPPORTED);
        }
    }
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
}

/* --- info --- */

static void blocked_append(struct groups *self, const struct group_blocked *blocked)
{
    struct buf *meta = &self->meta;
    struct stream_page read = {0};
    uint64_t corrupt_last;
    size_t item = pb_begin(meta, GROUP_INFO__BLOCKED);
    if (blocked->offset >= stream_first_offset(self->stream) &&
        stream_read(self->stream, blocked->offset, 1, 1, &read, &corrupt_last) == 0) {
        struct page_walk walk = page_walk_begin(&read);
        (void) page_walk_next(&walk); /* a page has at least one record */
        pb_append_bytes(meta, BLOCKED_KEY__KEY,
                        span_make(walk.key.data, min_u64(walk.key.size, BLOCKED_KEY_SIZE_MAX)));
        stream_page_release(&read);
    }
    VIEW_WRITE(meta, blocked_key, WITH(offset, blocked->offset), WITH(delayed, blocked->is_delayed),
               WITH(failed, blocked->failed), WITH(waiting, blocked->waiting),
               .behind = blocked->behind);
    pb_end(meta, item);
}

void groups_append_keys(struct groups *self, struct hosted *hosted, uint64_t keys_behind)
{
    struct group_keys_info info;
    groups_tick(self, hosted);
    group_keys_info(hosted->group, &info);
    VIEW_WRITE(&self->meta, group_info, WITH(waiting, info.waiting),
               WITH(keys, max_u64(info.keys, keys_behind)), WITH(keys_behind, keys_behind));
    for (size_t i = 0; i < info.blocked_count; i++) {
        blocked_append(self, &info.blocked[i]);
    }
}

/* --- entries that recovery has missed --- */

void groups_miss_entry(struct groups *self)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        uint64_t from = group_state_floor(state) + 1;
        if (state->limits.scans && (hosted->unsure_from == 0 || from < hosted->unsure_from)) {
            hosted->unsure_from = from;
        }
    }
}

void groups_seek_back(struct groups *self)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        struct group_state *state = group_replicated(hosted->group);
        if (hosted->unsure_from != 0) {
            uint64_t floor = min_u64(hosted->unsure_from - 1, group_state_floor(state));
            group_state_seek(state, max_u64(floor, stream_first_offset(self->stream) - 1));
            hosted->unsure_from = 0;
            news_note_all(hosted);
            finished_note_group(self, state->id);
            groups_dead_applied(self, hosted);
        }
    }
    groups_mark_unsaved(self);
}
