/* stored: see the header. Changes nothing. */
#include "adminctl/spec/stored.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/request.h"

/* Returns 0 or an rg_err. */
static int describe(struct ctl *ctl, const char *stream, const char *group,
                    Railgun__DescribeOk **ret_answer, Railgun__Error **ret_refusal)
{
    Railgun__DescribeOk *answer = NULL;
    Railgun__Describe request = {
        MESSAGE(describe),
        WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .name = borrowed(stream),
        .group = borrowed(group),
        WITH(only_settings, true),
    };
    int error = ASK_QUIETLY(ctl, &request, &answer, ret_refusal);
    if (error == 0 && (group != NULL ? answer->group == NULL || answer->group->spec == NULL
                                     : answer->stream == NULL || answer->stream->spec == NULL)) {
        SCAN_FREE(&answer);
        error = ERR_PROTOCOL;
    }
    *ret_answer = answer;
    return error;
}

int stored_find(struct ctl *ctl, const char *stream, const char *group,
                Railgun__DescribeOk **ret_answer)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int error = describe(ctl, stream, group, ret_answer, &refusal);
    return error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED
               ? 0
               : ask_explain(ctl, error, refusal,
                             STR_FORMAT(320, "read the settings of '%.255s'", stream));
}

Railgun__DescribeOk *stored_peek(struct ctl *ctl, const char *stream, const char *group)
{
    Railgun__DescribeOk *answer = NULL;
    (void) describe(ctl, stream, group, &answer, NULL); /* then there is no answer */
    return answer;
}

/* Not with scan_unpack: it refuses to merge, and a user's text need not be UTF-8. */
void *stored_merge(const ProtobufCMessage *stored, const ProtobufCMessage *wanted)
{
    LOCAL_BUF(both);
    if (stored != NULL) {
        scan_pack(&both, stored);
    }
    scan_pack(&both, wanted);
    void *merged = protobuf_c_message_unpack(wanted->descriptor, NULL, both.size, both.data);
    INVARIANT(merged != NULL); /* fails only without memory */
    return merged;
}

uint32_t stored_partitions(const Railgun__StreamSpec *spec)
{
    LOCAL_BUF(packed);
    scan_pack(&packed, &spec->base);
    uint32_t count = gateway_state_of(GATEWAY_STREAM, buf_span(&packed)).partitions;
    return (uint32_t) min_u64(max_u64(count, 1), KAFKA_PARTITIONS_MAX);
}

const char *stored_topic_problem(const char *topic)
{
    struct span name = span_of(topic);
    if (kafka_is_internal(name) || (name_check(name) == NULL && kafka_is_mapped(name, 0))) {
        return "this name is reserved for partitions, mirrors or Kafka itself";
    }
    return kafka_topic_problem(name);
}
