/* unmatched: see the header. */
#include "adminctl/stream/unmatched.h"

#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/mirror.h"

#include "adminctl/base/ctl.h"

void unmatched_add(struct buf *names, struct span stream)
{
    buf_append(names, stream);
    buf_append_byte(names, ',');
}

static bool matches_any(struct span matcher, struct span names)
{
    struct key_filter *filter = key_filter_new(matcher);
    bool is_found = false;
    while (!is_found && names.size != 0) {
        struct span name = str_take(&names, ',');
        is_found = span_equal(matcher, name) || mirror_matches(filter, name);
    }
    key_filter_destroy(&filter);
    return is_found;
}

bool unmatched_warn(struct span matchers, struct span names, const char *noun)
{
    bool has_all_named = true;
    while (matchers.size != 0) {
        struct span one = text_trim(str_take(&matchers, ','));
        if (!matches_any(one, names)) {
            ctl_note("warning: no %s matches '%.*s'", noun, (int) one.size, one.data);
            has_all_named &= name_check(one) != NULL;
        }
    }
    return has_all_named;
}
