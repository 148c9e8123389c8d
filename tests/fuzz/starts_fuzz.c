/* starts_fuzz: start lists, as other nodes send them and as files have them. An accepted list must
 * be the same after it was written and read again, and must not contradict itself.
 * Input: a file of lists without its checksum; also read as one list. */
#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/invariant.h"
#include "common/daemon/starts.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_list(const struct starts *list)
{
    struct starts copy;
    struct buf written = {0};
    struct buf again = {0};
    starts_write(list, &written);
    INVARIANT(starts_read(buf_span(&written), &copy) == 0);
    starts_write(&copy, &again);
    INVARIANT(span_equal(buf_span(&written), buf_span(&again)));
    INVARIANT(starts_is_old(list, &copy) == list->is_contradicted);
    buf_release(&written);
    buf_release(&again);
}

/* Lists come from the directory itself, or from a peer. */
static void fuzz_file(struct span content)
{
    struct starts_seen lists;
    struct starts_seen seen = {0};
    struct buf file = {0};
    buf_append(&file, content);
    bytes_put_u32(buf_reserve(&file, sizeof(uint32_t)), crc32c_extend(0, content));
    buf_advance(&file, sizeof(uint32_t));
    if (starts_read_file(buf_span(&file), &lists) == 0) {
        for (size_t i = 0; i < lists.count; i++) {
            check_list(&lists.items[i]);
            INVARIANT(i % 2 == 0 ? starts_meet(&seen, &lists.items[i]) != STARTS_CONFLICT
                                 : starts_hear(&seen, &lists.items[i]) != STARTS_OLD);
        }
        for (size_t i = 0; i < seen.count; i++) {
            check_list(&seen.items[i]);
        }
        starts_release(&lists);
    }
    starts_release(&seen);
    buf_release(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct starts list;
    if (starts_read(span_make(data, size), &list) == 0) {
        check_list(&list);
    }
    fuzz_file(span_make(data, size));
    return 0;
}
