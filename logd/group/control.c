/* group_control: what operators do to a group: pause, seek, release delayed messages. */

#include "logd/group/private.h"

bool group_pause(struct group *self, uint32_t how)
{
    group_start(self);
    if (self->paused == how) {
        return false;
    }
    self->paused = how;
    self->paused_new = true;
    self->deaths.breaker = (struct group_breaker){0};
    return true;
}

uint32_t group_pause_reason(const struct group *self)
{
    return self->is_started ? self->paused : self->state.paused;
}

bool group_is_paused(const struct group *self)
{
    return group_pause_reason(self) != 0;
}

void group_take_all(struct group *self, uint64_t last)
{
    MEMBER_EACH (self, member) {
        if (ranges_count(member->held) > 0) {
            member->is_stale |= self->keys != NULL;
            self->held -= group_dues_clear_range(&member->deadlines, member->held, 0, last);
            removed_let_go(self, member, 0, last);
        }
    }
}

void group_members_changed(struct group *self)
{
    MEMBER_EACH (self, member) {
        group_member_changed(self, member);
    }
    group_head_moved(self);
    INVARIANT_SLOW(group_check_step(self));
}

void group_seek(struct group *self, uint64_t floor)
{
    group_start(self);
    /* Acknowledgements on their way must not count for the next delivery of their messages. */
    MEMBER_EACH (self, member) {
        member->is_stale |=
            member->tells_busy && !self->exclusive.is_on && ranges_count(member->held) > 0;
    }
    group_take_all(self, UINT64_MAX);
    exclusive_renew_epoch(self);
    ranges_clear(self->acked);
    ranges_clear(self->ready);
    ranges_clear(self->delayed);
    ranges_clear(self->skipped);
    ranges_clear(self->tries);
    ranges_clear(self->acked_new); /* these acknowledgements are from before the seek */
    ranges_clear(self->tries_new);
    ranges_clear(self->delayed_new);
    ranges_clear(self->resumed_new);
    group_dues_clear(&self->ready_dues);
    group_dues_clear(&self->delayed_dues);
    self->floor = floor;
    self->cursor = floor + 1;
    self->delivered_proposed = floor;
    self->seek_new = floor + 1;
    self->bypassed = group_bypassed_upto(self->bypassed, floor);
    self->is_full = false;
    self->exclusive.order_next = 0;
    deaths_seek(self);
    counts_seek(self);
    buf_release(&self->holders_new);
    suspects_release(self);
    if (self->keys != NULL) {
        keys_destroy(self);
        keys_new(self);
    }
    if (self->priorities != NULL) {
        lanes_destroy(self);
        lanes_new(self);
    }
    group_members_changed(self);
}

void group_bypass(struct group *self, struct range range)
{
    INVARIANT(self->seek_new != 0);
    self->bypassed = range;
}

struct range group_bypassed(const struct group *self)
{
    return self->is_started ? self->bypassed : self->state.bypassed;
}

void group_set_note(struct group *self, struct span note)
{
    group_start(self);
    buf_set(&self->note, note);
    self->is_note_new = note.size != 0;
}

struct span group_note(const struct group *self)
{
    return buf_span(self->note.size != 0 ? &self->note : &self->state.note);
}

uint64_t group_release_range(struct group *self, uint64_t number, uint64_t first, uint64_t last)
{
    uint64_t released = 0;
    struct range range;
    group_start(self);
    MEMBER_EACH (self, member) {
        if (number != 0 && member->number != number) {
            continue;
        }
        uint64_t returned = exclusive_before_return(self, member, first, last);
        uint64_t before = released;
        while (ranges_find_from(member->held, first, &range) && range.first <= last) {
            uint64_t from = max_u64(first, range.first);
            uint64_t until = min_u64(last, range.last);
            group_take_back(self, member, from, until, member->number);
            released += range_length(from, until);
        }
        if (released > before) { /* report the release only to members that lost messages */
            exclusive_after_return(self, member, returned);
            member->is_stale = self->keys != NULL;
        }
    }
    while (number == 0 && ranges_find_from(self->delayed, first, &range) && range.first <= last) {
        uint64_t from = max_u64(first, range.first);
        uint64_t until = min_u64(last, range.last);
        group_dues_clear_range(&self->delayed_dues, self->delayed, from, until);
        ranges_set(self->delayed_new, from, until, 0);
        group_make_ready(self, from, until, self->clock_ms, 0);
        released += range_length(from, until);
    }
    group_members_changed(self);
    return released;
}
