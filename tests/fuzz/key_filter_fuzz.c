/* key_filter_fuzz: compares a filter with a table of all pairs of words. Input: a matcher, a line
 * end, and a key. */
#include "common/base/key_filter.h"

#include "common/base/buf.h"
#include "common/base/invariant.h"
#include "common/base/key_shapes.h"
#include "common/base/str.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t count_words(struct span text)
{
    size_t count = text.size != 0;
    for (size_t i = 0; i < text.size; i++) {
        count += text.data[i] == '.';
    }
    return count;
}

static bool matches_slowly(struct span matcher, struct span key)
{
    struct span steps[KEY_MATCHER_SIZE_MAX + 1];
    bool fits[KEY_MATCHER_SIZE_MAX + 2] = {true}; /* so many steps match the words so far */
    size_t count = count_words(matcher);
    for (size_t i = 0; i < count; i++) {
        steps[i] = str_take(&matcher, '.');
        fits[i + 1] = fits[i] && span_is(steps[i], "#");
    }
    for (size_t left = count_words(key); left > 0; left--) {
        struct span word = str_take(&key, '.');
        bool before = fits[0];
        fits[0] = false;
        for (size_t i = 0; i < count; i++) {
            bool old = fits[i + 1];
            fits[i + 1] = span_is(steps[i], "#")
                              ? old || fits[i]
                              : before && (span_is(steps[i], "*") || span_equal(steps[i], word));
            before = old;
        }
    }
    return fits[count];
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span key = span_make(data, size);
    struct span text = str_take(&key, '\n');
    if (text.size == 0 || key_filter_check(text) != NULL) {
        return 0;
    }
    struct key_filter *filter = key_filter_new(text);
    bool matches = key_filter_matches(filter, key);
    if (memchr(text.data, ',', text.size) == NULL && memchr(text.data, ' ', text.size) == NULL) {
        INVARIANT(matches == matches_slowly(text, key));
        LOCAL_BUF(padded); /* a long filter has another algorithm */
        buf_append(&padded, text);
        buf_printf(&padded, "%*s", SHORT_FILTER_SIZE, "");
        key_filter_destroy(&filter);
        filter = key_filter_new(buf_span(&padded));
        INVARIANT(matches == key_filter_matches(filter, key));
    }
    key_filter_destroy(&filter);
    return 0;
}
