/* needs: see the header. Owns attempt.needs. Must never let records wait for another copy. */
#include "copier/needs.h"

#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "copier/copy.h"

enum { STUCK_US = 10000000 };

void needs_begin(struct copy *self)
{
    struct needs *needs = &self->attempt.needs;
    needs->rest = source_state_view(buf_span(&self->attempt.state.needs)).needs;
    needs->read_us = needs->sound_us = client_now_us();
    needs->stamp_us = 0;
    needs->is_before_gap = false;
    /* The relay does not note which queues have got its messages. */
    self->attempt.state.needs_all |= strcmp(self->name, AMQP_RELAY_STREAM) == 0;
}

static void give_up(struct needs *self, struct span stream)
{
    LOCAL_BUF(remark);
    remarks_add(&remark, REMARK(LEFT_BEHIND),
                "its groups have stored outputs or dead letters in '%.*s', which is not copied",
                (int) stream.size, (const char *) stream.data);
    if (self->remarks.size == 0 ||
        memmem(self->remarks.data, self->remarks.size, remark.data, remark.size) == NULL) {
        buf_append(&self->remarks, buf_span(&remark));
    }
}

/* *ret_end is the end of the other copy, or UINT64_MAX if waiting for it would not help. */
static int look(struct copy *self, struct span stream, uint64_t *ret_end)
{
    struct needs *needs = &self->attempt.needs;
    LOCAL_BUF(body);
    *ret_end = UINT64_MAX;
    if (!copy_has_fellow(self, stream)) {
        give_up(needs, stream);
        return 0;
    }
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_STREAM, .name = stream);
    int result = SITE_ASK(self->mirror->home, DESCRIBE, &body);
    if (result != 0) {
        return result;
    }
    struct stream_info_view info = stream_info_view(describe_ok_view(buf_span(&body)).stream);
    struct stream_spec_view spec = stream_spec_view(info.spec);
    struct copy_info_view copy = copy_info_view(info.copy);
    bool is_copy = spec.copy_of.size != 0;
    needs->stamp_us = needs->stamp_us != 0 ? needs->stamp_us : copy.now_us;
    /* The runs of a table of timers are in a further stream, whose copy may be marked. */
    self->attempt.state.needs_all |= is_copy && (copy.gap_us != 0 || spec.timers_of.size != 0);
    if (is_copy && copy.problem.size == 0) {
        needs->sound_us = client_now_us();
    }
    if (is_copy ? copy.diverged : spec.frozen == 0) { /* a frozen one is about to become a copy */
        if (!copy.has_fork) {
            give_up(needs, stream);
        }
    } else if (!is_copy || copy.complete_us <= needs->stamp_us) { /* a repair may have cut it */
        *ret_end = info.next_offset;
    }
    return 0;
}

/* A newer state would need even more, so this one is kept, except after a freeze or a gap. The
 * request for a state also makes a source keep its moved messages again. */
static enum needs_verdict wait_on(struct copy *self)
{
    struct needs *needs = &self->attempt.needs;
    needs->is_late |= client_now_us() > needs->read_us + STATE_US;
    bool has_changed = self->sight.change != self->attempt.state_sight.change;
    return has_changed || needs->is_before_gap ? NEEDS_RENEW : NEEDS_WAIT;
}

/* A stream whose copy is missing or stopped may have been deleted: a newer state shows that. */
static enum needs_verdict wait_for(struct copy *self, struct span stream)
{
    struct needs *needs = &self->attempt.needs;
    /* A large state is read again later: a microsecond for each byte. */
    if (client_now_us() < needs->sound_us + STUCK_US + self->attempt.state.groups.size) {
        return wait_on(self);
    }
    buf_reset(&needs->problem);
    buf_printf(&needs->problem,
               "its groups wait for the copy of '%.*s', which has their outputs or dead letters",
               (int) stream.size, (const char *) stream.data);
    return NEEDS_RENEW;
}

enum needs_verdict needs_check(struct copy *self)
{
    struct needs *needs = &self->attempt.needs;
    const struct source_state *state = &self->attempt.state;
    struct span stream = {0};
    struct span item;
    uint64_t end = 0;
    for (struct view_list rest = needs->rest; view_next_bytes(&rest, &item); needs->rest = rest) {
        struct stream_end_view need = stream_end_view(item);
        if (need.stream.size == 0) {
            continue; /* it was deleted */
        }
        if (!span_equal(need.stream, stream) && look(self, need.stream, &end) != 0) {
            end = 0; /* it has no copy or no leader yet */
        }
        stream = need.stream;
        if (end < need.end) {
            return wait_for(self, stream);
        }
        needs->stamp_us = 0;
    }
    /* A planned promotion waits for the streams of the pipeline itself, and for no others. */
    const struct lap *lap = state->frozen != 0 ? &self->mirror->frozen_lap : &self->mirror->lap;
    if (state->needs_all && lap->whole_us < needs->read_us) {
        return wait_on(self);
    }
    buf_reset(&needs->problem);
    needs->is_late = false;
    return NEEDS_MET;
}

/* --- marks --- */

int needs_note_page(struct copy *self, const struct page *page)
{
    if (page->unkept_end <= page->from || page->count == page->next - page->from) {
        return 0;
    }
    if (page->unkept_end == UINT64_MAX) {
        buf_append_text(&self->why, "the source has not yet stored the outputs of finished jobs");
        return ERR_AGAIN;
    }
    self->attempt.needs.is_before_gap = true;
    self->attempt.state_due_us = 0;
    return copy_tell(self, (struct copy_view){WITH(gap, true)});
}

int needs_note_stored(struct copy *self)
{
    if (self->attempt.needs.is_before_gap) {
        self->attempt.may_rest = false;
        return 0;
    }
    return self->info.gap_us != 0 ? copy_tell(self, (struct copy_view){WITH(gap, false)}) : 0;
}

/* --- laps --- */

void lap_visit(struct lap *self, struct lap_goal *goal, const struct sight *sight,
               const struct list_item_view *item)
{
    goal->first_us = goal->first_us != 0 ? goal->first_us : sight->since_us;
    if (goal->end == 0 || self->began_us == 0) {
        goal->end = sight->end;
    }
    struct copy_info_view copy = copy_info_view(item->copy);
    self->has_gap |= self->began_us != 0 && copy.gap_us != 0 && copy.gap_us != goal->gap_us;
    goal->gap_us = copy.gap_us;
    self->lacks_copy |= item->copy_of.size == 0 && !copy.has_fork && goal->end != 1;
    bool will_come =
        item->copy_of.size != 0 ? !copy.diverged : sight->since_us < goal->first_us + STUCK_US;
    self->is_open |= will_come && (goal->end == 0 || item->next_offset < goal->end);
}

void lap_end_round(struct lap *self, uint64_t since_us)
{
    self->began_us = self->began_us != 0 ? self->began_us : since_us;
    if (!self->is_open && !self->has_gap) {
        self->done_us = self->began_us;
        self->whole_us = self->lacks_copy ? self->whole_us : self->began_us;
    }
    if (!self->is_open || self->has_gap) {
        self->began_us = 0;
    }
    self->is_open = self->has_gap = self->lacks_copy = false;
}
