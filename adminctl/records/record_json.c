/* record_json: see the header. Never allocates. */
#include "adminctl/records/record_json.h"

static struct rg_bytes to_bytes(struct span bytes)
{
    return (struct rg_bytes){bytes.data, bytes.size};
}

const char *record_json_read(uint8_t *line, size_t size, struct record_room *room,
                             struct rg_message *ret_message, record_json_unknown_fn *unknown,
                             void *ud)
{
    struct record_json_header found[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    struct rg_header *headers = room->headers;
    if (size >= 2 && line[0] == 0x1f && line[1] == 0x8b) {
        return "it is compressed with gzip. Decompress it first: gzip -dc FILE | adminctl stream "
               "import STREAM";
    }
    const char *problem = record_json_parse(line, size, found, &record, unknown, ud);
    for (size_t i = 0; i < record.header_count; i++) {
        headers[i] = (struct rg_header){to_bytes(found[i].name), to_bytes(found[i].value)};
    }
    room->has_partition = record.has_partition;
    room->partition = record.partition;
    room->event_ms = record.extras.event_ms;
    if (record.extras.has_event_ms) {
        headers[record.header_count++] = rg_with_event_ms(&room->event_ms);
    }
    if (record.extras.is_null) {
        headers[record.header_count++] = rg_with_null();
    }
    room->ttl_ms = record.extras.ttl_ms;
    if (record.extras.has_ttl_ms) {
        headers[record.header_count++] = rg_with_ttl_ms(&room->ttl_ms);
    }
    if (record.extras.replaces) {
        headers[record.header_count++] = rg_with_replaces();
    }
    *ret_message = (struct rg_message){.payload = to_bytes(record.payload),
                                       .id = to_bytes(record.id),
                                       .key = to_bytes(record.key),
                                       .headers = headers,
                                       .header_count = record.header_count};
    return problem != NULL && strcmp(problem, RECORD_JSON_NO_OBJECT) == 0 ? RECORD_JSON_NO_OBJECT
               ". For plain text: --format raw"
                                                                          : problem;
}
