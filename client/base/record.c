/* record: decodes the headers of a record one by one. */
#include "common/wire/batch.h"

#include "client/railgun.h"

bool rg_record_header(const struct rg_record *record, size_t *cursor, struct rg_header *ret_header)
{
    struct span name = {0};
    struct span value = {0};
    if (record == NULL || cursor == NULL || ret_header == NULL || *cursor > record->raw.size ||
        record->raw.data == NULL) {
        return false;
    }
    const uint8_t *start = record->raw.data;
    struct span rest = span_make(start + *cursor, record->raw.size - *cursor);
    if (batch_header_next(&rest, &name, &value) != 1) {
        return false;
    }
    *cursor = record->raw.size - rest.size;
    *ret_header = (struct rg_header){{name.data, name.size}, {value.data, value.size}};
    return true;
}

static struct batch_record extras_of(const struct rg_record *record)
{
    bool has_bytes = record != NULL && record->raw.data != NULL;
    return batch_extras(has_bytes ? span_make(record->raw.data, record->raw.size) : span_of(""));
}

bool rg_record_event_ms(const struct rg_record *record, uint64_t *ret_event_ms)
{
    struct batch_record extras = extras_of(record);
    if (extras.has_event_ms && ret_event_ms != NULL) {
        *ret_event_ms = extras.event_ms;
    }
    return extras.has_event_ms;
}

bool rg_record_is_null(const struct rg_record *record)
{
    return extras_of(record).is_null;
}

bool rg_record_ttl_ms(const struct rg_record *record, uint64_t *ret_ttl_ms)
{
    struct batch_record extras = extras_of(record);
    if (extras.has_ttl_ms && ret_ttl_ms != NULL) {
        *ret_ttl_ms = extras.ttl_ms;
    }
    return extras.has_ttl_ms;
}

unsigned rg_record_priority(const struct rg_record *record)
{
    return extras_of(record).priority;
}

bool rg_record_replaces(const struct rg_record *record)
{
    return extras_of(record).replaces;
}
