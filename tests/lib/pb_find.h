/* pb_find: reads fields by their numbers. With it, a test checks a message without the views that
 * the product has written it with. */
#ifndef TESTS_LIB_PB_FIND_H
#define TESTS_LIB_PB_FIND_H

#include "common/wire/pb.h"

/* Read fields of a message into variables:
 *
 *     int error = PB_READ(bytes, PB_TO(START__OFFSET, &offset), PB_TO(START__TS_US, &ts_us));
 *
 * If a field is repeated, the last one counts. A field of another type than its variable is
 * skipped, like an unknown one. Variables of absent fields do not change. A span points into the
 * message; its data is not NULL if the field was there. Returns 0, or ERR_PROTOCOL if malformed. */
#define PB_READ(message, ...)                                                                      \
    pb_read((message), (const struct pb_target[]){__VA_ARGS__},                                    \
            sizeof((const struct pb_target[]){__VA_ARGS__}) / sizeof(struct pb_target))
#define PB_TO(field, variable) ((struct pb_target){(field), PB_KIND(variable), (variable)})
#define PB_KIND(variable)                                                                          \
    _Generic((variable), uint64_t *: PB_TO_U64, uint32_t *: PB_TO_U32, bool *: PB_TO_BOOL,         \
             struct span *: PB_TO_SPAN)
enum pb_kind { PB_TO_U64, PB_TO_U32, PB_TO_BOOL, PB_TO_SPAN };
struct pb_target {
    uint32_t number;
    enum pb_kind kind;
    void *to;
};
static inline int pb_read(struct span message, const struct pb_target *targets, size_t count);

/* Find the last field of this number and type in a message; empty or 0 if there is none. The search
 * ends at a malformed field. */
static inline struct span pb_find_bytes(struct span message, uint32_t number);
static inline uint64_t pb_find_varint(struct span message, uint32_t number);

/* Read the next item of a repeated field of bytes or messages, and advance *rest. Returns false at
 * the end, and at a malformed field. */
static inline bool pb_next_bytes(struct span *rest, uint32_t number, struct span *ret_bytes);

static inline void pb_target_set(const struct pb_target *target, const struct pb_field *field)
{
    switch (target->kind) {
    case PB_TO_U64:
        *(uint64_t *) target->to = field->value;
        break;
    case PB_TO_U32:
        *(uint32_t *) target->to = (uint32_t) field->value;
        break;
    case PB_TO_BOOL:
        *(bool *) target->to = field->value != 0;
        break;
    case PB_TO_SPAN:
        *(struct span *) target->to = field->bytes;
        break;
    }
}

static inline int pb_read(struct span message, const struct pb_target *targets, size_t count)
{
    struct pb_field field;
    int result = 0;
    while ((result = pb_next(&message, &field)) == 1) {
        for (size_t i = 0; i < count; i++) {
            bool is_span = targets[i].kind == PB_TO_SPAN;
            if (targets[i].number == field.number && (field.type == PB_BYTES) == is_span) {
                pb_target_set(&targets[i], &field);
            }
        }
    }
    return result;
}

static inline bool pb_next_bytes(struct span *rest, uint32_t number, struct span *ret_bytes)
{
    struct pb_field field;
    while (pb_next(rest, &field) == 1) {
        if (field.number == number && field.type == PB_BYTES) {
            *ret_bytes = field.bytes;
            return true;
        }
    }
    return false;
}

static inline struct span pb_find_bytes(struct span message, uint32_t number)
{
    struct span found = {0};
    struct pb_field field;
    while (pb_next(&message, &field) == 1) {
        if (field.number == number && field.type == PB_BYTES) {
            found = field.bytes;
        }
    }
    return found;
}

static inline uint64_t pb_find_varint(struct span message, uint32_t number)
{
    uint64_t found = 0;
    struct pb_field field;
    while (pb_next(&message, &field) == 1) {
        if (field.number == number && field.type == PB_VARINT) {
            found = field.value;
        }
    }
    return found;
}

#endif
