/* copy: see the header. Gives each turn to its job, and reports why it has failed. */
#include "copier/copy.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/mirror.h"

enum {
    PROBLEM_BYTES_MAX = 500,
    INSPECT_TURNS = 8,  /* a stream without a copy is asked for its groups once in so many */
    FAILURES_QUIET = 5, /* an election at either site is no problem */
};

int copy_tell(struct copy *self, struct copy_view request)
{
    request.stream = span_of(self->name);
    request.stream_id = uuid_span(&self->sight.id);
    request.epoch = self->epoch;
    LOCAL_BUF(body);
    copy_view_write(&body, &request);
    int result = SITE_ASK(self->mirror->home, COPY, &body);
    if (result == 0) {
        buf_set(&self->answer, buf_span(&body));
        struct copy_ok_view answer = copy_ok_view(buf_span(&self->answer));
        self->next = answer.next_offset;
        self->info = copy_info_view(answer.copy);
    }
    if (result == ERR_QUOTA || result == ERR_STORAGE_FULL) {
        self->mirror->full_us = client_now_us();
    }
    if (result == ERR_FENCED || result == ERR_TIMEOUT) {
        self->epoch = 0; /* then a request that comes late has no effect */
    }
    return result;
}

int copy_delete(const struct copy *self)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, delete, .kind = RAILGUN__KIND__KIND_STREAM, .name = span_of(self->name),
               .stream_id = uuid_span(&self->sight.id), .copy_of = self->mirror->name,
               .reads_unconfirmed = true);
    return SITE_ASK(self->mirror->home, DELETE, &body);
}

bool mirror_takes(const struct mirror *self, struct span stream)
{
    return self->takes_relay && span_is(stream, AMQP_RELAY_STREAM)
               ? !mirror_excludes(&self->choice, stream)
               : mirror_chooses(&self->choice, stream);
}

bool copy_has_fellow(const struct copy *self, struct span stream)
{
    LOCAL_BUF(body);
    struct stream_info_view info;
    struct span timed = mirror_timed_topic(stream); /* a table is created after its stream */
    if (timed.size != 0 && self->sight.job != JOB_PLAN &&
        site_describe(self->mirror->home, timed, &body, &info) == 0 &&
        stream_spec_view(info.spec).timers) {
        return span_equal(copy_info_view(info.copy).mirror, self->mirror->name);
    }
    bool is_chosen = mirror_takes(self->mirror, stream);
    if (is_chosen || self->sight.job == JOB_PLAN) {
        return is_chosen;
    }
    buf_reset(&body);
    int result = site_describe(self->mirror->home, stream, &body, &info);
    if (result != 0) { /* in doubt, the groups wait for it */
        return result != ERR_NOT_FOUND && result != ERR_STREAM_DELETED && result != ERR_DENIED;
    }
    return span_equal(copy_info_view(info.copy).mirror, self->mirror->name);
}

int copy_collect_remarks(const struct copy *self, struct buf *remarks)
{
    buf_append(remarks, buf_span(&self->attempt.info.remarks));
    buf_append(remarks, buf_span(&self->attempt.state.remarks));
    if (sweep_is_in_doubt(self)) {
        remarks_add(remarks, REMARK(CHANGED),
                    "it may have keys that Kafka has deleted. A planned promotion waits until the "
                    "two are compared");
    }
    buf_append(remarks, buf_span(&self->attempt.needs.remarks));
    erasure_remark(self, remarks);
    return settings_remark_groups(self, remarks);
}

/* --- the jobs --- */

/* Make the remarks on a stream that has no copy. */
static int inspect(struct copy *self, struct buf *why)
{
    struct attempt *attempt = &self->attempt;
    int result =
        self->mirror->type->state(attempt->reader, self->sight.since_us, &attempt->state, why);
    if (result == 0) {
        buf_reset(&self->remarks);
        result = copy_collect_remarks(self, &self->remarks);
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

static int do_job(struct copy *self)
{
    enum job job = self->sight.job;
    if (job == JOB_FILL || job == JOB_WAIT) {
        return job == JOB_FILL ? fill_turn(self)
                               : error_note(ERR_NO_QUORUM, "the stream has no leader");
    }
    if (job == JOB_CONFIRM) {
        return erasure_confirm_promoted(self);
    }
    if (job == JOB_WATCH && (self->sight.is_unlisted || self->sight.is_replaced)) {
        /* A split ends with the source's stream. */
        return copy_tell(self, (struct copy_view){WITH(source_end, 0), WITH(warning, span_of(""))});
    }
    if (job == JOB_WATCH && !self->mirror->type->can_take_over) {
        return watch_turn(self);
    }
    int result = attempt_begin(self);
    result = result == 0 ? attempt_describe(self) : result;
    if (result == 0) {
        result = job == JOB_CREATE  ? settings_apply(self)
                 : job == JOB_ADOPT ? settings_adopt(self)
                 : job == JOB_WATCH ? watch_turn(self)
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

/* What holds between two turns. */
static void copy_invariant(const struct copy *self)
{
    const struct attempt *attempt = &self->attempt;
    INVARIANT(attempt->has_state == (attempt->state.end != 0));
    if (self->failures != 0) { /* nothing that was read outlives an error */
        INVARIANT(attempt->reader == NULL);
    }
    if (attempt->has_agreed) {
        INVARIANT(attempt->reader != NULL);
    }
    if (attempt->has_state || attempt->has_sample || attempt->may_rest || self->is_behind) {
        INVARIANT(attempt->has_agreed);
    }
    if (attempt->has_state) {
        INVARIANT(attempt->state_failing_s == 0);
        INVARIANT(!attempt->may_rest);
    }
    if (attempt->hold.since_us != 0) {
        INVARIANT(attempt->has_agreed);
        INVARIANT(!self->is_behind);
    }
    if (attempt->has_sample) {
        INVARIANT(attempt->sampler != NULL);
    }
}

static void turn_failed(struct copy *self, int result)
{
    bool is_orphaned = self->sight.is_unlisted && self->why.size != 0 && /* the source says so */
                       (result == ERR_NOT_FOUND || result == ERR_STREAM_DELETED);
    (void) site_explain(result, "at this site", &self->why); /* returns `result` */
    if (ended_try_to_delete(self, is_orphaned)) {
        is_orphaned = self->has_diverged = false;
    } else if (is_orphaned) {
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

void copy_turn(struct copy *self)
{
    buf_reset(&self->why);
    self->has_diverged = false;
    int result = do_job(self);
    self->failures = result != 0 ? self->failures + 1 : 0;
    if (result != 0) {
        turn_failed(self, result);
    } else {
        self->gone_us = 0;
    }
    copy_invariant(self);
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
    buf_release(&self->bindings);
    buf_release(&self->remarks);
    *self =
        (struct copy){.mirror = self->mirror, .name = self->name, .watched_end = self->watched_end};
}
