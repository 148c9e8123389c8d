/* text: files in UTF-8 are read however editors save them, and all others are refused. */
#include "common/base/text.h"

#include "tests/lib/test.h"

#define BYTES(text)                                                                                \
    {                                                                                              \
        (const uint8_t *) (text), sizeof(text) - 1                                                 \
    }

TEST(a_byte_order_mark_is_skipped_and_all_line_ends_become_newlines)
{
    static const char *const files[][2] = {
        {"", ""},
        {"\xef\xbb\xbf", ""},
        {"\xef\xbb\xbf\u00e9\r\n\r\n\U0001F680\r\n", "\u00e9\n\n\U0001F680\n"},
        {"a\rb\r\r\nc\nd\r", "a\nb\n\nc\nd\n"},
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        LOCAL_BUF(text);
        ck_assert_uint_eq(text_decode(span_of(files[i][0]), &text), 0);
        ck_assert_str_eq(buf_text(&text), files[i][1]);
    }
}

TEST(another_encoding_is_refused_with_its_first_line)
{
    static const struct {
        struct span file;
        unsigned line;
    } wrong[] = {
        {BYTES("\xff\xfez\0\n\0"), 1}, {BYTES("\xfe\xff\0z\0\n"), 1}, {BYTES("z\0\n\0"), 1},
        {BYTES("\0\0\0z"), 1},         {BYTES("a\r\n\nf\xfcr\n"), 3}, {BYTES("a\n\xff\xfez\0"), 2},
    };
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        LOCAL_BUF(text);
        ck_assert_uint_eq(text_decode(wrong[i].file, &text), wrong[i].line);
        ck_assert_uint_eq(text.size, 0);
    }
}
