/* hot: reads the offsets of Deliver, ReadOk and Ack in place. Owns nothing, allocates nothing. Must
 * always read the same values as protobuf-c; hot.h says where it is stricter. */
#include "common/wire/hot.h"

#include "common/base/err.h"

#include "common/wire/fields.h"

/* Check the skips, and find the last offset. */
static int delivery_finish(struct hot_delivery *delivery, struct view_list skips)
{
    while (skips.rest.size != 0) {
        if (delivery->skips.size != 0 || !view_next_bytes(&skips, &delivery->skips)) {
            return ERR_PROTOCOL;
        }
    }
    uint64_t last = delivery->base_offset + delivery->count - 1;
    struct span rest = delivery->skips;
    for (uint32_t i = 0; delivery->skips.size > 0 && i < delivery->count; i++) {
        uint64_t skip = 0;
        if (!pb_take_varint(&rest, &skip) || (i == 0 && skip != 0) || last + skip < last ||
            last < delivery->base_offset) {
            return ERR_PROTOCOL;
        }
        last += skip;
    }
    delivery->last_offset = last;
    uint32_t packed = delivery->skips.size != 0 ? delivery->count : 0;
    return rest.size == 0 && skips.count == packed ? 0 : ERR_PROTOCOL;
}

uint64_t hot_skip_take(struct span *skips)
{
    uint64_t skip = 0;
    return pb_take_varint(skips, &skip) ? skip : 0;
}

struct hot_runs hot_runs_of(const struct hot_delivery *delivery)
{
    struct hot_runs runs = {delivery->base_offset, delivery->count, delivery->skips};
    (void) hot_skip_take(&runs.skips);
    return runs;
}

bool hot_runs_next(struct hot_runs *self, struct hot_range *ret_range)
{
    if (self->left == 0) {
        return false;
    }
    uint32_t count = self->skips.size == 0 ? self->left : 1;
    uint64_t skip = 0;
    while (count < self->left && (skip = hot_skip_take(&self->skips)) == 0) {
        count++;
    }
    *ret_range = (struct hot_range){self->offset, self->offset + count - 1};
    self->offset += count + skip;
    self->left -= count;
    return true;
}

int hot_deliver_read(struct span body, struct hot_delivery *ret_delivery)
{
    struct deliver_view deliver;
    int result = deliver_view_check(body, &deliver);
    *ret_delivery = (struct hot_delivery){
        .epoch = deliver.epoch,
        .maybe_seen_below = deliver.maybe_seen_below,
        .isolate_ms = deliver.isolate_ms,
        .announce = deliver.announce,
        .base_offset = deliver.base_offset,
        .count = deliver.count,
        .batch = deliver.batch,
        .times = deliver.times,
        .redelivered = deliver.redelivered,
    };
    return result == 0 ? delivery_finish(ret_delivery, deliver.skips) : result;
}

int hot_read_ok_read(struct span body, struct hot_delivery *ret_delivery)
{
    struct read_ok_view page;
    int result = read_ok_view_check(body, &page);
    *ret_delivery = (struct hot_delivery){
        .base_offset = page.base_offset,
        .count = page.count,
        .batch = page.batch,
        .times = page.times,
        .next_offset = page.next_offset,
        .first_offset = page.first_offset,
        .end_offset = page.end_offset,
        .stream_id = page.stream_id,
        .is_filtered = page.filtered,
        .is_table = page.table,
        .forgotten_below = page.forgotten_below,
    };
    return result == 0 ? delivery_finish(ret_delivery, page.skips) : result;
}

/* Take a number from the front, if it is the field with this tag. */
static bool tagged_take(struct span *rest, uint8_t tag, uint64_t *ret_value)
{
    if (rest->size == 0 || rest->data[0] != tag) {
        return false;
    }
    *rest = span_make(rest->data + 1, rest->size - 1);
    return pb_take_varint(rest, ret_value);
}

int hot_range_read(struct span body, struct hot_range *ret_range)
{
    struct span rest = body;
    uint64_t first = 0;
    uint64_t last = 0;
    /* The usual form. With gaps, there is a range for nearly each message. */
    if (tagged_take(&rest, PB_TAG(OFFSET_RANGE__FIRST, PB_VARINT), &first) &&
        tagged_take(&rest, PB_TAG(OFFSET_RANGE__LAST, PB_VARINT), &last) && rest.size == 0) {
        *ret_range = (struct hot_range){first, last};
        return 0;
    }
    struct offset_range_view range;
    int result = offset_range_view_check(body, &range);
    if (result == 0) {
        *ret_range = (struct hot_range){range.first, range.last};
    }
    return result;
}

bool hot_range_next(struct view_list *ranges, struct hot_range *ret_range)
{
    struct span bytes;
    return view_next_bytes(ranges, &bytes) && hot_range_read(bytes, ret_range) == 0;
}
