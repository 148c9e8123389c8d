/* sums: see the header. Owns an array of runs and their totals. Never reads records. A run must
 * never stay exact after it has lost an offset or a record. */
#include "logd/records/sums.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/pb.h"

enum {
    RUN_WORK = 32 << 10,
    RUN_MORE_WORK = 64, /* for each other run */
    SAVED_PARTS = 48,
    SAVED_WORK_MIN = 1 << 20,
    SAVED_BREAKS_MAX = 8, /* so often, a saved run ends early because the state changes */
};

void sums_release(struct sums *self)
{
    mem_free(self->items);
    *self = (struct sums){0};
}

static void totals_add(struct sums *self, const struct sum *run)
{
    self->size[run->state] += run->size;
    self->runs[run->state]++;
}

static void totals_subtract(struct sums *self, const struct sum *run)
{
    self->size[run->state] -= run->size;
    self->runs[run->state]--;
}

bool sums_invariant(const struct sums *self)
{
    struct sums again = {0};
    for (size_t i = 0; i < self->count; i++) {
        const struct sum *run = &self->items[i];
        if (run->first >= run->end || (i != 0 && run->first != run[-1].end) ||
            (i < self->exact_below && run->state != SUM_EXACT)) {
            return false;
        }
        totals_add(&again, run);
    }
    return memcmp(again.size, self->size, sizeof(again.size)) == 0 &&
           memcmp(again.runs, self->runs, sizeof(again.runs)) == 0;
}

/* Replace `count` runs from the index `at` on by one run, or by none. Every change is made here. */
static void replace(struct sums *self, size_t at, size_t count, const struct sum *run)
{
    size_t added = run != NULL ? 1 : 0;
    for (size_t i = at; i < at + count; i++) {
        totals_subtract(self, &self->items[i]);
    }
    if (added > count) {
        MEM_GROW(self->items, self->count, self->capacity, 1);
    }
    if (added != count) {
        memmove(&self->items[at + added], &self->items[at + count],
                (self->count - at - count) * sizeof(*self->items));
        self->count = self->count + added - count;
    }
    if (run != NULL) {
        INVARIANT(run->first < run->end);
        self->items[at] = *run;
        totals_add(self, run);
    }
    self->exact_below = min_u64(self->exact_below, at);
}

/* The index of the first run that ends after the offset. */
static size_t find(const struct sums *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at].end <= offset);
    return at;
}

static struct sum joined(struct sum run, const struct sum *next)
{
    INVARIANT(run.end == next->first);
    run.end = next->end;
    run.records += next->records;
    run.size += next->size;
    run.work += next->work;
    run.is_measured &= next->is_measured;
    run.state = next->state > run.state ? next->state : run.state;
    return run;
}

static uint64_t kept_of(const struct sum *run, const struct offset_set *gone)
{
    return run->end - run->first - offset_set_count(gone, run->first, run->end);
}

uint64_t sums_work_max(const struct sums *self)
{
    return RUN_WORK + self->count * RUN_MORE_WORK;
}

static void push(struct sums *self, struct sum run)
{
    const struct sum *last = self->count != 0 ? &self->items[self->count - 1] : NULL;
    /* In a table, the last run is nearly always stale. */
    bool joins = last != NULL && (last->state == SUM_UNKNOWN) == (run.state == SUM_UNKNOWN) &&
                 last->work + run.work <= sums_work_max(self);
    run = joins ? joined(*last, &run) : run;
    replace(self, self->count - joins, joins, &run);
}

/* A table with one old key would otherwise keep the runs of all records that it has ever had. */
static void tidy(struct sums *self, const struct offset_set *gone)
{
    struct sums old = *self;
    *self = (struct sums){0};
    for (const struct sum *run = old.items; run < old.items + old.count; run++) {
        bool is_empty = run->state != SUM_EXACT && kept_of(run, gone) == 0;
        push(self, is_empty ? (struct sum){.first = run->first, .end = run->end} : *run);
    }
    self->tidy_at = 2 * self->count + SAVED_PARTS;
    sums_release(&old);
    INVARIANT(sums_invariant(self));
}

void sums_append(struct sums *self, struct sum run, const struct offset_set *gone)
{
    push(self, run);
    if (self->count >= self->tidy_at) {
        tidy(self, gone);
    }
}

/* The run is stale, and keeps only its offsets from `first` to before `end`. */
static void narrow(struct sums *self, size_t at, uint64_t first, uint64_t end)
{
    struct sum run = self->items[at];
    run.first = max_u64(run.first, first);
    run.end = min_u64(run.end, end);
    run.state = run.state == SUM_EXACT ? SUM_STALE : run.state;
    replace(self, at, 1, &run);
}

void sums_fit(struct sums *self, uint64_t first, uint64_t end)
{
    if (self->count != 0 && (first >= end || self->items[0].first > first ||
                             self->items[self->count - 1].end <= first)) {
        sums_release(self);
    }
    if (self->count != 0 && self->items[0].first < first) {
        replace(self, 0, find(self, first), NULL);
        if (self->items[0].first < first) {
            narrow(self, 0, first, UINT64_MAX);
        }
    }
    uint64_t reached = self->count != 0 ? self->items[self->count - 1].end : first;
    if (reached < end) {
        push(self, (struct sum){.first = reached, .end = end, .state = SUM_UNKNOWN});
    } else if (reached > end && self->count != 0) {
        size_t last = find(self, end - 1);
        replace(self, last + 1, self->count - last - 1, NULL);
        narrow(self, last, 0, end);
    }
}

void sums_forget(struct sums *self, uint64_t first, uint64_t last)
{
    for (size_t at = find(self, first); at < self->count && self->items[at].first <= last; at++) {
        narrow(self, at, 0, UINT64_MAX);
    }
}

void sums_check(struct sums *self, const struct offset_set *gone)
{
    for (size_t at = 0; at < self->count; at++) {
        struct sum run = self->items[at];
        uint64_t kept = kept_of(&run, gone);
        if (kept != run.records && run.state != SUM_UNKNOWN) {
            run.state = kept < run.records ? SUM_STALE : SUM_UNKNOWN;
            replace(self, at, 1, &run);
        }
    }
}

const struct sum *sums_find_inexact(struct sums *self, uint64_t offset)
{
    size_t at = max_u64(find(self, offset), self->exact_below);
    for (; at < self->count && self->runs[SUM_EXACT] != self->count; at++) {
        if (self->items[at].state != SUM_EXACT) {
            return &self->items[at];
        }
        self->exact_below += self->exact_below == at;
    }
    return NULL;
}

void sums_put(struct sums *self, struct sum part)
{
    size_t at = find(self, part.first);
    INVARIANT(at < self->count);
    struct sum rest = self->items[at];
    INVARIANT(rest.state != SUM_EXACT && rest.first == part.first && rest.end >= part.end);

    replace(self, at, 1, &part);
    if (part.end < rest.end) {
        rest.first = part.end;
        rest.records -= min_u64(rest.records, part.records);
        rest.size -= min_u64(rest.size, part.size);
        rest.work -= min_u64(rest.work, part.work);
        replace(self, at + 1, 0, &rest);
    }
}

/* --- saving --- */

static void put_number(struct buf *out, uint64_t number)
{
    uint8_t *at = buf_reserve(out, PB_VARINT_SIZE_MAX);
    buf_advance(out, (size_t) (pb_put_varint(at, number) - at));
}

void sums_write(const struct sums *self, struct buf *out)
{
    uint64_t work = 0;
    unsigned breaks = 0;
    for (size_t i = 0; i < self->count; i++) {
        work += self->items[i].work;
    }
    uint64_t share = max_u64(work / SAVED_PARTS, SAVED_WORK_MIN);
    put_number(out, self->count != 0 ? self->items[0].first : 0);
    for (size_t i = 0; i < self->count;) {
        struct sum run = self->items[i++];
        while (i < self->count && run.work < share &&
               (self->items[i].state == run.state || breaks++ >= SAVED_BREAKS_MAX)) {
            run = joined(run, &self->items[i++]);
        }
        put_number(out, run.end - run.first);
        put_number(out, run.records);
        put_number(out, run.size);
        put_number(out, run.work);
        put_number(out, run.state);
    }
}

static bool take_number(struct span *rest, uint64_t *ret_number)
{
    return rest->size != 0 && pb_take_varint(rest, ret_number);
}

void sums_read(struct sums *self, struct span bytes)
{
    struct sum run = {0};
    uint64_t offsets = 0;
    uint64_t state = 0;
    sums_release(self);
    bool has_first = take_number(&bytes, &run.end);
    while (has_first && take_number(&bytes, &offsets) && take_number(&bytes, &run.records) &&
           take_number(&bytes, &run.size) && take_number(&bytes, &run.work) &&
           take_number(&bytes, &state) && state < SUM_STATE_COUNT && run.end + offsets > run.end) {
        run.first = run.end;
        run.end += offsets;
        run.state = (enum sum_state) state;
        replace(self, self->count, 0, &run);
    }
}
