/* json_split: cuts a text that arrives in pieces into its JSON objects, if they are indented or in
 * lists. It does not check the objects. No I/O. */
#ifndef COMMON_BASE_JSON_SPLIT_H
#define COMMON_BASE_JSON_SPLIT_H

#include <stdbool.h>

#include "common/base/span.h"

/* Zeroed at the beginning of the text. */
struct json_split {
    bool has_begun;
    bool is_in_list;
    /* about the incomplete object: */
    size_t scanned;
    size_t depth;
    bool is_in_string;
    bool is_escaped;
};

enum json_split_result {
    JSON_SPLIT_MORE, /* call again with more text */
    JSON_SPLIT_VALUE,
    JSON_SPLIT_END,
    JSON_SPLIT_LINES, /* the text begins with neither a list nor an indented object */
};

/* Find the next object in `rest`. Remove *ret_used bytes from `rest` before the next call. What is
 * no complete object is returned as a value too, so that the caller's parser refuses it. So is the
 * "[" of a list without an end. */
enum json_split_result json_split_next(struct json_split *self, struct span rest, bool is_last,
                                       struct span *ret_value, size_t *ret_used);

#endif
