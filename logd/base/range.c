/* range: see the header. */
#include "logd/base/range.h"

#include "common/wire/client.view.h"

void range_append(struct buf *out, uint32_t number, uint64_t first, uint64_t last)
{
    size_t range = pb_begin(out, number);
    VIEW_WRITE(out, offset_range, WITH(first, first), WITH(last, last));
    pb_end(out, range);
}
