/* dlq ls: the dead letters of a group, a stream or a namespace, each with the beginning of its
 * record. A record that cannot be read must not hide its dead letter. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/dead_letters.h"
#include "common/show/output_rows.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { PAGE_LETTERS = 1000, CELL_BYTES = 40 };

static uint64_t given_after;
static uint64_t given_limit = UINT64_MAX;

struct letters {
    struct ctl *ctl;
    struct output *out;
    struct hash64 *unreadable; /* a set: hashes of the names of streams in this namespace */
    uint64_t left;
    bool has_more;
    bool is_short;    /* the list is for a person */
    bool needs_rows;  /* see listing_needs_rows */
    bool is_restored; /* the current stream, maybe under another name than its copies have */
    bool has_group;   /* the one that the user has named */
    int exit_code;    /* of the first group that was left out */
};

/* Send one read of the page, unless its stream is known to be unreadable. */
static void read_records(struct letters *self, struct dead_page *page, struct dead_page_read read)
{
    LOCAL_BUF(answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    uint64_t hash = hash_bytes(span_of(read.stream), 0);
    bool was_refused = hash64_get(self->unreadable, hash) != NULL;
    Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                            WITH(offset, read.offset)};
    Railgun__Read request = {MESSAGE(read),
                             .stream = borrowed(read.stream),
                             .start = &start,
                             WITH(max_records, read.max_records),
                             WITH(max_bytes, read.max_bytes),
                             WITH(takes_skips, true)};
    int error =
        was_refused ? ERR_DENIED : ask_for_bytes(self->ctl, &request.base, &answer, &refusal);
    if (error == 0) {
        dead_page_take(page, read_ok_view(buf_span(&answer)));
    } else if (!dead_page_take_error(page, error, refusal != NULL ? refusal->first_offset : 0) &&
               !was_refused) {
        (void) hash64_put(self->unreadable, hash, self); /* it is new there */
        ctl_note("cannot read the records in stream '%s': %s", read.stream, err_name(error));
    }
}

/* Print the first `count` dead letters of the answer. */
static void put_page(struct letters *self, const Railgun__DeadLetters *request,
                     const Railgun__DeadLettersOk *answer, size_t count)
{
    struct dead_page *page = dead_page_new((struct dead_page_source){
        request->stream, request->group, answer, count,
        output_is_json(self->out) ? DEAD_PAGE_JSON_BYTES : CELL_BYTES, self->is_restored});
    for (struct dead_page_read read; dead_page_next_read(page, &read);) {
        read_records(self, page, read);
    }
    for (size_t i = 0; i < count; i++) {
        output_object(self->out, NULL);
        dead_page_show(page, i, self->is_short, self->out);
        listing_end_row(self->ctl, self->out);
        if (!self->needs_rows) {
            output_render_rows(self->out);
        }
    }
    dead_page_destroy(&page);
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
                           .is_short = listing_is_short(ctl),
                           .needs_rows = listing_needs_rows(ctl)};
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
