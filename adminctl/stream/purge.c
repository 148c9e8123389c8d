/* stream purge: removes records for good. */
#include <string.h>

#include "adminctl/base/command.h"

static uint64_t given_before = UINT64_MAX;
static uint64_t given_keep = UINT64_MAX;
static bool given_forget_ids;
static const char *given_confirm;
static const struct option_spec stream_purge_specs[] = {
    {"before", 0, OPTION_NUMBER, &given_before, "OFFSET", "remove the records before this offset"},
    {"keep", 0, OPTION_NUMBER, &given_keep, "N", "remove all but the newest N records"},
    {"forget-ids", 0, OPTION_FLAG, &given_forget_ids, NULL,
     "forget the message IDs of removed records, so that they can be published again"},
    {"yes", 'y', OPTION_TEXT, &given_confirm, "NAME",
     "repeat the stream's name to confirm: this cannot be undone"},
};

static int stream_purge(struct ctl *ctl)
{
    struct rg_purged purged;

    if (given_before != UINT64_MAX && given_keep != UINT64_MAX) {
        return ctl_usage("stream purge: use --before or --keep, not both");
    }
    if (given_before == 0) {
        return ctl_usage("stream purge: --before is a number from 1");
    }
    if (given_confirm == NULL || strcmp(given_confirm, ctl->arguments[0]) != 0) {
        return ctl_usage("stream purge: repeat the name to confirm: --yes %s", ctl->arguments[0]);
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    const struct rg_purge what = {.before = given_before != UINT64_MAX ? given_before : 0,
                                  .keep = given_keep != UINT64_MAX ? given_keep : 0,
                                  .forget_ids = given_forget_ids};
    result = rg_stream_purge(ctl->client, ctl->arguments[0], &what, &purged);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot purge stream '%s'", ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_number(out, "purged", purged.purged);
    output_number(out, "first_offset", purged.first_offset);
    output_number(out, "next_offset", purged.next_offset);
    return report_end(&out);
}

const struct command purge_commands[] = {
    {.usage = "adminctl stream purge NAME [--before OFFSET | --keep N] [--forget-ids] --yes NAME",
     .summary = "remove records",
     .help = "Remove the oldest records of a stream; without --before and --keep, all records. "
             "Offsets continue as before.\nGroups skip removed records that they have not "
             "acknowledged, and their consumers get a GAP event.",
     OPTIONS(stream_purge_specs),
     .run = stream_purge},
    {0},
};
