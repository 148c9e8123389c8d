/* name: see the header. */
#include "common/base/name.h"

#include "common/base/causes.h"

const char *name_check(struct span name)
{
    static const char reserved[] = "_sys";
    unsigned words = 1;
    bool word_is_empty = true;

    if (name.size == 0) {
        return "empty name";
    }
    if (name.size > NAME_SIZE_MAX) {
        return "longer than 255 bytes";
    }
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] == '.') {
            if (word_is_empty) {
                return "empty word";
            }
            words++;
            word_is_empty = true;
        } else if (name_byte_is_allowed(name.data[i])) {
            word_is_empty = false;
        } else {
            return PHRASE_BAD_CHARACTER ": use letters, digits, '_', '-' and '.'";
        }
    }
    if (word_is_empty) {
        return "empty word";
    }
    if (words > NAME_WORDS_MAX) {
        return "more than 16 words";
    }
    if (name.size >= sizeof(reserved) - 1 &&
        memcmp(name.data, reserved, sizeof(reserved) - 1) == 0) {
        return "reserved for the system";
    }
    return NULL;
}

struct span name_path(struct span namespace_, struct span name, uint8_t room[NAME_PATH_SIZE_MAX])
{
    if (span_is(namespace_, NAME_NAMESPACE)) {
        return name;
    }
    if (namespace_.size == 0 || namespace_.size > NAME_SIZE_MAX || name.size == 0 ||
        name.size > NAME_SIZE_MAX) {
        return (struct span){0};
    }
    memcpy(room, namespace_.data, namespace_.size);
    room[namespace_.size] = '/';
    memcpy(room + namespace_.size + 1, name.data, name.size);
    return span_make(room, namespace_.size + 1 + name.size);
}

/* Returns the size of the namespace, or 0 if the path has none. */
static size_t name_path_split(struct span path)
{
    size_t slash = span_find(path, '/');
    return slash < path.size ? slash : 0;
}

struct span name_path_namespace(struct span path)
{
    size_t size = name_path_split(path);
    return size != 0 ? span_make(path.data, size) : span_of(NAME_NAMESPACE);
}

struct span name_path_name(struct span path)
{
    size_t size = name_path_split(path);
    return size != 0 ? span_make(path.data + size + 1, path.size - size - 1) : path;
}

void name_join(struct buf *out, struct span outer, struct span name)
{
    buf_append(out, outer);
    buf_append_byte(out, '/');
    buf_append(out, name);
}
