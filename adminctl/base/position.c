/* position: parses a position in a stream, in the forms that people use. */

#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/show/position.h"

#include "adminctl/base/ctl.h"

_Static_assert((int) RG_START_FIRST == (int) RAILGUN__START__AT__AT_FIRST &&
                   (int) RG_START_TIME == (int) RAILGUN__START__AT__AT_TIMESTAMP,
               "the library numbers positions as the protocol does");

int ctl_start_parse(const char *text, struct rg_start *ret_start)
{
    struct position position;
    int result = position_parse(strcmp(text, "earliest") == 0 ? "first" : text, &position);
    if (result == 0) {
        *ret_start = (struct rg_start){(enum rg_start_at) position.at, position.value};
    }
    return result;
}

int ctl_range_parse(const char *text, uint64_t *ret_first, uint64_t *ret_last)
{
    const char *dash = strchr(text, '-');
    struct span word = dash != NULL ? span_make(text, (size_t) (dash - text)) : span_of(text);
    uint64_t first = 0;
    uint64_t last = 0;
    if (str_to_u64(word, &first) < 0 ||
        str_to_u64(dash != NULL ? span_of(dash + 1) : word, &last) < 0 || first == 0 ||
        first > last) {
        return ERR_BAD_FORMAT;
    }
    *ret_first = first;
    *ret_last = last;
    return 0;
}
