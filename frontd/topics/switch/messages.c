/* messages: see the header. Must never get unchecked bytes: use messages_are_sound first. */
#include "frontd/topics/switch/messages.h"

#include "common/base/bytes.h"
#include "common/base/invariant.h"
#include "common/bus/bus.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

enum { TAG_MESSAGES = PB_TAG(ES_DELIVER__MESSAGES, PB_BYTES) };

/* The end of the field at `at`. Nearly always its tag has one byte, and its length one or two. */
static inline const uint8_t *field_end(const uint8_t *at, const uint8_t *end)
{
    if (end - at > 3 && at[0] == TAG_MESSAGES) {
        if (at[1] < 0x80) {
            return at + 2 + at[1];
        }
        if (at[2] < 0x80) {
            return at + 3 + ((size_t) (at[1] & 0x7f) | (size_t) at[2] << 7);
        }
    }
    struct span rest = span_make(at, (size_t) (end - at));
    struct pb_field field;
    INVARIANT(pb_next(&rest, &field) == 1);
    return rest.data;
}

size_t messages_prefix(struct span run, uint32_t count_max, uint64_t bytes_max, uint32_t *ret_count)
{
    const uint8_t *at = run.data;
    const uint8_t *end = at + run.size;
    const uint8_t *stop = bytes_max < run.size ? at + bytes_max : end;
    uint32_t count = 0;
    while (at != stop && count != count_max) {
        const uint8_t *next = field_end(at, end);
        if (next > stop) {
            break;
        }
        at = next;
        count++;
    }
    *ret_count = count;
    return (size_t) (at - run.data);
}

size_t messages_prefix_at_least(struct span run, uint32_t count_min, uint64_t bytes_min,
                                uint32_t *ret_count, size_t *ret_last)
{
    const uint8_t *at = run.data;
    const uint8_t *end = at + run.size;
    const uint8_t *last = at;
    uint32_t count = 0;
    while (at != end && (count < count_min || (uint64_t) (at - run.data) < bytes_min)) {
        last = at;
        at = field_end(at, end);
        count++;
    }
    *ret_count = count;
    *ret_last = (size_t) (last - run.data);
    return (size_t) (at - run.data);
}

struct span messages_raw(struct span run)
{
    struct pb_field field;
    INVARIANT(pb_next(&run, &field) == 1);
    return field.bytes;
}

/* Field `number` of the first message. */
static struct span message_part(struct span run, uint32_t number)
{
    struct pb_field field;
    struct span message = messages_raw(run);
    while (pb_next(&message, &field) == 1) {
        if (field.number == number && field.type == PB_BYTES) {
            return field.bytes;
        }
    }
    return (struct span){0};
}

struct span messages_topic(struct span run)
{
    return message_part(run, ES_MESSAGE__TOPIC);
}

struct span messages_key(struct span run)
{
    return message_part(run, ES_MESSAGE__KEY);
}

struct payload *messages_with_deadline(struct span raw, struct span fields, uint64_t left_ms)
{
    size_t size = raw.size + fields.size + 1 + sizeof(uint64_t);
    struct payload *run = payload_new(1 + pb_varint_size(size) + size);
    if (run == NULL) {
        return NULL;
    }
    uint8_t *at =
        pb_put_varint(pb_put_tag(payload_data(run), ES_DELIVER__MESSAGES, PB_BYTES), size);
    span_copy(at, raw);
    span_copy(at + raw.size, fields);
    /* If `raw` has the deadline of another frontd, the later field counts. */
    at = pb_put_tag(at + raw.size + fields.size, ES_MESSAGE__DUE_MS, PB_FIXED64);
    bytes_put_u64(at, bus_clock_ms() + left_ms);
    return run;
}

bool messages_are_sound(struct span run, uint32_t count)
{
    struct es_limits limits = es_limits_accepted();
    struct es_message message;
    const uint8_t *end = run.data;
    const uint8_t *run_end = run.data + run.size;
    uint32_t found = 0;
    int result = 0;
    while ((result = es_next(&run, &limits, &message)) == 1) {
        if (message.field.data != end) {
            return false;
        }
        end += message.field.size;
        found++;
    }
    return result == 0 && end == run_end && found == count && count != 0;
}
