/* body_fuzz: any bytes as the body of an HTTP request: as settings, and as JSON Lines. The records
 * must not depend on where reads split the body, and must survive being written as JSON. The first
 * byte is the size of the reads. */
#include "common/base/invariant.h"
#include "common/show/record_json.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "frontd/http/api/lines.h"
#include "frontd/http/api/spec.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore(void *ud, struct span field, bool is_of_header)
{
    (void) ud;
    (void) field;
    (void) is_of_header;
}

static void take_line(struct text line, struct buf *out)
{
    struct record_json_header headers[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    struct record_json again;
    struct buf json = {0};
    if (record_json_parse(line.data, line.size, headers, &record, ignore, NULL) != NULL) {
        return;
    }
    record_json_write(&json, 1, 1,
                      &(struct batch_record){.payload = record.payload, .key = record.key});
    INVARIANT(memchr(json.data, '\n', json.size - 1) == NULL);
    buf_append(out, buf_span(&json));
    INVARIANT(record_json_parse(json.data, json.size, headers, &again, ignore, NULL) == NULL);
    INVARIANT(span_equal(record.payload, again.payload) && span_equal(record.key, again.key));
    buf_release(&json);
}

static void take_lines(struct span body, size_t step, struct buf *out)
{
    struct api_lines lines = {0};
    struct text line;
    for (int result = 0; result == 0 && !lines.is_ended;) {
        struct span piece = span_make(body.data, body.size < step ? body.size : step);
        body = span_make(body.data + piece.size, body.size - piece.size);
        api_lines_add(&lines, piece);
        while ((result = api_lines_next(&lines, 1000, &line)) == 1) {
            take_line(line, out);
        }
    }
    api_lines_release(&lines);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf whole = {0};
    struct buf split = {0};
    struct buf problem = {0};
    if (size == 0) {
        return 0;
    }
    struct span body = span_make(data + 1, size - 1);
    take_lines(body, size, &whole);
    take_lines(body, 1U + data[0], &split);
    INVARIANT(span_equal(buf_span(&whole), buf_span(&split)));
    ProtobufCMessage *spec = setting_new(data[0] % 2 != 0 ? &railgun__group_spec__descriptor
                                                          : &railgun__stream_spec__descriptor);
    INVARIANT((api_spec_read(body, spec, &problem) != 0) == (problem.size != 0));
    SCAN_FREE(&spec);
    buf_release(&whole);
    buf_release(&split);
    buf_release(&problem);
    return 0;
}
