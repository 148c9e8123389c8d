/* words: numbers and times as people say them. */
#ifndef COMMON_SHOW_WORDS_H
#define COMMON_SHOW_WORDS_H

#include "common/show/output.h"

enum { WORDS_SIZE = 32 };
/* All return `out`. */
const char *words_count(uint64_t count, char out[WORDS_SIZE]); /* "2,400" */
const char *words_age(uint64_t ms, char out[WORDS_SIZE]);      /* "5 min", rounded down */
const char *words_period(uint64_t ms, char out[WORDS_SIZE]);   /* "7 d" or "36 h", exactly */
/* The same, in memory that lives until the block ends. */
#define COUNT_TEXT(count) words_count((count), (char[WORDS_SIZE]){0})
#define AGE_TEXT(ms)      words_age((ms), (char[WORDS_SIZE]){0})
#define PERIOD_TEXT(ms)   words_period((ms), (char[WORDS_SIZE]){0})

/* Append a text, after a comma unless it is the first. */
void words_add(struct buf *list, const char *text);
/* Append at most `most` bytes of a text, in whole characters, and "..." if it goes on. */
void words_begin(struct buf *out, struct span text, size_t most);
/* The size of the first character, or 0 if it is no UTF-8 or a terminal would obey it. */
size_t words_plain_size(struct span text);
/* Append a text with such bytes as \xNN, except those in `kept`. */
void words_escape(struct buf *out, struct span text, const char *kept);
/* Add a field with a time; 0 is unknown. */
void words_put_time(struct output *out, const char *name, uint64_t time_us);

#endif
