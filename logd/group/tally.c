/* tally: see the header. Must stay deterministic: only log entries decide. */
#include "logd/group/tally.h"

#include "common/base/minmax.h"
#include "common/wire/log.view.h"

void group_tally_seek(struct group_tally *self, uint64_t floor)
{
    if (self->firsts != NULL) {
        ranges_clear(self->firsts);
        *self = (struct group_tally){self->firsts, .offset = floor, .calm_offset = floor};
    }
}

uint64_t group_tally_append(const struct group_tally *self, struct buf *out, uint32_t number,
                            uint64_t after, size_t size_max)
{
    if (self->firsts == NULL) {
        return after;
    }
    size_t tally = pb_begin(out, number);
    for (struct range run; out->size < size_max && ranges_find_from(self->firsts, after + 1, &run);
         after = run.last) {
        uint64_t first = max_u64(run.first, after + 1);
        /* what lies between these is settled, and is left out again when it is applied */
        for (struct range next = run; range_next(self->firsts, &next) && next.value == run.value;) {
            run.last = next.last;
        }
        VIEW_WRITE(out, tally,
                   WITH_MESSAGE(firsts, numbered, .first = first, .last = run.last,
                                .sequence = first + run.value));
    }
    VIEW_WRITE(out, tally, WITH(sequence, self->sequence), .offset = self->offset,
               .calm_sequence = self->calm_sequence, .calm_offset = self->calm_offset);
    pb_end(out, tally);
    return after;
}
