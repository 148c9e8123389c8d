/* dedup: the message IDs that a stream remembers. */
#include <string.h>

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"

static int show(const struct ctl *ctl, const char *stream, const char *id, bool forget,
                const struct rg_dedup_info *info)
{
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(stream));
    if (forget) {
        output_number(out, "forgotten", info->forgotten);
    }
    if (id != NULL && !forget) {
        output_text(out, "id", span_of(id));
        output_flag(out, "found", info->found);
        if (info->found) {
            output_number(out, "offset", info->offset);
            output_number_as(out, "ts_us", info->ts_us, TIME_TEXT(info->ts_us));
        }
    }
    output_number(out, "ids", info->ids);
    output_number(out, "hot", info->hot);
    output_number(out, "cold", info->cold);
    output_number_as(out, "memory_bytes", info->memory_bytes, BYTES_TEXT(info->memory_bytes));
    if (info->oldest_us != 0) {
        output_number_as(out, "oldest_us", info->oldest_us, TIME_TEXT(info->oldest_us));
    }
    output_number(out, "shrunk", info->shrunk);
    if (forget) {
        context_report(out, ctl);
    }
    return report_end(&out);
}

static const char *given_id;
static const struct option_spec dedup_show_specs[] = {
    {"id", 'i', OPTION_TEXT, &given_id, "ID",
     "show whether ID is remembered, and the offset of its record"},
};

static int dedup_show(struct ctl *ctl)
{
    struct rg_dedup_info info;

    const char *stream = ctl->arguments[0];
    int error = given_id != NULL
                    ? rg_dedup_find(ctl->client, CURRENT_ADDRESS(ctl),
                                    (struct rg_bytes){given_id, strlen(given_id)}, &info)
                    : rg_dedup_describe(ctl->client, CURRENT_ADDRESS(ctl), &info);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot show the IDs of '%s'", stream);
    }
    int result = show(ctl, stream, given_id, false, &info);
    return result == CTL_OK && given_id != NULL && !info.found ? CTL_NOT_FOUND : result;
}

static bool given_all;
static const struct option_spec dedup_forget_specs[] = {
    {"id", 'i', OPTION_TEXT, &given_id, "ID", "forget this ID"},
    {"all", 'a', OPTION_FLAG, &given_all, NULL, "forget all IDs"},
};

static int check_forget(struct ctl *ctl)
{
    (void) ctl;
    return (given_id != NULL) == given_all ? ctl_usage("dedup forget: --id ID or --all") : 0;
}

static int dedup_forget(struct ctl *ctl)
{
    struct rg_dedup_info info;
    const char *stream = ctl->arguments[0];
    int error = rg_dedup_forget(
        ctl->client, CURRENT_ADDRESS(ctl),
        (struct rg_bytes){given_id, given_id != NULL ? strlen(given_id) : 0}, &info);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot forget IDs of '%s'", stream);
    }
    return show(ctl, stream, given_id, true, &info);
}

const struct command dedup_commands[] = {
    {.usage = "adminctl dedup VERB ...",
     .summary = "show and forget the message IDs that a stream remembers"},
    {.usage = "adminctl dedup show STREAM [--id ID]",
     .summary = "show how many IDs are remembered, or look for one",
     .help = "Show how many message IDs a stream remembers, in memory (hot) and in the server's "
             "database (cold), and the time of the oldest; or look for one ID.",
     OPTIONS(dedup_show_specs),
     PARTITIONS(.sums = "ids hot cold memory_bytes shrunk", .may_lack = true),
     .connect = ctl_connect,
     .run = dedup_show},
    {.usage = "adminctl dedup forget STREAM --id ID | --all",
     .summary = "forget IDs, so that they can be published again",
     .help = "Forget message IDs: the next record with such an ID is stored, even if the stream "
             "has one already.",
     OPTIONS(dedup_forget_specs),
     PARTITIONS(.sums = "forgotten ids hot cold memory_bytes shrunk",
                .question = "Forget these IDs in", .is_brief = true, .check = check_forget),
     .connect = ctl_connect,
     .run = dedup_forget},
    {0},
};
