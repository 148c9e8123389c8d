/* output: prints a table for people or JSON for programs, from the same calls. A list becomes a
 * table, or a JSON array of objects; an object becomes lines of "name value", or a JSON object.
 * JSON keys never change after a release. */
#ifndef COMMON_SHOW_OUTPUT_H
#define COMMON_SHOW_OUTPUT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum output_format { OUTPUT_TABLE, OUTPUT_JSON };

struct output;

/* Everything is collected until output_render. */
struct output *output_new(enum output_format format);
bool output_is_json(const struct output *self);

/* Begin an object: a row of the open list, a nested object, or the outermost one. `name` is NULL in
 * lists and for the outermost one. */
void output_object(struct output *self, const char *name);
void output_list(struct output *self, const char *name);
void output_end(struct output *self);

/* Add a field. Any text is allowed: it is escaped. `human` is what a table shows instead of the
 * number ("4.2 GiB"). */
void output_text(struct output *self, const char *name, struct span text);
void output_number(struct output *self, const char *name, uint64_t value);
void output_number_as(struct output *self, const char *name, uint64_t value, const char *human);
/* Prints "yes" or "no"; JSON also gets is_<name> with true or false. */
void output_flag(struct output *self, const char *name, bool value);
/* Prints true or false, only in JSON. */
void output_boolean(struct output *self, const char *name, bool value);
/* Prints a text only in JSON: for a field that not every row of a table has. */
void output_json_text(struct output *self, const char *name, struct span text);
/* Prints `human` in a table and `text` in JSON. */
void output_text_as(struct output *self, const char *name, struct span text, const char *human);
/* Prints null in JSON, "-" in a table. */
void output_unknown(struct output *self, const char *name);
void output_real(struct output *self, const char *name, double value, unsigned decimals);

/* Append to a buffer, and destroy. */
void output_render(struct output **self, struct buf *out);
/* Destroy without printing, because an incomplete list would be misleading. */
void output_discard(struct output **self);

/* Values for people, written into `out` (at least 32 bytes); return `out`. */
const char *output_bytes(uint64_t bytes, char *out); /* "8.0 MiB" */
const char *output_time_us(uint64_t us, char *out);  /* "2026-11-20T21:40:22.123Z" */
const char *output_duration(uint64_t ms, char *out); /* "3 h 12 m" */
/* The same, in memory that lives until the block ends. */
#define BYTES_TEXT(bytes) output_bytes((bytes), (char[32]){0})
#define TIME_TEXT(us)     output_time_us((us), (char[32]){0})
#define DURATION_TEXT(ms) output_duration((ms), (char[32]){0})

#endif
