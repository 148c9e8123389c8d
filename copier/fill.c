/* fill: brings a copy up to date. A turn reads a state if one is due, and then a page. It checks
 * that the source is still the same, and stores settings, page and state in this order. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "copier/due.h"

enum {
    FROZEN_STATE_US = 400000, /* a promotion waits for the next state */
    STILL_US = 10000000,
    PAGE_BYTES_MIN = 128 << 10,
    PAGE_BYTES_MAX = 4 << 20,
    PAGES_BYTES = 16 << 20, /* shared by the copies that are behind */
};

/* --- reading --- */

static size_t page_bytes_max(const struct copy *self)
{
    size_t share = self->is_behind ? PAGES_BYTES / max_u64(self->mirror->behind, 1) : 0;
    return min_u64(max_u64(share, PAGE_BYTES_MIN), PAGE_BYTES_MAX);
}

/* A reader of its own leaves alone what the other one has fetched ahead. */
static int read_sample(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    page_release(&attempt->sample);
    attempt->sample = (struct page){.from = self->info.verified, .next = self->info.verified};
    attempt->has_sample = true;
    if (attempt->sampler == NULL) {
        attempt->verify_end = self->next;
        int result = type->open(self->mirror->source, self->name, &attempt->sampler, &self->why);
        if (result != 0) {
            return result;
        }
    }
    return type->read(attempt->sampler, page_bytes_max(self), &attempt->sample, &self->why);
}

/* A source that cannot freeze counts as frozen when its states have long been the same. */
static void note_stillness(struct attempt *attempt, uint64_t since_us)
{
    struct source_state *state = &attempt->state;
    uint64_t still =
        state->motion != 0 ? state->motion : hash_bytes(buf_span(&state->groups), state->end);
    attempt->still_us = still == attempt->still ? attempt->still_us : client_now_us();
    attempt->still = still;
    state->frozen = since_us >= attempt->still_us + STILL_US && state->problem.size == 0;
}

/* If the state cannot be read, the records are still copied. */
static void read_state(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    struct source_state *state = &attempt->state;
    uint64_t began_us = client_now_us();
    /* However long they have waited for a thread, the partitions share one scan of the groups. */
    bool shares =
        attempt->still_us != 0 && self->period.since_us >= due_state_us(self, &self->sight);
    attempt->state_sight = shares ? self->period : self->sight;
    uint64_t since_us = attempt->has_sample ? began_us : attempt->state_sight.since_us;
    buf_reset(&attempt->state_why);
    known_ask(self);
    if (type->state(attempt->reader, since_us, state, &attempt->state_why) != 0) {
        source_state_release(state);
        uint64_t took_us = client_now_us() - began_us;
        attempt->state_failing_s += (unsigned) max_u64(took_us / 1000000, 1);
        attempt->state_due_us = began_us + FROZEN_STATE_US + 3 * took_us;
        return;
    }
    attempt->has_state = state->end != 0;
    known_complete(self);
    needs_begin(self);
    attempt->state_failing_s = 0;
    buf_set(&attempt->state_why, buf_span(&state->problem));
    attempt->state_due_us = since_us + (state->frozen != 0 ? FROZEN_STATE_US : STATE_US);
    if (!type->can_freeze) {
        note_stillness(attempt, since_us);
        attempt->state_due_us -= since_us % STATE_US; /* so the readers can share their answers */
    }
}

/* Does all that was read continue the copy? */
static int check_source(struct copy *self, const struct page *page)
{
    const struct source_type *type = self->mirror->type;
    const struct attempt *attempt = &self->attempt;
    int result = attempt_describe(self);
    if (result != 0) {
        return result;
    }
    result = history_check(self, page);
    if ((result == 0 || self->has_diverged) &&
        type->connection(attempt->reader) != attempt->connection) {
        self->has_diverged = false;
        buf_reset(&self->why);
        buf_append_text(&self->why, "the connection to the source was lost");
        return ERR_CLOSED;
    }
    return result;
}

static int read_page(struct copy *self, struct page *page)
{
    int result =
        self->mirror->type->read(self->attempt.reader, page_bytes_max(self), page, &self->why);
    return result != 0 ? result : check_source(self, page);
}

static int read_all(struct copy *self, struct due due, struct page *page)
{
    int result = sweep_read(self, page_bytes_max(self));
    if (result != 0) {
        return result;
    }
    result = due.sample ? read_sample(self) : 0;
    if (result != 0) {
        return result;
    }
    if (due.state) {
        read_state(self);
        page->is_at_end = due_phase(self) == FILL_SETTLING;
    }
    page->is_for_copy = true;
    if (!page->is_at_end) {
        return read_page(self, page);
    }
    return due_has_comparison(self, client_now_us()) ? check_source(self, page) : 0;
}

/* --- storing --- */

static int store_settings(struct copy *self, struct due due)
{
    int result = due.state && self->attempt.has_state ? put_remarks(self) : 0;
    return result != 0 ? result : settings_apply(self);
}

static int store_page(struct copy *self, const struct page *page)
{
    struct attempt *attempt = &self->attempt;
    int result = needs_note_page(self, page);
    result = result == 0 ? put_first(self, page_offset(page, 0)) : result;
    if (result != 0) {
        return result;
    }
    if (attempt->has_state && !attempt->has_inherited) {
        attempt->has_inherited = true;
        result = inherit(self); /* old IDs come first, so that they expire first */
        if (result != 0) {
            return result;
        }
    }
    result = put_page(self, page);
    return result != 0 || !page->is_at_end ? result : put_swept(self);
}

static int verify_sample(struct copy *self)
{
    struct page *sample = &self->attempt.sample;
    uint64_t wrong = 0;
    int result = history_verify(self, &wrong);
    bool is_over = wrong != 0 || sample->next >= self->attempt.verify_end;
    uint64_t verified = is_over ? MIRROR_VERIFIED + wrong : sample->next;
    bool is_early = wrong != 0 && sweep_is_in_doubt(self); /* it is compared again */
    if (result == 0 && self->info.verified == sample->from && !is_early) {
        result = copy_tell(self, (struct copy_view){.verified = verified});
    }
    if (is_over) {
        attempt_close_reader(self, &self->attempt.sampler);
    }
    page_release(sample);
    self->attempt.has_sample = false;
    return result;
}

static int store_state(struct copy *self, bool is_at_end)
{
    int result = inherit(self);
    if (result != 0) {
        return result;
    }
    /* Before the end, a key's newer record may have been displaced before we came to it. */
    result = put_state(self, is_at_end || !settings_are_keyed(self));
    result = result == 0 ? needs_note_stored(self) : result;
    return result != 0 || !self->attempt.has_sample ? result : verify_sample(self);
}

/* Store the state, let it wait for other copies, or drop it for a newer one. */
static int settle(struct copy *self, bool is_at_end)
{
    enum needs_verdict verdict = needs_check(self);
    if (verdict == NEEDS_WAIT) {
        return 0;
    }
    int result = verdict == NEEDS_MET ? store_state(self, is_at_end) : 0;
    source_state_release(&self->attempt.state);
    self->attempt.has_state = false;
    return result;
}

/* --- a turn --- */

/* Copy one page, and the state if the copy then has all its records. */
static int advance(struct copy *self, struct due due)
{
    LOCAL_PAGE(page, self->next);
    self->attempt.may_rest = false;
    int result = 0;
    if (due_phase(self) != FILL_HOLDING) {
        result = read_all(self, due, &page);
        if (result != 0) {
            return result;
        }
        sweep_note_page(self, &page);
        result = store_settings(self, due);
        hold_begin(self, &page);
    }
    result = result == 0 ? hold_try_to_end(self, &page) : result;
    if (result != 0 || due_phase(self) == FILL_HOLDING) {
        return result;
    }
    result = store_page(self, &page);
    if (result != 0) {
        return result;
    }
    if (due_phase(self) == FILL_SETTLING) {
        result = settle(self, page.is_at_end);
    }
    attempt_set_behind(self, !page.is_at_end || sweep_is_due(self) || due_has_verifying(self));
    return result;
}

/* Ask whether the source has the stream: a read might only time out. A diverged copy ends here. */
static int probe(struct copy *self)
{
    int result = attempt_describe(self);
    self->has_diverged = result == 0 && self->info.diverged;
    return self->has_diverged ? error_note(ERR_STREAM_CHANGED, "the copy has diverged") : result;
}

/* Get an epoch at home, and a reader at the source. */
static int begin(struct copy *self)
{
    if (self->epoch == 0) {
        self->watched_end = 0;
        int result = copy_tell(self, (struct copy_view){.begins = true});
        if (result != 0) {
            return result;
        }
        self->epoch = self->info.epoch;
    }
    return attempt_begin(self);
}

int fill_turn(struct copy *self)
{
    int result = begin(self);
    if (result != 0) {
        return result;
    }
    erasure_poll(self);
    struct due due = due_in_turn(self);
    result = due.probe ? probe(self) : 0;
    if (result == 0 && due.page) {
        result = advance(self, due);
    }
    if (due.state && self->sight.end == 0) { /* the report of a failure needs it, too */
        self->sight.end = self->attempt.info.end;
    }
    return result != 0 ? result : progress_report(self, due.page);
}
