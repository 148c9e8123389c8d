/* record_json: see the header. Must never refuse a line that `stream export` has written. */
#include "adminctl/records/record_json.h"

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/peer_record.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

enum { HEADER_SIZE_MIN = 6 /* "":"", */, HEADERS_MAX = 1 << 20 };

const char *record_json_read(uint8_t *line, size_t size, struct buf *room,
                             struct record_json *ret_record, record_json_unknown_fn *unknown,
                             void *ud)
{
    if (size >= 2 && line[0] == 0x1f && line[1] == 0x8b) {
        return "it is compressed with gzip. Decompress it first: gzip -dc FILE | adminctl stream "
               "import STREAM";
    }
    if (span_is(span_make(line, size), "[")) { /* see json_split_next */
        return "the list has no end: is the file cut off?";
    }
    size_t most = min_u64(size / HEADER_SIZE_MIN + 1, HEADERS_MAX);
    void *headers = buf_reserve(room, most * sizeof(struct record_json_header));
    const char *problem =
        record_json_parse_many(line, size, headers, most, ret_record, unknown, ud);
    if (problem == NULL) {
        return ret_record->has_bad_partition ? "partition must be a whole number from 0" : NULL;
    }
    if (strcmp(problem, RECORD_JSON_NO_OBJECT) == 0) {
        return RECORD_JSON_NO_OBJECT ". For plain text: --format raw";
    }
    if (strcmp(problem, RECORD_JSON_NO_TEXT) == 0) {
        return RECORD_JSON_NO_TEXT ". In DuckDB, cast the column to VARCHAR. In pandas, read the "
                                   "export with dtype=False, and use json.dumps for an object";
    }
    return problem;
}

/* A stream that is no topic takes the records of all partitions. */
static void note_unknown(void *ud, struct span field, bool is_of_header)
{
    char *problem = ud;
    if (problem[0] == '\0' && (is_of_header || !span_is(field, "partition"))) {
        (void) str_format(problem, RECORD_JSON_PROBLEM_SIZE,
                          "the unknown field '%s'%s would be lost. To store each line as a "
                          "payload: --format raw",
                          STR_ESCAPE(48, field), is_of_header ? " of a header" : "");
    }
}

static const char *read_own(uint8_t *line, size_t size, struct buf *room,
                            struct record_json *ret_record, char text[RECORD_JSON_PROBLEM_SIZE])
{
    text[0] = '\0';
    const char *problem = record_json_read(line, size, room, ret_record, note_unknown, text);
    return problem == NULL && text[0] != '\0' ? text : problem;
}

const char *record_json_read_strictly(uint8_t *line, size_t size, struct record_json_room *room,
                                      struct record_json *ret_record,
                                      char text[RECORD_JSON_PROBLEM_SIZE])
{
    LOCAL_BUF(reason);
    LOCAL_BUF(translated);
    buf_set(&room->line, span_make(line, size)); /* reading overwrites the line */
    const char *problem = read_own(line, size, &room->headers, ret_record, text);
    if (problem == NULL) {
        return NULL;
    }
    enum peer_result result = peer_record_translate(buf_span(&room->line), &translated, &reason);
    if (result == PEER_UNKNOWN) {
        return problem;
    }
    if (result == PEER_REFUSED) {
        return str_format(text, RECORD_JSON_PROBLEM_SIZE, "%.190s", buf_text(&reason));
    }
    buf_set(&room->line, buf_span(&translated));
    return read_own(room->line.data, room->line.size, &room->headers, ret_record, text);
}

void record_json_room_release(struct record_json_room *self)
{
    buf_release(&self->headers);
    buf_release(&self->line);
}

/* batch_append leaves out what is empty, and Kafka's clients would read that as null. */
void record_json_encode(const struct record_json *record, struct buf *batch)
{
    LOCAL_BUF(fields);
    if (record->key.data != NULL && record->key.size == 0 && record->extras.has_event_ms) {
        pb_append_bytes(&fields, RECORD__KEY, record->key);
    }
    for (size_t i = 0; i < record->header_count; i++) {
        const struct record_json_header *header = &record->headers[i];
        if (header->is_not_null) {
            size_t begin = pb_begin(&fields, RECORD__HEADERS);
            pb_append_bytes(&fields, HEADER__NAME, header->name);
            pb_append_bytes(&fields, HEADER__VALUE, header->value);
            pb_end(&fields, begin);
        } else {
            batch_header_append(&fields, header->name, header->value);
        }
    }
    batch_extras_append(&fields, &record->extras);
    batch_append(batch, record->payload, record->id, record->key, buf_span(&fields));
}
