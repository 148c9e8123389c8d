/* envelope: it opens only whole, and only with its key. */
#include "common/daemon/envelope.h"

#include "common/base/err.h"

#include "tests/lib/files.h"
#include "tests/lib/test.h"

TEST(a_cut_or_changed_envelope_gives_nothing)
{
    LOCAL_BUF(sealed);
    LOCAL_BUF(content);
    ck_assert_int_eq(envelope_seal(test_folder(), span_of("hush"), &sealed), 0);
    for (size_t at = 1; at < sealed.size; at++) {
        ck_assert_int_ne(envelope_open(span_make(sealed.data, at), &content), 0);
        sealed.data[at] ^= 0x80;
        ck_assert_int_ne(envelope_open(buf_span(&sealed), &content), 0);
        sealed.data[at] ^= 0x80;
    }
    ck_assert_int_eq(envelope_open(buf_span(&sealed), &content), 0);
    ck_assert_str_eq(buf_text(&content), "hush");
}

TEST(a_damaged_key_for_envelopes_is_replaced)
{
    const char *folder = test_folder();
    LOCAL_BUF(first);
    LOCAL_BUF(second);
    LOCAL_BUF(content);
    ck_assert_int_eq(envelope_seal(folder, span_of("a"), &first), 0);
    test_write_in(folder, "envelope-key", "cut");
    ck_assert_int_eq(envelope_seal(folder, span_of("b"), &second), 0);
    ck_assert_int_eq(envelope_open(buf_span(&first), &content), ERR_CORRUPT);
    ck_assert_int_eq(envelope_open(buf_span(&second), &content), 0);
}
