/* stream purge: removes records for good. */
#include "adminctl/stream/purge.h"

#include <string.h>

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"

int stream_purge(struct ctl *ctl, int argc, char **argv)
{
    uint64_t before = UINT64_MAX;
    uint64_t keep = UINT64_MAX;
    bool forget_ids = false;
    const char *confirm = NULL;
    const struct option_spec specs[] = {
        {"before", 0, OPTION_NUMBER, &before, "OFFSET", "remove the records before this offset"},
        {"keep", 0, OPTION_NUMBER, &keep, "N", "remove all but the newest N records"},
        {"forget-ids", 0, OPTION_FLAG, &forget_ids, NULL,
         "forget the message IDs of removed records, so that they can be published again"},
        {"yes", 'y', OPTION_TEXT, &confirm, "NAME",
         "repeat the stream's name to confirm: this cannot be undone"},
    };
    const struct command_help help = {
        "adminctl stream purge NAME [--before OFFSET | --keep N] [--forget-ids] --yes NAME",
        "Remove the oldest records of a stream; without --before and --keep, all records. Offsets "
        "continue as before.\nGroups skip removed records that they have not acknowledged, and "
        "their consumers get a GAP event."};
    struct options_result args;
    struct rg_purged purged;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    if (before != UINT64_MAX && keep != UINT64_MAX) {
        return ctl_usage("stream purge: use --before or --keep, not both");
    }
    if (before == 0) {
        return ctl_usage("stream purge: --before is a number from 1");
    }
    if (confirm == NULL || strcmp(confirm, args.arguments[0]) != 0) {
        return ctl_usage("stream purge: repeat the name to confirm: --yes %s", args.arguments[0]);
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    const struct rg_purge what = {.before = before != UINT64_MAX ? before : 0,
                                  .keep = keep != UINT64_MAX ? keep : 0,
                                  .forget_ids = forget_ids};
    result = rg_stream_purge(ctl->client, args.arguments[0], &what, &purged);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot purge stream '%s'", args.arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(args.arguments[0]));
    output_number(out, "purged", purged.purged);
    output_number(out, "first_offset", purged.first_offset);
    output_number(out, "next_offset", purged.next_offset);
    return report_end(&out);
}
