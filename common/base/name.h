/* name: checks the names of streams, groups, consumers and namespaces, for all programs. */
#ifndef COMMON_BASE_NAME_H
#define COMMON_BASE_NAME_H

#include "common/base/buf.h"

enum { NAME_SIZE_MAX = 255, NAME_WORDS_MAX = 16 };

static inline bool name_byte_is_allowed(uint8_t byte)
{
    return (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z') ||
           (byte >= '0' && byte <= '9') || byte == '_' || byte == '-';
}

/* A name has 1 to 255 bytes of [A-Za-z0-9_-] in at most 16 words, separated by single dots. It may
 * not begin with the reserved '_sys'. Returns NULL if it is valid, otherwise a short reason for
 * people, such as "character not allowed". */
const char *name_check(struct span name);

/* The namespace of clients that name none. */
#define NAME_NAMESPACE "default"

enum { NAME_PATH_SIZE_MAX = 2 * NAME_SIZE_MAX + 1 };
/* A stream's path identifies it in the whole cluster: "orders" in the namespace "default",
 * "games/orders" in the namespace "games". Returns `name` itself or a text in `room`; empty if a
 * part is too long. */
struct span name_path(struct span namespace_, struct span name, uint8_t room[NAME_PATH_SIZE_MAX]);
/* The parts of a path. Borrowed from it, or constant. */
struct span name_path_namespace(struct span path);
struct span name_path_name(struct span path);

/* Append "outer/name". This is the key of a stream or an exchange in its namespace, and of a group
 * under its stream's key. A name cannot contain '/'. */
void name_join(struct buf *out, struct span outer, struct span name);

#endif
