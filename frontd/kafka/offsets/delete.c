/* delete: OffsetDelete. Must not delete an offset that a member or a native consumer uses. */
#include "frontd/kafka/offsets/offsets.h"

#include "frontd/kafka/groups/groups.h"

/* Refuse the partitions of topics that members use. Their metadata begin with a version and their
 * topics. */
static void refuse_subscribed(const struct kafka_group *group, struct partitions *list)
{
    struct hash *unused = hash_new();
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        (void) hash_put(unused, each->topic, each); /* a topic may come again */
    }
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct kafka_in in = {.rest = member->join.protocols[0].bytes};
        int64_t count = 0;
        KAFKA_READ(&in, SKIP(I16), GET(ARRAY, &count));
        for (struct span name = {0}; count > 0 && !in.is_bad; count--) {
            KAFKA_READ(&in, GET_BYTES(STRING, &name));
            (void) hash_remove(unused, name); /* the list owns it */
        }
    }
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        if (each->error == 0 && hash_get(unused, each->topic) == NULL) {
            each->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
        }
    }
    hash_destroy(&unused);
}

static void position_gone(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    (void) call;
    partition->error = answer->error == ERR_NOT_FOUND ? 0 : groups_error_of(answer->error);
}

static void position_look(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct span info = describe_ok_view(answer->body).group;
    if (answer->error != 0) {
        position_gone(call, ud, answer);
    } else if (group_info_view(info).members.count != 0) {
        partition->error = KAFKA_GROUP_SUBSCRIBED_TO_TOPIC;
    } else {
        kafka_ask_about(call, BODY(DELETE), partition->stream, partition->group, position_gone,
                        partition);
    }
}

static void positions_reply(struct kafka_call *call)
{
    partitions_write(&call->out, call->state, partition_write_error);
    kafka_reply(call);
}

static void positions_begin(struct kafka_call *call)
{
    struct partitions *list = call->state = KAFKA_NEW(call, 1, struct partitions);
    struct span name = {0};
    struct span native;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
    (void) partitions_read(call, list, NULL);
    int error = groups_check_for(call, NEED_DELETE, name, &native);
    struct known_groups known = {.by_native = hash_new(), .needs_one_position = true};
    known.sees_all = error == 0 && kafka_may_in(call, NEED_DELETE, span_of("#"), native);
    const struct known_group *group = error == 0 ? groups_take(call, &known, name, native) : NULL;
    error = error == 0 && group == NULL ? groups_why_missing(&known, native) : error;
    hash_destroy(&known.by_native);
    error = error == 0 && (group == NULL || group->is_share) ? KAFKA_GROUP_ID_NOT_FOUND : error;
    if (error == 0 && group->members != NULL && !span_is(groups_protocol_type(group), "consumer")) {
        error = KAFKA_NON_EMPTY_GROUP; /* its members may use any topic */
    }
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT(I32, 0));
    list->first = error == 0 ? list->first : NULL;
    partitions_check(call, list, NEED_DELETE, native);
    if (error == 0 && group->members != NULL) {
        refuse_subscribed(group->members, list);
    }
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        each->group = native;
        if (each->error == 0) {
            kafka_ask_about(call, BODY(DESCRIBE), each->stream, native, position_look, each);
        }
    }
    kafka_then(call, positions_reply);
}

void offsets_delete(struct kafka_call *call)
{
    kafka_prepare_change(call, positions_begin);
}
