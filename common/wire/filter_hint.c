/* filter_hint: see the header. Owns nothing. Must not be applied to stored filters. */
#include "common/wire/filter_hint.h"

#include "common/base/str.h"

bool filter_hint(const char *field, struct span filter, struct buf *problem)
{
    while (filter.size != 0) {
        struct span matcher = str_trim(str_take(&filter, ','));
        size_t size = matcher.size;
        if (size != 0 && matcher.data[size - 1] == '>' &&
            (size == 1 || matcher.data[size - 2] == '.')) {
            const char *start = STR_ESCAPE(300, span_make(matcher.data, size - 1));
            buf_printf(problem, "%s: '>' is no wildcard here: write '%s*.#' for '%s>'", field,
                       start, start);
            return true;
        }
    }
    return false;
}
