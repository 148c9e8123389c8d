/* passed: see the header. Owns the list. Must never decide by `unlisted` that none is left. */
#include "logd/group/passed.h"

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/wire/pb.h"

static void list_drop(struct passed *self)
{
    buf_release(&self->steps);
    self->at = 0;
    self->listed = 0;
}

void passed_release(struct passed *self)
{
    list_drop(self);
    *self = (struct passed){0};
}

static bool has_room(const struct passed *self, uint64_t bytes_max)
{
    return self->steps.size - self->at < bytes_max;
}

static void list_append(struct passed *self, uint64_t offset)
{
    if (self->listed++ == 0) {
        self->first = offset;
    } else {
        INVARIANT(offset > self->last);
        uint8_t *step = buf_reserve(&self->steps, pb_varint_size(offset - self->last));
        buf_advance(&self->steps, (size_t) (pb_put_varint(step, offset - self->last) - step));
    }
    self->last = offset;
}

void passed_add(struct passed *self, uint64_t offset, uint64_t bytes_max)
{
    if (self->unlisted_from == 0 && has_room(self, bytes_max)) {
        list_append(self, offset);
        return;
    }
    self->unlisted_from = self->unlisted_from != 0 ? self->unlisted_from : offset;
    self->unlisted++;
}

uint64_t passed_take(struct passed *self)
{
    INVARIANT(self->listed != 0);
    uint64_t offset = self->first;
    if (--self->listed == 0) {
        list_drop(self);
        return offset;
    }
    struct span rest = span_make(self->steps.data + self->at, self->steps.size - self->at);
    uint64_t step = 0;
    bool has_step = pb_take_varint(&rest, &step);
    INVARIANT(has_step);
    self->first += step;
    self->at = self->steps.size - rest.size;
    if (self->at > rest.size / 4) {
        buf_consume(&self->steps, self->at);
        self->at = 0;
    }
    return offset;
}

bool passed_is_reached(const struct passed *self, uint64_t first, uint64_t at, uint64_t bytes_max)
{
    return self->unlisted_from >= first && self->unlisted_from <= at && has_room(self, bytes_max);
}

void passed_found(struct passed *self, uint64_t offset)
{
    list_append(self, offset);
    self->unlisted_from = offset + 1;
    self->unlisted -= self->unlisted != 0 ? 1 : 0;
}

void passed_skip(struct passed *self, uint64_t offset, uint64_t cursor)
{
    if (self->unlisted_from != 0) {
        uint64_t from = min_u64(max_u64(self->unlisted_from, offset), cursor);
        self->unlisted = min_u64(self->unlisted, cursor - from);
        self->unlisted_from = from < cursor ? from : 0;
    }
}

void passed_trim(struct passed *self, uint64_t offset, uint64_t cursor)
{
    if (self->last < offset) {
        list_drop(self);
    }
    while (self->listed != 0 && self->first < offset) {
        (void) passed_take(self); /* it is gone */
    }
    passed_skip(self, offset, cursor);
}

void passed_doubt(struct passed *self, uint64_t cursor)
{
    self->unlisted_from = passed_from(self);
    self->unlisted = self->unlisted_from != 0 ? cursor - self->unlisted_from : 0;
    list_drop(self);
}
