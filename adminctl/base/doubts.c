/* doubts: see the header. Must never refuse: a script may mean what it says. */
#include "adminctl/base/doubts.h"

#include <inttypes.h>

#include "common/base/str.h"

#include "adminctl/base/ctl.h"

enum { SECONDS_MEANT = 100 }; /* below this number */

void doubts_of_times(const char *name, const char *value)
{
    for (struct span rest = span_of(value); rest.size != 0;) {
        uint64_t ms = 0;
        if (str_to_u64(str_take(&rest, ','), &ms) == 0 && ms > 0 && ms < SECONDS_MEANT) {
            ctl_note("%s %" PRIu64 " is %" PRIu64 " milliseconds; for seconds write %" PRIu64 "s",
                     name, ms, ms, ms);
            return;
        }
    }
}

/* Returns true after a warning. */
static bool doubt_matcher(struct span matcher)
{
    const char *text = STR_ESCAPE(300, matcher);
    for (struct span rest = matcher; rest.size != 0;) {
        struct span word = str_take(&rest, '.');
        if (span_is(word, ">") && rest.size == 0) {
            ctl_note("warning: '>' is no wildcard in a filter: write '%.*s*.#' for '%s'",
                     (int) strlen(text) - 1, text, text);
            return true;
        }
        if (word.size > 1 && (memchr(word.data, '*', word.size) != NULL ||
                              word.data[0] == '#' || word.data[word.size - 1] == '#')) {
            ctl_note("warning: in the filter '%s', * and # are wildcards only as whole words "
                     "between dots. Commas separate matchers",
                     text);
            return true;
        }
    }
    return false;
}

void doubts_of_filter(const char *value)
{
    struct span rest = span_of(value);
    while (rest.size != 0 && !doubt_matcher(str_trim(str_take(&rest, ',')))) {
    }
}
