/* dedup: the message IDs that a stream remembers. */
#include <stdio.h>
#include <string.h>

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "adminctl/base/verbs.h"

static int show(const struct ctl *ctl, const char *stream, const char *id, bool forget,
                const struct rg_dedup_info *info)
{
    char human[32];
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
            output_number_as(out, "ts_us", info->ts_us, output_time_us(info->ts_us, human));
        }
    }
    output_number(out, "ids", info->ids);
    output_number(out, "hot", info->hot);
    output_number(out, "cold", info->cold);
    output_number_as(out, "memory_bytes", info->memory_bytes,
                     output_bytes(info->memory_bytes, human));
    if (info->oldest_us != 0) {
        output_number_as(out, "oldest_us", info->oldest_us, output_time_us(info->oldest_us, human));
    }
    output_number(out, "shrunk", info->shrunk);
    return report_end(&out);
}

static int dedup_show(struct ctl *ctl, int argc, char **argv)
{
    const char *id = NULL;
    const struct option_spec specs[] = {
        {"id", 'i', OPTION_TEXT, &id, "ID",
         "show whether ID is remembered, and the offset of its record"},
    };
    const struct command_help help = {
        "adminctl dedup show STREAM [--id ID]",
        "Show how many message IDs a stream remembers, in memory (hot) and in the server's "
        "database (cold), and the time of the oldest; or look for one ID."};
    struct options_result args;
    struct rg_dedup_info info;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    const char *stream = args.arguments[0];
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = id != NULL
                    ? rg_dedup_find(ctl->client, stream, (struct rg_bytes){id, strlen(id)}, &info)
                    : rg_dedup_describe(ctl->client, stream, &info);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot show the IDs of '%s'", stream);
    }
    result = show(ctl, stream, id, false, &info);
    return result == CTL_OK && id != NULL && !info.found ? CTL_NOT_FOUND : result;
}

static int dedup_forget(struct ctl *ctl, int argc, char **argv)
{
    const char *id = NULL;
    bool all = false;
    const struct option_spec specs[] = {
        {"id", 'i', OPTION_TEXT, &id, "ID", "forget this ID"},
        {"all", 'a', OPTION_FLAG, &all, NULL, "forget all IDs"},
    };
    const struct command_help help = {"adminctl dedup forget STREAM --id ID | --all",
                                      "Forget message IDs: the next record with such an ID is "
                                      "stored, even if the stream has one already."};
    struct options_result args;
    struct rg_dedup_info info;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    if ((id != NULL) == all) {
        return ctl_usage("dedup forget: --id ID or --all");
    }
    const char *stream = args.arguments[0];
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = rg_dedup_forget(ctl->client, stream,
                                (struct rg_bytes){id, id != NULL ? strlen(id) : 0}, &info);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot forget IDs of '%s'", stream);
    }
    return show(ctl, stream, id, true, &info);
}

int cmd_dedup(struct ctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {
        {"show", dedup_show, "show how many IDs are remembered, or look for one"},
        {"forget", dedup_forget, "forget IDs, so that they can be published again"},
    };
    return VERBS_RUN("dedup", verbs, ctl, argc, argv);
}
