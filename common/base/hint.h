/* hint: writes a command that a message suggests, so that it can be pasted into a shell whatever
 * its names contain. tests/lint/hints.py finds messages that do this by hand.
 *
 *     HINT("adminctl stream delete %s --yes %s", name, name)
 *
 * The format has words with single spaces between them. Write arguments before options.
 * - A word with %s or %.*s gets quotes if it needs them. '%s' always has them.
 * - If such a word begins with '-' and follows no option, the options move before a "--".
 * - The word %-s is inserted as it is, or left out if it is empty. It is for constant words, and for
 *   the result of another HINT.
 * - Numbers are %u and PRIu64. */
#ifndef COMMON_BASE_HINT_H
#define COMMON_BASE_HINT_H

#include <stddef.h>

enum { HINT_SIZE = 4096 };

/* The text lives until the block ends. */
#define HINT(...) hint_format((char[HINT_SIZE]){0}, __VA_ARGS__)
/* The option for this namespace; empty if it is NULL. */
#define HINT_NAMESPACE(name) ((name) != NULL ? HINT("-N %s", (name)) : "")

/* Returns `out`. A command that is too long is left out: a part of it might do harm. */
__attribute__((format(printf, 2, 3))) const char *hint_format(char out[HINT_SIZE],
                                                              const char *format, ...);

#endif
