/* paused_members: see the header. A pause must not make a member skip records. */
#include "adminctl/stream/paused_members.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/err.h"
#include "common/gateways/kafka_definitions.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/mode.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"

enum {
    KEEP_MS = 7 * 86400000, /* as for Kafka's commits */
    LOOK_MS = 100,
    NOTE_MS = 5000,
    WAIT_MS = 60000, /* longer than the usual session of a member that has died */
};

/* The members of a share group keep their partitions, but get nothing. */
static bool is_held(const struct ctl *ctl, const char *stream, const Railgun__DescribeOk *answer)
{
    struct span topic;
    const char *number = STR_FORMAT(24, "%" PRId64, kafka_partition_of(span_of(stream), &topic));
    if (answer == NULL || kafka_is_share_group(span_or_empty(answer->group->spec->gateway))) {
        return false;
    }
    for (size_t i = 0; i < answer->group->n_members; i++) {
        struct span held = span_or_empty(answer->group->members[i]->partitions);
        if (ctl->partitions->is_whole ? held.size != 0
                                      : definition_list_has(held, span_of(number))) {
            return true;
        }
    }
    return false;
}

/* False also if the user may not ask. */
static bool needs_upgrade(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    return ASK_QUIETLY(ctl, &request, &answer, NULL) == 0 && answer->level < CLUSTER_LEVEL_FIVE;
}

static int wait_for(struct ctl *ctl, const char *stream, uint64_t until_ms)
{
    for (unsigned looks = 0;; looks++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        int result = stored_find(ctl, stream, ctl->arguments[1], &answer);
        if (result != 0 || !is_held(ctl, stream, answer)) {
            return result;
        }
        if (looks == 0 && needs_upgrade(ctl)) {
            return ctl_refuse(ERR_UNSUPPORTED, "the group's Kafka members go on: to stop them, the "
                                               "cluster needs `adminctl cluster upgrade`");
        }
        if (ctl_now_ms() >= until_ms) {
            return ctl_refuse(ERR_TIMEOUT, "the group is paused, but some Kafka members have not "
                                           "stopped yet. To wait longer, repeat the command");
        }
        if (looks == NOTE_MS / LOOK_MS) {
            ctl_note("waiting until the Kafka members have given up their partitions");
        }
        (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
    }
}

int paused_members_wait(struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    uint64_t until_ms =
        ctl_now_ms() + (options_has(span_of("timeout")) ? ctl->timeout_ms : WAIT_MS);
    int result = wait_for(ctl, ctl->arguments[0], until_ms);
    for (uint32_t i = 1; result == 0 && chosen->is_whole && i < chosen->count; i++) {
        result = wait_for(ctl, PARTITION_NAME(chosen->topic, i), until_ms);
    }
    return result;
}

/* --- partitions without a commit --- */

static bool has_kafka_members(const Railgun__GroupInfo *group)
{
    bool has = false;
    for (size_t i = 0; i < group->n_members; i++) {
        has = has || group->members[i]->partitions != NULL;
    }
    return has && !kafka_is_share_group(span_or_empty(group->spec->gateway));
}

/* Members may also start during the pause. Each commit of Kafka leaves a note. */
static bool is_of_kafka(struct ctl *ctl, const Railgun__GroupInfo *stored)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    /* if the leader does not answer, the pause fails, too */
    return has_kafka_members(stored) ||
           (!kafka_is_share_group(span_or_empty(stored->spec->gateway)) &&
            ask_describe(ctl, stored->stream, ctl->arguments[1], NULL, &answer) == 0 &&
            answer->group->has_note);
}

/* Commit the partition's start, unless a member commits first. Counts its records. */
static int pin_start(struct ctl *ctl, const char *stream, uint64_t *records)
{
    static const char what[] = "keep the group's position";
    LOCAL_MESSAGE(Railgun__DescribeOk, group);
    LOCAL_MESSAGE(Railgun__DescribeOk, partition);
    int result = ask_describe(ctl, stream, ctl->arguments[1], what, &group);
    if (result != 0 || group->group->floor != 0 || group->group->next_offset != 0 ||
        (result = ask_describe(ctl, stream, NULL, what, &partition)) != 0) {
        return result;
    }
    uint64_t first = partition->stream->first_offset;
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, first), WITH(last, first)};
    Railgun__GroupControl request = {MESSAGE(group_control),
                                     .stream = borrowed(stream),
                                     .group = borrowed(ctl->arguments[1]),
                                     WITH(op, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR),
                                     WITH(floor, first - 1),
                                     .range = &range,
                                     .has_note = true,
                                     WITH(keep_ms, KEEP_MS)};
    *records += partition->stream->records;
    return ASK(ctl, &request, what, NULL);
}

static int add_missing(struct ctl *ctl, const char *stream, const Railgun__GroupSpec *model)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    Railgun__GroupSpec spec = {MESSAGE(group_spec), .gateway = model->gateway};
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_GROUP),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                               .name = borrowed(stream),
                               .group = borrowed(ctl->arguments[1]),
                               .group_spec = &spec};
    int result = stored_find(ctl, stream, request.group, &stored);
    return result == 0 && stored == NULL ? ASK(ctl, &request, "add the group to a partition", NULL)
                                         : result;
}

void paused_members_prepare(struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    LOCAL_MESSAGE(Railgun__DescribeOk, model);
    uint64_t records = 0;
    int result = 0;
    for (uint32_t i = 0; model == NULL && chosen->count > 1 && i < chosen->count; i++) {
        model = stored_peek(ctl, PARTITION_NAME(chosen->topic, i), ctl->arguments[1]);
    }
    if (model == NULL || !is_of_kafka(ctl, model->group) || needs_upgrade(ctl)) {
        return;
    }
    for (uint32_t i = 0; result == 0 && i < chosen->count; i++) {
        const char *stream = PARTITION_NAME(chosen->topic, i);
        result = add_missing(ctl, stream, model->group->spec);
        if (result == 0 && (chosen->is_whole || i == chosen->current)) {
            result = pin_start(ctl, stream, &records);
        }
    }
    if (result != 0) {
        ctl_note("warning: in partitions without a commit, members may skip what arrives during "
                 "the pause. Repeat the command before you resume");
    } else if (records != 0) {
        ctl_note("warning: partitions without a commit continue at their start, with %" PRIu64
                 " records. To skip these, use `group seek --partition N` before you resume",
                 records);
    }
}

/* --- changes that members would not notice --- */

/* The first chosen partition that has the group. It knows all members that read the topic. */
static Railgun__DescribeOk *peek_chosen(struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    Railgun__DescribeOk *found = stored_peek(ctl, ctl->arguments[0], ctl->arguments[1]);
    for (uint32_t i = 1; found == NULL && chosen->is_whole && i < chosen->count; i++) {
        found = stored_peek(ctl, PARTITION_NAME(chosen->topic, i), ctl->arguments[1]);
    }
    return found;
}

static int object(const char *problem, const char *remedy)
{
    return ctl_fail_with(ERR_DIFFERS, problem, remedy, "nothing was changed");
}

int paused_members_check_seek(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    found = peek_chosen(ctl);
    if (found == NULL || !has_kafka_members(found->group) ||
        !is_held(ctl, or_empty(found->group->stream), found)) {
        return 0;
    }
    return object("the group has running Kafka members, which ignore a seek until they commit",
                  "run `group pause`, then `group seek`, then `group resume`");
}

int paused_members_check_delete(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    size_t count = 0;
    found = peek_chosen(ctl);
    for (size_t i = 0; found != NULL && i < found->group->n_members; i++) {
        count += found->group->members[i]->partitions != NULL;
    }
    const char *problem = STR_FORMAT(
        128, "a deleted group comes back while it has Kafka members, and this one has %zu", count);
    return count != 0 ? object(problem, "stop the members first; `group info` names them") : 0;
}
