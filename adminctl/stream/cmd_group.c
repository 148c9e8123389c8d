/* group: ls, info, pending and delete. ensure is in configure.c; pause, resume, seek and release
 * are in group_control.c. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/spec/set.h"
#include "adminctl/stream/group_control.h"
#include "adminctl/spec/configure.h"
#include "adminctl/base/ctl.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/base/options.h"
#include "adminctl/base/verbs.h"

static int group_ls(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl group ls [STREAM]",
        "List the consumer groups of a stream, or of all streams of the namespace: how many "
        "messages are not "
        "acknowledged (lag) and in flight, and the number of members."};
    struct options_result args;

    if (!options_read(&help, NULL, 0, argc, argv, 0, 1, &args)) {
        return args.exit_code;
    }
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_GROUP, .counts = true,
                             .stream = borrowed(args.arguments[0])};
    return ask_list(ctl, &request, "list groups", show_group_item);
}

static int group_info(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl group info STREAM GROUP",
        "Show the position of a group and its members. floor: all records up to this offset are "
        "acknowledged; lag: number of records that are not."};
    struct options_result args;
    char what[600];
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);

    if (!options_read(&help, NULL, 0, argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    (void) snprintf(what, sizeof(what), "describe group '%.255s' of stream '%.255s'",
                    args.arguments[1], args.arguments[0]);
    int result = ask_describe(ctl, args.arguments[0], args.arguments[1], what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = output_new(ctl->format);
    show_group(out, answer->group);
    return report_end(&out);
}

static void put_pending(struct output *out, const Railgun__PendingRange *range)
{
    char human[32];
    char state[REPORT_WORD_SIZE];
    output_object(out, NULL);
    report_columns(out, &range->base, "first last");
    output_text(out, "state",
                span_of(report_word(&railgun__pending_range__state__descriptor, (int) range->state,
                                    state)));
    report_columns(out, &range->base,
                   "consumer attempt failed age_ms:duration due=due_us:time_if_set");
    output_text(out, "deadline_in",
                span_of(range->has_deadline_ms ? output_duration(range->deadline_ms, human) : ""));
    output_end(out);
}

static int group_pending(struct ctl *ctl, int argc, char **argv)
{
    uint64_t after = 0;
    uint64_t limit = 1000;
    const struct option_spec specs[] = {
        {"after", 0, OPTION_NUMBER, &after, "OFFSET", "start after this offset"},
        {"limit", 'n', OPTION_NUMBER, &limit, "N", "at most N ranges of offsets (default 1000)"},
    };
    const struct command_help help = {
        "adminctl group pending STREAM GROUP [--after OFFSET] [--limit N]",
        "List the messages that are not acknowledged: offsets, the member that has them, for how "
        "long, and the attempt."};
    struct options_result args;
    char what[600];
    struct uuid id;
    bool more = true;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    (void) snprintf(what, sizeof(what), "show what is pending in group '%.255s' of stream '%.255s'",
                    args.arguments[1], args.arguments[0]);
    int result = ask_stream_id(ctl, args.arguments[0], what, &id);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    while (more && limit > 0) {
        LOCAL_MESSAGE(Railgun__PendingOk, answer);
        Railgun__Pending request = {
            MESSAGE(pending),
            .stream = borrowed(args.arguments[0]),
            .group = borrowed(args.arguments[1]),
            WITH(after, after),
            WITH(limit, (uint32_t) (limit < 1000 ? limit : 1000)),
            .has_stream_id = true,
            .stream_id = {sizeof(id.bytes), id.bytes},
        };
        result = ASK(ctl, &request, what, &answer);
        if (result != 0) {
            output_discard(&out);
            return result;
        }
        for (size_t i = 0; i < answer->n_ranges && limit > 0; i++, limit--) {
            put_pending(out, answer->ranges[i]);
            after = answer->ranges[i]->last;
        }
        more = answer->more && answer->n_ranges > 0;
    }
    return report_end(&out);
}

static int group_delete(struct ctl *ctl, int argc, char **argv)
{
    const char *confirm = NULL;
    const struct option_spec specs[] = {
        {"yes", 'y', OPTION_TEXT, &confirm, "GROUP",
         "repeat the group's name to confirm: its position will be lost"}};
    const struct command_help help = {"adminctl group delete STREAM GROUP --yes GROUP",
                                      "Delete a group and its position; the records stay."};
    struct options_result args;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    if (confirm == NULL || strcmp(confirm, args.arguments[1]) != 0) {
        return ctl_usage("group delete: repeat the name to confirm: --yes %s", args.arguments[1]);
    }
    int result = ask_delete(ctl, args.arguments[0], args.arguments[1]);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(args.arguments[0]));
    output_text(out, "group", span_of(args.arguments[1]));
    output_text(out, "result", span_of("deleted"));
    return report_end(&out);
}

int cmd_group(struct ctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {
        {"ensure", configure_group_ensure, "create a group, or check its configuration"},
        {"ls", group_ls, "list groups and their lag"},
        {"info", group_info, "show position, lag and members"},
        {"pending", group_pending, "show messages that are not acknowledged, and who has them"},
        {"set", change_group_set, "change fields of the configuration"},
        {"lock", change_group_lock, "lock fields, so that `ensure` cannot change them"},
        {"unlock", change_group_unlock, "unlock fields"},
        {"pause", group_pause, "stop delivering"},
        {"resume", group_resume, "deliver again"},
        {"seek", group_seek, "set the position"},
        {"floor", group_set_floor, "store the position of a program that reads by itself"},
        {"release", group_release, "deliver messages again that are in flight or delayed"},
        {"delete", group_delete, "delete a group and its position"},
    };
    return VERBS_RUN("group", verbs, ctl, argc, argv);
}
