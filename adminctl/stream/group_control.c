/* group pause, resume, seek, release. When the command ends, the change is durable. */
#include <string.h>

#include "common/base/str.h"

#include "adminctl/base/command.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/spread.h"
#include "adminctl/stream/paused_members.h"

static int pause_or_resume(struct ctl *ctl)
{
    bool is_pause = strcmp(ctl->verb, "pause") == 0;
    bool changed = false;
    int result = is_pause
                     ? rg_group_pause(ctl->client, ctl->arguments[0], ctl->arguments[1], &changed)
                     : rg_group_resume(ctl->client, ctl->arguments[0], ctl->arguments[1], &changed);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot %s group '%s' of stream '%s'", ctl->verb,
                             ctl->arguments[1], ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_text_as(out, "state", span_of(is_pause ? "paused" : "running"),
                   !is_pause && ctl_is_for_person(ctl) ? "resumed" : "");
    output_flag(out, "changed", changed);
    return report_end(&out);
}

static int group_pause(struct ctl *ctl)
{
    paused_members_prepare(ctl);
    int result = partitions_each(ctl, pause_or_resume);
    return result == 0 ? paused_members_wait(ctl) : result;
}

static const char *given_to;
static unsigned given_on_gap = RG_GAP_ERROR;
static const char *given_confirm;
static const struct option_spec group_seek_specs[] = {
    {"to", 't', OPTION_TEXT, &given_to, "WHERE", "the first message to deliver: " POSITION_HELP},
    {"on-gap", 0, OPTION_CHOICE, &given_on_gap, "error|first|latest",
     "what to do if that offset was removed (default: error)"},
    {"yes", 'y', OPTION_TEXT, &given_confirm, "GROUP",
     "repeat the group's name to confirm: its old position will be lost"},
};

static struct rg_start given_start;

static int check_seek(struct ctl *ctl)
{
    const char *group = foreign_typed(ctl->arguments[1]);
    if (given_to == NULL || ctl_start_parse_group(given_to, &given_start) < 0) {
        return ctl_usage("group seek: --to is " CTL_START_FORMS);
    }
    if (given_confirm == NULL || strcmp(given_confirm, group) != 0) {
        return ctl_usage("group seek: repeat the name to confirm: --yes %s", group);
    }
    return 0;
}

static int seek_one(struct ctl *ctl)
{
    uint64_t floor = 0;
    int result = rg_group_seek(ctl->client, ctl->arguments[0], ctl->arguments[1], given_start,
                               (enum rg_on_gap) given_on_gap, &floor);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot seek in group '%s' of stream '%s'",
                             ctl->arguments[1], ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_number(out, "floor", floor);
    output_number(out, "next_offset", floor + 1);
    return report_end(&out);
}

/* A Kafka group exists only in the partitions for which it has committed. Without a position in the
 * others, its members would start there as their own settings say. */
static int group_seek(struct ctl *ctl)
{
    int refusal = paused_members_check_seek(ctl);
    if (refusal != 0) {
        return refusal;
    }
    int added = ctl->partitions->is_whole ? spread_group(ctl, ctl->arguments[1], NULL) : 0;
    int result = partitions_each(ctl, seek_one);
    return added != 0 ? added : result;
}

static const char *given_note;
static const struct option_spec group_set_floor_specs[] = {
    {"note", 0, OPTION_TEXT, &given_note, "TEXT", "kept with the floor; `group info` shows it"},
};

static int group_set_floor(struct ctl *ctl)
{
    uint64_t floor = 0;

    if (str_to_u64(span_of(ctl->arguments[2]), &floor) != 0) {
        return ctl_usage("group floor: OFFSET is a number from 0");
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result =
        rg_group_set_floor(ctl->client, ctl->arguments[0], ctl->arguments[1], floor, given_note);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot set the floor of group '%s' of stream '%s'",
                             ctl->arguments[1], ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_number(out, "floor", floor);
    return report_end(&out);
}

static const char *given_range;
static uint64_t given_member = UINT64_MAX;
static const struct option_spec group_release_specs[] = {
    {"range", 0, OPTION_TEXT, &given_range, "FIRST-LAST", "only these offsets"},
    {"member", 0, OPTION_NUMBER, &given_member, "N",
     "only messages in flight with this member (`group info` shows its number)"},
};

static int group_release(struct ctl *ctl)
{
    uint64_t first = 0;
    uint64_t last = 0;
    uint64_t released = 0;

    if (given_range != NULL && ctl_range_parse(given_range, &first, &last) < 0) {
        return ctl_usage("group release: --range is an offset or FIRST-LAST, not '%s'",
                         given_range);
    }
    if (given_member == 0) {
        return ctl_usage("group release: --member is a number from 1");
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_group_release(ctl->client, ctl->arguments[0], ctl->arguments[1], first, last,
                              given_member != UINT64_MAX ? given_member : 0, &released);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot release messages of group '%s' of stream '%s'",
                             ctl->arguments[1], ctl->arguments[0]);
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_number(out, "released", released);
    return report_end(&out);
}

const struct command group_control_commands[] = {
    {.usage = "adminctl group pause STREAM GROUP",
     .summary = "stop delivering",
     .help = "Stop delivering to the group until it is resumed. Consumers can still acknowledge.\n"
             "Members of a Kafka group lose their partitions; the command waits until they know.",
     PARTITIONS(.runs_once = true, .may_lack = true),
     .connect = ctl_connect,
     .run = group_pause},
    {.usage = "adminctl group resume STREAM GROUP",
     .summary = "deliver again",
     .help = "Continue delivery after `group pause`, or after too many dead letters have paused "
             "the group.",
     PARTITIONS(.may_lack = true),
     .connect = ctl_connect,
     .run = pause_or_resume},
    {.usage = "adminctl group seek STREAM GROUP --to WHERE --yes GROUP",
     .summary = "set the position",
     .help = "Set the position of the group: records before it count as acknowledged, all others "
             "are delivered (again). Consumers lose the messages that they have in flight.\n"
             "If Kafka members are running, use `group pause` before, and `group resume` after.",
     OPTIONS(group_seek_specs),
     PARTITIONS(.runs_once = true, .positions = "to",
                .question = "Set the position of group '$2' in", .may_lack = true,
                .check = check_seek),
     .connect = ctl_connect,
     .run = group_seek},
    {.usage = "adminctl group floor STREAM GROUP OFFSET [--note TEXT]",
     .summary = "store the position of a program that reads by itself",
     .help =
         "Store the position of a program that reads the stream itself: records up to OFFSET count "
         "as acknowledged, all others do not. Creates the group. Refused while it has consumers.",
     OPTIONS(group_set_floor_specs),
     PARTITIONS(.offsets = "$3", .question = "Set the position of group '$2' in"),
     .run = group_set_floor},
    {.usage = "adminctl group release STREAM GROUP [--range FIRST-LAST] [--member N]",
     .summary = "deliver messages again that are in flight or delayed",
     .help = "Deliver messages that are in flight or delayed again at once, without counting a "
             "failure.",
     OPTIONS(group_release_specs),
     PARTITIONS(.sums = "released", .offsets = "range member", .is_brief = true, .may_lack = true),
     .run = group_release},
    {0},
};
