/* copy: see the header. A turn reads a state if one is due, and then a page. It checks that the
 * source is still the same, and stores settings, page and state in this order. */
#include "copier/copy.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

enum {
    FROZEN_STATE_US = 400000, /* a promotion waits for the next state */
    RESTING_STATE_US = 300000000,
    STILL_US = 10000000,
    FULL_US = 60000000,
    REST_US = 100000, /* for each copy of this node */
    REST_US_MAX = 30000000,
    PAGE_BYTES_MIN = 128 << 10,
    PAGE_BYTES_MAX = 4 << 20,
    PAGES_BYTES = 16 << 20, /* shared by the copies that are behind */
    PIECE_RECORDS_MAX = 32768,
    STATE_PIECE_BYTES = 100 << 10,
    FRAME_EXTRA_BYTES = 1024,
    PROBLEM_BYTES_MAX = 500,
    BUSY_TRIES = 50,
    INSPECT_TURNS = 8,  /* a stream without a copy is asked for its groups once in so many */
    FAILURES_QUIET = 5, /* an election at either site is no problem */
    FAILING_QUIET_S = 5,
};

int copy_tell(struct copy *self, struct copy_view request)
{
    request.stream = span_of(self->name);
    request.stream_id = uuid_span(&self->sight.id);
    request.epoch = self->epoch;
    int result = ERR_OVERLOADED;
    for (int tries = 0; result == ERR_OVERLOADED && tries < BUSY_TRIES; tries++) {
        LOCAL_BUF(body);
        if (tries != 0) {
            (void) poll(NULL, 0, tries); /* a shorter pause does no harm */
        }
        copy_view_write(&body, &request);
        result = SITE_ASK(self->mirror->home, COPY, &body);
        if (result == 0) {
            buf_set(&self->answer, buf_span(&body));
            struct copy_ok_view answer = copy_ok_view(buf_span(&self->answer));
            self->next = answer.next_offset;
            self->info = copy_info_view(answer.copy);
        }
    }
    if (result == ERR_QUOTA || result == ERR_STORAGE_FULL) {
        self->mirror->full_us = client_now_us();
    }
    if (result == ERR_FENCED || result == ERR_TIMEOUT) {
        self->epoch = 0; /* then a request that comes late has no effect */
    }
    return result;
}

bool copy_has_fellow(const struct copy *self, struct span stream)
{
    LOCAL_BUF(body);
    bool is_chosen = mirror_chooses(&self->mirror->choice, stream);
    if (is_chosen || self->sight.job == JOB_PLAN) {
        return is_chosen;
    }
    struct stream_info_view info;
    int result = site_describe(self->mirror->home, stream, &body, &info);
    if (result != 0) { /* in doubt, the groups wait for it */
        return result != ERR_NOT_FOUND && result != ERR_STREAM_DELETED && result != ERR_DENIED;
    }
    return span_equal(copy_info_view(info.copy).mirror, self->mirror->name);
}

static void info_release(struct source_info *info)
{
    buf_release(&info->id);
    buf_release(&info->spec);
    buf_release(&info->copy);
    buf_release(&info->remarks);
    *info = (struct source_info){0};
}

static void set_behind(struct copy *self, bool is_behind)
{
    self->mirror->behind += (unsigned) is_behind - (unsigned) self->is_behind;
    self->is_behind = is_behind;
}

static void reader_close(const struct copy *self, struct reader **reader)
{
    if (*reader != NULL) {
        self->mirror->type->close(*reader);
    }
    *reader = NULL;
}

static void attempt_end(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    reader_close(self, &attempt->reader);
    reader_close(self, &attempt->sampler);
    info_release(&attempt->info);
    source_state_release(&attempt->state);
    hash64_destroy(&attempt->groups);
    buf_release(&attempt->roster);
    buf_release(&attempt->needs.problem);
    buf_release(&attempt->needs.remarks);
    buf_release(&attempt->taken);
    buf_release(&attempt->refused);
    buf_release(&attempt->left_out);
    buf_release(&attempt->state_why);
    page_release(&attempt->sample);
    sweep_interrupt(&self->sweep);
    *attempt = (struct attempt){0};
    set_behind(self, false);
}

/* Nothing that was read on an earlier connection may be used. */
static int attempt_begin(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct attempt *attempt = &self->attempt;
    if (self->refusal.size != 0) {
        buf_set(&self->why, buf_span(&self->refusal));
        return ERR_UNSUPPORTED;
    }
    if (attempt->reader != NULL && type->connection(attempt->reader) == attempt->connection) {
        return 0;
    }
    attempt_end(self);
    int result = type->open(self->mirror->source, self->name, &attempt->reader, &self->why);
    attempt->connection = result == 0 ? type->connection(attempt->reader) : 0;
    return result;
}

static int describe(struct copy *self)
{
    info_release(&self->attempt.info);
    return self->mirror->type->describe(self->attempt.reader, &self->attempt.info, &self->why);
}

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

bool copy_needs_state(const struct copy *self, const struct sight *sight)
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
    result = result == 0 ? describe(self) : result;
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

/* --- storing --- */

/* A finished job stays until the copies have its outputs, unless they lack the room for those. */
static bool keeps_jobs(const struct copy *self)
{
    uint64_t full_us = self->mirror->full_us;
    return self->mirror->type->is_railgun && self->next > 1 &&
           stream_spec_view(buf_span(&self->attempt.info.spec)).retention != 0 &&
           (full_us == 0 || client_now_us() > full_us + FULL_US);
}

/* Remove what retention has removed at the source, below `end`. That may pass the copy. */
static int store_first(struct copy *self, uint64_t end)
{
    struct attempt *attempt = &self->attempt;
    uint64_t first = min_u64(attempt->info.first, end);
    if (first <= max_u64(attempt->first, 1) || keeps_jobs(self) ||
        (settings_are_keyed(self) && self->next > 1)) {
        return 0;
    }
    attempt->first = first;
    return copy_tell(self,
                     (struct copy_view){.source_id = buf_span(&attempt->info.id),
                                        WITH_MESSAGE(state, source_state, .first_offset = first)});
}

/* logd may take only a part of a request. A record that it refuses is found by halving. */
static int store_page(struct copy *self, const struct page *page)
{
    const struct attempt *attempt = &self->attempt;
    client_lock(self->mirror->home);
    struct server_limits limits = self->mirror->home->limits;
    client_unlock(self->mirror->home);
    for (uint32_t most = PIECE_RECORDS_MAX; self->next < page->next;) {
        LOCAL_BUF(piece);
        uint64_t before = self->next;
        uint32_t first = page_find(page, before);
        uint32_t count = (uint32_t) min_u64(page->count - first, most);
        if (count == 0 && page_offset(page, first) == before) {
            buf_printf(&self->why,
                       "the record at offset %" PRIu64 " is beyond the limits of this "
                       "site: raise them, or use `mirror skip`",
                       before);
            return ERR_TOO_LARGE;
        }
        if (page->refused == before) {
            buf_printf(&self->why,
                       "the message %" PRIu64 " has a subject that Railgun refuses: "
                       "delete it at the source, or use `mirror skip`",
                       before);
            return ERR_TOO_LARGE;
        }
        if (page->refused > before) {
            count = (uint32_t) min_u64(count, page_find(page, page->refused) - first);
        }
        page_write(page, before, first + count, &piece);
        int result =
            piece.size + FRAME_EXTRA_BYTES > limits.frame_bytes_max
                ? ERR_TOO_LARGE
                : copy_tell(self, (struct copy_view){.source_id = buf_span(&attempt->info.id),
                                                     .source_end = attempt->info.end,
                                                     .version = attempt->info.version,
                                                     .page = buf_span(&piece)});
        if (result == ERR_TOO_LARGE && count != 0) {
            most = count / 2;
        } else if (result != 0 || self->next <= before) {
            return result != 0 ? result : error_note(ERR_AGAIN, "the copy takes no records");
        }
    }
    return 0;
}

/* Send some fields of the state, and empty `part`. */
static int store_part(struct copy *self, struct buf *part, uint64_t state_us)
{
    VIEW_WRITE(part, source_state, .end_offset = self->attempt.state.end,
               .age_ms = (client_now_us() - self->attempt.needs.read_us) / 1000);
    struct copy_view request = {.source_id = buf_span(&self->attempt.info.id),
                                .version = self->attempt.info.version,
                                .state = buf_span(part),
                                .state_us = state_us};
    int result = copy_tell(self, request);
    if (result == ERR_BAD_REQUEST && source_state_view(request.state).groups.count != 0) {
        LOCAL_BUF(rest); /* logd has taken the other groups, and nothing else */
        (void) site_explain(result, "at this site", &self->attempt.refused); /* returns `result` */
        pb_append_without(&rest, request.state, SOURCE_STATE__GROUPS);
        request.state = VIEW_WRITE(&rest, source_state, WITH(frozen, 0));
        result = copy_tell(self, request);
    }
    buf_reset(part);
    return result;
}

static int collect_remarks(const struct copy *self, struct buf *remarks)
{
    buf_append(remarks, buf_span(&self->attempt.info.remarks));
    buf_append(remarks, buf_span(&self->attempt.state.remarks));
    if (sweep_is_in_doubt(self)) {
        remarks_add(remarks, REMARK(CHANGED),
                    "it may have keys that Kafka has deleted. A planned promotion waits until the "
                    "two are compared");
    }
    buf_append(remarks, buf_span(&self->attempt.needs.remarks));
    return settings_remark_groups(self, remarks);
}

/* They come before their state, which may wait long, or fail, or allow a promotion. */
static int store_remarks(struct copy *self)
{
    LOCAL_BUF(remarks);
    struct copy_view request = {0};
    int result = collect_remarks(self, &remarks);
    site_put_remarks(self->mirror->home, &self->info, &remarks, &request);
    return result == 0 && request.has_remarks ? copy_tell(self, request) : result;
}

/* Only at the source's end: before it, the copy may lack a key's newer record. */
static int store_swept(struct copy *self)
{
    const struct offset_set *gone = &self->sweep.gone;
    int result = 0;
    for (uint64_t at = 1; result == 0 && gone->total != 0 && at < self->next;) {
        LOCAL_BUF(removed);
        at = offset_set_write(gone, at, self->next, STATE_PIECE_BYTES, &removed);
        result = copy_tell(self, (struct copy_view){WITH_MESSAGE(state, source_state,
                                                                 .removed = buf_span(&removed))});
    }
    if (result == 0) {
        sweep_note_removed(self);
    }
    return result;
}

/* Without `removes`, only the groups are stored. */
static int store_state(struct copy *self, bool removes)
{
    const struct attempt *attempt = &self->attempt;
    const struct source_state *state = &attempt->state;
    LOCAL_BUF(part);
    int result = settings_apply_groups(self);
    result = result == 0 ? store_remarks(self) : result;
    VIEW_EACH (source_group, group, source_state_view(buf_span(&state->groups)).groups) {
        if (result == 0 && !group.unchanged && settings_has_group(self, &group)) {
            result = part.size >= STATE_PIECE_BYTES ? store_part(self, &part, 0) : 0;
            pb_append_bytes(&part, SOURCE_STATE__GROUPS, group.encoded);
        }
    }
    uint64_t end = state->keep_from != 0 ? min_u64(state->keep_from, state->end) : state->end;
    for (uint64_t at = state->first; result == 0 && removes && at < end;) {
        LOCAL_BUF(removed);
        at = offset_set_write(&state->removed, at, end, STATE_PIECE_BYTES, &removed);
        VIEW_WRITE(&part, source_state, .removed = buf_span(&removed));
        result = at < end ? store_part(self, &part, 0) : 0;
    }
    bool is_whole = removes && attempt->taken.size == 0 && attempt->refused.size == 0 &&
                    attempt->left_out.size == 0 && attempt->info.end == state->end &&
                    !sweep_is_in_doubt(self);
    VIEW_WRITE(&part, source_state, .first_offset = removes ? min_u64(state->first, end) : 0,
               .frozen = is_whole ? state->frozen : 0, .epochs_above = state->epochs_above);
    result = result == 0 ? store_part(self, &part, attempt->state_sight.stamp_us) : result;
    /* A promotion waits for the next frozen state, or for ten still seconds. */
    self->attempt.may_rest = is_whole && attempt->refused.size == 0 &&
                             (state->frozen == 0) == self->mirror->type->is_railgun;
    known_stored(self, removes && state->keep_from == 0); /* an error ends the attempt */
    return result;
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
        reader_close(self, &self->attempt.sampler);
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
        result = result != 0 ? result : store_state(self, is_at_end || !settings_are_keyed(self));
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
    result = result == 0 && wants_state && attempt->state.end != 0 ? store_remarks(self) : result;
    result = result == 0 ? settings_apply(self) : result;
    result = result == 0 ? store_first(self, page_offset(&page, 0)) : result;
    if (result == 0 && attempt->state.end != 0 && !attempt->has_inherited) {
        attempt->has_inherited = true;
        result = inherit(self); /* old IDs come first, so that they expire first */
    }
    result = result == 0 ? store_page(self, &page) : result;
    result = result == 0 && page.is_at_end ? store_swept(self) : result;
    if (result == 0 && attempt->state.end != 0 && attempt->state.end <= self->next) {
        result = offer_state(self, page.is_at_end);
    }
    set_behind(self, !page.is_at_end || sweep_is_due(self) ||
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
    int result = describe(self);
    self->has_diverged = result == 0 && self->info.diverged;
    return self->has_diverged ? error_note(ERR_STREAM_CHANGED, "the copy has diverged") : result;
}

static int fill(struct copy *self)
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
    bool wants_state = attempt->state.end == 0 && copy_needs_state(self, &self->sight);
    bool reads = wants_state || attempt->state.end != 0 || self->is_behind ||
                 (is_listed && self->sight.end != self->next);
    result = result == 0 && reads ? advance(self, wants_state) : result;
    if (wants_state && !is_listed) {
        self->sight.end = attempt->info.end;
    }
    return result == 0 ? report(self, reads) : result;
}

/* --- the other jobs --- */

/* Make the remarks on a stream that has no copy. */
static int inspect(struct copy *self, struct buf *why)
{
    struct attempt *attempt = &self->attempt;
    int result =
        self->mirror->type->state(attempt->reader, self->sight.since_us, &attempt->state, why);
    if (result == 0) {
        buf_reset(&self->remarks);
        result = collect_remarks(self, &self->remarks);
    }
    return result;
}

static int plan(struct copy *self)
{
    int result = inspect(self, &self->why);
    if (result == 0) {
        settings_plan(self, &self->remarks);
    }
    return result;
}

/* The records that the source writes by itself are no split. */
static int find_split(struct copy *self, bool *ret_is_split)
{
    uint64_t from = max_u64(self->info.fork, self->watched_end);
    int result = attempt_begin(self);
    if (result == 0) {
        result = self->mirror->type->find_client(self->attempt.reader, from, self->sight.end,
                                                 ret_is_split, &self->why);
    }
    self->watched_end = result == 0 && !*ret_is_split ? self->sight.end : from;
    return result;
}

/* Report a split. After a forced promotion at the other site, this one has the outdated stream. */
static int watch(struct copy *self)
{
    LOCAL_BUF(advice);
    int result = self->info.has_fork ? 0 : copy_tell(self, (struct copy_view){0});
    bool is_split = true;
    if (result == 0 && self->mirror->type->find_client != NULL &&
        self->info.source_end <= self->info.fork) {
        result = find_split(self, &is_split);
    }
    if (settings_source_is_newer(self, self->info.encoded)) {
        buf_printf(
            &advice,
            "the other site has taken over. At this site, save the records from offset %" PRIu64
            " on, and delete the stream",
            copy_info_view(buf_span(&self->attempt.info.copy)).fork);
    }
    return result != 0 || !is_split
               ? result
               : copy_tell(self, (struct copy_view){WITH(source_end, self->sight.end),
                                                    WITH(warning, buf_span(&advice))});
}

static int do_job(struct copy *self)
{
    enum job job = self->sight.job;
    if (job == JOB_FILL || job == JOB_WAIT) {
        return job == JOB_FILL ? fill(self) : error_note(ERR_NO_QUORUM, "the stream has no leader");
    }
    if (job == JOB_WATCH && (self->sight.is_unlisted || self->sight.is_replaced)) {
        /* A split ends with the source's stream. */
        return copy_tell(self, (struct copy_view){WITH(source_end, 0), WITH(warning, span_of(""))});
    }
    if (job == JOB_WATCH && !self->mirror->type->is_railgun) {
        return watch(self);
    }
    int result = attempt_begin(self);
    result = result == 0 ? describe(self) : result;
    if (result == 0) {
        result = job == JOB_CREATE  ? settings_apply(self)
                 : job == JOB_ADOPT ? settings_adopt(self)
                 : job == JOB_WATCH ? watch(self)
                                    : plan(self);
    }
    if (site_explain(result, "at this site", &self->why) == ERR_BAD_CONFIG && job == JOB_CREATE) {
        outdated_name_rival(self);
    }
    if (result != 0 && job == JOB_CREATE && self->attempt.reader != NULL &&
        self->failures % INSPECT_TURNS == 1) {
        (void) inspect(self, &self->attempt.state_why); /* the stream itself is named anyway */
    }
    attempt_end(self);
    return result;
}

void copy_turn(struct copy *self)
{
    buf_reset(&self->why);
    self->has_diverged = false;
    int result = do_job(self);
    bool is_orphaned = self->sight.is_unlisted && self->why.size != 0 && /* the source says so */
                       (result == ERR_NOT_FOUND || result == ERR_STREAM_DELETED);
    self->failures = result != 0 ? self->failures + 1 : 0;
    if (site_explain(result, "at this site", &self->why) == 0) {
        return;
    }
    if (is_orphaned) {
        buf_set(&self->why,
                span_of("the source no longer has it. If that is intended, delete the copy"));
    } else if (self->has_diverged) {
        outdated_renew(self);
    }
    attempt_end(self);
    if (self->epoch != 0 && (self->has_diverged || is_orphaned || result == ERR_TOO_LARGE ||
                             result == ERR_CORRUPT || self->failures > FAILURES_QUIET)) {
        /* If this fails, too, the next turn tries again. */
        (void) copy_tell(self,
                         (struct copy_view){.problem = copy_problem(&self->why),
                                            .source_end = self->has_diverged ? 0 : self->sight.end,
                                            .orphaned = is_orphaned,
                                            .diverged = self->has_diverged});
    }
}

struct span copy_problem(struct buf *why)
{
    why->size = min_u64(why->size, PROBLEM_BYTES_MAX);
    for (size_t i = 0; i < why->size; i++) {
        why->data[i] = why->data[i] < ' ' || why->data[i] > '~' ? '?' : why->data[i];
    }
    return buf_span(why);
}

void copy_reset(struct copy *self)
{
    attempt_end(self);
    sweep_release(&self->sweep);
    buf_release(&self->answer);
    buf_release(&self->why);
    buf_release(&self->refusal);
    buf_release(&self->remarks);
    *self =
        (struct copy){.mirror = self->mirror, .name = self->name, .watched_end = self->watched_end};
}
