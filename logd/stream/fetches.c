/* fetches: see the header. Owns a fixed number of runs. Must never report an offset as fetched that
 * was not. */
#include "logd/stream/fetches.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { RUNS_MAX = 64 };

struct run {
    uint64_t fetcher; /* 0: the slot is free */
    uint64_t first;
    uint64_t end;
    uint64_t used; /* fetches.count at its last fetch */
};

struct fetches {
    uint64_t count;
    struct run runs[RUNS_MAX];
};

void fetches_note(struct fetches **self, uint64_t fetcher, uint64_t first, uint64_t end)
{
    if (*self == NULL) {
        *self = MEM_NEW(struct fetches);
    }
    struct run *runs = (*self)->runs;
    struct run *oldest = runs;
    uint64_t now = ++(*self)->count;
    for (struct run *run = runs; run < runs + RUNS_MAX; run++) {
        if (run->fetcher == fetcher && run->first <= first && first <= run->end) {
            run->end = max_u64(run->end, end);
            run->used = now;
            return;
        }
        oldest = run->used < oldest->used ? run : oldest;
    }
    *oldest = (struct run){fetcher, first, end, now};
}

static bool is_of_client(const struct run *run, uint64_t fetcher)
{
    return run->fetcher >> 32 == fetcher >> 32 || fetcher == FETCHER_ANY;
}

uint64_t fetches_last_start(const struct fetches *self, uint64_t fetcher, uint64_t end)
{
    uint64_t first = 0;
    for (size_t i = 0; self != NULL && i < RUNS_MAX; i++) {
        const struct run *run = &self->runs[i];
        if (is_of_client(run, fetcher) && run->first <= end && end <= run->end) {
            first = max_u64(first, run->first);
        }
    }
    return first != 0 ? first : end;
}

uint64_t fetches_reach_back(const struct fetches *self, uint64_t fetcher, uint64_t end)
{
    for (bool has_moved = self != NULL; has_moved;) {
        has_moved = false;
        for (const struct run *run = self->runs; run < self->runs + RUNS_MAX; run++) {
            if (is_of_client(run, fetcher) && run->first < end && end <= run->end) {
                end = run->first;
                has_moved = true;
            }
        }
    }
    return end;
}

bool fetches_began_by(const struct fetches *self, uint64_t offset)
{
    for (size_t i = 0; self != NULL && i < RUNS_MAX; i++) {
        if (self->runs[i].fetcher != 0 && self->runs[i].first <= offset) {
            return true;
        }
    }
    return false;
}
