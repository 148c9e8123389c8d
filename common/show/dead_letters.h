/* dead_letters: finds the records of a page of dead letters, and shows each letter with the time,
 * key and payload of its record. No I/O: the caller sends the reads.
 *
 *     while (dead_page_next_read(page, &read)) {
 *         ... dead_page_take(page, ...) or dead_page_take_error(page, ...)
 *     }
 *     ... dead_page_show(page, i, out) for each letter */
#ifndef COMMON_SHOW_DEAD_LETTERS_H
#define COMMON_SHOW_DEAD_LETTERS_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

enum { DEAD_PAGE_JSON_BYTES = 1024 }; /* the usual `shown_bytes` for programs */

struct dead_page;

/* The page borrows all of this. */
struct dead_page_source {
    const char *stream;
    const char *group;
    const Railgun__DeadLettersOk *letters;
    size_t count;       /* only the first so many letters */
    size_t shown_bytes; /* of each key and payload */
    bool is_restored;   /* the stream may have another name than its copies say */
};

struct dead_page *dead_page_new(struct dead_page_source source);
void dead_page_destroy(struct dead_page **self);

/* The next records to read. `stream` is valid as long as the page. */
struct dead_page_read {
    const char *stream;
    uint64_t offset;
    uint32_t max_records;
    uint32_t max_bytes;
};

/* Returns false if nothing is left to read. Each read needs `takes_skips`. */
bool dead_page_next_read(struct dead_page *self, struct dead_page_read *ret_read);
/* Take the answer to that read. */
void dead_page_take(struct dead_page *self, struct read_ok_view answer);
/* Take its error instead, with the error's first_offset. Returns false if the stream cannot be read
 * at all. Then the page asks for no more of its records. */
bool dead_page_take_error(struct dead_page *self, int error, uint64_t first_offset);

/* Add the fields of one letter to the open object. `is_short` leaves the usual state empty. */
void dead_page_show(const struct dead_page *self, size_t index, bool is_short, struct output *out);

#endif
