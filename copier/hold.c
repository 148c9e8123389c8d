/* hold: see the header. Owns attempt.hold. Must never give up: the copy would then have neither a
 * timer nor its run. */
#include "copier/hold.h"

#include "common/base/minmax.h"
#include "copier/copy.h"

enum { QUIET_US = 10000000 };

static struct span stream_of(const struct copy *self)
{
    return stream_spec_view(buf_span(&self->attempt.info.spec)).timers_of;
}

void hold_begin(struct copy *self, struct page *page)
{
    if (stream_of(self).size != 0) {
        self->attempt.hold = (struct hold){.since_us = client_now_us(), .page = *page};
        *page = (struct page){0};
        attempt_set_behind(self, false);
    }
}

/* Set `end`, unless the source still has to store the runs. */
static int ask_table(struct copy *self)
{
    struct hold *hold = &self->attempt.hold;
    struct source_state state = {.head_only = true};
    int result = self->mirror->type->state(self->attempt.reader, 0, &state, &self->why);
    hold->round = hold->round != 0 ? hold->round : state.round;
    if (result == 0 && (state.round == 0 || state.round != hold->round)) {
        struct span need = view_last_bytes(source_state_view(buf_span(&state.needs)).needs);
        hold->end = max_u64(stream_end_view(need).end, 1);
    }
    source_state_release(&state);
    return result;
}

/* Lower `end` to that of the stream at the source: a repair may have cut it. */
static int ask_stream(struct copy *self)
{
    const struct source_type *type = self->mirror->type;
    struct source_state state = {.head_only = true};
    struct reader *reader = NULL;
    LOCAL_BUF(name);
    buf_append(&name, stream_of(self));
    int result = type->open(self->mirror->source, buf_text(&name), &reader, &self->why);
    result = result == 0 ? type->state(reader, 0, &state, &self->why) : result;
    if (result == 0) {
        self->attempt.hold.end = min_u64(self->attempt.hold.end, state.end);
    }
    source_state_release(&state);
    attempt_close_reader(self, &reader);
    return result;
}

/* Below the result, this site has the records of the source's stream. */
static uint64_t copied_end(struct copy *self, bool *ret_goes_on)
{
    LOCAL_BUF(room);
    struct stream_info_view info;
    (void) site_describe(self->mirror->home, stream_of(self), &room, &info); /* or it is empty */
    struct copy_info_view copy = copy_info_view(info.copy);
    bool is_ours = span_equal(copy.mirror, self->mirror->name) && !copy.diverged;
    self->attempt.state.needs_all |= is_ours && copy.gap_us != 0; /* it may lack the runs */
    *ret_goes_on = is_ours && !copy.has_fork && copy.problem.size == 0;
    return !is_ours ? 1 : copy.has_fork ? copy.fork : info.next_offset;
}

static void note_waiting(struct copy *self, bool goes_on)
{
    const struct hold *hold = &self->attempt.hold;
    struct needs *needs = &self->attempt.needs;
    struct span stream = stream_of(self);
    needs->is_late = client_now_us() > hold->since_us + STATE_US;
    if (!goes_on && client_now_us() > hold->since_us + QUIET_US) {
        buf_printf(&needs->problem, "its timers wait until %s '%.*s' has stored their runs",
                   hold->end != 0 ? "the copy of" : "the source's stream", (int) stream.size,
                   (const char *) stream.data);
    }
}

int hold_try_to_end(struct copy *self, struct page *ret_page)
{
    struct hold *hold = &self->attempt.hold;
    bool goes_on = false;
    if (hold->since_us == 0) {
        return 0;
    }
    int result = hold->end == 0 ? ask_table(self) : 0;
    uint64_t copied = hold->end > 1 ? copied_end(self, &goes_on) : 1;
    result = result == 0 && copied < hold->end ? ask_stream(self) : result;
    buf_reset(&self->attempt.needs.problem);
    if (hold->end == 0 || copied < hold->end) {
        note_waiting(self, goes_on);
        return result;
    }
    self->attempt.needs.is_late = false;
    *ret_page = hold->page;
    *hold = (struct hold){0};
    return result;
}
