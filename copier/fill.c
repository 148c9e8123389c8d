/* fill: brings a copy up to date. A turn reads a state if one is due, and then a page. It checks
 * that the source is still the same, and stores settings, page and state in this order. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "copier/copy.h"

enum {
    FROZEN_STATE_US = 400000, /* a promotion waits for the next state */
    RESTING_STATE_US = 300000000,
    STILL_US = 10000000,
    REST_US = 100000, /* for each copy of this node */
    REST_US_MAX = 30000000,
    PAGE_BYTES_MIN = 128 << 10,
    PAGE_BYTES_MAX = 4 << 20,
    PAGES_BYTES = 16 << 20, /* shared by the copies that are behind */
    FAILING_QUIET_S = 5,
};

/* --- reading --- */

static size_t page_bytes_max(const struct copy *self)
{
    size_t share = self->is_behind ? PAGES_BYTES / max_u64(self->mirror->behind, 1) : 0;
    return min_u64(max_u64(share, PAGE_BYTES_MIN), PAGE_BYTES_MAX);
}

static bool is_verifying(const struct copy *self)
{
    return copy_awaits_verifying(self) && self->attempt.state_failing_s == 0;
}

/* A reader of its own leaves alone what the other one has fetched ahead. */
static int read_sample(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    page_release(&attempt->sample);
    attempt->sample = (struct page){.from = self->info.verified, .next = self->info.verified};
    attempt->verify_end = attempt->sampler == NULL ? self->next : attempt->verify_end;
    int result = attempt->sampler == NULL
                     ? type->open(self->mirror->source, self->name, &attempt->sampler, &self->why)
                     : 0;
    return result == 0
               ? type->read(attempt->sampler, page_bytes_max(self), &attempt->sample, &self->why)
               : result;
}

static uint64_t state_due_us(const struct attempt *attempt, const struct sight *sight)
{
    const struct sight *old = &attempt->state_sight;
    bool rests = attempt->may_rest && sight->activity != 0 && sight->activity == old->activity;
    return sight->asked_us > old->since_us ? sight->asked_us
           : rests                         ? old->since_us + RESTING_STATE_US
                                           : attempt->state_due_us;
}

bool fill_needs_state(const struct copy *self, const struct sight *sight)
{
    const struct sight *old = &self->attempt.state_sight;
    return sight->since_us >= state_due_us(&self->attempt, sight) || is_verifying(self) ||
           (sight->end != 0 && sight->change != old->change) ||
           sight->is_unlisted != old->is_unlisted;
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
        attempt->still_us != 0 && self->period.since_us >= state_due_us(attempt, &self->sight);
    attempt->state_sight = shares ? self->period : self->sight;
    uint64_t since_us = attempt->sample.from != 0 ? began_us : attempt->state_sight.since_us;
    buf_reset(&attempt->state_why);
    known_ask(self);
    if (type->state(attempt->reader, since_us, state, &attempt->state_why) != 0) {
        source_state_release(state);
        uint64_t took_us = client_now_us() - began_us;
        attempt->state_failing_s += (unsigned) max_u64(took_us / 1000000, 1);
        attempt->state_due_us = began_us + FROZEN_STATE_US + 3 * took_us;
        return;
    }
    known_complete(self);
    needs_begin(self);
    attempt->state_failing_s = 0;
    buf_set(&attempt->state_why, buf_span(&state->problem));
    attempt->state_due_us = since_us + (state->frozen != 0 ? FROZEN_STATE_US : STATE_US);
    if (!type->is_railgun) {
        uint64_t still =
            state->motion != 0 ? state->motion : hash_bytes(buf_span(&state->groups), state->end);
        attempt->still_us = still == attempt->still ? attempt->still_us : client_now_us();
        attempt->still = still;
        state->frozen = since_us >= attempt->still_us + STILL_US && state->problem.size == 0;
        attempt->state_due_us -= since_us % STATE_US; /* so the readers can share their answers */
    }
}

static int read_page(struct copy *self, struct page *page)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    /* Kafka sends all of a topic's settings, so many idle partitions are described seldom. */
    if (page->is_at_end && type->is_kafka && !sweep_is_in_doubt(self) &&
        max_u64(attempt->still_us, self->sight.asked_us) < attempt->agreed_us &&
        attempt->info.end == attempt->state.end &&
        client_now_us() - attempt->agreed_us <
            min_u64((uint64_t) self->mirror->jobs * REST_US, REST_US_MAX)) {
        return 0;
    }
    page->has_level_5 = copy_has_level_5(self);
    int result =
        page->is_at_end ? 0 : type->read(attempt->reader, page_bytes_max(self), page, &self->why);
    result = result == 0 ? attempt_describe(self) : result;
    result = result == 0 ? history_check(self, page) : result;
    if ((result == 0 || self->has_diverged) &&
        type->connection(attempt->reader) != attempt->connection) {
        self->has_diverged = false;
        buf_reset(&self->why);
        buf_append_text(&self->why, "the connection to the source was lost");
        return ERR_CLOSED;
    }
    return result;
}

/* --- a turn --- */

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
    sample->from = 0;
    return result;
}

/* The copy has all records of the state. */
static int offer_state(struct copy *self, bool is_at_end)
{
    struct attempt *attempt = &self->attempt;
    enum needs_verdict verdict = needs_check(self);
    int result = 0;
    if (verdict == NEEDS_MET) {
        result = inherit(self);
        /* Before the end, a key's newer record may have been displaced before we came to it. */
        result = result != 0 ? result : put_state(self, is_at_end || !settings_are_keyed(self));
        result = result == 0 && attempt->sample.from != 0 ? verify_sample(self) : result;
    }
    if (verdict != NEEDS_WAIT) {
        source_state_release(&attempt->state);
    }
    return result;
}

/* Copy one page, and the state if the copy then has all its records. */
static int advance(struct copy *self, bool wants_state)
{
    struct attempt *attempt = &self->attempt;
    LOCAL_PAGE(page, self->next);
    attempt->may_rest = false;
    int result = sweep_read(self, page_bytes_max(self));
    if (result == 0 && wants_state && is_verifying(self) && attempt->agreed_us != 0) {
        result = read_sample(self);
    }
    if (result == 0 && wants_state) {
        read_state(self);
        page.is_at_end = attempt->state.end != 0 && attempt->state.end <= self->next;
    }
    result = result == 0 ? read_page(self, &page) : result;
    if (result == 0) {
        sweep_note_page(self, &page);
    }
    result = result == 0 && wants_state && attempt->state.end != 0 ? put_remarks(self) : result;
    result = result == 0 ? settings_apply(self) : result;
    result = result == 0 ? put_first(self, page_offset(&page, 0)) : result;
    if (result == 0 && attempt->state.end != 0 && !attempt->has_inherited) {
        attempt->has_inherited = true;
        result = inherit(self); /* old IDs come first, so that they expire first */
    }
    result = result == 0 ? put_page(self, &page) : result;
    result = result == 0 && page.is_at_end ? put_swept(self) : result;
    if (result == 0 && attempt->state.end != 0 && attempt->state.end <= self->next) {
        result = offer_state(self, page.is_at_end);
    }
    attempt_set_behind(self, !page.is_at_end || sweep_is_due(self) ||
                                 (is_verifying(self) && attempt->state.end == 0));
    return result;
}

/* Tell logd when the copy was last complete. */
static int report(struct copy *self, bool has_compared)
{
    struct attempt *attempt = &self->attempt;
    struct copy_view request = {.agreed_us =
                                    has_compared && !attempt->is_passed ? self->sight.stamp_us : 0,
                                .source_end = attempt->info.end};
    LOCAL_BUF(problem);
    if (self->sight.end != 0 && (attempt->goal.end == 0 || self->sight.end <= self->next)) {
        attempt->goal = self->sight;
    }
    if (attempt->goal.end != 0 && attempt->goal.end <= self->next && !attempt->needs.is_late &&
        attempt->refused.size == 0 && attempt->state_failing_s == 0) {
        request.source_end = attempt->goal.end;
        request.complete_us = attempt->goal.stamp_us;
        attempt->goal = self->sight;
    }
    if (attempt->taken.size != 0) {
        buf_printf(&problem, "delete the groups of this site whose names the source also has:%s",
                   buf_text(&attempt->taken));
    } else if (attempt->refused.size != 0 && attempt->needs.problem.size == 0) {
        buf_set(&problem, buf_span(&attempt->refused));
    } else if (attempt->left_out.size != 0) {
        buf_printf(&problem,
                   "its dead letters are not copied: add '%s' to the mirror's --streams, "
                   "and keep it out of --exclude",
                   buf_text(&attempt->left_out));
    } else if (attempt->state_failing_s == 0) {
        buf_set(&problem, buf_span(&attempt->state_why));
        buf_append(&problem, buf_span(&attempt->needs.problem));
    }
    request.has_problem = true;
    request.problem =
        copy_problem(attempt->state_failing_s > FAILING_QUIET_S ? &attempt->state_why : &problem);
    return copy_tell(self, request);
}

/* Ask whether the source has the stream: a read might only time out. A diverged copy ends here. */
static int probe(struct copy *self)
{
    int result = attempt_describe(self);
    self->has_diverged = result == 0 && self->info.diverged;
    return self->has_diverged ? error_note(ERR_STREAM_CHANGED, "the copy has diverged") : result;
}

int fill_turn(struct copy *self)
{
    const struct attempt *attempt = &self->attempt;
    int result = 0;
    if (self->epoch == 0) {
        result = copy_tell(self, (struct copy_view){.begins = true});
        self->epoch = result == 0 ? self->info.epoch : 0;
        self->watched_end = 0;
    }
    result = result == 0 ? attempt_begin(self) : result;
    if (result == 0 && (self->info.diverged || self->sight.is_unlisted)) {
        result = probe(self);
    }
    bool is_listed = self->sight.end != 0;
    bool wants_state = attempt->state.end == 0 && fill_needs_state(self, &self->sight);
    bool reads = wants_state || attempt->state.end != 0 || self->is_behind ||
                 (is_listed && self->sight.end != self->next);
    result = result == 0 && reads ? advance(self, wants_state) : result;
    if (wants_state && !is_listed) {
        self->sight.end = attempt->info.end;
    }
    return result == 0 ? report(self, reads) : result;
}
