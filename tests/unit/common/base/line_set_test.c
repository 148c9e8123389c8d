/* line_set against a model that rewrites its whole text. Each line is one letter, or empty. */
#include "common/base/line_set.h"

#include "common/base/rand.h"
#include "common/base/str.h"
#include "tests/lib/test.h"

static struct span random_text(struct prng *prng, unsigned lines_max, struct buf *out)
{
    for (uint64_t left = prng_below(prng, lines_max + 1); left != 0; left--) {
        uint64_t letter = prng_below(prng, 9);
        buf_append(out, span_make(&"abcdefgh"[letter], letter < 8));
        buf_append_text(out, left > 1 || prng_below(prng, 2) == 0 ? "\n" : "");
    }
    return buf_span(out);
}

static bool has(struct span text, uint8_t letter)
{
    return span_find(text, (char) letter) != text.size;
}

/* Append the letters of `text` that are neither in `out` nor in `except`. Returns their number. */
static unsigned append_new(struct buf *out, struct span text, struct span except)
{
    unsigned count = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] != '\n' && !has(buf_span(out), text.data[i]) &&
            !has(except, text.data[i])) {
            buf_printf(out, "%s%c", out->size != 0 ? "\n" : "", text.data[i]);
            count++;
        }
    }
    return count;
}

static bool model_change(struct buf *text, struct span removed, struct span added)
{
    LOCAL_BUF(all);
    LOCAL_BUF(next);
    bool changes =
        append_new(&all, buf_span(text), span_of("")) != append_new(&next, buf_span(text), removed);
    changes |= append_new(&next, added, span_of("")) != 0;
    if (changes) {
        buf_set(text, buf_span(&next));
    }
    return changes;
}

static void check_text(struct line_set *set, struct buf *text, bool joins)
{
    ck_assert_uint_eq(line_set_size(set), text->size);
    if (joins) {
        ck_assert_str_eq((const char *) line_set_text(set).data, buf_text(text));
    }
}

/* Make changes within each other. Those below the first `kept` ones are undone. */
static void change(struct prng *prng, struct line_set *set, struct buf *text, int kept)
{
    LOCAL_BUF(before);
    LOCAL_BUF(removed_room);
    LOCAL_BUF(added_room);
    struct span removed = random_text(prng, 3, &removed_room);
    struct span added = random_text(prng, 2, &added_room);
    buf_set(&before, buf_span(text));
    ck_assert(line_set_would_change(set, removed, added) == model_change(text, removed, added));
    struct line_set_undo *undo = kept <= 0 ? line_set_try(set, removed, added) : NULL;
    if (undo == NULL) {
        line_set_change(set, removed, added);
    }
    check_text(set, text, prng_below(prng, 3) == 0);
    if (kept > -3) {
        change(prng, set, text, kept - 1);
    }
    if (undo != NULL) {
        line_set_undo(&undo);
        buf_set(text, buf_span(&before));
    }
    check_text(set, text, prng_below(prng, 3) == 0);
}

TEST(changes_and_undone_changes_leave_the_text_of_the_model)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    for (unsigned round = 0; round < 2000; round++) {
        LOCAL_BUF(text);
        struct line_set *set = line_set_new(random_text(&prng, 8, &text));
        change(&prng, set, &text, 0);
        change(&prng, set, &text, 3);
        check_text(set, &text, true);
        line_set_destroy(&set);
    }
}

TEST(a_diff_gives_the_other_text_in_its_order)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    for (unsigned round = 0; round < 1000; round++) {
        LOCAL_BUF(from);
        LOCAL_BUF(to);
        LOCAL_BUF(removed);
        for (int i = 0; i < 2; i++) {
            LOCAL_BUF(room);
            (void) append_new(i == 0 ? &from : &to, random_text(&prng, 8, &room), span_of(""));
        }
        struct span added = line_set_diff(buf_span(&from), buf_span(&to), &removed);
        (void) model_change(&from, buf_span(&removed), added); /* they may be equal */
        ck_assert_str_eq(buf_text(&from), buf_text(&to));
    }
}
