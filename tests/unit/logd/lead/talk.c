/* talk: see the header. */
#include "tests/unit/logd/lead/talk.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

enum { CREDIT = 1 << 20 };

uint64_t talk_publish(unsigned node, uint64_t first, uint32_t count, uint64_t id)
{
    return talk_publish_to(RIG_STREAM, node, first, count, id);
}

uint64_t talk_publish_to(uint64_t log_group, unsigned node, uint64_t first, uint32_t count,
                         uint64_t id)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    for (uint32_t i = 0; i < count; i++) {
        uint64_t payload = first + i;
        char name[32] = "";
        if (id != 0) {
            (void) snprintf(name, sizeof(name), "id-%" PRIu64, id + i);
        }
        batch_append(&batch, span_make(&payload, sizeof(payload)), span_of(name), (struct span){0},
                     (struct span){0});
    }
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(&batch));
    struct slice body = {payload, payload_span(payload)};
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, log_group, (struct span){0}, &body);
}

uint64_t talk_attach(unsigned node, uint64_t consumer, uint64_t group, struct span spec)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    char name[32];
    (void) snprintf(name, sizeof(name), "group-%" PRIu64, group);
    pb_append_varint(&meta, LOG_ATTACH__CONSUMER, consumer);
    pb_append_varint(&meta, LOG_ATTACH__GROUP_ID, group);
    pb_append_bytes(&meta, LOG_ATTACH__GROUP, span_of(name));
    pb_append_bytes(&meta, LOG_ATTACH__SPEC, spec);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_MESSAGES, CREDIT);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_BYTES, UINT64_C(1) << 30);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL);
}

static void put_range(struct buf *out, uint32_t field, uint64_t first, uint64_t last)
{
    size_t range = pb_begin(out, field);
    pb_append_varint(out, OFFSET_RANGE__FIRST, first);
    pb_append_varint(out, OFFSET_RANGE__LAST, last);
    pb_end(out, range);
}

uint64_t talk_ack(unsigned node, uint64_t consumer, uint64_t first, uint64_t last)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    put_range(&meta, ACK__RANGES, first, last);
    pb_append_varint(&meta, ACK__SYNC, 1);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ACK, consumer, buf_span(&meta), NULL);
}

uint64_t talk_nack(unsigned node, uint64_t consumer, uint64_t first, uint64_t last,
                   uint64_t delay_ms, bool reject)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    size_t nack = pb_begin(&meta, ACK__NACKS);
    put_range(&meta, NACK__RANGE, first, last);
    pb_append_varint(&meta, NACK__DELAY_MS, delay_ms);
    pb_append_varint(&meta, NACK__REJECT, reject);
    pb_end(&meta, nack);
    pb_append_varint(&meta, ACK__SYNC, 1);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ACK, consumer, buf_span(&meta), NULL);
}

uint64_t talk_purge(unsigned node, uint64_t before)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, PURGE__BEFORE, before);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, RIG_STREAM, buf_span(&meta), NULL);
}

uint64_t talk_forget_id(unsigned node, uint64_t id)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    char name[32];
    (void) snprintf(name, sizeof(name), "id-%" PRIu64, id);
    pb_append_bytes(&meta, DEDUP__ID, span_of(name));
    pb_append_varint(&meta, DEDUP__FORGET, 1);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_DEDUP, RIG_STREAM, buf_span(&meta), NULL);
}

uint64_t talk_control(unsigned node, uint64_t group, uint64_t op, uint64_t offset)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, LOG_GROUP_CONTROL__GROUP_ID, group);
    size_t control = pb_begin(&meta, LOG_GROUP_CONTROL__CONTROL);
    pb_append_varint(&meta, GROUP_CONTROL__OP, op);
    if (offset != 0) {
        size_t to = pb_begin(&meta, GROUP_CONTROL__TO);
        pb_append_varint(&meta, START__AT, RAILGUN__START__AT__AT_OFFSET);
        pb_append_varint(&meta, START__OFFSET, offset);
        pb_end(&meta, to);
        pb_append_varint(&meta, GROUP_CONTROL__ON_GAP, 1);
    }
    pb_end(&meta, control);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, RIG_STREAM, buf_span(&meta),
                   NULL);
}

uint64_t talk_dead_letters(unsigned node, uint64_t group, uint64_t op)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, LOG_DEAD_LETTERS__GROUP_ID, group);
    size_t ask = pb_begin(&meta, LOG_DEAD_LETTERS__ASK);
    pb_append_varint(&meta, DEAD_LETTERS__OP, op);
    pb_append_varint(&meta, DEAD_LETTERS__ALL, 1);
    pb_end(&meta, ask);
    return rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_DEAD_LETTERS, RIG_STREAM, buf_span(&meta),
                   NULL);
}

uint64_t talk_read(unsigned node, uint64_t offset)
{
    struct stream_page page;
    struct batch_record record;
    uint64_t corrupt_last;
    uint64_t payload = 0;
    if (stream_read(rig_stream(node, RIG_STREAM), offset, 1, 1, &page, &corrupt_last) != 0) {
        return 0;
    }
    struct span rest = page.batch.bytes;
    ck_assert_int_eq(batch_next(&rest, &record), 1);
    ck_assert_uint_eq(record.payload.size, sizeof(payload));
    memcpy(&payload, record.payload.data, sizeof(payload));
    stream_page_release(&page);
    return payload;
}

uint64_t talk_number(uint64_t ticket, uint32_t field)
{
    return pb_find_varint(buf_span(&rig.answers[ticket].meta), field);
}

void talk_expect(uint64_t ticket, int error)
{
    const struct rig_answer *answer = &rig.answers[ticket];
    ck_assert_msg(answer->is_done, "no answer");
    ck_assert_msg(answer->error == error, "%s", err_name(answer->error));
}

bool talk_is_open(uint64_t ticket)
{
    return !rig.answers[ticket].is_done;
}
