/* base64: the values of RFC 4648, both alphabets, and malformed text. */
#include "common/base/base64.h"

#include "tests/lib/test.h"

TEST(bytes_are_encoded_and_decoded_in_both_alphabets)
{
    static const char *const rows[][3] = {
        {"", "", ""},
        {"f", "Zg==", "Zg"},
        {"fo", "Zm8=", "Zm8"},
        {"foobar", "Zm9vYmFy", "Zm9vYmFy"},
        {"\xfb\xff\xbf\xfb", "+/+/+w==", "-_-_-w"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        LOCAL_BUF(standard);
        LOCAL_BUF(url);
        base64_encode(&standard, span_of(rows[i][0]));
        base64url_encode(&url, span_of(rows[i][0]));
        ck_assert_str_eq(buf_text(&standard), rows[i][1]);
        ck_assert_str_eq(buf_text(&url), rows[i][2]);
        for (size_t form = 1; form <= 2; form++) {
            LOCAL_BUF(bytes);
            ck_assert(span_is(base64_decode(span_of(rows[i][form]), &bytes), rows[i][0]));
        }
    }
}

TEST(malformed_text_appends_nothing)
{
    static const char *const wrong[] = {"Z", "Zm9vY", "Zm 9v", "Zg==Zg==", "Zm9v\n", "Zm9*"};
    LOCAL_BUF(bytes);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_msg(!base64_decode_as(BASE64_EITHER, span_of(wrong[i]), &bytes), "%s", wrong[i]);
    }
    ck_assert(!base64_decode_as(BASE64_STANDARD, span_of("-_-_"), &bytes));
    ck_assert(!base64_decode_as(BASE64_URL, span_of("+/+/"), &bytes));
    ck_assert_uint_eq(bytes.size, 0);
}
