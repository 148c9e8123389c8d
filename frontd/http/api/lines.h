/* lines: splits a request body that comes in pieces into lines, and reads them as JSON records. The
 * body may begin with a UTF-8 byte order mark. A zeroed struct is ready for use. */
#ifndef FRONTD_HTTP_API_LINES_H
#define FRONTD_HTTP_API_LINES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/json_reader.h"
#include "common/show/record_json.h"

struct api_lines {
    uint64_t number; /* of the last line that was returned or skipped, from 1 */
    bool is_ended;   /* the body is complete */
    struct buf text;
    size_t start;   /* of the next line in `text` */
    size_t scanned; /* no line ends between `start` and here */
    int error;      /* why a line was refused; 0: none was */
    uint64_t bad_line;
    struct buf problem;
    struct buf ignored;  /* the first unknown field, as a JSON string */
    bool is_strict;      /* refuse all unknown fields */
    const char *refusal; /* why an unknown field cannot be ignored; NULL: all can */
};

/* Add the next piece of the body; an empty one is its end. Earlier lines become invalid. */
void api_lines_add(struct api_lines *self, struct span piece);
/* Get the next line that is not blank, without \n. The caller may overwrite it. Returns 1; 0 if
 * there is none (yet); or ERR_TOO_LARGE if it is longer than `size_max`. */
int api_lines_next(struct api_lines *self, size_t size_max, struct text *ret_line);
/* Read the next line as a record, like record_json_parse. `setting` is what limits it to
 * `size_max`. Returns false if there is none (yet), or after api_lines_refuse. */
bool api_lines_record(struct api_lines *self, size_t size_max, const char *setting,
                      struct record_json_header *headers, struct record_json *ret_record);
/* Set `error`, `bad_line` and `problem` for the last line. */
void api_lines_refuse(struct api_lines *self, int error, const char *why);
void api_lines_release(struct api_lines *self);

#endif
