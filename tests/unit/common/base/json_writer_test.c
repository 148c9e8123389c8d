/* json_writer: commas, quotes and brackets. */
#include "common/base/json_writer.h"

#include "tests/lib/test.h"
#include "tests/unit/common/base/abort_lib.h"

TEST(values_of_all_kinds_are_nested_and_quoted)
{
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        JSON_ARRAY (&out, "a") {
            json_put_signed(&out, NULL, INT64_MIN);
            json_put_string(&out, NULL, "[");
            json_put_null(&out, NULL);
        }
        json_put_name(&out, span_of("\""));
        json_put_flag(&out, NULL, true);
        json_put_base64(&out, "b", span_of("x"));
    }
    ck_assert_str_eq(buf_text(&out.text),
                     "{\"a\":[-9223372036854775808,\"[\",null],\"\\\"\":true,\"b\":\"eA==\"}");
}

TEST(only_a_part_that_is_not_empty_gets_a_comma)
{
    LOCAL_JSON(out);
    LOCAL_JSON(part);
    out.has_lines = true;
    JSON_OBJECT (&out, NULL) {
        json_put_part(&out, &part);
        json_put_number(&out, "a", 1);
        json_put_part(&out, &part);
        json_put_number(&part, "b", 2);
        json_put_part(&out, &part);
    }
    ck_assert_str_eq(buf_text(&out.text), "{\"a\": 1,\n\"b\":2}");
}

static void take_an_open_object(void)
{
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        (void) json_written(&out);
    }
}

TEST(an_open_object_cannot_be_sent)
{
    ck_assert(ends_by_abort(take_an_open_object));
}
