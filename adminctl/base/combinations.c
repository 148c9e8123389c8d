/* combinations: see the header. Knows no particular command. */
#include "adminctl/base/combinations.h"

#include "common/base/buf.h"
#include "common/base/str.h"

static bool is_given(struct span word, const struct ctl *ctl, const struct options_result *args)
{
    if (word.data[0] == '$') {
        return args->count >= word.data[1] - '0';
    }
    return span_is(word, "json") ? ctl->format == OUTPUT_JSON : options_has(word);
}

/* Returns the first of these alternatives that is given; empty if none is. */
static struct span find_given(struct span words, const struct ctl *ctl,
                              const struct options_result *args)
{
    while (words.size != 0) {
        struct span word = str_take(&words, ',');
        if (is_given(word, ctl, args)) {
            return word;
        }
    }
    return words;
}

/* The name of an argument, as the usage has it. */
static struct span argument_name(const struct command *row, const struct ctl *ctl, int number)
{
    struct span rest = span_of(row->usage);
    for (int i = 0; i < number + (ctl->verb != NULL ? 2 : 1); i++) {
        (void) str_take(&rest, ' ');
    }
    struct span word = str_take(&rest, ' ');
    return word.data[0] == '[' ? span_make(word.data + 1, word.size - 2) : word;
}

/* Append alternatives as the user writes them: "--exec or --reject". */
static void put_words(struct buf *out, struct span words, const struct command *row,
                      const struct ctl *ctl)
{
    while (words.size != 0) {
        struct span word = str_take(&words, ',');
        if (word.data[0] == '$') {
            buf_append(out, argument_name(row, ctl, word.data[1] - '0'));
        } else {
            buf_append_text(out, span_is(word, "json") ? "-o " : "--");
            buf_append(out, word);
        }
        buf_append_text(out, words.size != 0 ? " or " : "");
    }
}

static int check_rules(const struct command *row, const struct ctl *ctl,
                       const struct options_result *args, bool are_needs)
{
    for (struct span rest = span_or_empty(are_needs ? row->needs : row->excludes);
         rest.size != 0;) {
        struct span others = str_take(&rest, ' ');
        struct span option = find_given(str_take(&others, ':'), ctl, args);
        struct span other = find_given(others, ctl, args);
        if (option.size == 0 || (other.size != 0) == are_needs) {
            continue;
        }
        LOCAL_BUF(text);
        buf_append_text(&text, are_needs ? "" : "use ");
        put_words(&text, option, row, ctl);
        buf_append_text(&text, are_needs ? " needs " : " or ");
        put_words(&text, are_needs ? others : other, row, ctl);
        return ctl_usage("%s%s%s: %s%s", ctl->noun, ctl->verb != NULL ? " " : "",
                         or_empty(ctl->verb), buf_text(&text), are_needs ? "" : ", not both");
    }
    return 0;
}

int combinations_check(const struct command *row, const struct ctl *ctl,
                       const struct options_result *args)
{
    int result = check_rules(row, ctl, args, false);
    return result != 0 ? result : check_rules(row, ctl, args, true);
}
