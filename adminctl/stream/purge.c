/* stream purge, stream remove: remove records for good. */
#include <inttypes.h>
#include <string.h>

#include "common/base/hint.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/spec/preview.h"
#include "adminctl/spec/stored.h"

static uint64_t given_before = UINT64_MAX;
static uint64_t given_keep = UINT64_MAX;
static bool given_forget_ids;
static const char *given_confirm;
static const struct option_spec stream_purge_specs[] = {
    {"before", 0, OPTION_NUMBER, &given_before, "OFFSET", "remove the records before this offset"},
    {"keep", 0, OPTION_NUMBER, &given_keep, "N",
     "remove all but the newest N records, in each partition"},
    {"forget-ids", 0, OPTION_FLAG, &given_forget_ids, NULL,
     "forget the message IDs of removed records, so that they can be published again"},
    {"yes", 'y', OPTION_TEXT, &given_confirm, "NAME",
     "repeat the stream's name to confirm: this cannot be undone"},
    PREVIEW_OPTION,
};

static int check_purge(struct ctl *ctl)
{
    if (given_before != UINT64_MAX && given_keep != UINT64_MAX) {
        return ctl_usage("stream purge: use --before or --keep, not both");
    }
    if (given_before == 0) {
        return ctl_usage("stream purge: --before is a number from 1");
    }
    if (!preview_given &&
        (given_confirm == NULL || strcmp(given_confirm, ctl->arguments[0]) != 0)) {
        return ctl_usage("stream purge: repeat the name to confirm: %s",
                         HINT("--yes %s", ctl->arguments[0]));
    }
    return 0;
}

static void note_timers(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    bool is_first = !ctl->partitions->is_whole || ctl->partitions->current == 0;
    stored = is_first ? stored_peek(ctl, ctl->arguments[0], NULL) : NULL;
    if (stored != NULL && stored->stream->spec->timers) {
        ctl_note("a purge spares timers, so they still fire: %s",
                 HINT("adminctl timer ls %s", ctl->arguments[0]));
    }
}

static Railgun__Purge purge_of(const struct ctl *ctl, Railgun__Scope scope)
{
    return (Railgun__Purge){MESSAGE(purge),
                            .stream = borrowed(ctl->arguments[0]),
                            .has_before = given_before != UINT64_MAX,
                            .before = given_before,
                            .has_keep = given_keep != UINT64_MAX,
                            .keep = given_keep,
                            UNLESS_0(forget_ids, given_forget_ids),
                            UNLESS_0(scope, scope)};
}

static int purge_one(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__PurgeOk, answer);
    Railgun__Purge request = purge_of(ctl, RAILGUN__SCOPE__SCOPE_STREAM);
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    note_timers(ctl);
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_number(out, "purged", answer->purged);
    output_number(out, "first_offset", answer->first_offset);
    output_number(out, "next_offset", answer->next_offset);
    context_report(out, ctl);
    return report_end(&out);
}

static int stream_purge(struct ctl *ctl)
{
    Railgun__Purge request = purge_of(ctl, preview_scope(ctl));
    return preview_given
               ? preview_show(ctl, &(Railgun__Preview){MESSAGE(preview), .purge = &request})
               : partitions_each(ctl, purge_one);
}

static const char *given_offsets;
static const char *given_key;
static const char *given_filter;
static const struct option_spec stream_remove_specs[] = {
    {"offsets", 0, OPTION_TEXT, &given_offsets, "RANGE", "remove these offsets: 7 or 7-9"},
    {"key", 'k', OPTION_TEXT, &given_key, "KEY", "remove the records with exactly this key"},
    {"filter", 0, OPTION_TEXT, &given_filter, "MATCHERS",
     "remove the records whose keys match, as in 'eu.*.paid,us.#'"},
    {"before", 0, OPTION_NUMBER, &given_before, "OFFSET",
     "with a key or filter: only records before this offset"},
    {"keep", 0, OPTION_NUMBER, &given_keep, "N", "with a key or filter: keep the newest N matches"},
};

static uint64_t given_first;
static uint64_t given_last;

static int check_remove(struct ctl *ctl)
{
    (void) ctl;
    if ((given_offsets != NULL) + (given_key != NULL) + (given_filter != NULL) != 1) {
        return ctl_usage("stream remove: give one of --offsets, --key and --filter; `stream "
                         "delete` deletes the whole stream");
    }
    if (given_offsets != NULL && ctl_range_parse(given_offsets, &given_first, &given_last) != 0) {
        return ctl_usage("stream remove: --offsets is like 7 or 7-9, not '%s'", given_offsets);
    }
    if (given_before == 0) {
        return ctl_usage("stream remove: --before is a number from 1");
    }
    return 0;
}

static int stream_remove(struct ctl *ctl)
{
    struct rg_remove what = {.first = given_first,
                             .last = given_last,
                             .key = message_bytes(given_key),
                             .filter = given_filter,
                             .before = given_before != UINT64_MAX ? given_before : 0,
                             .keep = given_keep != UINT64_MAX ? given_keep : 0};
    uint64_t removed = 0;
    int result = rg_stream_remove(ctl->client, CURRENT_ADDRESS(ctl), &what, &removed);
    if (result < 0) {
        if (removed != 0) {
            ctl_note("%" PRIu64 " records were removed before the error", removed);
        }
        return CTL_FAIL_CALL(ctl, result, "cannot remove records of stream '%s'",
                             ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_number(out, "removed", removed);
    context_report(out, ctl);
    return report_end(&out);
}

const struct command purge_commands[] = {
    {.usage = "adminctl stream purge NAME [--before OFFSET | --keep N] [--forget-ids] --yes NAME",
     .summary = "remove records",
     .help = "Remove the oldest records of a stream; without --before and --keep, all records. "
             "Offsets continue as before, and timers stay.\nGroups skip removed records that they "
             "have not "
             "acknowledged, and their consumers get a GAP event.",
     OPTIONS(stream_purge_specs),
     PARTITIONS(.runs_once = true, .sums = "purged", .offsets = "before", .question = "Purge",
                .is_brief = true, .check = check_purge),
     .what = "purge stream '$1'",
     .run = stream_purge},
    {.usage = "adminctl stream remove NAME --offsets RANGE|--key KEY|--filter MATCHERS --yes NAME",
     .summary = "remove single records",
     .help = "Remove records anywhere in a stream. The other records keep their offsets. Readers "
             "and consumers are not told.\nThe bytes may stay on the disks: `stream erase` "
             "destroys them.",
     .confirm = "repeat the stream's name to confirm: this cannot be undone",
     OPTIONS(stream_remove_specs),
     PARTITIONS(.sums = "removed", .offsets = "offsets before",
                .question = "Remove these records from", .is_brief = true, .check = check_remove),
     .connect = ctl_connect,
     .run = stream_remove},
    {0},
};
