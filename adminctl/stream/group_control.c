/* group pause, resume, seek, release, delete. When the command ends, the change is durable. The
 * server decides whether a change is allowed, for all chosen partitions at once. */
#include <inttypes.h>
#include <string.h>

#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"

#include "adminctl/backup/awaits.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/preview.h"
#include "adminctl/stream/paused_members.h"

#define OP(name) RAILGUN__GROUP_CONTROL__OP__##name

static Railgun__GroupControl control_of(const struct ctl *ctl, Railgun__GroupControl__Op op,
                                        Railgun__Scope scope)
{
    return (Railgun__GroupControl){MESSAGE(group_control), .stream = borrowed(ctl->arguments[0]),
                                   .group = borrowed(ctl->arguments[1]), WITH(op, op),
                                   UNLESS_0(scope, scope)};
}

static bool has_changed; /* a pause of the whole topic has changed some partition */

static int pause_or_resume(struct ctl *ctl)
{
    bool is_pause = strcmp(ctl->verb, "pause") == 0;
    LOCAL_MESSAGE(Railgun__GroupControlOk, answer);
    Railgun__GroupControl request =
        control_of(ctl, is_pause ? OP(PAUSE) : OP(RESUME), RAILGUN__SCOPE__SCOPE_STREAM);
    size_t released = 0;
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result == 0 && !is_pause && strcmp(ctl->arguments[0], AMQP_RELAY_STREAM) == 0) {
        result = awaits_end_all(ctl, &released);
    }
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_text_as(out, "state", span_of(is_pause ? "paused" : "running"),
                   !is_pause && ctl_is_for_person(ctl) ? "resumed" : "");
    output_flag(out, "changed", has_changed || answer->changed || released != 0);
    return report_end(&out);
}

/* A topic is paused at once, so that no Kafka member moves to a partition without a position. Then
 * each partition confirms it, or is named with its error. */
static int group_pause(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__GroupControlOk, answer);
    Railgun__GroupControl request = control_of(ctl, OP(PAUSE), preview_scope(ctl));
    has_changed = ctl->partitions->is_whole && ASK_QUIETLY(ctl, &request, &answer, NULL) == 0 &&
                  answer->changed;
    int result = partitions_each(ctl, pause_or_resume);
    return result == 0 ? paused_members_wait(ctl) : result;
}

static bool given_allow_data_loss;
#define LOSS_OPTION(help)                                                                          \
    {                                                                                              \
        "allow-data-loss", 0, OPTION_FLAG, &given_allow_data_loss, NULL, help                      \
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
    LOSS_OPTION("let a queue remove the messages that the group skips"),
    PREVIEW_OPTION,
};

static struct rg_start given_start;

static int check_seek(struct ctl *ctl)
{
    const char *group = foreign_typed(ctl->arguments[1]);
    if (given_to == NULL || ctl_start_parse(given_to, &given_start) < 0) {
        return ctl_usage("group seek: --to is " CTL_START_FORMS);
    }
    if (!preview_given && (given_confirm == NULL || strcmp(given_confirm, group) != 0)) {
        return ctl_usage("group seek: repeat the name to confirm: %s", HINT("--yes %s", group));
    }
    return 0;
}

static int show_floor(struct ctl *ctl, uint64_t floor)
{
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_number(out, "floor", floor);
    output_number(out, "next_offset", floor + 1);
    return report_end(&out);
}

static int show_partition(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result =
        ask_describe(ctl, ctl->arguments[0], ctl->arguments[1], "read the new position", &answer);
    return result == 0 ? show_floor(ctl, answer->group->floor) : result;
}

static int group_seek(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__GroupControlOk, answer);
    /* The enums of the library have the same numbers. */
    Railgun__Start to = {MESSAGE(start), WITH(at, (Railgun__Start__At) given_start.at)};
    to.has_ts_us = given_start.at == RG_START_TIME;
    to.has_offset = !to.has_ts_us;
    to.offset = to.ts_us = given_start.value;
    Railgun__GroupControl request = control_of(ctl, OP(SEEK), preview_scope(ctl));
    request.to = &to;
    request.has_on_gap = true;
    request.on_gap = (Railgun__Consume__OnGap) given_on_gap;
    request.has_allow_data_loss = request.allow_data_loss = given_allow_data_loss;
    if (preview_given) {
        return preview_show(ctl, &(Railgun__Preview){MESSAGE(preview), .group_control = &request});
    }
    int result = ASK(ctl, &request, ctl->what, &answer);
    return result != 0                 ? result
           : ctl->partitions->is_whole ? partitions_each(ctl, show_partition)
                                       : show_floor(ctl, answer->floor);
}

static const struct option_spec group_delete_specs[] = {
    LOSS_OPTION("also if that deletes an AMQP queue, or removes what only this group waits for"),
    PREVIEW_OPTION,
};

static int group_delete(struct ctl *ctl)
{
    Railgun__Delete request = {MESSAGE(delete),
                               WITH(kind, RAILGUN__KIND__KIND_GROUP),
                               .name = borrowed(ctl->arguments[0]),
                               .group = borrowed(ctl->arguments[1]),
                               UNLESS_0(scope, preview_scope(ctl)),
                               UNLESS_0(allow_data_loss, given_allow_data_loss)};
    if (preview_given) {
        return preview_show(ctl, &(Railgun__Preview){MESSAGE(preview), .delete_ = &request});
    }
    int result = ASK(ctl, &request, ctl->what, NULL);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_text(out, "result", span_of("deleted"));
    if (ctl->partitions->is_whole) {
        output_number(out, "partitions", ctl->partitions->count);
    }
    context_report(out, ctl);
    return report_end(&out);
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
        rg_group_set_floor(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], floor, given_note);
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
    LOCAL_MESSAGE(Railgun__GroupControlOk, answer);

    if (given_range != NULL && ctl_range_parse(given_range, &first, &last) < 0) {
        return ctl_usage("group release: --range is an offset or FIRST-LAST, not '%s'",
                         given_range);
    }
    if (given_member == 0) {
        return ctl_usage("group release: --member is a number from 1");
    }
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, first), WITH(last, last)};
    Railgun__GroupControl request = control_of(ctl, OP(RELEASE), RAILGUN__SCOPE__SCOPE_STREAM);
    request.range = given_range != NULL ? &range : NULL;
    request.has_member = given_member != UINT64_MAX;
    request.member = given_member;
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    if (request.has_member && answer->released == 0) {
        ctl_note("member %" PRIu64 " does not exist, or holds no such message: `%s` lists the "
                 "members",
                 given_member,
                 HINT("adminctl %-s group info %s %s", HINT_NAMESPACE(ctl->namespace_),
                      ctl->arguments[0], ctl->arguments[1]));
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(ctl->arguments[1]));
    output_number(out, "released", answer->released);
    return report_end(&out);
}

const struct command group_control_commands[] = {
    {.usage = "adminctl group pause STREAM GROUP",
     .summary = "stop delivering",
     .help = "Stop delivering to the group until it is resumed. Consumers can still acknowledge.\n"
             "Members of a Kafka group lose their partitions; the command waits until they know.",
     PARTITIONS(.runs_once = true, .may_lack = true),
     .connect = ctl_connect,
     .what = "pause group '$2' of stream '$1'",
     .run = group_pause},
    {.usage = "adminctl group resume STREAM GROUP",
     .summary = "deliver again",
     .help = "Continue delivery after `group pause`, or after too many dead letters have paused "
             "the group.\nFor the stream _amqp.relay, this also ends the hold of the namespace's "
             "queues after `stream restore`.",
     PARTITIONS(.may_lack = true),
     .connect = ctl_connect,
     .what = "resume group '$2' of stream '$1'",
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
     .what = "seek in group '$2' of stream '$1'",
     .run = group_seek},
    {.usage = "adminctl group floor STREAM GROUP OFFSET [--note TEXT]",
     .summary = "store the position of a program that reads by itself",
     .help =
         "Store the position of a program that reads the stream itself: records up to OFFSET count "
         "as acknowledged, all others do not. Creates the group. Refused while it has consumers, "
         "or Kafka members that read the partition.\nIn a queue, and with the retention acked or "
         "interest, this acknowledges the jobs up to OFFSET, also unprocessed ones: the stream may "
         "then remove them for good.",
     OPTIONS(group_set_floor_specs),
     PARTITIONS(.offsets = "$3", .question = "Set the position of group '$2' in"),
     .run = group_set_floor},
    {.usage = "adminctl group release STREAM GROUP [--range FIRST-LAST] [--member N]",
     .summary = "deliver messages again that are in flight or delayed",
     .help = "Deliver messages that are in flight or delayed again at once, without counting a "
             "failure.",
     OPTIONS(group_release_specs),
     PARTITIONS(.sums = "released", .offsets = "range member", .is_brief = true, .may_lack = true),
     .what = "release messages of group '$2' of stream '$1'",
     .run = group_release},
    {.usage = "adminctl group delete STREAM GROUP --yes GROUP",
     .summary = "delete a group and its position",
     .help = "Delete a group and its position. Stop its Kafka members first.",
     .confirm = "repeat the group's name to confirm: its position will be lost",
     OPTIONS(group_delete_specs),
     PARTITIONS(.runs_once = true, .question = "Delete group '$2' in", .may_lack = true),
     .connect = ctl_connect,
     .what = "delete group '$2'",
     .run = group_delete},
    {0},
};
