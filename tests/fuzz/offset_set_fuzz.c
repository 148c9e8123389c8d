/* offset_set_fuzz: any bytes as a set of offsets. What was read must survive being written in
 * parts, and losing its lower half. */
#include "common/base/invariant.h"
#include "common/wire/offset_set.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_OFFSET_SET(set);
    LOCAL_OFFSET_SET(copy);
    uint64_t middle = 0;
    (void) offset_set_read(&set, span_make(data, size)); /* the runs before an error stay */
    for (uint64_t from = 0; from != UINT64_MAX;) {
        LOCAL_BUF(part);
        middle = copy.total <= set.total / 2 ? from + size : middle;
        from = offset_set_write(&set, from, UINT64_MAX, 8, &part);
        INVARIANT(offset_set_read(&copy, buf_span(&part)) == 0);
    }
    INVARIANT(copy.total == set.total && offset_set_add_from(&copy, &set, 0, UINT64_MAX) == 0);
    uint64_t below = offset_set_count(&set, 0, middle);
    INVARIANT(offset_set_pass(&set, 0, middle - below) == offset_set_skip(&set, middle));
    offset_set_drop_below(&copy, middle);
    INVARIANT(copy.total == set.total - below);
    return 0;
}
