/* dlq ls: the dead letters of a group, a stream or a namespace, each with the beginning of its
 * record. A record that cannot be read must not hide its dead letter. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/words.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { PAGE_LETTERS = 1000, CELL_BYTES = 40, JSON_BYTES = 1024 };

static uint64_t given_after;
static uint64_t given_limit = UINT64_MAX;

struct letters {
    struct ctl *ctl;
    struct output *out;
    struct hash64 *unreadable; /* a set: hashes of the names of streams in this namespace */
    uint64_t left;
    bool has_more;
    bool is_restored; /* the current stream, maybe under another name than its copies have */
    bool has_group;   /* the one that the user has named */
    int exit_code;    /* of the first group that was left out */
};

/* Returns a record in *ret_page, or NULL. */
static const Railgun__Record *read_one(struct letters *self, const char *stream, uint64_t offset,
                                       Railgun__ReadOk **ret_page)
{
    uint64_t hash = hash_bytes(span_of(stream), 0);
    if (offset == 0 || stream[0] == '\0' || hash64_get(self->unreadable, hash) != NULL) {
        return NULL;
    }
    Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                            WITH(offset, offset)};
    Railgun__Read request = {MESSAGE(read), .stream = borrowed(stream), .start = &start,
                             WITH(max_records, 1)};
    int error = ASK_QUIETLY(self->ctl, &request, ret_page, NULL);
    if (error != 0 && error != ERR_OUT_OF_RANGE && error != ERR_CORRUPT) {
        (void) hash64_put(self->unreadable, hash, self); /* it was not in the set */
        ctl_note("cannot read the records in stream '%s': %s", stream, err_name(error));
    }
    const Railgun__ReadOk *page = *ret_page;
    bool is_found = error == 0 && page->base_offset == offset && page->batch != NULL &&
                    page->batch->n_records != 0 && page->n_times != 0;
    return is_found ? page->batch->records[0] : NULL;
}

static bool has_header(const Railgun__Record *record, const char *name, const char *value)
{
    for (size_t i = 0; i < record->n_headers; i++) {
        if (strcmp(or_empty(record->headers[i]->name), name) == 0) {
            return span_is(bytes_of(record->headers[i]->value), value);
        }
    }
    return false;
}

static void put_beginning(struct output *out, const char *name, const ProtobufCBinaryData *bytes)
{
    LOCAL_BUF(text);
    if (bytes == NULL) {
        output_unknown(out, name);
        return;
    }
    words_begin(&text, bytes_of(*bytes), output_is_json(out) ? JSON_BYTES : CELL_BYTES);
    output_text(out, name, buf_span(&text));
}

/* The time is that of the copy. Without a copy, the stream itself may still have the record. */
static void put_record(struct letters *self, const Railgun__DeadLetters *request,
                       const Railgun__DeadLetter *letter, const char *dlq_stream)
{
    LOCAL_MESSAGE(Railgun__ReadOk, copy);
    LOCAL_MESSAGE(Railgun__ReadOk, original);
    const Railgun__Record *record = read_one(self, dlq_stream, letter->dlq_offset, &copy);
    /* After a repair, the dead-letter stream has used its offsets again. */
    bool is_copy = record != NULL &&
                   (self->is_restored || has_header(record, "rg-dlq-stream", request->stream)) &&
                   has_header(record, "rg-dlq-group", request->group) &&
                   has_header(record, "rg-dlq-offset", STR_FORMAT(24, "%" PRIu64, letter->offset));
    record = is_copy ? record : read_one(self, request->stream, letter->offset, &original);
    words_put_time(self->out, "time", is_copy ? copy->times[0]->ts_us : 0);
    report_bytes_if(self->out, "bytes", record != NULL, record != NULL ? record->payload.len : 0);
    put_beginning(self->out, "key", record != NULL ? &record->key : NULL);
    put_beginning(self->out, "payload", record != NULL ? &record->payload : NULL);
}

static void put_letter(struct letters *self, const Railgun__DeadLetters *request,
                       const Railgun__DeadLettersOk *page, const Railgun__DeadLetter *letter)
{
    struct output *out = self->out;
    const char *dlq_stream =
        or_empty(letter->dlq_stream != NULL ? letter->dlq_stream : page->dlq_stream);
    const char *state = letter->dlq_offset == 0 ? "dying" : "dead";
    output_object(out, NULL);
    output_number(out, "offset", letter->offset);
    output_text(out, "state",
                span_of(letter->dlq_offset != 0 && listing_is_short(self->ctl) ? "" : state));
    output_number(out, "dlq_offset", letter->dlq_offset);
    output_text(out, "dlq_stream", span_of(dlq_stream));
    report_columns(out, &letter->base, "reason failed attempts last_error");
    report_columns(out, &request->base, "stream group");
    put_record(self, request, letter, dlq_stream);
    listing_end_row(self->ctl, out);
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
        size_t count = 0;
        for (; result == 0 && count < page->n_items && self->left != 0; count++, self->left--) {
            put_letter(self, &request, page, page->items[count]);
            request.after = page->items[count]->offset;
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
    struct letters self = {.ctl = ctl, .out = report_list(ctl), .left = given_limit};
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
