/* lines: reads a file, pipe or terminal line by line, and returns each line as soon as it is
 * complete. Lines may end with another delimiter than a newline. */
#ifndef ADMINCTL_RECORDS_LINES_H
#define ADMINCTL_RECORDS_LINES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/json_split.h"
#include "common/base/span.h"

/* Above the highest limit that can be configured for a record. With `is_text`, a line may be
 * longer: JSON needs up to six bytes for one. */
enum { LINES_LINE_BYTES_MAX = 64 << 20, LINES_TEXT_BYTES_MAX = 256 << 20 };

struct lines {
    int fd; /* borrowed */
    /* Borrowed; may be set after lines_init. Without a delimiter, the whole input is one line, and
     * an empty input is one empty line. */
    struct span delimiter;
    /* When this returns true, lines_next reads no more input, leaves out an incomplete line and
     * reports the end. May be set after lines_init. NULL: wait as long as necessary. */
    bool (*is_stopped)(void);
    /* The input is text: skip a UTF-8 byte order mark. Not for payloads, which may begin with any
     * bytes. May be set after lines_init. */
    bool is_text;
    /* The input is JSON. If it is a list, or has indented objects, each object counts as a line.
     * May be set after lines_init. */
    bool has_json;
    struct json_split split;
    bool has_bom;          /* the first line began with a byte order mark */
    bool has_lone_returns; /* the first line has a \r before its end */
    bool at_end;
    bool has_returns;  /* a line ended with "\r\n", and was returned with the \r */
    bool was_stopped;  /* the end was caused by is_stopped or until_ms */
    bool is_handed;    /* a line was returned or dropped */
    bool is_cut;       /* the current line is too long, and its beginning was dropped */
    size_t start;      /* where the next line starts in `text` */
    size_t scanned;    /* no delimiter begins between `start` and here */
    uint64_t until_ms; /* lines_count_rest reads a pipe only until then; 0: no limit */
    struct buf text;
};

/* Borrows `fd`, which must stay open until lines_release. */
void lines_init(struct lines *self, int fd);

/* A single line without a file. */
void lines_init_text(struct lines *self, struct span text);

/* Get the next line, without its delimiter (the last line may have none). Returns 1 with *ret_line
 * (valid until the next call), 0 at the end, or an error: ERR_IO (see errno); ERR_TOO_LARGE: the
 * line is longer than its limit, and the next call continues after it; ERR_OVERLOADED:
 * there is no memory for the line; ERR_USAGE: all lines of the input end with \r alone, so
 * they would become one payload. lines_note_encoding explains that. */
int lines_next(struct lines *self, struct span *ret_line);
/* Count the remaining lines. Returns false if that would mean waiting for input, or if a pipe or
 * device does not end within a second. */
bool lines_count_rest(struct lines *self, uint64_t *ret_count);

/* Warn if the lines are payloads, and the input began with a byte order mark or with a line
 * that has a \r inside. */
void lines_note_encoding(const struct lines *self, const char *source);

/* Will lines_next return without waiting? False if unknown. */
bool lines_is_ready(const struct lines *self);

void lines_release(struct lines *self);

#endif
