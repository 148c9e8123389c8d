/* bindings: see the header. Owns nothing. Must never cut a line in two. */
#include "common/wire/bindings.h"

#include <assert.h>

#include "common/base/str.h"
#include "common/wire/fields.h"
#include "common/wire/settings.h"

static_assert(STREAM_SPEC__BINDINGS == EXCHANGE_SPEC__BINDINGS, "one writer serves both");
static_assert(SPEC_STREAM_BINDINGS_LIMIT == BINDINGS_REQUEST_MAX, "settings.txt limits a request");
static_assert(SPEC_EXCHANGE_BINDINGS_LIMIT == BINDINGS_REQUEST_MAX, "the same for an exchange");

struct span bindings_take_lines(struct span *rest)
{
    struct span all = *rest;
    size_t size = 0;
    while (rest->size != 0) {
        struct span after = *rest;
        size_t end = all.size - rest->size + str_take(&after, '\n').size;
        if (size != 0 && end > BINDINGS_REQUEST_MAX) {
            break;
        }
        size = end;
        *rest = after;
    }
    return span_make(all.data, size);
}

bool bindings_take_part(struct binding_change_view *rest, struct binding_change_view *ret_part)
{
    bool has_more = rest->removed.size + rest->added.size != 0;
    *ret_part = rest->removed.size != 0
                    ? (struct binding_change_view){.removed = bindings_take_lines(&rest->removed)}
                    : (struct binding_change_view){.added = bindings_take_lines(&rest->added)};
    return has_more;
}

struct span bindings_put_spec(struct buf *out, struct span spec, struct span lines)
{
    pb_append_without(out, spec, STREAM_SPEC__BINDINGS);
    return VIEW_WRITE(out, stream_spec, .bindings = lines);
}
