/* start: turns a Start message into an offset. Owns nothing. */
#include "logd/consumers/start.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"

int start_read(struct span bytes, struct start *ret_start)
{
    struct start_view start;
    if (start_view_read(bytes, &start) != 0 || start.at > START_TIMESTAMP) {
        return ERR_BAD_REQUEST;
    }
    *ret_start =
        (struct start){(enum start_at) start.at, start.offset, start.ts_us, start.allow_future};
    return 0;
}

int start_of_spec(struct span spec, struct start *ret_start)
{
    struct group_spec_view view;
    int error = group_spec_view_read(spec, &view);
    return error != 0 ? ERR_BAD_REQUEST : start_read(view.start, ret_start);
}

static int offset_resolve(const struct start *self, enum start_gap on_gap, uint64_t first,
                          uint64_t next, uint64_t *ret_floor)
{
    if (self->offset == 0 || self->offset > INT64_MAX) {
        return ERR_BAD_REQUEST;
    }
    if (self->offset > next && !self->allow_future) {
        return ERR_OUT_OF_RANGE;
    }
    if (self->offset >= first) {
        *ret_floor = self->offset - 1;
        return 0;
    }
    switch (on_gap) {
    case START_GAP_FIRST:
        *ret_floor = first - 1;
        return 0;
    case START_GAP_LATEST:
        *ret_floor = next - 1;
        return 0;
    case START_GAP_ERROR:
        break;
    }
    return ERR_OUT_OF_RANGE;
}

int start_resolve(const struct start *self, enum start_gap on_gap, uint64_t first, uint64_t next,
                  uint64_t *ret_floor)
{
    switch (self->at) {
    case START_DEFAULT:
    case START_FIRST:
        *ret_floor = first - 1;
        return 0;
    case START_LATEST:
        *ret_floor = next - 1;
        return 0;
    case START_LAST_N:
        *ret_floor = next - first > self->offset ? next - 1 - self->offset : first - 1;
        return 0;
    case START_OFFSET:
        return offset_resolve(self, on_gap, first, next, ret_floor);
    case START_TIMESTAMP:
        break;
    }
    return ERR_UNSUPPORTED;
}
