/* erasure: see the header. Owns attempt.erasure. Must never confirm an erasure while this site may
 * still have its records. */
#include "copier/erasure.h"

#include "common/base/err.h"
#include "copier/copy.h"

enum { POLL_US = 1000000 };

static bool is_running(const struct copy *self)
{
    return self->info.erasure > self->mirror->erasures.done;
}

/* One copy asks for all copies of the mirror. After an error, the next question comes as usual. */
static void ask_site(struct mirror *mirror)
{
    uint64_t now_us = client_now_us();
    uint64_t asked_us = mirror->erasures.asked_us;
    if (now_us < asked_us + POLL_US ||
        !atomic_compare_exchange_strong(&mirror->erasures.asked_us, &asked_us, now_us)) {
        return;
    }
    LOCAL_BUF(body);
    if (SITE_ASK(mirror->home, ERASURES, &body) == 0) {
        mirror->erasures.done = erasures_ok_view(buf_span(&body)).done;
    }
}

void erasure_poll(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    if (is_running(self)) {
        ask_site(self->mirror);
    }
    if (attempt->erasure.confirmed != self->info.source_erasure) {
        attempt->may_rest = false; /* the source waits only for the copiers that it hears */
        attempt->state_due_us = is_running(self) ? attempt->state_due_us : 0;
    }
}

struct copier_view erasure_name_copier(struct copy *self)
{
    self->attempt.erasure.confirmed = is_running(self) ? 0 : self->info.source_erasure;
    return (struct copier_view){.id = hash_bytes(uuid_span(&self->sight.id), 0),
                                .end = self->next,
                                .erased = self->attempt.erasure.confirmed};
}

int erasure_confirm_promoted(struct copy *self)
{
    int result = self->info.has_fork ? 0 : copy_tell(self, (struct copy_view){0});
    erasure_poll(self);
    if (result != 0 || is_running(self) || self->info.erasure == 0) {
        return result;
    }
    result = attempt_begin(self);
    if (result == 0) {
        struct source_state state = {.head_only = true, .copier = erasure_name_copier(self)};
        state.copier.end = self->info.fork;
        result = self->mirror->type->state(self->attempt.reader, 0, &state, &self->why);
        source_state_release(&state);
    }
    attempt_end(self);
    if (result != 0 && result != ERR_NOT_FOUND && result != ERR_STREAM_DELETED) {
        return result;
    }
    buf_reset(&self->why);
    return copy_tell(self, (struct copy_view){WITH(erasure, 0)});
}

static bool is_new(const struct copy *self)
{
    uint64_t number = self->attempt.state.erasure;
    return number != 0 && number != self->info.source_erasure;
}

bool erasure_is_due(const struct copy *self)
{
    return is_new(self) && !self->attempt.erasure.is_refused;
}

int erasure_begin(struct copy *self, uint64_t removed_below)
{
    const struct source_state *state = &self->attempt.state;
    struct erasure *erasure = &self->attempt.erasure;
    if (!is_new(self)) {
        return 0;
    }
    /* A busy work queue always keeps its newest jobs, so the ends of later states do not count. */
    erasure->end = erasure->seen == state->erasure ? erasure->end : state->end;
    erasure->seen = state->erasure;
    if (removed_below < erasure->end) {
        return 0;
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, erase, .stream = span_of(self->name), .stream_id = uuid_span(&self->sight.id),
               .hurries = true);
    int result = SITE_ASK(self->mirror->home, ERASE, &body);
    erasure->is_refused = result == ERR_UNSUPPORTED;
    if (result != 0) {
        return erasure->is_refused ? 0 : result;
    }
    return copy_tell(self, (struct copy_view){.source_erasure = state->erasure,
                                              .erasure = erase_ok_view(buf_span(&body)).erasure});
}

void erasure_remark(const struct copy *self, struct buf *remarks)
{
    if (self->attempt.erasure.is_refused) {
        remarks_add(remarks, REMARK(CHANGED),
                    "this site still has the bytes of records that the source has erased. It can "
                    "erase them only at level 7: finish its upgrade");
    }
}
