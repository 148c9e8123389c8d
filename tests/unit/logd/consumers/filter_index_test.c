/* The index finds every filter that matches a key. */
#include "logd/consumers/filter_index.h"

#include "common/base/buf.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

enum { FILTERS = 60, STEPS = 5000, KEY_WORDS = 3, ALL_WORDS = 5 };

struct indexed {
    struct key_filter *filter;
    struct filter_place *place;
    bool is_found;
};

/* Some have more words than the index looks at. Only matchers get wildcards. */
static void append_words(struct prng *prng, uint64_t choices, struct buf *out)
{
    static const char *const words[ALL_WORDS] = {"a", "b", "", "*", "#"};
    bool is_deep = prng_below(prng, 4) == 0;
    buf_append_text(out, is_deep ? "a.a.a.a.a.a." : "");
    for (uint64_t left = 1 + prng_below(prng, 4); left != 0; left--) {
        buf_append_text(out, words[prng_below(prng, choices)]);
        buf_append_text(out, left != 1 ? "." : "");
    }
}

static struct key_filter *any_filter(struct prng *prng)
{
    LOCAL_BUF(text);
    do {
        buf_reset(&text);
        uint64_t left = prng_below(prng, 20) == 0 ? SHORT_FILTER_MATCHERS : prng_below(prng, 3);
        for (append_words(prng, ALL_WORDS, &text); left != 0; left--) {
            buf_append_text(&text, " , ");
            append_words(prng, ALL_WORDS, &text);
        }
    } while (text.size == 0 || key_filter_check(buf_span(&text)) != NULL);
    return key_filter_new(buf_span(&text));
}

static bool mark(void *ud, void *owner)
{
    struct indexed *indexed = owner;
    (void) ud;
    ck_assert_ptr_nonnull(indexed->place);
    indexed->is_found = true;
    return true;
}

static void take_out(struct filter_index *index, struct indexed *indexed)
{
    if (indexed->place != NULL) {
        filter_index_remove(index, &indexed->place);
        key_filter_destroy(&indexed->filter);
    }
}

TEST(no_matching_filter_is_missed_while_filters_come_and_go)
{
    struct filter_index *index = filter_index_new();
    struct indexed all[FILTERS] = {0};
    struct prng prng;
    prng_init(&prng, test_seed());
    for (unsigned step = 0; step < STEPS; step++) {
        struct indexed *changed = &all[prng_below(&prng, FILTERS)];
        if (changed->place == NULL) {
            changed->filter = any_filter(&prng);
            changed->place = filter_index_add(index, changed->filter, changed);
        } else {
            take_out(index, changed);
        }
        LOCAL_BUF(key);
        append_words(&prng, KEY_WORDS, &key);
        ck_assert(filter_index_find(index, buf_span(&key), mark, NULL));
        for (struct indexed *each = all; each < all + FILTERS; each++) {
            if (each->place != NULL && !each->is_found) {
                ck_assert(!key_filter_matches(each->filter, buf_span(&key)));
            }
            each->is_found = false;
        }
    }
    for (struct indexed *each = all; each < all + FILTERS; each++) {
        take_out(index, each);
    }
    filter_index_destroy(&index);
}
