/* record_json: writes and reads a record as a line of JSON. A line has either the fields that its
 * record uses, or all fields. Bytes that are not UTF-8 are written in base64, in a field whose name
 * ends with _base64. */
#ifndef COMMON_SHOW_RECORD_JSON_H
#define COMMON_SHOW_RECORD_JSON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/causes.h"
#include "common/base/json_reader.h"
#include "common/base/span.h"
#include "common/wire/batch.h"

/* Append the whole line, with the fields that the record uses. */
void record_json_write(struct buf *out, uint64_t offset, uint64_t ts_us,
                       const struct batch_record *record);
/* Append its parts: the beginning, up to a comma; a field, without a comma; the last fields and the
 * end of the line. `raw` is the Record or EsMessage with the headers. */
void record_json_begin(struct buf *out, uint64_t offset, uint64_t ts_us);
void record_json_field(struct buf *out, const char *name, struct span bytes);
void record_json_end(struct buf *out, struct span key, struct span raw, struct span payload);
/* Append the rest of a line with all fields, after record_json_begin. `raw` is the Record. An
 * unused field is "", [], false, 0 or -1. It is never null, because tools such as DuckDB infer the
 * type of a column from the first lines. */
void record_json_end_full(struct buf *out, struct span raw, struct span id, struct span key,
                          struct span payload);

enum { RECORD_JSON_HEADERS_MAX = 32 };

#define RECORD_JSON_NO_OBJECT                                                                      \
    "each line must be one JSON object. jq -c . makes that from indented JSON, and jq -c '.[]' "   \
    "from a list"
#define RECORD_JSON_NO_TEXT PHRASE_BAD_PAYLOAD ", id, key and headers must be texts"

struct record_json_header {
    struct span name;
    struct span value;
    bool is_not_null; /* even if it is empty */
};

struct record_json {
    struct span payload;
    struct span id;
    struct span key;
    const struct record_json_header *headers;
    size_t header_count;
    struct batch_record extras; /* only what batch_extras reads */
    bool has_partition;         /* it is not stored, so it also counts as an unknown field */
    bool has_bad_partition;     /* the field is neither null nor a whole number */
    uint64_t partition;
    uint64_t ts_us; /* 0: absent, or no whole number */
};

/* Gets the name of a field that is left out. */
typedef void record_json_unknown_fn(void *ud, struct span field, bool is_of_header);

/* Read payload, id, key and headers (room for RECORD_JSON_HEADERS_MAX). The name of a header may be
 * written as `key`. What a stream gives to each record, such as its offset, is ignored; `unknown`
 * is called for other fields. The texts are decoded in place: `line` is overwritten, and the record
 * points into it. Returns NULL, or what is wrong. */
const char *record_json_parse(uint8_t *line, size_t size, struct record_json_header *headers,
                              struct record_json *ret_record, record_json_unknown_fn *unknown,
                              void *ud);
/* The same with room for `headers_max` headers. */
const char *record_json_parse_many(uint8_t *line, size_t size, struct record_json_header *headers,
                                   size_t headers_max, struct record_json *ret_record,
                                   record_json_unknown_fn *unknown, void *ud);
/* The same for an object inside other JSON, after its `{`. It may lack the payload. */
void record_json_take(struct parser *from, struct record_json_header *headers,
                      struct record_json *ret_record, record_json_unknown_fn *unknown, void *ud);

#endif
