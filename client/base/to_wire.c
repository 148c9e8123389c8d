/* to_wire: see the header. */

#include "common/base/err.h"
#include "common/base/key_filter.h"

#include "client/base/client.h"
#include "client/base/to_wire.h"

const ProtobufCMessageDescriptor *body_type_of(uint32_t field)
{
    const ProtobufCFieldDescriptor *body =
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, field);
    return body != NULL && body->type == PROTOBUF_C_TYPE_MESSAGE ? body->descriptor : NULL;
}

Railgun__Start start_of(struct rg_start start)
{
    /* both enums have the same numbers */
    Railgun__Start out = {MESSAGE(start), WITH(at, (Railgun__Start__At) start.at)};
    out.has_ts_us = start.at == RG_START_TIME;
    out.has_offset = start.at == RG_START_OFFSET || start.at == RG_START_LAST_N;
    out.ts_us = out.offset = start.value;
    return out;
}

void mode_fill(Railgun__GroupSpec *out, enum rg_group_mode mode)
{
    out->has_mode = mode != RG_MODE_DEFAULT;
    out->has_order = mode == RG_MODE_EXCLUSIVE || mode == RG_MODE_EXCLUSIVE_RELAXED;
    out->mode = out->has_order          ? RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE
                : mode == RG_MODE_KEYED ? RAILGUN__GROUP_SPEC__MODE__MODE_KEYED
                                        : RAILGUN__GROUP_SPEC__MODE__MODE_SHARED;
    out->order = mode == RG_MODE_EXCLUSIVE_RELAXED ? RAILGUN__GROUP_SPEC__ORDER__ORDER_RELAXED
                                                   : RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT;
}

int filter_check(struct span filter)
{
    const char *problem = pb_is_text(filter) ? key_filter_check(filter) : "not UTF-8";
    return problem != NULL ? error_note(ERR_BAD_CONFIG, "filter: %s", problem) : 0;
}
