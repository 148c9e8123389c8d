/* dlq ls: the dead letters of a group, a stream or a namespace, each with the beginning of its
 * record. A record that cannot be read must not hide its dead letter. */
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/words.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum {
    PAGE_LETTERS = 1000,
    CELL_BYTES = 40,
    JSON_BYTES = 1024,
    READ_BYTES = 256 << 10,
    GAP_MAX = 32, /* reading so many unwanted records costs as much as another request */
};

static uint64_t given_after;
static uint64_t given_limit = UINT64_MAX;

struct letters {
    struct ctl *ctl;
    struct output *out;
    struct hash64 *unreadable; /* a set: hashes of the names of streams in this namespace */
    uint64_t left;
    bool has_more;
    bool is_short;    /* the list is for a person */
    bool is_restored; /* the current stream, maybe under another name than its copies have */
    bool has_group;   /* the one that the user has named */
    int exit_code;    /* of the first group that was left out */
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

/* Rows that seek their records, in order of stream and offset. */
struct search {
    struct letters *letters;
    const Railgun__DeadLetters *request;
    bool seeks_copies;
    struct row **next;
    struct row **end;
};

/* After a repair, the dead-letter stream has used its offsets again. */
static bool is_copy(const struct search *self, const struct row *row,
                    const struct batch_record *record)
{
    struct span stream = {0};
    struct span group = {0};
    struct span offset = {0};
    struct span rest = record->raw;
    for (struct span name, value; batch_header_next(&rest, &name, &value) == 1;) {
        struct span *wanted = span_is(name, "rg-dlq-stream")   ? &stream
                              : span_is(name, "rg-dlq-group")  ? &group
                              : span_is(name, "rg-dlq-offset") ? &offset
                                                               : NULL;
        if (wanted != NULL && wanted->data == NULL) {
            *wanted = value;
        }
    }
    uint64_t number = 0;
    return (self->letters->is_restored || span_is(stream, self->request->stream)) &&
           span_is(group, self->request->group) && str_to_u64(offset, &number) == 0 &&
           number == row->letter->offset;
}

static void take_record(const struct search *self, struct row *row,
                        const struct batch_record *record, uint64_t ts_us)
{
    size_t shown = output_is_json(self->letters->out) ? JSON_BYTES : CELL_BYTES;
    if (self->seeks_copies && !is_copy(self, row, record)) {
        return;
    }
    row->is_found = true;
    row->ts_us = self->seeks_copies ? ts_us : 0;
    row->bytes = record->payload.size;
    words_begin(&row->key, record->key, shown);
    words_begin(&row->payload, record->payload, shown);
}

/* Does this row of the search seek an offset of `stream` below `end`? */
static bool seeks_below(const struct search *self, struct row *const *row, const char *stream,
                        uint64_t end)
{
    return row != self->end && (*row)->offset < end && strcmp((*row)->stream, stream) == 0;
}

static void take_page(struct search *self, const char *stream, struct read_ok_view page)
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

/* Read one page for the next row and those close after it. Returns the offset below which the
 * stream has no further record for a row. */
static uint64_t read_page(struct search *self, const char *stream)
{
    LOCAL_BUF(answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    uint64_t hash = hash_bytes(span_of(stream), 0);
    if (hash64_get(self->letters->unreadable, hash) != NULL) {
        return UINT64_MAX;
    }
    uint64_t first = (*self->next)->offset;
    uint64_t last = first;
    for (struct row **row = self->next; seeks_below(self, row, stream, last + GAP_MAX); row++) {
        last = (*row)->offset;
    }
    Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                            WITH(offset, first)};
    Railgun__Read request = {MESSAGE(read),
                             .stream = borrowed(stream),
                             .start = &start,
                             WITH(max_records, (uint32_t) (last - first + 1)),
                             WITH(max_bytes, READ_BYTES),
                             WITH(takes_skips, true)};
    int error = ask_for_bytes(self->letters->ctl, &request.base, &answer, &refusal);
    if (error == 0) {
        struct read_ok_view page = read_ok_view(buf_span(&answer));
        take_page(self, stream, page);
        return page.next_offset < page.end_offset ? page.next_offset : UINT64_MAX;
    }
    if (error == ERR_OUT_OF_RANGE && refusal != NULL) {
        return first < refusal->first_offset ? refusal->first_offset : UINT64_MAX;
    }
    if (error != ERR_OUT_OF_RANGE && error != ERR_CORRUPT) {
        (void) hash64_put(self->letters->unreadable, hash, self->letters); /* it is new there */
        ctl_note("cannot read the records in stream '%s': %s", stream, err_name(error));
    }
    return first;
}

static int compare_places(const void *one, const void *other)
{
    const struct row *left = *(struct row *const *) one;
    const struct row *right = *(struct row *const *) other;
    int order = strcmp(left->stream, right->stream);
    return order != 0 ? order : (left->offset > right->offset) - (left->offset < right->offset);
}

/* Read the copies, or else the original records, for the rows that have no record yet. */
static void find_records(struct search self, struct row *rows, size_t count)
{
    struct row *seeking[PAGE_LETTERS];
    self.next = self.end = seeking;
    for (struct row *row = rows; row != rows + count; row++) {
        row->stream = self.seeks_copies ? row->dlq_stream : self.request->stream;
        row->offset = self.seeks_copies ? row->letter->dlq_offset : row->letter->offset;
        if (!row->is_found && row->offset != 0 && row->stream[0] != '\0') {
            *self.end++ = row;
        }
    }
    qsort(seeking, (size_t) (self.end - seeking), sizeof(seeking[0]), compare_places);
    while (self.next != self.end) {
        const struct row *first = *self.next;
        uint64_t end = max_u64(read_page(&self, first->stream), first->offset + 1);
        while (seeks_below(&self, self.next, first->stream, end)) {
            self.next++;
        }
    }
}

static void put_beginning(struct output *out, const char *name, const struct buf *text)
{
    if (text == NULL) {
        output_unknown(out, name);
    } else {
        output_text(out, name, buf_span(text));
    }
}

static void put_row(struct letters *self, const Railgun__DeadLetters *request,
                    const struct row *row)
{
    struct output *out = self->out;
    const Railgun__DeadLetter *letter = row->letter;
    const char *state = letter->dlq_offset == 0 ? "dying" : "dead";
    output_object(out, NULL);
    output_number(out, "offset", letter->offset);
    output_text(out, "state", span_of(letter->dlq_offset != 0 && self->is_short ? "" : state));
    output_number(out, "dlq_offset", letter->dlq_offset);
    output_text(out, "dlq_stream", span_of(row->dlq_stream));
    output_text(out, "reason", span_or_empty(letter->reason));
    output_number(out, "failed", letter->failed);
    output_number(out, "attempts", letter->attempts);
    output_text(out, "last_error", span_or_empty(letter->last_error));
    output_text(out, "stream", span_of(request->stream));
    output_text(out, "group", span_of(request->group));
    words_put_time(out, "time", row->ts_us);
    report_bytes_if(out, "bytes", row->is_found, row->bytes);
    put_beginning(out, "key", row->is_found ? &row->key : NULL);
    put_beginning(out, "payload", row->is_found ? &row->payload : NULL);
    listing_end_row(self->ctl, out);
}

/* Print the first `count` dead letters of the page. Without a copy, the stream itself may still
 * have the record. */
static void put_page(struct letters *self, const Railgun__DeadLetters *request,
                     const Railgun__DeadLettersOk *page, size_t count)
{
    struct row *rows = mem_new(count * sizeof(*rows));
    for (size_t i = 0; i < count; i++) {
        const Railgun__DeadLetter *letter = page->items[i];
        const char *dlq_stream = letter->dlq_stream != NULL ? letter->dlq_stream : page->dlq_stream;
        rows[i] = (struct row){.letter = letter, .dlq_stream = or_empty(dlq_stream)};
    }
    find_records((struct search){self, request, .seeks_copies = true}, rows, count);
    find_records((struct search){self, request, .seeks_copies = false}, rows, count);
    for (size_t i = 0; i < count; i++) {
        put_row(self, request, &rows[i]);
        buf_release(&rows[i].key);
        buf_release(&rows[i].payload);
    }
    mem_free(rows);
}

static int list_group(struct letters *self, const char *stream, const char *group)
{
    const char *what = STR_FORMAT(600, "list the dead letters of group '%.255s' of stream '%.255s'",
                                  group, stream);
    LOCAL_MESSAGE(Railgun__DescribeOk, described);
    int result = ask_describe(self->ctl, stream, NULL, what, &described);
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *info = described->stream;
    self->is_restored = info->spec != NULL && info->spec->restored_end != 0;
    Railgun__DeadLetters request = {MESSAGE(dead_letters),
                                    WITH(op, RAILGUN__DEAD_LETTERS__OP__LIST),
                                    .stream = borrowed(stream),
                                    .group = borrowed(group),
                                    WITH(stream_id, info->stream_id),
                                    WITH(after, given_after),
                                    .has_limit = true};
    for (bool more = true; result == 0 && more && !self->has_more;) {
        LOCAL_MESSAGE(Railgun__DeadLettersOk, page);
        request.limit = (uint32_t) min_u64(max_u64(self->left, 1), PAGE_LETTERS);
        result = ASK(self->ctl, &request, what, &page);
        size_t count = result == 0 ? min_u64(min_u64(page->n_items, self->left), PAGE_LETTERS) : 0;
        if (count != 0) {
            put_page(self, &request, page, count);
            request.after = page->items[count - 1]->offset;
            self->left -= count;
        }
        more = result == 0 && page->more && count != 0;
        self->has_more = result == 0 && count < page->n_items;
    }
    return result;
}

static int visit_group(void *ud, const Railgun__ListItem *item)
{
    struct letters *self = ud;
    const char *group = or_empty(item->group);
    const char *wanted = self->ctl->arguments[1];
    int result = 0;
    if (self->has_more || (wanted != NULL && strcmp(wanted, group) != 0)) {
        return 0;
    }
    self->has_group = true;
    if (!item->has_lag) {
        result = ctl_refuse(ERR_NO_QUORUM, "group '%s' is left out: stream '%s' is unavailable",
                            group, item->name);
    } else if (item->dead != 0 || wanted != NULL) {
        result = list_group(self, item->name, group);
    }
    self->exit_code = self->exit_code != 0 ? self->exit_code : result;
    return 0;
}

static int list_namespace(struct ctl *ctl, void *ud)
{
    struct letters *self = ud;
    const struct partitions *chosen = ctl->partitions;
    const char *group = ctl->arguments[1];
    uint32_t searches = chosen->is_whole ? chosen->count : group == NULL;
    int result = 0;
    self->unreadable = hash64_new();
    for (uint32_t i = 0; result == 0 && i < searches && !self->has_more; i++) {
        Railgun__List request = {
            MESSAGE(list),
            .kind = RAILGUN__KIND__KIND_GROUP,
            WITH(counts, true),
            WITH(details, true),
            .prefix = borrowed(group),
            .stream = borrowed(i == 0 ? ctl->arguments[0] : PARTITION_NAME(chosen->topic, i))};
        result = namespaces_walk(ctl, &request, "list groups", visit_group, self);
    }
    if (result == 0 && group != NULL && !self->has_group) {
        result = list_group(self, ctl->arguments[0], group);
    }
    hash64_destroy(&self->unreadable);
    return result;
}

static int dlq_ls(struct ctl *ctl)
{
    struct letters self = {.ctl = ctl,
                           .out = report_list(ctl),
                           .left = given_limit,
                           .is_short = listing_is_short(ctl)};
    int result = listing_each_namespace(ctl, list_namespace, &self);
    if (result != 0) {
        output_discard(&self.out);
        return result;
    }
    listing_set_form(ctl, "stream group offset state:? time:t reason attempts key:? payload "
                          "last_error:?");
    result = report_end(&self.out);
    return result != 0 ? result : self.exit_code;
}

static const struct option_spec dlq_ls_specs[] = {
    {"after", 0, OPTION_NUMBER, &given_after, "OFFSET", "start after this offset"},
    {"limit", 'n', OPTION_NUMBER, &given_limit, "N", "at most N (default: all)"},
};

const struct command dlq_list_commands[] = {
    {.usage = "adminctl dlq ls [STREAM] [GROUP] [--after OFFSET] [--limit N]",
     .summary = "list dead letters, with their reasons and payloads",
     .help =
         "List the dead letters that were neither replayed nor dropped: of a group, of a "
         "stream, or of the namespace. Each has its offset, the time when it was given up, the "
         "reason, and the beginning of its key and payload. `dlq show` prints the whole record.",
     OPTIONS(dlq_ls_specs),
     .needs = "after:$1",
     .more_options = listing_both_options,
     PARTITIONS(.runs_once = true, .offsets = "after"),
     .run = dlq_ls},
    {0},
};
