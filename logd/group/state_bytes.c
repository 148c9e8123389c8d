/* group_state_bytes: reads and writes the replicated state of a group: GroupState in the database,
 * OfGroup in log entries. The bytes come from our own journal, but are checked like untrusted
 * input; unknown fields are ignored. */
#include "logd/group/state.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/ranges_walk.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"

/* --- writing --- */

/* A state may have millions of these small messages, so they are written without a view.
 * Their fields are numbered from 1. */
static void append_numbers(struct buf *out, uint32_t number, const uint64_t *fields, size_t count)
{
    uint8_t *room = buf_reserve(out, (count + 1) * (PB_VARINT_SIZE_MAX + 1));
    uint8_t *size = pb_put_varint(room, (uint64_t) number << 3 | PB_BYTES);
    uint8_t *at = size + 1;
    for (size_t i = 0; i < count; i++) {
        *at = (uint8_t) ((i + 1) << 3 | PB_VARINT);
        at = pb_put_varint(at + 1, fields[i]);
    }
    *size = (uint8_t) (at - size - 1);
    buf_advance(out, (size_t) (at - room));
}

void group_attempt_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          struct group_tries tries)
{
    append_numbers(out, number, (uint64_t[]){first, last, tries.attempt, tries.failed}, 4);
}

void group_delayed_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          uint64_t due_ms)
{
    append_numbers(out, number, (uint64_t[]){first, last, due_ms}, 3);
}

void group_bypassed_append(struct buf *out, uint32_t number, struct range range)
{
    if (range.last != 0) {
        range_append(out, number, range.first, range.last);
    }
}

void group_state_encode(const struct group_state *self, struct buf *out)
{
    uint64_t floor = group_state_floor(self); /* restore and repair read only this */
    VIEW_WRITE(out, group_state, WITH(group_id, self->id), WITH(name, span_of(self->name)),
               WITH(spec, buf_span(&self->spec)), WITH(floor, floor));
    if (floor < self->floor) {
        range_append(out, GROUP_STATE__ACKED, floor + 1, self->floor);
    }
    RANGE_WALK (range, self->acked) {
        append_numbers(out, GROUP_STATE__ACKED, (uint64_t[]){range->first, range->last}, 2);
    }
    RANGE_WALK (range, self->attempts) {
        group_attempt_append(out, GROUP_STATE__ATTEMPTS, range->first, range->last,
                             group_tries_unpack(range->value));
    }
    pb_append_varint(out, GROUP_STATE__DELIVERED, self->delivered);
    RANGE_WALK (range, self->delayed) {
        group_delayed_append(out, GROUP_STATE__DELAYED, range->first, range->last, range->value);
    }
    group_dead_encode(&self->dead, out);
    if (self->epoch.epoch != 0) {
        group_epoch_append(out, GROUP_STATE__EPOCH, self->epoch.epoch,
                           buf_span(&self->epoch.owner));
    }
    VIEW_WRITE(out, group_state, .paused = self->paused, .gap_records = self->gap_records);
    group_behind_append(out, GROUP_STATE__BEHIND, self->behind.offsets, self->behind.counts);
    VIEW_WRITE(out, group_state, .note = buf_span(&self->note), .key_seed = self->key_seed,
               .copied_sum = self->copied_sum, .incoming = buf_span(&self->incoming));
    group_holders_append(&self->holders, out, GROUP_STATE__HOLDERS);
    (void) group_tally_append(&self->tally, out, GROUP_STATE__TALLY, 0, SIZE_MAX); /* all */
    group_bypassed_append(out, GROUP_STATE__BYPASSED, self->bypassed);
}

/* --- reading --- */

static bool range_is_sound(uint64_t first, uint64_t last)
{
    return first > 0 && first <= last && last <= GROUP_OFFSET_MAX;
}

/* The apply functions return whether the fields are valid. If `self` is NULL, they only check. */
static bool apply_ranges(struct group_state *self, struct view_list list,
                         void (*apply)(struct group_state *self, uint64_t first, uint64_t last))
{
    struct hot_range item;
    for (struct span bytes; view_next_bytes(&list, &bytes);) {
        if (hot_range_read(bytes, &item) != 0 || !range_is_sound(item.first, item.last)) {
            return false;
        }
        if (self != NULL) {
            apply(self, item.first, item.last);
        }
    }
    return true;
}

static bool apply_attempts(struct group_state *self, struct view_list list)
{
    struct attempt_view item;
    for (struct span bytes; view_next_bytes(&list, &bytes);) {
        if (attempt_view_check(bytes, &item) != 0 || !range_is_sound(item.first, item.last)) {
            return false;
        }
        if (self != NULL) {
            group_state_try(self, item.first, item.last,
                            (struct group_tries){item.attempt, item.failed});
        }
    }
    return true;
}

static bool apply_delayed(struct group_state *self, struct view_list list)
{
    struct delayed_view item;
    for (struct span bytes; view_next_bytes(&list, &bytes);) {
        if (delayed_view_read(bytes, &item) != 0 || !range_is_sound(item.first, item.last)) {
            return false;
        }
        if (self != NULL) {
            group_state_delay(self, item.first, item.last, item.due_ms);
        }
    }
    return true;
}

static bool apply_delivered(struct group_state *self, uint64_t delivered)
{
    if (self != NULL && delivered > self->delivered) {
        self->delivered = delivered;
    }
    return delivered <= GROUP_OFFSET_MAX;
}

static bool apply_behind(struct group_state *self, struct view_list list)
{
    for (struct span bytes; view_next_bytes(&list, &bytes);) {
        if (group_behind_apply(self != NULL ? &self->behind : NULL, bytes) != 0) {
            return false;
        }
    }
    return true;
}

static bool apply_tally(struct group_state *self, struct span bytes)
{
    struct tally_view tally;
    if (bytes.size == 0) {
        return true;
    }
    if (tally_view_read(bytes, &tally) != 0) {
        return false;
    }
    if (self != NULL) {
        self->tally = (struct group_tally){
            self->tally.firsts != NULL ? self->tally.firsts : ranges_new(), tally.sequence,
            tally.offset, tally.calm_sequence, tally.calm_offset};
    }
    VIEW_EACH (numbered, item, tally.firsts) {
        if (!range_is_sound(item.first, item.last)) {
            return false;
        }
        if (self != NULL) {
            group_state_number(self, item.first, item.last, item.sequence);
        }
    }
    return true;
}

/* The order matters: a counter ends the delay of its message, for example. */
static bool apply_changes(struct group_state *self, const struct entry_acks__of_group_view *acks)
{
    struct group_epoch *epoch = self != NULL ? &self->epoch : NULL;
    return apply_ranges(self, acks->resumed, group_state_uncover) &&
           apply_ranges(self, acks->acked, group_state_ack) &&
           apply_attempts(self, acks->attempts) && apply_delivered(self, acks->delivered) &&
           apply_delayed(self, acks->delayed) && group_dead_apply(self, acks) == 0 &&
           (!acks->has_epoch || group_epoch_apply(epoch, acks->epoch) == 0) &&
           apply_behind(self, acks->behind) && apply_tally(self, acks->tally) &&
           group_holders_apply(self != NULL ? &self->holders : NULL, acks->holders);
}

int group_state_check_acks(struct span of_group, uint64_t *ret_group_id)
{
    struct entry_acks__of_group_view acks;
    int error =
        view_read_strictly(&entry_acks__of_group_view_type, VIEW_STRICT_ALL, of_group, &acks);
    if (error != 0 || acks.group_id == 0 || acks.seek_floor > GROUP_OFFSET_MAX ||
        !apply_changes(NULL, &acks)) {
        return ERR_BAD_FORMAT;
    }
    *ret_group_id = acks.group_id;
    return 0;
}

void group_state_apply_acks(struct group_state *self, struct span of_group)
{
    struct entry_acks__of_group_view acks = entry_acks__of_group_view(of_group);
    self->copied_sum = 0;
    buf_release(&self->incoming);
    if (acks.seek_floor != 0) {
        group_state_seek(self, acks.seek_floor - 1);
    }
    bool is_valid = apply_changes(self, &acks);
    INVARIANT(is_valid); /* checked by group_state_check_acks */
    if (acks.has_bypassed) {
        group_state_bypass(self, acks.bypassed);
    }
    self->paused = acks.has_paused ? acks.paused : self->paused;
    if (acks.has_note) {
        buf_set(&self->note, acks.note);
    }
    if (acks.behind.count != 0) {
        group_behind_raise(&self->behind, 0);
    }
    INVARIANT_SLOW(group_state_invariant(self));
}

int group_state_decode(struct group_state *self, struct span bytes)
{
    struct group_state_view state;
    int error = view_read_strictly(&group_state_view_type, VIEW_STRICT_ALL, bytes, &state);
    group_state_init(self, state.group_id);
    self->floor = state.floor;
    self->delivered = state.floor;
    self->gap_records = state.gap_records;
    self->paused = state.paused;
    buf_append(&self->note, state.note);
    self->key_seed = state.key_seed;
    self->copied_sum = state.copied_sum;
    buf_append(&self->incoming, state.incoming);
    bool is_valid = error == 0 && state.group_id != 0 && state.floor <= GROUP_OFFSET_MAX &&
                    group_state_configure(self, state.name, state.spec) == 0 &&
                    apply_ranges(self, state.acked, group_state_ack) &&
                    apply_attempts(self, state.attempts) &&
                    apply_delivered(self, state.delivered) && apply_delayed(self, state.delayed) &&
                    group_dead_decode(&self->dead, &state) == 0 &&
                    (!state.has_epoch || group_epoch_apply(&self->epoch, state.epoch) == 0) &&
                    apply_behind(self, state.behind) && apply_tally(self, state.tally) &&
                    group_holders_apply(&self->holders, state.holders);
    if (!is_valid) {
        group_state_release(self);
        return ERR_BAD_FORMAT;
    }
    group_behind_raise(&self->behind, 0);
    group_state_bypass(self, state.bypassed);
    return 0;
}
