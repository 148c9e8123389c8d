/* groups_gaps: delivers pages with gaps, from keys, a filter or removal. The messages of a page
 * are copied from as many stored batches as it takes. The filter is applied here, at every
 * delivery: a new leader may find skipped records among the pending ones. */

#include "logd/consumers/body.h"
#include "logd/group/counts.h"
#include "logd/stream/pick.h"

enum {
    PAGE_RECORDS_MAX = 2048, /* keeps the fields of a Deliver small */
    PAGE_READS_MAX = 16,
    READ_GAP_MAX = 1024, /* messages with more records between them are read separately */
};

/* A page that is being put together. */
struct gathering {
    struct groups *groups;
    struct group *group;
    const struct group_page *page;
    const struct key_filter *filter;
    uint64_t old_us; /* records with a lower time become dead letters */
    uint64_t at;     /* all records before this offset were looked at */
    bool is_queue;   /* it has its own rule for the age */
    bool is_full;
    struct pick pick;
};

/* Find the next offsets that the page may have, from `at` on. */
static bool wanted_next(const struct gathering *self, uint64_t at, struct range *ret_run)
{
    if (self->page->is_again) {
        return group_ready_from(self->group, self->page, at, ret_run);
    }
    *ret_run = (struct range){.first = at, .last = stream_stable_offset(self->groups->stream) - 1};
    return at <= ret_run->last;
}

static void filter_out(struct gathering *self, uint64_t first, uint64_t last)
{
    group_filter_out(self->group, first, last);
    *self->groups->count->filtered += last - first + 1;
}

/* The new records that are neither delivered nor settled yet, up to before `end`, did not match. */
static void filter_out_before(struct gathering *self, uint64_t end)
{
    uint64_t cursor = group_cursor(self->group);
    if (!self->page->is_again && cursor < end) {
        filter_out(self, cursor, end - 1);
    }
}

/* The records from `at` to before `end` are removed. */
static void pass_removed(struct gathering *self, uint64_t end)
{
    struct range run;
    while (self->at < end && self->page->is_again && wanted_next(self, self->at, &run) &&
           run.first < end) {
        self->at = min_u64(run.last + 1, end);
        filter_out(self, run.first, self->at - 1);
    }
    self->at = end;
}

/* Add the record to the page, or settle it. Returns false if it must wait for the next page. */
static bool gather_record(struct gathering *self, const struct page_walk *record)
{
    struct pick *pick = &self->pick;
    if (!key_filter_matches(self->filter, record->key) &&
        !(self->page->is_again && group_is_owed(self->group, record->offset))) {
        if (self->page->is_again) {
            filter_out(self, record->offset, record->offset);
        }
        return true;
    }
    bool is_old =
        self->is_queue ? queue_has_expired(self->groups, record) : record->ts_us < self->old_us;
    if (is_old && pick->page.count == 0) {
        filter_out_before(self, record->offset);
        if (group_die_of_age(self->group, record->offset, 1, self->page->is_again) != 0) {
            return true;
        }
    } else if (is_old) {
        return false;
    }
    if (pick->page.count > 0 && pick->records.size + record->bytes.size > self->page->bytes_max) {
        return false;
    }
    return pick_add(pick, record);
}

static void gather_read(struct gathering *self, const struct stream_page *read)
{
    uint32_t records_max = (uint32_t) min_u64(self->page->records_max, PAGE_RECORDS_MAX);
    struct page_walk walk = page_walk_begin(read);
    struct range run = {0};
    while (!self->is_full && page_walk_next(&walk)) {
        if (self->at != walk.offset) {
            pass_removed(self, walk.offset);
        }
        if (walk.offset > run.last && !wanted_next(self, walk.offset, &run)) {
            self->is_full = true;
        } else if (walk.offset < run.first) {
            page_walk_skip(&walk, run.first);
            self->at = read->base_offset + walk.done;
        } else if (gather_record(self, &walk)) {
            self->at = walk.offset + 1;
            self->is_full = self->pick.page.count == records_max;
        } else {
            self->is_full = true;
        }
    }
}

/* How far to read for the messages that begin with `run`. */
static uint64_t read_last(const struct gathering *self, struct range run)
{
    struct range next;
    uint64_t far = run.first + READ_GAP_MAX;
    for (unsigned i = 0; i < 4 && run.last < far; i++, far = run.last + READ_GAP_MAX) {
        if (!wanted_next(self, run.last + 1, &next) || next.first > far) {
            return run.last;
        }
        run = next;
    }
    return run.last + (uint64_t) READ_GAP_MAX * 2;
}

/* Returns 0 if at least one read has succeeded, or its error. */
static int gather(struct gathering *self, struct hosted *hosted, uint64_t *ret_corrupt_last)
{
    struct range run;
    /* So many bytes of new records are a page, even if few of them match. */
    uint64_t left = self->page->is_again ? UINT64_MAX : GROUP_PAGE_BYTES_MAX;
    (void) buf_reserve(&self->pick.records, self->page->bytes_max); /* growing would copy them */
    for (unsigned i = 0;
         i < PAGE_READS_MAX && left > 0 && !self->is_full && wanted_next(self, self->at, &run);
         i++) {
        struct stream_page read = {0};
        int error = groups_read(self->groups, hosted, run.first, read_last(self, run),
                                GROUP_PAGE_BYTES_MAX, &read, ret_corrupt_last);
        self->at = run.first;
        if (error == ERR_REMOVED) {
            pass_removed(self, *ret_corrupt_last + 1);
            continue;
        }
        if (error != 0) {
            return i == 0 ? error : 0; /* a later page begins there */
        }
        gather_read(self, &read);
        left -= min_u64(left, read.batch.bytes.size);
        stream_page_release(&read);
    }
    return 0;
}

static void gathered_encode(const struct gathering *self, struct buf *out)
{
    struct hot_runs runs = pick_runs(&self->pick);
    struct hot_range run;
    groups_deliver_begin(out, self->group, &self->pick.page);
    /* also if they are all 0: so a client learns that its group has got a filter */
    pb_append_bytes(out, DELIVER__SKIPS, buf_span(&self->pick.skips));
    while (self->page->is_again && hot_runs_next(&runs, &run)) {
        for (uint64_t at = run.first, last = 0; at <= run.last; at = last + 1) {
            struct group_again again;
            (void) group_tries_of(self->group, at, run.last, &again, 1, &last); /* returns 1 */
            /* a gateway must know what another member has given back unseen */
            if (again.tries.attempt > 0 || group_next_sequence(self->group) != 0) {
                groups_deliver_again(out, &again, last);
            }
        }
    }
}

/* Returns false if it was not sent: then the group has not changed. */
static bool gathered_send(struct gathering *self, struct hosted *hosted)
{
    const struct stream_page *picked = &self->pick.page;
    uint64_t bytes = picked->batch.bytes.size;
    if (!group_page_fits(self->group, self->page, picked->count, bytes)) {
        return false;
    }
    gathered_encode(self, &self->groups->meta);
    groups_append_remaining(self->groups, self->page, self->at);
    if (!groups_deliver_send(self->groups, self->page, picked)) {
        return false;
    }
    struct hot_runs runs = pick_runs(&self->pick);
    struct group_page part = *self->page;
    struct hot_range run;
    uint64_t again = 0;
    for (; hot_runs_next(&runs, &run); bytes = 0) {
        filter_out_before(self, run.first);
        part.first = run.first;
        again += group_delivered(self->group, &part, (uint32_t) (run.last - run.first + 1), bytes);
    }
    groups_deliver_end(self->groups, hosted, self->page, picked, again);
    return true;
}

int groups_deliver_with_gaps(struct groups *groups, struct hosted *hosted,
                             const struct group_page *page, uint64_t *ret_corrupt_last)
{
    const struct group_state *state = group_replicated(hosted->group);
    const struct group_dlq_limits *dlq = &state->limits.dlq;
    struct gathering self = {
        .groups = groups,
        .group = hosted->group,
        .page = page,
        .filter = state->filter,
        .old_us = dlq->is_on && dlq->max_age_ms != 0
                      ? stream_too_old(groups->stream, dlq->max_age_ms * 1000)
                      : 0,
        .at = page->first,
        .is_queue = queue_of_group(hosted) != NULL,
    };
    int error = gather(&self, hosted, ret_corrupt_last);
    error = error != 0 ? error : pick_finish(&self.pick);
    if (error == 0 && (self.pick.page.count == 0 || gathered_send(&self, hosted))) {
        filter_out_before(&self, self.at);
        *groups->count->scanned += page->is_again ? 0 : self.at - page->first;
    }
    pick_release(&self.pick);
    groups_propose_soon(groups, hosted);
    return error;
}
