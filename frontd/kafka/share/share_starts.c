/* share_starts: since when workers wait for native groups that could not be created. Such a group
 * starts at that time, so that it skips no records. The times are only in memory, because the
 * catalogue is what refuses. */
#include "frontd/kafka/share/share.h"

#include "common/base/clock.h"
#include "common/base/mem.h"

enum { STARTS_MAX = 100000 };
#define FORGET_US UINT64_C(86400000000)

struct share_start {
    uint64_t key;
    uint64_t first_us; /* of the attempts */
    uint64_t last_us;
};

static uint64_t key_of(const struct share_native *native)
{
    return hash_bytes(native->group, hash_bytes(uuid_span(&native->stream), 0)) | 1;
}

void share_start_note(struct hash64 *starts, const struct share_native *native)
{
    struct share_start *start = hash64_get(starts, key_of(native));
    if (start != NULL) {
        start->last_us = native->asked_us;
    } else if (hash64_count(starts) < STARTS_MAX) {
        start = MEM_NEW(struct share_start);
        *start = (struct share_start){key_of(native), native->asked_us, native->asked_us};
        (void) hash64_put(starts, start->key, start); /* the key is new */
    }
}

uint64_t share_start_us(const struct hash64 *starts, const struct share_native *native)
{
    const struct share_start *start = hash64_get(starts, key_of(native));
    return start != NULL ? start->first_us : 0;
}

void share_start_forget(struct hash64 *starts, const struct share_native *native)
{
    if (hash64_count(starts) != 0) {
        mem_free(hash64_remove(starts, key_of(native)));
    }
}

void share_starts_expire(struct hash64 *starts)
{
    uint64_t now_us = clock_real_us();
    HASH64_EACH (const struct share_start, start, starts) {
        if (start->last_us + FORGET_US < now_us) {
            mem_free(hash64_remove(starts, start->key));
        }
    }
}
