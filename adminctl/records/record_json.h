/* record_json: reads a record from a line of JSON, as format_record (format.h) writes it. */
#ifndef ADMINCTL_RECORDS_RECORD_JSON_H
#define ADMINCTL_RECORDS_RECORD_JSON_H

#include <stddef.h>
#include <stdint.h>

#include "common/show/record_json.h"

/* Like record_json_parse, with as many headers as any protocol allows. They are kept in `room`. */
const char *record_json_read(uint8_t *line, size_t size, struct buf *room,
                             struct record_json *ret_record, record_json_unknown_fn *unknown,
                             void *ud);

/* What a record borrows besides its line. Zeroed is empty. */
struct record_json_room {
    struct buf headers;
    struct buf line;
};
void record_json_room_release(struct record_json_room *self);
/* Like record_json_read, but a field that cannot be stored is a problem, which is described in
 * `text`. It also reads the records of other brokers' tools (common/gateways/peer_record.h). */
enum { RECORD_JSON_PROBLEM_SIZE = 200 };
const char *record_json_read_strictly(uint8_t *line, size_t size, struct record_json_room *room,
                                      struct record_json *ret_record,
                                      char text[RECORD_JSON_PROBLEM_SIZE]);
/* Append the record to a RecordBatch. */
void record_json_encode(const struct record_json *record, struct buf *batch);

#endif
