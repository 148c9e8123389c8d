/* view: a message as a struct that points into the message's bytes. Nothing is allocated. Use a
 * view on the path of a record, and for a message that is kept or passed on as bytes. Otherwise use
 * protobuf-c's struct (scan.h).
 *
 * The build generates NAME.view.h from each NAME.proto. For the message StreamInfo it has:
 *
 *     struct stream_info_view stream_info_view(struct span bytes);
 *     int stream_info_view_read(struct span bytes, struct stream_info_view *view);
 *     int stream_info_view_check(struct span bytes, struct stream_info_view *view);
 *     struct span stream_info_view_write(struct buf *out, const struct stream_info_view *view);
 *
 * The struct has a member for each field, and has_FIELD. An absent field has its default, usually
 * 0. Strings, bytes and messages are spans; enums are uint32_t; repeated fields are lists. Of a
 * oneof, ONEOF_case has the number of the field that counts. `encoded` has the whole message.
 *
 * All readers skip unknown fields, and take the last value of a field that appears twice.
 * - The first reader is for our own or checked bytes. It stops at malformed bytes.
 * - _read returns ERR_PROTOCOL for malformed bytes, else 0. Like the first reader, it skips a field
 *   that has bytes instead of a number, or the reverse.
 * - _check is for bytes from a client. It accepts only what protobuf-c accepts, also in nested
 *   messages; a fuzzer compares the two. It is stricter in the same ways as scan_check. It does not
 *   look into a RecordBatch, an EsMessage or an EsDeliver: use batch.h or es.h.
 * After an error, _read leaves the fields that came before the fault, and _check leaves none.
 *
 * _write appends the fields in the order of their numbers, and returns all bytes of `out`. It
 * leaves out a field that is 0 or empty, unless has_FIELD is true. It drops unknown fields.
 * So a field with another default, such as Publish.atomic, must be written with WITH. */
#ifndef COMMON_WIRE_VIEW_H
#define COMMON_WIRE_VIEW_H

#include "common/wire/pb.h"

/* Append a message, or some of its fields. No value may point into `out`.
 *
 *     VIEW_WRITE(&body, read, .stream = name, WITH_MESSAGE(start, start, WITH(offset, 0)));
 */
#define VIEW_WRITE(out, type, ...) type##_view_write((out), &(struct type##_view){__VA_ARGS__})
/* Write this field even if it is 0 or empty. */
#define WITH(field, value) .has_##field = true, .field = (value)
/* A nested message, or one more item of a repeated message. */
#define WITH_MESSAGE(field, type, ...) .field##_view = (&(struct type##_view){__VA_ARGS__})

enum view_kind {
    VIEW_BOOL,
    VIEW_UINT32,
    VIEW_UINT64,
    VIEW_FIXED64,
    VIEW_BYTES,
    VIEW_STRING,
    VIEW_MESSAGE,
};

/* The items of a repeated field. Taking an item advances the list; copy a list to walk it twice. */
struct view_list {
    struct span rest;
    struct span packed; /* what is left of the current packed field */
    uint32_t count;     /* of all items */
    uint16_t number;
    uint8_t kind;
};
/* Both return false at the end. Numbers may be packed or not. */
bool view_next_bytes(struct view_list *list, struct span *ret_bytes);
bool view_next_number(struct view_list *list, uint64_t *ret_number);
bool view_has_number(struct view_list list, uint64_t wanted);
/* The data is NULL if the list is empty. */
struct span view_last_bytes(struct view_list list);

/* Loop over a repeated message, without advancing `list`. `break` and `continue` work as usual.
 *
 *     VIEW_EACH (catalog_replica, replica, stream.placement) {
 *         use(replica.node);
 *     }
 */
#define VIEW_EACH(type, item, list)                                                                \
    for (struct view_list item##_rest = (list); item##_rest.count != 0; item##_rest.count = 0)     \
        for (struct type##_view item; view_next_message(&item##_rest, &type##_view_type, &item);)

struct view_type;

struct view_item {
    const struct view_list *list;     /* the member of the view to which the item belongs */
    const struct view_list *mistyped; /* set instead, if it is packed or has a wrong wire type */
    struct span bytes;
    uint64_t number;
    struct span rest;
};
/* Loop over the items of all lists of a view, in the order in which they were written.
 *
 *     VIEW_EACH_ITEM (catalog_changes, item, &changes) {
 *         if (item.list == &changes.streams) {
 *             use(item.bytes);
 *         }
 *     }
 */
#define VIEW_EACH_ITEM(type, item, view)                                                           \
    for (struct view_item item = {.rest = (view)->encoded};                                        \
         view_next_item(&type##_view_type, (view), &item);)

enum view_strictness {
    VIEW_STRICT_MESSAGES, /* only the fields that are messages */
    VIEW_STRICT_ALL,      /* not for types with packed fields */
};
/* Like _read, but refuses a field of the wrong wire type. Use it where a skipped field would lose
 * data. Unlike _check, it does not look into texts and nested messages, so it accepts whatever
 * earlier releases have stored in them. The view is filled after an error, too. */
int view_read_strictly(const struct view_type *type, enum view_strictness which, struct span bytes,
                       void *view);

/* The rest is for the generated code. */
struct view_field {
    uint16_t number;
    uint8_t kind;
    bool is_repeated;
    /* Positions in the struct; 0: it has no such member. */
    uint16_t value_at;
    uint16_t has_at;
    uint16_t case_at;
    uint16_t view_at;
    const struct view_type *message;
};

struct view_type {
    size_t size;
    const void *defaults; /* NULL: all are 0 */
    const struct view_field *fields;
    uint32_t field_count;
};

int view_decode(const struct view_type *type, struct span bytes, void *view);
int view_check(const struct view_type *type, struct span bytes, void *view);
struct span view_encode(const struct view_type *type, struct buf *out, const void *view);
bool view_next_message(struct view_list *list, const struct view_type *type, void *ret_view);
bool view_next_item(const struct view_type *type, const void *view, struct view_item *item);

/* They are not inline, because most sources would then compile a thousand functions. */
#define VIEW_DECLARE(name)                                                                         \
    extern const struct view_type name##_type;                                                     \
    struct name name(struct span bytes);                                                           \
    int name##_read(struct span bytes, struct name *view);                                         \
    int name##_check(struct span bytes, struct name *view);                                        \
    struct span name##_write(struct buf *out, const struct name *view);

#define VIEW_DEFINE(name)                                                                          \
    struct name name(struct span bytes)                                                            \
    {                                                                                              \
        struct name view;                                                                          \
        (void) view_decode(&name##_type, bytes, &view);                                            \
        return view;                                                                               \
    }                                                                                              \
    int name##_read(struct span bytes, struct name *view)                                          \
    {                                                                                              \
        return view_decode(&name##_type, bytes, view);                                             \
    }                                                                                              \
    int name##_check(struct span bytes, struct name *view)                                         \
    {                                                                                              \
        return view_check(&name##_type, bytes, view);                                              \
    }                                                                                              \
    struct span name##_write(struct buf *out, const struct name *view)                             \
    {                                                                                              \
        return view_encode(&name##_type, out, view);                                               \
    }

#endif
