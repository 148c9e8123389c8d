/* history: compares a copy with its source, so that it never joins two histories. Only reads. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"
#include "copier/copy.h"

enum { PASSED_US_MAX = 60000000 };

static const char REPLACED[] = "the source was replaced, repaired or restored";

static int diverge(struct copy *self, const char *reason)
{
    self->has_diverged = true;
    buf_printf(&self->why, "%s: delete the copy to copy anew", reason);
    return ERR_STREAM_CHANGED;
}

int history_read_copy(const struct copy *self, struct read_view read, uint64_t below,
                      struct page *page)
{
    read.stream = span_of(self->name);
    read.stream_id = uuid_span(&self->sight.id);
    return site_read(self->mirror->home, read, below, page);
}

/* Find the source's last record below an offset: in growing steps back, then by halving. */
static int find_anchor(struct copy *self, uint64_t below, struct page *ret_anchor)
{
    uint64_t low = max_u64(self->attempt.info.first, 1);
    for (uint64_t step = 1; low < below; step = min_u64(4 * step, UINT32_MAX)) {
        uint64_t back = ret_anchor->count != 0 ? (below - low + 1) / 2 : min_u64(step, below - low);
        LOCAL_PAGE(found, below - back);
        int result = self->mirror->type->peek(self->attempt.reader, below, &found, &self->why);
        if (result != 0) {
            return result;
        }
        if (found.count == 0) {
            below = found.from;
            continue;
        }
        low = page_offset(&found, 0) + 1;
        page_release(ret_anchor);
        *ret_anchor = found;
        found = (struct page){0};
    }
    return 0;
}

/* After restarts, nats-server may show a new ID. An equal record and time overrule it. */
static int check_anchor(struct copy *self, const struct page *anchor, bool has_new_id)
{
    LOCAL_PAGE(ours, page_offset(anchor, 0));
    int result =
        history_read_copy(self, (struct read_view){.max_records = 1}, ours.from + 1, &ours);
    /* A work queue's new leader shows the jobs that it keeps for copies until it has judged them. */
    bool may_be_kept = self->mirror->type->has_pipelines &&
                       stream_spec_view(buf_span(&self->attempt.info.spec)).retention != 0;
    bool may_lack = ours.from <= self->info.skipped || may_be_kept ||
                    (self->mirror->type->compacts_out_of_order && settings_are_keyed(self));
    bool is_same = ours.count != 0 ? page_has_same(anchor, 0, &ours, 0) : may_lack;
    if (has_new_id) {
        is_same &= span_equal(buf_span(&anchor->records), buf_span(&ours.records));
        buf_set(&self->attempt.info.id, self->info.source_id);
    }
    const char *reason = has_new_id ? REPLACED : "the source has other records than the copy";
    return result != 0 || is_same ? result : diverge(self, reason);
}

/* Without an anchor, the source must still have what the page has. */
static int check_page(struct copy *self, const struct page *page)
{
    LOCAL_PAGE(again, page->from);
    int result = self->mirror->type->peek(self->attempt.reader, page->next, &again, &self->why);
    uint32_t at = page_find(page, page_offset(&again, 0));
    if (result == 0 && again.count != 0 &&
        (page_offset(page, at) != page_offset(&again, 0) || !page_has_same(page, at, &again, 0))) {
        buf_append_text(&self->why, "the source has changed while it was read");
        return ERR_AGAIN;
    }
    return result;
}

/* An idle source is not asked for the same record again. Without an ID, even new positions may be
 * those of another history, and a command of the operator wants proof. */
static bool is_as_compared(struct copy *self, const struct page *page)
{
    struct attempt *attempt = &self->attempt;
    const struct source_info *info = &attempt->info;
    const uint64_t facts[] = {info->first, info->end,
                              info->id.size == 0 ? attempt->still + self->sight.asked_us : 0};
    uint64_t before = attempt->compared;
    attempt->compared =
        hash_bytes(span_make(facts, sizeof(facts)), hash_bytes(buf_span(&info->id), 0));
    return attempt->compared == before && page->next == page->from && self->sweep.end == 0;
}

int history_check(struct copy *self, const struct page *page)
{
    struct attempt *attempt = &self->attempt;
    const struct source_info *info = &attempt->info;
    const struct source_type *type = self->mirror->type;
    uint64_t now_us = max_u64(self->sight.stamp_us, self->info.now_us);
    attempt->is_passed = self->next > 1 && info->first > self->next;
    struct span id = info->id.size != 0 ? self->info.source_id : span_of("");
    bool has_new_id = id.size != 0 && !span_equal(id, buf_span(&info->id));
    if (has_new_id && (type->id_is_stable || info->end < self->next)) {
        return diverge(self, REPLACED);
    }
    if (info->end < self->next) {
        return diverge(self, "the source is shorter than the copy");
    }
    if (!type->id_proves_history &&
        info->end < page->next) { /* else it would seem shorter next time */
        buf_append_text(&self->why, "a former leader has answered at the source");
        return ERR_AGAIN;
    }
    /* On the way back, a Railgun source is known by its fork before the copy has noted its ID. */
    if (attempt->is_passed && !type->id_proves_history && id.size == 0 &&
        now_us > self->info.agreed_us + PASSED_US_MAX) {
        return diverge(self, "the source has no record of the copy any more, so it may be new");
    }
    if (type->id_proves_history && attempt->has_agreed) {
        return 0;
    }
    if (is_as_compared(self, page)) {
        if (has_new_id) { /* an anchor has overruled it */
            buf_set(&attempt->info.id, id);
        }
        attempt->has_agreed = true;
        attempt->agreed_us = client_now_us();
        return 0;
    }
    LOCAL_PAGE(anchor, 0);
    int result = find_anchor(self, self->next, &anchor);
    if (result == 0 && anchor.count != 0) {
        result = check_anchor(self, &anchor, has_new_id);
    } else if (result == 0 && has_new_id && info->may_id_move) { /* no old record will stay */
        buf_set(&attempt->info.id, id);
        result = page->next > page->from ? check_page(self, page) : 0;
    } else if (result == 0 && has_new_id) {
        result = diverge(self, REPLACED);
    } else if (result == 0 && page->next > page->from) {
        result = check_page(self, page);
    }
    if (type->id_proves_history && result == ERR_CORRUPT) { /* the ID must do */
        buf_reset(&self->why);
        result = 0;
    }
    attempt->has_agreed = result == 0;
    attempt->agreed_us = client_now_us();
    return result;
}

/* Only one side has this record. Returns 0 if compaction explains that, ERR_DIFFERS if not, or
 * another error. */
static int check_compacted(const struct copy *self, const struct page *page, uint32_t index)
{
    struct span rest = page_bytes(page, index, index + 1);
    struct batch_record record;
    if (!settings_are_keyed(self) || batch_next(&rest, &record) != 1 || record.key.size == 0) {
        return ERR_DIFFERS;
    }
    if (record.is_null && page != &self->attempt.sample) {
        return 0; /* the copy keeps tombstones */
    }
    LOCAL_PAGE(newer, page_offset(page, index) + 1);
    const struct read_view read = {.key = record.key, .last_per_key = true};
    int result = 0;
    while (result == 0 && newer.count == 0 && newer.next < self->next) {
        result = history_read_copy(self, read, self->next, &newer);
    }
    return result == 0 && newer.count == 0 ? ERR_DIFFERS : result;
}

int history_verify(struct copy *self, uint64_t *ret_offset)
{
    const struct page *theirs = &self->attempt.sample;
    const struct source_state *state = &self->attempt.state;
    uint64_t offset = theirs->from;
    int result = 0;
    while (result == 0 && offset < theirs->next) {
        LOCAL_PAGE(ours, offset);
        result = history_read_copy(self, (struct read_view){0}, theirs->next, &ours);
        for (uint32_t i = 0, k = page_find(theirs, offset); result == 0;) {
            offset = min_u64(page_offset(&ours, i), page_offset(theirs, k));
            bool is_here = page_offset(&ours, i) == offset;
            bool is_there = page_offset(theirs, k) == offset;
            if (offset == ours.next) {
                break;
            }
            if (is_here && is_there) {
                bool is_equal = page_has_same(&ours, i, theirs, k);
                result = is_equal ? 0 : ERR_DIFFERS;
            } else if (offset >= state->first && offset != self->info.skipped &&
                       !offset_set_has(&state->removed, offset)) {
                result = check_compacted(self, is_here ? &ours : theirs, is_here ? i : k);
            }
            i += is_here;
            k += is_there;
        }
    }
    *ret_offset = result == ERR_DIFFERS ? offset : 0;
    return result == ERR_DIFFERS ? 0 : result;
}
