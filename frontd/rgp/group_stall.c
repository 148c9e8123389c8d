/* group_stall: see the header. Must never decide whether a group is stalled. */
#include "frontd/rgp/group_stall.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/pb.h"
#include "common/wire/stall_causes.h"

void group_stall_append_named(struct buf *out, struct span answer, uint32_t number,
                              struct span stall, struct span owner)
{
    if (owner.size == 0 || !span_is(group_stall_view(stall).cause, STALL_NO_COMMIT)) {
        buf_append(out, answer);
        return;
    }
    struct member_info_view member = member_info_view(owner);
    pb_append_without(out, answer, number); /* clients refuse a message that comes twice */
    size_t field = pb_begin(out, number);
    buf_append(out, stall);
    VIEW_WRITE(
        out, group_stall,
        WITH_MESSAGE(member, member_info, .consumer = member.consumer, .address = member.address));
    pb_end(out, field);
}

struct span group_stall_find_owner(struct span group_info)
{
    struct group_info_view info = group_info_view(group_info);
    struct span topic;
    const char *partition = STR_FORMAT(24, "%" PRId64, kafka_partition_of(info.stream, &topic));
    VIEW_EACH (member_info, member, info.members) {
        for (struct span rest = member.partitions; rest.size != 0;) {
            if (span_is(str_take(&rest, ','), partition)) {
                return member.encoded;
            }
        }
    }
    return span_of("");
}

void group_stall_sum(struct view_list parts, struct buf *out)
{
    struct group_stall_view longest = {0};
    VIEW_EACH (list_item, part, parts) {
        struct group_stall_view stall = group_stall_view(part.stall);
        if (stall.for_ms > longest.for_ms) {
            longest = stall;
            longest.has_partition = true;
            longest.partition = part.partition;
        }
    }
    if (longest.has_partition) {
        VIEW_WRITE(out, list_item, .stall_view = &longest);
    }
}
