/* share_type: see the header. Owns nothing. */
#include "frontd/kafka/groups/share_type.h"

#include "common/gateways/kafka_share.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/share_members.h"
#include "frontd/session/auth.h"

bool share_is_native(const struct catalog_group *group)
{
    return group != NULL && kafka_is_share_group(group_spec_view(group->spec).gateway);
}

bool share_is_of_others(struct span describe_ok)
{
    struct group_info_view info = group_info_view(describe_ok_view(describe_ok).group);
    struct group_spec_view spec = group_spec_view(info.spec);
    bool is_used = info.floor != 0 || info.next_offset > 1 || info.members.count != 0;
    return !kafka_is_share_group(gateway_state_of(GATEWAY_GROUP, info.spec).settings) &&
           (info.has_note_floor || info.note.size != 0 ||
            spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE ||
            gateway_setting(GATEWAY_GROUP, info.spec, JET_SETTING_CONFIG).size != 0 ||
            (is_used && dlq_spec_view(spec.dlq).stream.size == 0));
}

bool share_exists(const struct kafka_call *call, struct span name, struct span native)
{
    return share_has_members(call, name) || kafka_group_set(call, native)->has_share;
}

/* If a stream does not answer, it is asked again before its group is used. */
static void on_type(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    (void) call;
    if (answer->error == 0 && share_is_of_others(answer->body)) {
        *(int *) ud = KAFKA_GROUP_ID_NOT_FOUND;
    }
}

void share_check_type(struct kafka_call *call, struct span name, struct span native, int *error)
{
    if (name.size == 0) {
        *error = KAFKA_INVALID_GROUP_ID;
    } else if (share_exists(call, name, native)) {
        return;
    } else if (coordinator_find(groups_coordinator(call), name) != NULL ||
               empty_find(call->frontd, call->session->namespace_, native).is_recent) {
        *error = KAFKA_GROUP_ID_NOT_FOUND;
    } else {
        const struct catalog_group **all = kafka_group_set(call, native)->all;
        for (size_t i = 0; all[i] != NULL; i++) {
            if (!span_is(all[i]->stream, KAFKA_GROUP_SETTINGS) &&
                auth_sees(call->session, all[i]->stream)) {
                kafka_ask_about(call, BODY(DESCRIBE), all[i]->stream, native, on_type, error);
            }
        }
    }
}

bool share_is_at_work(struct span describe_ok)
{
    bool is_at_work = false;
    VIEW_EACH (member_info, member, group_info_view(describe_ok_view(describe_ok).group).members) {
        is_at_work |= member.in_flight != 0 || member.credit_messages != 0;
    }
    return is_at_work;
}

struct span share_problem(int error)
{
    return error == KAFKA_GROUP_ID_NOT_FOUND
               ? span_of("the group does not exist, or is in use as another type of group")
               : (struct span){0};
}
