/* exclusions: which topics they cover, and which bytes are sound. */
#include "common/base/exclusions.h"

#include "tests/lib/test.h"

static bool covers(const char *text, bool is_prefix, const char *topic)
{
    LOCAL_BUF(all);
    exclusions_add(&all, span_of("other"), false);
    exclusions_add(&all, span_of(text), is_prefix);
    ck_assert(exclusions_are_sound(buf_span(&all)));
    return exclusions_cover(buf_span(&all), span_of(topic));
}

TEST(an_exclusion_is_a_matcher_or_a_prefix)
{
    ck_assert(covers("a.*", false, "a.b") && !covers("a.*", false, "a.b.c"));
    ck_assert(covers("a.red-", true, "a.red-1.x") && !covers("a.red-", false, "a.red-1"));
    ck_assert(!covers("a..b", false, "a.b"));
}

TEST(only_an_open_end_excludes_a_topic_that_may_stand_for_longer_subjects)
{
    static const char sixteen[] = "a.b.c.d.e.f.g.h.i.j.k.l.m.n.o.p";
    ck_assert(covers("a.#", false, sixteen) && !covers("#.o.*", false, sixteen));
    ck_assert(covers("_INBOX.a.#", false, "_INBOX.a") && !covers("_INBOX.a", false, "_INBOX.a"));
    ck_assert(!covers("_INBOX.a#", false, "_INBOX.a#"));
}

TEST(exclusions_have_a_limit_and_malformed_ones_are_not_sound)
{
    LOCAL_BUF(all);
    for (size_t i = 0; i < EXCLUSIONS_SIZE_MAX; i++) {
        exclusions_add(&all, span_of("a.b"), false);
    }
    ck_assert(exclusions_are_sound(buf_span(&all)));
    ck_assert(!exclusions_are_sound(span_make(all.data, all.size - 1)));
    ck_assert(!exclusions_are_sound(span_make("\0\0", 2)));
    ck_assert(!exclusions_are_sound(span_make("\2\1a", 3)));
    ck_assert(!exclusions_are_sound(span_make("\0\1.", 3)));
}
