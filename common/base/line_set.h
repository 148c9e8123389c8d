/* line_set: a text from which lines are removed, and to which lines are appended, in a time that
 * does not depend on the text's size. Lines are compared byte by byte.
 *
 * The text stays as it was given until a change has an effect. That change also drops empty lines,
 * repeated lines and the last newline. So equal texts and equal changes always give equal texts. */
#ifndef COMMON_BASE_LINE_SET_H
#define COMMON_BASE_LINE_SET_H

#include "common/base/buf.h"

struct line_set;

/* Copies the text. */
struct line_set *line_set_new(struct span text);
void line_set_destroy(struct line_set **self);

/* These two take NULL for an empty set. The text is followed by a NUL, and is valid until the next
 * change. The first call after a change joins all lines. */
struct span line_set_text(struct line_set *self);
size_t line_set_size(const struct line_set *self);

/* Remove the lines of `removed`. Then append those lines of `added` that the set lacks. */
void line_set_change(struct line_set *self, struct span removed, struct span added);
bool line_set_would_change(struct line_set *self, struct span removed, struct span added);

/* Like line_set_change, but line_set_undo must follow. Undo several changes in reverse order. */
struct line_set_undo *line_set_try(struct line_set *self, struct span removed, struct span added);
void line_set_undo(struct line_set_undo **undo);

/* Find the change that turns the text `from` into the text `to`, including the order of its lines.
 * Appends the lines to remove to `removed`, and returns the lines to add, a part of `to`. */
struct span line_set_diff(struct span from, struct span to, struct buf *removed);

#endif
