/* record_json: reads a record from a line of JSON, as format_record (format.h) writes it. */
#ifndef ADMINCTL_RECORDS_RECORD_JSON_H
#define ADMINCTL_RECORDS_RECORD_JSON_H

#include <stddef.h>
#include <stdint.h>

#include "common/show/record_json.h"

#include "adminctl/records/message.h"

/* What a message points to, apart from its line. */
struct record_room {
    struct rg_header headers[RECORD_JSON_HEADERS_MAX + 4]; /* with those of rg_with_... */
    uint64_t event_ms;
    uint64_t ttl_ms;
    bool has_partition; /* the line names one */
    uint64_t partition;
};

/* Like record_json_parse, for a message of the library. */
const char *record_json_read(uint8_t *line, size_t size, struct record_room *room,
                             struct rg_message *ret_message, record_json_unknown_fn *unknown,
                             void *ud);

#endif
