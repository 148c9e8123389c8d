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

void doubts_explain_filter(const char *value, struct buf *out)
{
    for (struct span rest = span_of(value); rest.size != 0;) {
        const char *matcher = STR_ESCAPE(300, str_trim(str_take(&rest, ',')));
        if (strcmp(matcher, ">") == 0 || str_ends_with(matcher, ".>")) {
            buf_printf(out, "'>' is no wildcard in a filter: write '%.*s*.#' for '%s'",
                       (int) strlen(matcher) - 1, matcher, matcher);
            return;
        }
    }
}

void doubts_of_filter(const char *value)
{
    LOCAL_BUF(text);
    doubts_explain_filter(value, &text);
    if (text.size != 0) {
        ctl_note("warning: %s", buf_text(&text));
    }
}
