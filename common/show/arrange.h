/* arrange: sorts and shortens a result before it is printed.
 *
 * A short form names the fields that stay, in their new order, as words [TITLE=]FIELD[:FLAGS]:
 * "name size=bytes records:n state:?". The flags:
 *     n   a number with commas
 *     t   a time from words_put_time, as "2 min ago"
 *     ?   only if it says something: it is not always empty, unknown, 0 or "ok"
 * A list is a field, too. A field that does not exist is left out. */
#ifndef COMMON_SHOW_ARRANGE_H
#define COMMON_SHOW_ARRANGE_H

#include "common/show/output.h"

/* Keep only these fields of the outermost object, or these columns of the outermost list. */
void output_choose(struct output *self, const char *form, uint64_t now_us);

/* While the outermost list is wider than `width`, leave out the next of the columns in `spare`. */
void output_fit(struct output *self, size_t width, const char *spare);

/* Sort the outermost list by a field, or by a title of `form`. "-lag" is the reverse order. Unknown
 * values come last, and equal rows keep their order. If no row has the column, returns false and
 * appends the names of those that there are. */
bool output_sort(struct output *self, const char *column, const char *form, struct buf *names);

#endif
