/* sought: see the header. Owns nothing. */
#include "common/gateways/sought.h"

#include <ctype.h>
#include <strings.h>

#include "common/base/str.h"
#include "common/gateways/amqp_message.h"

enum { TRACE_ID_SIZE = 32, SHORT_TRACE_ID_SIZE = 16, TRACEPARENT_SIZE = 55 };

static bool contains(struct span bytes, struct span part)
{
    return bytes.size >= part.size && memmem(bytes.data, bytes.size, part.data, part.size) != NULL;
}

static bool is_trace_id(struct span text)
{
    bool is_id = text.size == TRACE_ID_SIZE || text.size == SHORT_TRACE_ID_SIZE;
    for (size_t i = 0; i < text.size && is_id; i++) {
        is_id = isxdigit(text.data[i]) != 0;
    }
    return is_id;
}

struct span traceparent_trace_id(struct span value)
{
    struct span rest = value;
    struct span version = str_take(&rest, '-');
    struct span id = str_take(&rest, '-');
    bool is_valid = value.size >= TRACEPARENT_SIZE && version.size == 2 &&
                    id.size == TRACE_ID_SIZE && is_trace_id(id);
    return is_valid ? id : span_of("");
}

struct sought sought_read(struct span message)
{
    struct sought self = {.asked = sought_view(message)};
    struct span trace_id = traceparent_trace_id(self.asked.value);
    uint64_t number = 0;
    if (trace_id.size != 0) {
        self.asked.value = trace_id;
    }
    self.is_trace_id = is_trace_id(self.asked.value);
    for (size_t i = 0; self.is_trace_id && i < self.asked.value.size; i++) {
        self.lower_id[i] = (uint8_t) tolower(self.asked.value.data[i]);
    }
    self.is_number = str_to_u64(self.asked.value, &number) == 0 && number <= INT64_MAX &&
                     (self.asked.value.data[0] != '0' || self.asked.value.size == 1);
    self.number = (int64_t) number;
    return self;
}

const char *sought_problem(const struct sought *self)
{
    if (self->asked.value.size == 0 || self->asked.value.size > SOUGHT_SIZE_MAX) {
        return "the value to search for must have 1 to 4,096 bytes";
    }
    if (self->asked.header.size > SOUGHT_SIZE_MAX) {
        return "the name of the header must have at most 4,096 bytes";
    }
    return NULL;
}

static bool is_part_of(const struct sought *self, struct span bytes)
{
    struct span lower = span_make(self->lower_id, self->asked.value.size);
    return contains(bytes, self->asked.value) ||
           (self->is_trace_id && !span_equal(lower, self->asked.value) && contains(bytes, lower));
}

bool sought_may_be_in(const struct sought *self, struct span records)
{
    return is_part_of(self, records) || (self->is_number && contains(records, span_of("amqp")));
}

/* Append the part that has matched. Returns true. */
static bool found_in(struct buf *where, const char *part, struct span name)
{
    if (where != NULL) {
        buf_append_text(where, part);
        buf_append(where, name);
    }
    return true;
}

static bool looks_at(const struct sought *self, struct span name)
{
    struct span only = self->asked.header;
    return only.size == 0 ||
           (only.size == name.size &&
            strncasecmp((const char *) only.data, (const char *) name.data, name.size) == 0);
}

static bool header_matches(const struct sought *self, struct span name, struct span value)
{
    return looks_at(self, name) &&
           (self->is_trace_id ? is_part_of(self, value) : span_equal(value, self->asked.value));
}

static bool amqp_matches(const struct sought *self, const struct batch_record *record,
                         struct buf *where)
{
    LOCAL_BUF(room);
    const struct amqp_message message = amqp_message_of_record(record, span_of(""), &room);
    if (header_matches(self, span_of("message_id"), message.properties[AMQP_MESSAGE_ID])) {
        return found_in(where, "message_id", span_of(""));
    }
    if (header_matches(self, span_of("correlation_id"), message.properties[AMQP_CORRELATION_ID])) {
        return found_in(where, "correlation_id", span_of(""));
    }
    struct span table = message.properties[AMQP_HEADERS];
    struct amqp_value value;
    for (struct span name; amqp_table_next(&table, &name, &value);) {
        int64_t number = 0;
        bool matches = amqp_value_integer(value, &number)
                           ? self->is_number && number == self->number && looks_at(self, name)
                           : header_matches(self, name, value.bytes);
        if (matches) {
            return found_in(where, "header ", name);
        }
    }
    return false;
}

bool sought_matches(const struct sought *self, const struct batch_record *record, struct buf *where)
{
    bool only_headers = self->asked.header.size != 0;
    if (!only_headers && span_equal(record->id, self->asked.value)) {
        return found_in(where, "id", span_of(""));
    }
    if (!only_headers && span_equal(record->key, self->asked.value)) {
        return found_in(where, "key", span_of(""));
    }
    if (!only_headers && span_equal(timer_view(record->timer).key, self->asked.value)) {
        return found_in(where, "timer", span_of(""));
    }
    bool is_amqp = false;
    struct span rest = record->raw;
    for (struct span name, value; batch_header_next(&rest, &name, &value) == 1;) {
        if (span_is(name, "amqp")) {
            is_amqp = true;
        } else if (header_matches(self, name, value)) {
            return found_in(where, "header ", name);
        }
    }
    if (is_amqp && amqp_matches(self, record, where)) {
        return true;
    }
    return self->asked.in_payload && contains(record->payload, self->asked.value) &&
           found_in(where, "payload", span_of(""));
}

bool sought_is_record(const struct sought *self, struct span bytes)
{
    struct batch_record record;
    return sought_may_be_in(self, bytes) && batch_next(&bytes, &record) == 1 &&
           sought_matches(self, &record, NULL);
}
