/* dead_letters: see the header. A record that cannot be read must not hide its dead letter. */
#include "common/show/dead_letters.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/words.h"
#include "common/wire/batch.h"

enum {
    READ_BYTES = 256 << 10,
    GAP_MAX = 32, /* reading so many unwanted records costs as much as another request */
};

/* A dead letter, and what is shown of its record. */
struct row {
    const Railgun__DeadLetter *letter;
    const char *dlq_stream;
    /* where the record is sought: first in the dead-letter stream, then in the stream itself */
    const char *stream;
    uint64_t offset;
    bool is_found;
    uint64_t ts_us; /* of the copy; 0: there is no copy */
    size_t bytes;
    struct buf key;
    struct buf payload;
};

struct dead_page {
    struct dead_page_source source;
    struct row *rows;
    bool seeks_copies;
    /* The rows that seek their records, in order of stream and offset, are from `next` to `end`. */
    struct row **seeking;
    struct row **next;
    struct row **end;
};

/* After a repair, the dead-letter stream has used its offsets again. */
static bool is_copy(const struct dead_page *self, const struct row *row,
                    const struct batch_record *record)
{
    struct span stream = {0};
    struct span group = {0};
    struct span offset = {0};
    struct span rest = record->raw;
    for (struct span name, value;
         (stream.data == NULL || group.data == NULL || offset.data == NULL) &&
         batch_header_next(&rest, &name, &value) == 1;) {
        struct span *wanted = span_is(name, "rg-dlq-stream")   ? &stream
                              : span_is(name, "rg-dlq-group")  ? &group
                              : span_is(name, "rg-dlq-offset") ? &offset
                                                               : NULL;
        if (wanted != NULL && wanted->data == NULL) {
            *wanted = value;
        }
    }
    uint64_t number = 0;
    return (self->source.is_restored || span_is(stream, self->source.stream)) &&
           span_is(group, self->source.group) && str_to_u64(offset, &number) == 0 &&
           number == row->letter->offset;
}

static void take_record(const struct dead_page *self, struct row *row,
                        const struct batch_record *record, uint64_t ts_us)
{
    if (self->seeks_copies && !is_copy(self, row, record)) {
        return;
    }
    row->is_found = true;
    row->ts_us = self->seeks_copies ? ts_us : 0;
    row->bytes = record->payload.size;
    words_begin(&row->key, record->key, self->source.shown_bytes);
    words_begin(&row->payload, record->payload, self->source.shown_bytes);
}

/* Does this row seek an offset of `stream` below `end`? */
static bool seeks_below(const struct dead_page *self, struct row *const *row, const char *stream,
                        uint64_t end)
{
    return row != self->end && (*row)->offset < end && strcmp((*row)->stream, stream) == 0;
}

static void take_page(struct dead_page *self, const char *stream, struct read_ok_view page)
{
    struct time_mark_view next_mark = {0};
    struct batch_record record;
    uint64_t offset = page.base_offset;
    uint64_t ts_us = 0;
    for (uint32_t i = 0; batch_next(&page.batch, &record) == 1; i++, offset++) {
        uint64_t skip = 0;
        offset += view_next_number(&page.skips, &skip) ? skip : 0;
        for (struct span mark; next_mark.after <= i;) {
            ts_us = next_mark.ts_us;
            next_mark = view_next_bytes(&page.times, &mark)
                            ? time_mark_view(mark)
                            : (struct time_mark_view){.after = UINT32_MAX};
        }
        for (; seeks_below(self, self->next, stream, offset + 1); self->next++) {
            if ((*self->next)->offset == offset) {
                take_record(self, *self->next, &record, ts_us);
            }
        }
    }
}

static int compare_places(const void *one, const void *other)
{
    const struct row *left = *(struct row *const *) one;
    const struct row *right = *(struct row *const *) other;
    int order = strcmp(left->stream, right->stream);
    return order != 0 ? order : (left->offset > right->offset) - (left->offset < right->offset);
}

/* Seek the copies, or else the original records, for the rows that have no record yet. */
static void begin_search(struct dead_page *self, bool seeks_copies)
{
    self->seeks_copies = seeks_copies;
    self->next = self->end = self->seeking;
    for (struct row *row = self->rows; row != self->rows + self->source.count; row++) {
        row->stream = seeks_copies ? row->dlq_stream : self->source.stream;
        row->offset = seeks_copies ? row->letter->dlq_offset : row->letter->offset;
        if (!row->is_found && row->offset != 0 && row->stream[0] != '\0') {
            *self->end++ = row;
        }
    }
    qsort((void *) self->seeking, (size_t) (self->end - self->seeking), sizeof(self->seeking[0]),
          compare_places);
}

struct dead_page *dead_page_new(struct dead_page_source source)
{
    struct dead_page *self = MEM_NEW(struct dead_page);
    self->source = source;
    self->rows = MEM_NEW_ARRAY(source.count + 1, struct row);
    self->seeking = MEM_NEW_ARRAY(source.count + 1, struct row *);
    for (size_t i = 0; i < source.count; i++) {
        const Railgun__DeadLetter *letter = source.letters->items[i];
        const char *own = letter->dlq_stream;
        self->rows[i].letter = letter;
        self->rows[i].dlq_stream = or_empty(own != NULL ? own : source.letters->dlq_stream);
    }
    begin_search(self, true);
    return self;
}

void dead_page_destroy(struct dead_page **self)
{
    if (*self == NULL) {
        return;
    }
    for (size_t i = 0; i < (*self)->source.count; i++) {
        buf_release(&(*self)->rows[i].key);
        buf_release(&(*self)->rows[i].payload);
    }
    mem_free((*self)->rows);
    mem_free((void *) (*self)->seeking);
    MEM_FREE(*self);
}

/* One read covers the next row and those close after it. */
bool dead_page_next_read(struct dead_page *self, struct dead_page_read *ret_read)
{
    if (self->next == self->end && self->seeks_copies) {
        begin_search(self, false); /* without a copy, the stream may still have the record */
    }
    if (self->next == self->end) {
        return false;
    }
    const struct row *first = *self->next;
    uint64_t last = first->offset;
    for (struct row **row = self->next; seeks_below(self, row, first->stream, last + GAP_MAX);
         row++) {
        last = (*row)->offset;
    }
    *ret_read = (struct dead_page_read){first->stream, first->offset,
                                        (uint32_t) (last - first->offset + 1), READ_BYTES};
    return true;
}

/* Give up the row `first`, and the rows that seek an offset of its stream below `end`. */
static void pass_rows(struct dead_page *self, const struct row *first, uint64_t end)
{
    while (seeks_below(self, self->next, first->stream, max_u64(end, first->offset + 1))) {
        self->next++;
    }
}

void dead_page_take(struct dead_page *self, struct read_ok_view answer)
{
    const struct row *first = *self->next;
    take_page(self, first->stream, answer);
    pass_rows(self, first,
              answer.next_offset < answer.end_offset ? answer.next_offset : UINT64_MAX);
}

bool dead_page_take_error(struct dead_page *self, int error, uint64_t first_offset)
{
    const struct row *first = *self->next;
    bool is_removed = error == ERR_OUT_OF_RANGE && first->offset < first_offset;
    pass_rows(self, first, error == ERR_CORRUPT ? 0 : is_removed ? first_offset : UINT64_MAX);
    return error == ERR_OUT_OF_RANGE || error == ERR_CORRUPT;
}

void dead_page_show(const struct dead_page *self, size_t index, bool is_short, struct output *out)
{
    const struct row *row = &self->rows[index];
    const Railgun__DeadLetter *letter = row->letter;
    const char *state = letter->dlq_offset == 0 ? "dying" : is_short ? "" : "dead";
    output_number(out, "offset", letter->offset);
    output_text(out, "state", span_of(state));
    output_number(out, "dlq_offset", letter->dlq_offset);
    output_text(out, "dlq_stream", span_of(row->dlq_stream));
    output_text(out, "reason", span_or_empty(letter->reason));
    output_number(out, "failed", letter->failed);
    output_number(out, "attempts", letter->attempts);
    output_text(out, "last_error", span_or_empty(letter->last_error));
    output_text(out, "stream", span_of(self->source.stream));
    output_text(out, "group", span_of(self->source.group));
    words_put_time(out, "time", row->ts_us);
    if (row->is_found) {
        output_number_as(out, "bytes", row->bytes,
                         output_is_json(out) ? "" : BYTES_TEXT(row->bytes));
        output_text(out, "key", buf_span(&row->key));
        output_text(out, "payload", buf_span(&row->payload));
    } else {
        output_unknown(out, "bytes");
        output_unknown(out, "key");
        output_unknown(out, "payload");
    }
}
