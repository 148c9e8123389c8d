/* Tests of adminctl/record_json: the JSON of a record is read unchanged, and nothing else passes
 * for a record. */
#include "adminctl/records/record_json.h"

#include <string.h>

#include "adminctl/records/format.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"

#include "tests/lib/test.h"

static void expect_bytes(struct span got, struct span wanted)
{
    ck_assert(span_equal(got, wanted));
}

#define RECORD_OF(record)                                                                          \
    .offset = 7, .payload = {(record).payload.data, (record).payload.size},                        \
    .id = {(record).id.data, (record).id.size}, .key = {(record).key.data, (record).key.size},     \
    .raw = {(record).raw.data, (record).raw.size}

static unsigned unknown_count;

static void on_unknown(void *ud, struct span field, bool is_of_header)
{
    (void) ud;
    (void) field;
    unknown_count += is_of_header ? 100 : 1;
}

/* Read a copy that ends where the line ends, so that a sanitizer finds reads behind it. */
static const char *read_text(struct buf *copy, const char *text, struct record_json *ret_message)
{
    static struct buf room;
    buf_release(copy);
    buf_append_text(copy, text);
    return record_json_read(copy->data, copy->size, &room, ret_message, on_unknown, NULL);
}

/* Random bytes, or random text with everything that JSON escapes. */
static struct span random_part(struct prng *prng, struct buf *keep)
{
    static const char *const pieces[] = {"a",          "\"",           "\\", "\n",
                                         "\x01",       "\x7f",         "é",  "€",
                                         "\U0001F34E", "{\"payload\"", "/",  "longer text"};
    size_t count = prng_below(prng, 12);
    bool is_text = prng_below(prng, 2) == 0;
    size_t start = keep->size;
    for (size_t i = 0; i < count; i++) {
        if (is_text) {
            buf_append_text(keep, pieces[prng_below(prng, sizeof(pieces) / sizeof(pieces[0]))]);
        } else {
            buf_append_byte(keep, (uint8_t) prng_next(prng));
        }
    }
    return span_make(keep->data + start, keep->size - start);
}

TEST(every_record_is_read_as_it_was_written)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 3000; round++) {
        struct buf keep CLOSED_BY(buf_release) = {0};
        struct buf line CLOSED_BY(buf_release) = {0};
        struct buf batch CLOSED_BY(buf_release) = {0};
        struct buf encoded CLOSED_BY(buf_release) = {0};
        LOCAL_BUF(room);
        struct record_json message;
        struct batch_record record;
        (void) buf_reserve(&keep, 4096); /* the spans must not move */
        struct span payload = random_part(&prng, &keep);
        struct span id = random_part(&prng, &keep);
        struct span key = random_part(&prng, &keep);
        struct span values[3];
        size_t count = prng_below(&prng, 4);
        for (size_t i = 0; i < count; i++) {
            values[i] = random_part(&prng, &keep);
            batch_header_append(&encoded, span_of("name \""), values[i]);
        }
        batch_append(&batch, payload, id, key, buf_span(&encoded));
        struct span rest = buf_span(&batch);
        ck_assert_int_eq(batch_next(&rest, &record), 1);
        if (round % 2 == 0) {
            format_record(&line, NULL, &(struct rg_record){RECORD_OF(record)});
        } else {
            format_exported(&line, &(struct rg_record){RECORD_OF(record)}, NULL);
        }

        const char *problem =
            record_json_read(line.data, line.size, &room, &message, on_unknown, NULL);
        ck_assert_msg(problem == NULL, "round %d: %s", round, problem);
        expect_bytes(message.payload, payload);
        expect_bytes(message.id, id);
        expect_bytes(message.key, key);
        ck_assert_uint_eq(message.header_count, count);
        buf_reset(&encoded);
        record_json_encode(&message, &encoded);
        expect_bytes(buf_span(&encoded), buf_span(&batch));
        for (size_t i = 0; i < count; i++) {
            expect_bytes(message.headers[i].name, span_of("name \""));
            expect_bytes(message.headers[i].value, values[i]);
        }
    }
}

/* Import a line, and append its export. Returns the encoded record in `batch`. */
static void export_again(const char *text, struct buf *batch, struct buf *line)
{
    LOCAL_BUF(copy);
    struct record_json message;
    struct batch_record record;
    const char *problem = read_text(&copy, text, &message);
    ck_assert_msg(problem == NULL, "%s: %s", text, problem);
    record_json_encode(&message, batch);
    struct span rest = buf_span(batch);
    ck_assert_int_eq(batch_next(&rest, &record), 1);
    format_exported(line, &(struct rg_record){RECORD_OF(record)}, NULL);
}

TEST(an_exported_line_has_the_unused_fields_with_their_types)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(line);
    export_again("{\"payload\": \"a\"}", &batch, &line);
    ck_assert_str_eq(buf_text(&line),
                     "{\"offset\": 7, \"ts_us\": 0, \"id_base64\": \"\", \"id\": \"\", "
                     "\"key_base64\": \"\", \"key\": \"\", \"has_empty_key\": false, "
                     "\"event_ms\": -1, \"ttl_ms\": -1, \"priority\": 0, \"is_null\": false, "
                     "\"replaces\": false, \"headers\": [], \"payload_base64\": \"\", "
                     "\"payload\": \"a\"}\n");
}

TEST(an_exported_line_tells_absent_values_from_empty_ones)
{
    static const char *const lines[] = {
        "{\"payload\": \"\"}",
        "{\"is_null\": true}",
        "{\"event_ms\": 0, \"payload\": \"\"}",
        "{\"event_ms\": 0, \"key\": \"\", \"payload\": \"\"}",
        "{\"ttl_ms\": 0, \"replaces\": true, \"priority\": 9, \"payload\": \"\"}",
        "{\"event_ms\": 1, \"headers\": {\"a\": null}, \"payload\": \"\"}",
        ("{\"event_ms\": 1, \"headers\": [{\"name\": \"a\", \"value\": \"\", \"is_null\": false}], "
         "\"payload\": \"\"}"),
    };
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        LOCAL_BUF(first);
        LOCAL_BUF(second);
        LOCAL_BUF(exported);
        LOCAL_BUF(again);
        export_again(lines[i], &first, &exported);
        export_again(buf_text(&exported), &second, &again);
        ck_assert_msg(span_equal(buf_span(&first), buf_span(&second)), "%s", lines[i]);
    }
}

TEST(whole_numbers_and_flags_may_have_a_point)
{
    LOCAL_BUF(copy);
    struct record_json message;
    const char *problem =
        read_text(&copy,
                  "{\"ts_us\":1798000000000001.0,\"partition\":2.0,\"event_ms\":1798000000000.0,"
                  "\"ttl_ms\":-1.0,\"priority\":5.00,\"is_null\":0.0,\"replaces\":1.0,"
                  "\"payload\":\"a\"}",
                  &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    ck_assert_uint_eq(message.ts_us, 1798000000000001);
    ck_assert(message.has_partition && message.partition == 2);
    ck_assert(message.extras.has_event_ms && message.extras.event_ms == 1798000000000);
    ck_assert_uint_eq(message.extras.priority, 5);
    ck_assert(!message.extras.has_ttl_ms && !message.extras.is_null && message.extras.replaces);
}

TEST(json_of_other_programs_is_read)
{
    struct buf copy CLOSED_BY(buf_release) = {0};
    struct record_json message;
    const char *problem = read_text(&copy,
                                    " { \"x\" : [1, {\"payload\": \"no\"}, \"]\"], \"y\":-1.5e3,"
                                    "\"key\":null,\r\n\t\"payload\":\"\\ud83c\\udf4e\\/\\u00E9\"} ",
                                    &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    expect_bytes(message.payload, span_of("\U0001F34E/é"));
    ck_assert_uint_eq(message.key.size, 0);
    problem = read_text(&copy, "\xef\xbb\xbf{\"payload\": \"a\"}\r", &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    expect_bytes(message.payload, span_of("a"));
    problem = read_text(&copy, "{\"headers\": {\"x\": \"1\", \"y\": null}, \"payload\": \"a\"}",
                        &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    ck_assert_uint_eq(message.header_count, 2);
    expect_bytes(message.headers[0].name, span_of("x"));
    expect_bytes(message.headers[0].value, span_of("1"));
    expect_bytes(message.headers[1].name, span_of("y"));
    ck_assert_uint_eq(message.headers[1].value.size, 0);
}

TEST(no_field_is_dropped_in_silence)
{
    struct buf copy CLOSED_BY(buf_release) = {0};
    struct record_json message;
    unknown_count = 0;
    const char *problem = read_text(
        &copy, "{\"offset\": 1, \"ts_us\": 2, \"headers\": null, \"payload\": \"a\"}", &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    ck_assert_uint_eq(unknown_count, 0);
    problem = read_text(&copy,
                        "{\"topic\": \"t\", \"headers\": [{\"key\": \"trace\", \"val\": \"7\"}], "
                        "\"payload\": \"a\"}",
                        &message);
    ck_assert_msg(problem == NULL, "%s", problem);
    expect_bytes(message.headers[0].name, span_of("trace"));
    ck_assert_uint_eq(unknown_count, 101);
}

TEST(what_is_no_record_is_refused_with_the_reason)
{
    static const struct {
        const char *line, *problem;
    } wrong[] = {
        {"", "one JSON object"},
        {"apple", "--format raw"},
        {"\x1f\x8b\x08", "gzip -dc"},
        {"{", "indented JSON"},
        {"{\"payload\": \"a\", \"payload\": \"b\"}", "twice"},
        {"{\"headers\": [{\"Key\": \"a\"}], \"payload\": \"a\"}", "a header has no name"},
        {"{\"headers\": [[\"a\", \"b\"]], \"payload\": \"a\"}", "a header has no name"},
        {"{}", "no payload"},
        {"{\"has_empty_key\": false, \"payload_base64\": \"\"}", "no payload"},
        {"{\"payload_base64\": \"\", \"payload\": null}", "no payload"},
        {"{\"payload_base64\": \"/w==\", \"payload\": \"a\"}", "its _base64 form"},
        {"{\"payload\": {\"a\": 1}}", "cast the column to VARCHAR"},
        {"{\"event_ms\": 1.5, \"payload\": \"a\"}", "event_ms must be a whole number"},
        {"{\"event_ms\": NaN, \"payload\": \"a\"}", "event_ms must be a whole number"},
        {"{\"event_ms\": \"2026-01-01\", \"payload\": \"a\"}", "milliseconds since 1970"},
        {"{\"ttl_ms\": 9007199254740992.0, \"payload\": \"a\"}", "ttl_ms must be a whole number"},
        {"{\"ttl_ms\": -2, \"payload\": \"a\"}", "ttl_ms must be a whole number"},
        {"{\"is_null\": 2}", "true or false"},
        {"{\"partition\": \"1\", \"payload\": \"a\"}", "partition must be a whole number"},
        {"{\"headers\": \"[]\", \"payload\": \"a\"}", "headers must be a list"},
        {"{\"payload\": 5}", "must be texts"},
        {"{\"payload\": \"a", "cut off"},
        {"{\"payload\": \"f\xfcr\"}", "not UTF-8: convert it with `iconv"},
        {"{\"payload\": \"a\"", "not a JSON object"},
        {"{\"payload\": \"a\"} {}", "something follows"},
        {"{\"payload\": \"\\x\"}", "escape"},
        {"{\"payload\": \"\\u12\"}", "hexadecimal"},
        {"{\"payload\": \"\\ud800\"}", "pairs"},
        {"{\"payload\": \"\\ud800\\u0041\"}", "pairs"},
        {"{\"payload_base64\": \"a*==\"}", "base64"},
        {"{\"payload_base64\": \"AAAAA\"}", "base64"},
        {"{\"payload\": \"a\", \"x\": [}", "not a JSON object"},
        {"{\"payload\": \"a\" \"x\": 1}", "not a JSON object"},
        {"{\"headers\": {\"x\": 1}, \"payload\": \"a\"}", "must be texts"},
    };
    struct buf copy CLOSED_BY(buf_release) = {0};
    struct record_json message;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        const char *problem = read_text(&copy, wrong[i].line, &message);
        ck_assert_msg(problem != NULL && strstr(problem, wrong[i].problem) != NULL, "%s: %s",
                      wrong[i].line, problem);
    }
}

TEST(damaged_lines_are_read_without_harm)
{
    static const char line[] = "{\"offset\": 1, \"id_base64\": \"/w==\", \"headers\": [{\"name\": "
                               "\"a\", \"value\": \"\\u00e9\"}, {}], \"payload\": \"\\\\x\"}";
    struct prng prng;
    prng_init(&prng, 2);
    for (int round = 0; round < 20000; round++) {
        size_t size = prng_below(&prng, sizeof(line));
        uint8_t *copy = mem_copy(line, size + 1);
        LOCAL_BUF(room);
        struct record_json message;
        copy[prng_below(&prng, size + 1)] = (uint8_t) "{}[]\",:\\un0= "[prng_below(&prng, 13)];
        (void) record_json_read(copy, size + 1, &room, &message, on_unknown, NULL);
        mem_free(copy);
    }
}
