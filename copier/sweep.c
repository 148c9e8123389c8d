/* sweep: see the header. Only reads. Must never choose a tombstone for removal: the source may have
 * compacted since the sweep passed the key's value. */
#include "copier/sweep.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "copier/copy.h"

enum {
    REST_FACTOR = 10, /* if doubts keep coming, sweeps take only a part of the time */
    BLIND_MS = 60000, /* in a longer interruption, delete.retention.ms may have been lower */
};

bool sweep_is_in_doubt(const struct copy *copy)
{
    return copy->is_compacted && !copy->has_all_deletions;
}

bool sweep_is_due(const struct copy *copy)
{
    const struct attempt *attempt = &copy->attempt;
    const struct sweep *self = &copy->sweep;
    uint64_t now_us = client_now_us();
    bool is_awaited = now_us >= attempt->still_us + STATE_US || copy_awaits_verifying(copy);
    return sweep_is_in_doubt(copy) && self->is_at_end && !attempt->has_sample &&
           (self->end != 0 || now_us >= self->rest_until_us || (is_awaited && self->lacked_none));
}

static struct batch_record record_of(const struct page *page, uint32_t index)
{
    struct span bytes = page_bytes(page, index, index + 1);
    struct batch_record record = {0};
    (void) batch_next(&bytes, &record); /* a page has whole records */
    return record;
}

/* Replicas compact by themselves. So this one may still have a value and its tombstone, where
 * another has shown a gap. Then the doubt must last until this one has compacted, too. */
static void compare(struct sweep *self, const struct page *ours, const struct page *theirs)
{
    for (uint32_t i = 0, k = page_find(theirs, ours->from);;) {
        self->at = min_u64(page_offset(ours, i), page_offset(theirs, k));
        if (self->at == ours->next) {
            return;
        }
        bool is_here = page_offset(ours, i) == self->at;
        bool is_there = page_offset(theirs, k) == self->at;
        struct batch_record record = is_here ? record_of(ours, i) : record_of(theirs, k);
        if (is_here && !is_there && !record.is_null) {
            (void) offset_set_add(&self->gone, self->at, self->at);
        } else if (is_here) {
            self->lacked = self->lacked != NULL ? self->lacked : hash64_new();
            (void) hash64_remove(self->lacked, hash_bytes(record.key, 0));
        } else if (record.is_null && self->lacked != NULL) { /* else nothing older is here */
            (void) hash64_put(self->lacked, hash_bytes(record.key, 0), self);
        }
        i += is_here;
        k += is_there;
    }
}

/* Returns false if the page is from another replica. Then nothing that is known holds. */
static bool note_replica(struct sweep *self, const struct page *page)
{
    bool is_same = page->replica == 0 || self->replica == 0 || page->replica == self->replica;
    if (!is_same) {
        sweep_release(self);
    }
    self->replica = page->replica != 0 ? page->replica : self->replica;
    return is_same;
}

static void note_read_all(struct copy *copy)
{
    uint64_t lag_max_ms = copy->attempt.info.lag_max_ms;
    copy->sweep.read_all_us = copy->sight.since_us;
    copy->sweep.tombstone_ms = lag_max_ms != 0 ? lag_max_ms : UINT64_MAX;
}

int sweep_read(struct copy *copy, size_t bytes_max)
{
    struct sweep *self = &copy->sweep;
    if (!sweep_is_due(copy)) {
        return 0;
    }
    if (self->end == 0) {
        self->at = self->done = max_u64(copy->attempt.info.first, 1);
        self->end = copy->next;
        self->began_us = client_now_us();
        self->has_new_doubt = false;
    }
    LOCAL_PAGE(theirs, self->at);
    int result = copy->mirror->type->read(copy->attempt.reader, bytes_max, &theirs, &copy->why);
    if (result != 0 || !note_replica(self, &theirs)) {
        return result;
    }
    uint64_t end = min_u64(theirs.next, self->end);
    if (theirs.is_at_end && end < self->end) {
        buf_append_text(&copy->why, "the source has changed while it was read");
        return ERR_AGAIN;
    }
    while (result == 0 && self->at < end) {
        LOCAL_PAGE(ours, self->at);
        result = history_read_copy(copy, (struct read_view){0}, end, &ours);
        compare(self, &ours, &theirs);
    }
    return result;
}

void sweep_note_page(struct copy *copy, const struct page *page)
{
    struct sweep *self = &copy->sweep;
    uint64_t lag_max_ms = copy->attempt.info.lag_max_ms;
    (void) note_replica(self, page); /* the page itself counts anyway */
    if (copy->next == 1) {
        copy->has_all_deletions = true;
        note_read_all(copy);
    }
    if (lag_max_ms != 0) {
        copy->is_compacted = true;
        self->tombstone_ms = min_u64(self->tombstone_ms, lag_max_ms);
    }
    if (page->next - page->from > page->count &&
        (client_now_us() - self->read_all_us) / 1000 >= self->tombstone_ms) {
        copy->has_all_deletions = false;
        self->has_new_doubt = true;
    }
    self->is_at_end = page->is_at_end;
}

void sweep_note_removed(struct copy *copy)
{
    struct sweep *self = &copy->sweep;
    offset_set_release(&self->gone);
    self->done = self->at;
    note_read_all(copy);
    if (self->end == 0 || self->at < self->end) {
        return;
    }
    uint64_t took_us = client_now_us() - self->began_us;
    /* A slow sweep may pass a value, and come too late for its tombstone. */
    bool is_sure = self->lacked_none || took_us / 1000 < self->tombstone_ms;
    self->lacked_none = self->lacked == NULL || hash64_count(self->lacked) == 0;
    copy->has_all_deletions = is_sure && self->lacked_none && !self->has_new_doubt;
    self->rest_until_us = client_now_us() + max_u64(REST_FACTOR * took_us, STATE_US);
    self->end = 0;
    hash64_destroy(&self->lacked);
}

void sweep_interrupt(struct sweep *self)
{
    offset_set_release(&self->gone);
    self->at = self->done;
    self->is_at_end = false;
    self->tombstone_ms = min_u64(self->tombstone_ms, BLIND_MS);
}

void sweep_release(struct sweep *self)
{
    offset_set_release(&self->gone);
    hash64_destroy(&self->lacked);
    *self = (struct sweep){0};
}
