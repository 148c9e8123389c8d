/* kept_bytes: owns the sums of short runs of records. A run that loses a record is counted again,
 * so nobody needs to know the size of a removed record. */
#include "logd/stream/kept_bytes.h"

#include "logd/stream/body.h"
#include "logd/stream/retention.h"
#include "logd/stream/visit.h"

enum { RUN_BYTES = 32 << 10, RUN_OFFSETS = 512 };

struct kept_bytes {
    /* The low half of a value is the sum. The high half keeps runs with equal sums apart. */
    struct ranges *runs;
    struct ranges *uncounted; /* also has all future offsets */
    struct range open;        /* the run that is being counted; all zero: none */
    uint64_t total;
    bool is_wanted;
};

static void run_close(struct kept_bytes *self)
{
    if (self->open.first != 0) {
        ranges_set(self->runs, self->open.first, self->open.last, self->open.value);
    }
    self->open = (struct range){0};
}

static bool count_record(void *ud, const struct page_walk *record)
{
    struct kept_bytes *self = ud;
    struct range *run = &self->open;
    if (run->first == 0 || record->offset - run->first >= RUN_OFFSETS ||
        (uint32_t) run->value + record->bytes.size > RUN_BYTES) {
        run_close(self);
        *run = (struct range){.first = record->offset, .value = record->offset << 32};
    }
    run->last = record->offset;
    run->value += record->bytes.size;
    self->total += record->bytes.size;
    return true;
}

bool kept_bytes(struct stream *stream, uint64_t *ret_bytes)
{
    struct kept_bytes *self = stream->kept_bytes;
    if (self == NULL) {
        self = stream->kept_bytes = MEM_NEW(struct kept_bytes);
        *self = (struct kept_bytes){.runs = ranges_new(), .uncounted = ranges_new()};
        ranges_set(self->uncounted, 1, UINT64_MAX - 1, 0);
    }
    struct visit visit = {.stream = stream, .on_record = count_record, .ud = self};
    struct range next;
    self->is_wanted = false;
    while (!self->is_wanted && ranges_lowest(self->uncounted, &next) &&
           next.first < stream->next_offset) {
        struct range before;
        self->open = ranges_find(self->runs, next.first - 1, &before) ? before : self->open;
        self->is_wanted =
            !visit_records(&visit, &next.first, min_u64(next.last + 1, stream->next_offset));
        run_close(self);
        ranges_clear_range(self->uncounted, 0, next.first - 1);
    }
    *ret_bytes = self->total;
    return !self->is_wanted;
}

static bool cut_record(void *ud, const struct page_walk *record)
{
    uint64_t *excess = ud;
    bool must_go = *excess != 0;
    *excess -= min_u64(*excess, record->bytes.size);
    return must_go;
}

uint64_t kept_bytes_cut(struct stream *stream, uint64_t excess)
{
    struct visit visit = {.stream = stream, .on_record = cut_record, .ud = &excess};
    uint64_t at = stream->first_offset;
    for (struct range run;
         ranges_find_from(stream->kept_bytes->runs, at, &run) && (uint32_t) run.value <= excess;
         at = run.last + 1) {
        excess -= (uint32_t) run.value;
    }
    (void) visit_records(&visit, &at, stream->next_offset); /* `at` is right either way */
    return at;
}

void kept_bytes_forget(struct stream *stream, uint64_t first, uint64_t last)
{
    struct kept_bytes *self = stream->kept_bytes;
    struct range run;
    while (self != NULL && ranges_find_from(self->runs, first, &run) && run.first <= last) {
        self->total -= (uint32_t) run.value;
        ranges_clear_range(self->runs, run.first, run.last);
        ranges_set(self->uncounted, run.first, run.last, 0);
    }
}

void kept_bytes_turn(struct stream *stream)
{
    uint64_t bytes;
    if (stream->kept_bytes != NULL && stream->kept_bytes->is_wanted && kept_bytes(stream, &bytes)) {
        retention_look(stream);
    }
}

void kept_bytes_release(struct stream *stream)
{
    if (stream->kept_bytes != NULL) {
        ranges_destroy(&stream->kept_bytes->runs);
        ranges_destroy(&stream->kept_bytes->uncounted);
        MEM_FREE(stream->kept_bytes);
    }
}
