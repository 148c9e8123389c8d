/* json_writer: writes JSON, and owns its commas, quotes and brackets.
 *
 *     LOCAL_JSON(out);
 *     JSON_OBJECT (&out, NULL) {
 *         json_put_text(&out, "name", name);
 *         JSON_ARRAY (&out, "sizes") {
 *             json_put_number(&out, NULL, size);
 *         }
 *     }
 *
 * `name` is NULL for an item of an array, and for the outermost value. A writer may also hold a
 * *part*: members or items without brackets, which json_put_part adds to another writer. */
#ifndef COMMON_BASE_JSON_WRITER_H
#define COMMON_BASE_JSON_WRITER_H

#include <stdbool.h>

#include "common/base/buf.h"

/* Zeroed memory is an empty writer. */
struct json_writer {
    bool has_lines; /* a line ends after each comma, and a space follows each colon */
    bool needs_comma;
    unsigned depth;
    struct buf text;
};

void json_writer_release(struct json_writer *self); /* it is empty and usable afterwards */
#define LOCAL_JSON(name) __attribute__((cleanup(json_writer_release))) struct json_writer name = {0}
/* Borrow the text. No object or array may be open. */
struct span json_written(const struct json_writer *self);

/* Never leave these blocks with `return` or `break`. */
#define JSON_OBJECT(self, name) JSON_BLOCK(self, name, '{', '}', __LINE__)
#define JSON_ARRAY(self, name)  JSON_BLOCK(self, name, '[', ']', __LINE__)

void json_put_number(struct json_writer *self, const char *name, uint64_t number);
void json_put_signed(struct json_writer *self, const char *name, int64_t number);
void json_put_flag(struct json_writer *self, const char *name, bool flag);
void json_put_null(struct json_writer *self, const char *name);
void json_put_text(struct json_writer *self, const char *name, struct span text);
void json_put_string(struct json_writer *self, const char *name, const char *text);
void json_put_base64(struct json_writer *self, const char *name, struct span bytes);
/* `json` is a valid value. */
void json_put_value(struct json_writer *self, const char *name, struct span json);
void json_put_part(struct json_writer *self, const struct json_writer *part);
/* Begin a member whose name has any bytes. Its value follows with the name NULL. */
void json_put_name(struct json_writer *self, struct span name);

/* Only for the macros above. */
void json_block_open(struct json_writer *self, const char *name, uint8_t bracket);
void json_block_close(struct json_writer *self, uint8_t bracket);
#define JSON_IS_OPEN(line) is_open_##line
#define JSON_BLOCK(self, name, first, last, line)                                                  \
    for (bool JSON_IS_OPEN(line) = (json_block_open(self, name, first), true); JSON_IS_OPEN(line); \
         json_block_close(self, last), JSON_IS_OPEN(line) = false)

#endif
