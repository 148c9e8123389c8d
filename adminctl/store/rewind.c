/* rewind: see the header. Owns nothing. */
#include "adminctl/store/rewind.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/wire/rewind.h"

#include "adminctl/base/ctl.h"
#include "adminctl/store/saved_streams.h"

struct targets {
    const struct lost_stream *all;
    size_t count;
};

static uint64_t end_of(void *ud, struct span stream_id)
{
    const struct targets *self = ud;
    for (size_t i = 0; i < self->count; i++) {
        if (span_equal(uuid_span(&self->all[i].backup.stream_id), stream_id)) {
            return self->all[i].backup.next_offset;
        }
    }
    return 0;
}

uint64_t lost_rewind(struct lost_stream *source, const struct lost_stream *all, size_t count)
{
    struct targets targets = {all, count};
    uint64_t removed = source->backup.first_offset - 1;
    uint64_t lacking = 0;
    for (size_t i = 0; i < source->backup.group_count; i++) {
        struct backup_group *group = &source->backup.groups[i];
        uint64_t floor = rewind_floor(buf_span(&source->outbox), group->id, end_of, &targets);
        if (floor < removed) {
            lacking++;
            ctl_note("stream '%s': outputs of group '%s' may be missing, and their inputs %" PRIu64
                     " to %" PRIu64 " were removed",
                     source->path, group->name, floor + 1, removed);
        }
        floor = max_u64(floor, removed);
        if (floor < group->position) {
            ctl_note(
                "stream '%s': group '%s' gets the messages %" PRIu64 " to %" PRIu64
                " again, because the store may lack their outputs. Some may be published twice",
                source->path, group->name, floor + 1, group->position);
            group->position = floor;
        }
    }
    return lacking;
}
