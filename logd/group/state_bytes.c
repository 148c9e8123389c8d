/* group_state_bytes: reads and writes the replicated state of a group: GroupState in the database,
 * OfGroup in log entries. The bytes come from our own journal, but are checked like untrusted
 * input; unknown fields are ignored. */
#include "logd/group/state.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

/* The fields of an entry, in the order in which they are applied. */
static const uint32_t acks_order[] = {
    ENTRY_ACKS__OF_GROUP__SEEK_FLOOR, ENTRY_ACKS__OF_GROUP__RESUMED,
    ENTRY_ACKS__OF_GROUP__ACKED,      ENTRY_ACKS__OF_GROUP__ATTEMPTS,
    ENTRY_ACKS__OF_GROUP__DELIVERED,  ENTRY_ACKS__OF_GROUP__DELAYED,
    ENTRY_ACKS__OF_GROUP__DEAD,       ENTRY_ACKS__OF_GROUP__BURIED,
    ENTRY_ACKS__OF_GROUP__REPLAYED,   ENTRY_ACKS__OF_GROUP__DROPPED,
    ENTRY_ACKS__OF_GROUP__EPOCH,      ENTRY_ACKS__OF_GROUP__PAUSED,
    ENTRY_ACKS__OF_GROUP__BEHIND,     ENTRY_ACKS__OF_GROUP__NOTE};

/* --- writing --- */

void group_attempt_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          struct group_tries tries)
{
    size_t attempt = pb_begin(out, number);
    VIEW_WRITE(out, attempt, WITH(first, first), WITH(last, last), WITH(attempt, tries.attempt),
               WITH(failed, tries.failed));
    pb_end(out, attempt);
}

void group_delayed_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last,
                          uint64_t due_ms)
{
    size_t delayed = pb_begin(out, number);
    VIEW_WRITE(out, delayed, WITH(first, first), WITH(last, last), WITH(due_ms, due_ms));
    pb_end(out, delayed);
}

void group_state_encode(const struct group_state *self, struct buf *out)
{
    uint64_t floor = group_state_floor(self); /* restore and repair read only this */
    VIEW_WRITE(out, group_state, WITH(group_id, self->id), WITH(name, span_of(self->name)),
               WITH(spec, buf_span(&self->spec)), WITH(floor, floor));
    if (floor < self->floor) {
        range_append(out, GROUP_STATE__ACKED, floor + 1, self->floor);
    }
    struct range range;
    for (uint64_t at = 0; ranges_find_from(self->acked, at, &range); at = range.last + 1) {
        range_append(out, GROUP_STATE__ACKED, range.first, range.last);
    }
    for (uint64_t at = 0; ranges_find_from(self->attempts, at, &range); at = range.last + 1) {
        group_attempt_append(out, GROUP_STATE__ATTEMPTS, range.first, range.last,
                             group_tries_unpack(range.value));
    }
    pb_append_varint(out, GROUP_STATE__DELIVERED, self->delivered);
    for (uint64_t at = 0; ranges_find_from(self->delayed, at, &range); at = range.last + 1) {
        group_delayed_append(out, GROUP_STATE__DELAYED, range.first, range.last, range.value);
    }
    group_dead_encode(&self->dead, out);
    if (self->epoch.epoch != 0) {
        group_epoch_append(out, GROUP_STATE__EPOCH, self->epoch.epoch,
                           buf_span(&self->epoch.owner));
    }
    VIEW_WRITE(out, group_state, .paused = self->paused, .gap_records = self->gap_records);
    group_behind_append(out, GROUP_STATE__BEHIND, self->behind.offsets);
    if (self->note.size != 0) {
        pb_append_bytes(out, GROUP_STATE__NOTE, buf_span(&self->note));
    }
}

/* --- reading --- */

static bool range_is_sound(uint64_t first, uint64_t last)
{
    return first > 0 && first <= last && last <= GROUP_OFFSET_MAX;
}

static int acked_read(const struct pb_field *field, struct hot_range *ret_range)
{
    if (field->type != PB_BYTES || hot_range_read(field->bytes, ret_range) < 0 ||
        !range_is_sound(ret_range->first, ret_range->last)) {
        return ERR_BAD_FORMAT;
    }
    return 0;
}

/* An Attempt has the same fields as a Redelivered. */
static int attempt_read(const struct pb_field *field, struct redelivered_view *ret_attempt)
{
    if (field->type != PB_BYTES || redelivered_view_check(field->bytes, ret_attempt) < 0 ||
        !range_is_sound(ret_attempt->first, ret_attempt->last)) {
        return ERR_BAD_FORMAT;
    }
    return 0;
}

static int delayed_read(const struct pb_field *field, struct range *ret_delayed)
{
    *ret_delayed = (struct range){0};
    int error = PB_READ(field->bytes, PB_TO(DELAYED__FIRST, &ret_delayed->first),
                        PB_TO(DELAYED__LAST, &ret_delayed->last),
                        PB_TO(DELAYED__DUE_MS, &ret_delayed->value));
    return error == 0 && range_is_sound(ret_delayed->first, ret_delayed->last) ? 0 : ERR_BAD_FORMAT;
}

static int offset_read(const struct pb_field *field, uint64_t *ret_offset)
{
    if (field->type != PB_VARINT || field->value > GROUP_OFFSET_MAX) {
        return ERR_BAD_FORMAT;
    }
    *ret_offset = field->value;
    return 0;
}

static int apply_acked(struct group_state *self, const struct pb_field *field)
{
    struct hot_range range;
    int error = acked_read(field, &range);
    if (error == 0 && self != NULL) {
        group_state_ack(self, range.first, range.last);
    }
    return error;
}

static int apply_resumed(struct group_state *self, const struct pb_field *field)
{
    struct hot_range range;
    int error = acked_read(field, &range);
    if (error == 0 && self != NULL) {
        group_state_uncover(self, range.first, range.last);
    }
    return error;
}

static int apply_attempts(struct group_state *self, const struct pb_field *field)
{
    struct redelivered_view tried;
    int error = attempt_read(field, &tried);
    if (error == 0 && self != NULL) {
        group_state_try(self, tried.first, tried.last,
                        (struct group_tries){tried.attempt, tried.failed});
    }
    return error;
}

static int apply_delivered(struct group_state *self, const struct pb_field *field)
{
    uint64_t delivered;
    int error = offset_read(field, &delivered);
    if (error == 0 && self != NULL && delivered > self->delivered) {
        self->delivered = delivered;
    }
    return error;
}

static int apply_delayed(struct group_state *self, const struct pb_field *field)
{
    struct range delayed;
    int error = delayed_read(field, &delayed);
    if (error == 0 && self != NULL) {
        group_state_delay(self, delayed.first, delayed.last, delayed.value);
    }
    return error;
}

static int apply_paused(struct group_state *self, const struct pb_field *field)
{
    if (field->type != PB_VARINT) {
        return ERR_BAD_FORMAT;
    }
    if (self != NULL) {
        self->paused = (uint32_t) field->value;
    }
    return 0;
}

static int apply_note(struct group_state *self, const struct pb_field *field)
{
    if (field->type != PB_BYTES) {
        return ERR_BAD_FORMAT;
    }
    if (self != NULL) {
        buf_reset(&self->note);
        buf_append(&self->note, field->bytes);
    }
    return 0;
}

static int apply_seek(struct group_state *self, const struct pb_field *field)
{
    uint64_t position;
    int error = offset_read(field, &position);
    if (error == 0 && self != NULL && position > 0) {
        group_state_seek(self, position - 1);
    }
    return error;
}

/* Check one field of an OfGroup, and apply it unless `self` is NULL. */
static int acks_field(struct group_state *self, const struct pb_field *field)
{
    switch (field->number) {
    case ENTRY_ACKS__OF_GROUP__ACKED:
        return apply_acked(self, field);
    case ENTRY_ACKS__OF_GROUP__ATTEMPTS:
        return apply_attempts(self, field);
    case ENTRY_ACKS__OF_GROUP__DELIVERED:
        return apply_delivered(self, field);
    case ENTRY_ACKS__OF_GROUP__DELAYED:
        return apply_delayed(self, field);
    case ENTRY_ACKS__OF_GROUP__EPOCH:
        return group_epoch_apply(self != NULL ? &self->epoch : NULL, field);
    case ENTRY_ACKS__OF_GROUP__PAUSED:
        return apply_paused(self, field);
    case ENTRY_ACKS__OF_GROUP__SEEK_FLOOR:
        return apply_seek(self, field);
    case ENTRY_ACKS__OF_GROUP__NOTE:
        return apply_note(self, field);
    case ENTRY_ACKS__OF_GROUP__RESUMED:
        return apply_resumed(self, field);
    case ENTRY_ACKS__OF_GROUP__BEHIND:
        return group_behind_apply(self != NULL ? &self->behind : NULL, field);
    default:
        return group_dead_acks_field(self, field);
    }
}

int group_state_check_acks(struct span of_group, uint64_t *ret_group_id)
{
    uint64_t id = 0;
    struct pb_field field;
    int more;
    while ((more = pb_next(&of_group, &field)) > 0) {
        if (field.number == ENTRY_ACKS__OF_GROUP__GROUP_ID && field.type == PB_VARINT) {
            id = field.value;
        } else if (acks_field(NULL, &field) < 0) {
            return ERR_BAD_FORMAT;
        }
    }
    if (more < 0 || id == 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_group_id = id;
    return 0;
}

void group_state_apply_acks(struct group_state *self, struct span of_group)
{
    uint32_t present = 0;
    struct pb_field field;
    struct span rest = of_group;
    while (pb_next(&rest, &field) > 0) {
        present |= field.number < 32 ? UINT32_C(1) << field.number : 0;
    }
    for (size_t i = 0; i < sizeof acks_order / sizeof acks_order[0]; i++) {
        if ((present & UINT32_C(1) << acks_order[i]) == 0) {
            continue;
        }
        rest = of_group;
        while (pb_next(&rest, &field) > 0) {
            if (field.number == acks_order[i]) {
                int error = acks_field(self, &field);
                INVARIANT(error == 0); /* checked by group_state_check_acks */
            }
        }
    }
    if ((present & UINT32_C(1) << ENTRY_ACKS__OF_GROUP__BEHIND) != 0) {
        group_behind_raise(&self->behind, 0);
    }
    INVARIANT_SLOW(group_state_invariant(self));
}

/* Read the fields that are needed to check the ranges, wherever they are in the message. */
static int state_read_head(struct group_state *self, struct span bytes)
{
    struct span name = {0};
    struct span spec = {0};
    int error =
        PB_READ(bytes, PB_TO(GROUP_STATE__GROUP_ID, &self->id), PB_TO(GROUP_STATE__NAME, &name),
                PB_TO(GROUP_STATE__SPEC, &spec), PB_TO(GROUP_STATE__FLOOR, &self->floor),
                PB_TO(GROUP_STATE__GAP_RECORDS, &self->gap_records));
    if (error != 0 || self->id == 0 || self->floor > GROUP_OFFSET_MAX) {
        return ERR_BAD_FORMAT;
    }
    self->delivered = self->floor;
    return group_state_configure(self, name, spec);
}

static int state_field(struct group_state *self, const struct pb_field *field)
{
    switch (field->number) {
    case GROUP_STATE__ACKED:
        return apply_acked(self, field);
    case GROUP_STATE__ATTEMPTS:
        return apply_attempts(self, field);
    case GROUP_STATE__DELIVERED:
        return apply_delivered(self, field);
    case GROUP_STATE__DELAYED:
        return apply_delayed(self, field);
    case GROUP_STATE__EPOCH:
        return group_epoch_apply(&self->epoch, field);
    case GROUP_STATE__PAUSED:
        return apply_paused(self, field);
    case GROUP_STATE__NOTE:
        return apply_note(self, field);
    case GROUP_STATE__BEHIND:
        return group_behind_apply(&self->behind, field);
    default:
        return group_dead_state_field(self, field);
    }
}

int group_state_decode(struct group_state *self, struct span bytes)
{
    group_state_init(self, 0);
    struct pb_field field;
    int error = state_read_head(self, bytes);
    /* The writer puts counters before delays. */
    while (error == 0 && pb_next(&bytes, &field) > 0) {
        error = state_field(self, &field);
    }
    if (error != 0) {
        group_state_release(self);
        return ERR_BAD_FORMAT;
    }
    group_behind_raise(&self->behind, 0);
    return 0;
}
