/* suggest: finds the known word that a user probably meant. */
#ifndef COMMON_SHOW_SUGGEST_H
#define COMMON_SHOW_SUGGEST_H

#include <stddef.h>

#include "common/base/span.h"

enum { SUGGEST_WORD_MAX = 256 }; /* words of this size or more are never suggested */

struct suggest {
    struct span typed;
    const char *best; /* NULL: none is similar */
    size_t distance;
    char copy[SUGGEST_WORD_MAX];
};

void suggest_start(struct suggest *self, struct span typed);
/* Compare one more known word; the most similar one is kept. */
void suggest_try(struct suggest *self, const char *known);
/* The same for a word that does not outlive the call. */
void suggest_try_copy(struct suggest *self, const char *known);

/* The name in adminctl for a command that has another name in other programs: "ls" for "list".
 * Returns NULL if there is none. */
const char *suggest_synonym(const char *typed);

#endif
