/* group pause, resume, seek, release. When the command ends, the change is durable. */
#include "adminctl/stream/group_control.h"

#include <stdio.h>
#include <string.h>

#include "common/base/str.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"

static int switch_run(struct ctl *ctl, const struct command_help *help, int argc, char **argv,
                      bool is_pause)
{
    struct options_result args;
    bool changed = false;
    if (!options_read(help, NULL, 0, argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = is_pause
                 ? rg_group_pause(ctl->client, args.arguments[0], args.arguments[1], &changed)
                 : rg_group_resume(ctl->client, args.arguments[0], args.arguments[1], &changed);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot %s group '%s' of stream '%s'",
                             is_pause ? "pause" : "resume", args.arguments[1], args.arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(args.arguments[1]));
    output_text(out, "state", span_of(is_pause ? "paused" : "running"));
    output_flag(out, "changed", changed);
    return report_end(&out);
}

int group_pause(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl group pause STREAM GROUP",
        "Stop delivering to the group until it is resumed. Consumers can still acknowledge."};
    return switch_run(ctl, &help, argc, argv, true);
}

int group_resume(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {"adminctl group resume STREAM GROUP",
                                      "Continue delivery after `group pause`, or after too many "
                                      "dead letters have paused the group."};
    return switch_run(ctl, &help, argc, argv, false);
}

int group_seek(struct ctl *ctl, int argc, char **argv)
{
    const char *to = NULL;
    unsigned on_gap = RG_GAP_ERROR;
    const char *confirm = NULL;
    const struct option_spec specs[] = {
        {"to", 't', OPTION_TEXT, &to, "WHERE", "the first message to deliver: " CTL_START_FORMS},
        {"on-gap", 0, OPTION_CHOICE, &on_gap, "error|first|latest",
         "what to do if that offset was removed (default: error)"},
        {"yes", 'y', OPTION_TEXT, &confirm, "GROUP",
         "repeat the group's name to confirm: its old position will be lost"},
    };
    const struct command_help help = {
        "adminctl group seek STREAM GROUP --to WHERE --yes GROUP",
        "Set the position of the group: records before it count as acknowledged, all others are "
        "delivered (again). Consumers lose the messages that they have in flight."};
    struct options_result args;
    struct rg_start start = {0};
    uint64_t floor = 0;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    if (to == NULL || ctl_start_parse_group(to, &start) < 0) {
        return ctl_usage("group seek: --to is " CTL_START_FORMS);
    }
    if (confirm == NULL || strcmp(confirm, args.arguments[1]) != 0) {
        return ctl_usage("group seek: repeat the name to confirm: --yes %s", args.arguments[1]);
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_group_seek(ctl->client, args.arguments[0], args.arguments[1], start,
                           (enum rg_on_gap) on_gap, &floor);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot seek in group '%s' of stream '%s'",
                             args.arguments[1], args.arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(args.arguments[1]));
    output_number(out, "floor", floor);
    output_number(out, "next_offset", floor + 1);
    return report_end(&out);
}

int group_set_floor(struct ctl *ctl, int argc, char **argv)
{
    const char *note = NULL;
    const struct option_spec specs[] = {
        {"note", 0, OPTION_TEXT, &note, "TEXT", "kept with the floor; `group info` shows it"},
    };
    const struct command_help help = {
        "adminctl group floor STREAM GROUP OFFSET [--note TEXT]",
        "Store the position of a program that reads the stream itself: records up to OFFSET count "
        "as acknowledged, all others do not. Creates the group. Refused while it has consumers."};
    struct options_result args;
    uint64_t floor = 0;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 3, 3, &args)) {
        return args.exit_code;
    }
    if (str_to_u64(span_of(args.arguments[2]), &floor) != 0) {
        return ctl_usage("group floor: OFFSET is a number from 0");
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_group_set_floor(ctl->client, args.arguments[0], args.arguments[1], floor, note);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot set the floor of group '%s' of stream '%s'",
                             args.arguments[1], args.arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(args.arguments[1]));
    output_number(out, "floor", floor);
    return report_end(&out);
}

int group_release(struct ctl *ctl, int argc, char **argv)
{
    const char *range = NULL;
    uint64_t member = UINT64_MAX;
    const struct option_spec specs[] = {
        {"range", 0, OPTION_TEXT, &range, "FIRST-LAST", "only these offsets"},
        {"member", 0, OPTION_NUMBER, &member, "N",
         "only messages in flight with this member (`group info` shows its number)"},
    };
    const struct command_help help = {
        "adminctl group release STREAM GROUP [--range FIRST-LAST] [--member N]",
        "Deliver messages that are in flight or delayed again at once, without counting a "
        "failure."};
    struct options_result args;
    uint64_t first = 0;
    uint64_t last = 0;
    uint64_t released = 0;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    if (range != NULL && ctl_range_parse(range, &first, &last) < 0) {
        return ctl_usage("group release: --range is an offset or FIRST-LAST, not '%s'", range);
    }
    if (member == 0) {
        return ctl_usage("group release: --member is a number from 1");
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_group_release(ctl->client, args.arguments[0], args.arguments[1], first, last,
                              member != UINT64_MAX ? member : 0, &released);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot release messages of group '%s' of stream '%s'",
                             args.arguments[1], args.arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(args.arguments[1]));
    output_number(out, "released", released);
    return report_end(&out);
}
