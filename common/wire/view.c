/* view: reads and writes any message by the table that view.awk generates for it. Owns nothing and
 * allocates nothing. Every byte may come from a peer. Must read the same values as protobuf-c. */
#include "common/wire/view.h"

#include "common/base/bytes.h"
#include "common/base/err.h"

enum { DEPTH_MAX = 8 }; /* of nested messages, including the outermost */

#define MEMBER(type, view, at) (*(type *) (void *) ((uint8_t *) (view) + (at)))
#define CONST_MEMBER(type, view, at)                                                               \
    (*(type const *) (const void *) ((const uint8_t *) (view) + (at)))

static enum pb_type wire_type(uint8_t kind)
{
    return kind < VIEW_FIXED64 ? PB_VARINT : kind == VIEW_FIXED64 ? PB_FIXED64 : PB_BYTES;
}

static inline const struct view_field *field_find(const struct view_type *type, uint32_t number)
{
    /* The table is sorted, and most messages number their fields without gaps. */
    uint32_t end = number < type->field_count ? number : type->field_count;
    while (end != 0 && type->fields[end - 1].number > number) {
        end--;
    }
    return end != 0 && type->fields[end - 1].number == number ? &type->fields[end - 1] : NULL;
}

static bool packed_take(struct span *packed, uint8_t kind, uint64_t *ret_number)
{
    if (kind == VIEW_BOOL && packed->size != 0 && packed->data[0] > 1) {
        return false; /* protobuf-c takes each byte for a bool */
    }
    if (kind != VIEW_FIXED64) {
        return pb_take_varint(packed, ret_number);
    }
    if (packed->size < 8) {
        return false;
    }
    *ret_number = bytes_get_u64(packed->data);
    *packed = span_make(packed->data + 8, packed->size - 8);
    return true;
}

/* Leaves in *packed what is not a whole number. */
static uint32_t packed_count(struct span *packed, uint8_t kind)
{
    /* Without a call for each number: all of fixed size, or the first ones of one byte. */
    size_t size = kind == VIEW_FIXED64 ? packed->size / 8 * 8 : 0;
    while (kind == VIEW_UINT64 && size < packed->size && packed->data[size] < 0x80) {
        size++;
    }
    uint32_t count = (uint32_t) (kind == VIEW_FIXED64 ? size / 8 : size);
    if (size != 0) {
        *packed = span_make(packed->data + size, packed->size - size);
    }
    for (uint64_t number = 0; packed_take(packed, kind, &number);) {
        count++;
    }
    return count;
}

/* The field's bytes reach from `begin` to `end`. */
static void list_add(struct view_list *list, const struct view_field *known, struct pb_field *field,
                     const uint8_t *begin, const uint8_t *end)
{
    begin = list->rest.data != NULL ? list->rest.data : begin;
    list->rest = span_make(begin, (size_t) (end - begin));
    list->number = known->number;
    list->kind = known->kind;
    if (known->kind >= VIEW_BYTES) {
        list->count += field->type == PB_BYTES;
    } else {
        list->count += field->type == PB_BYTES ? packed_count(&field->bytes, known->kind) : 1;
    }
}

static inline void value_set(void *view, const struct view_field *known,
                             const struct pb_field *field)
{
    if (known->kind >= VIEW_BYTES) {
        MEMBER(struct span, view, known->value_at) = field->bytes;
    } else if (known->kind >= VIEW_UINT64) {
        MEMBER(uint64_t, view, known->value_at) = field->value;
    } else if (known->kind == VIEW_UINT32) {
        MEMBER(uint32_t, view, known->value_at) = (uint32_t) field->value;
    } else {
        MEMBER(bool, view, known->value_at) = field->value != 0;
    }
    MEMBER(bool, view, known->has_at) = true;
}

/* A field of a oneof replaces the field that came before it. */
static void oneof_choose(const struct view_type *type, void *view, const struct view_field *known)
{
    const struct view_field *before = field_find(type, MEMBER(uint32_t, view, known->case_at));
    if (before != NULL) {
        value_set(view, before, &(struct pb_field){0});
        MEMBER(bool, view, before->has_at) = false;
    }
    MEMBER(uint32_t, view, known->case_at) = known->number;
}

/* pb_next, but without a call for the usual field: a tag of one byte, then a fixed64 or a varint
 * of up to 5 bytes. */
static inline __attribute__((always_inline)) int field_take(struct span *rest,
                                                            struct pb_field *ret_field)
{
    const uint8_t *at = rest->data;
    if (rest->size < 2 || at[0] >= 0x80 || at[0] < PB_TAG(1, 0)) {
        return rest->size != 0 ? pb_next(rest, ret_field) : 0;
    }
    enum pb_type type = (enum pb_type)(at[0] & 7);
    uint64_t value = at[1] & 0x7f;
    size_t head = 2;
    if (type == PB_FIXED64 && rest->size > 8) {
        value = bytes_get_u64(at + 1);
        head = 9;
    } else if (type == PB_VARINT || type == PB_BYTES) {
        for (; at[head - 1] >= 0x80; head++) {
            if (head == rest->size || head > PB_LENGTH_SIZE_MAX) {
                return pb_next(rest, ret_field);
            }
            value |= (uint64_t) (at[head] & 0x7f) << 7 * (head - 1);
        }
    } else {
        return pb_next(rest, ret_field);
    }
    uint64_t size = type == PB_BYTES ? value : 0;
    if (size > rest->size - head) {
        return ERR_PROTOCOL;
    }
    *ret_field = (struct pb_field){at[0] >> 3, type, value, span_make(at + head, (size_t) size)};
    *rest = span_make(at + head + size, rest->size - head - (size_t) size);
    return 1;
}

static int fields_read(const struct view_type *type, struct span rest, unsigned depth, void *view);

/* *seen has a bit for each nested message that has appeared. protobuf would merge a second one into
 * the first, which is impossible in place, and no encoder writes it. */
static bool field_is_valid(const struct view_type *type, const struct view_field *known,
                           const struct pb_field *field, unsigned depth, uint64_t *seen)
{
    if (field->type != wire_type(known->kind)) {
        struct span packed = field->bytes;
        (void) packed_count(&packed, known->kind);
        return known->is_repeated && field->type == PB_BYTES && packed.size == 0;
    }
    if (known->kind != VIEW_MESSAGE) {
        return known->kind != VIEW_STRING || pb_is_text(field->bytes);
    }
    uint64_t bit = known->is_repeated ? 0 : UINT64_C(1) << (known - type->fields);
    bool is_first = (*seen & bit) == 0;
    *seen |= bit;
    return is_first && depth < DEPTH_MAX &&
           (known->message == NULL ||
            fields_read(known->message, field->bytes, depth + 1, NULL) == 0);
}

/* Depth 0: do not check the fields. A NULL view: only check them. */
static int fields_read(const struct view_type *type, struct span rest, unsigned depth, void *view)
{
    struct pb_field field;
    uint64_t seen = 0;
    int result = 0;
    for (const uint8_t *begin = rest.data; (result = field_take(&rest, &field)) == 1;
         begin = rest.data) {
        const struct view_field *known = field_find(type, field.number);
        if (known != NULL && depth != 0 && !field_is_valid(type, known, &field, depth, &seen)) {
            return ERR_PROTOCOL;
        }
        if (known == NULL || view == NULL) {
            continue;
        }
        if (known->is_repeated) {
            list_add(&MEMBER(struct view_list, view, known->value_at), known, &field, begin,
                     rest.data);
        } else if ((field.type == PB_BYTES) == (known->kind >= VIEW_BYTES)) {
            if (known->case_at != 0) {
                oneof_choose(type, view, known);
            }
            value_set(view, known, &field);
        }
    }
    return result;
}

static void *view_begin(const struct view_type *type, struct span bytes, void *view)
{
    if (type->defaults != NULL) {
        memcpy(view, type->defaults, type->size);
    } else {
        memset(view, 0, type->size);
    }
    MEMBER(struct span, view, 0) = bytes;
    return view;
}

int view_decode(const struct view_type *type, struct span bytes, void *view)
{
    return fields_read(type, bytes, 0, view_begin(type, bytes, view));
}

int view_check(const struct view_type *type, struct span bytes, void *view)
{
    int error = fields_read(type, bytes, 1, view_begin(type, bytes, view));
    if (error != 0) {
        (void) view_begin(type, bytes, view);
    }
    return error;
}

int view_read_strictly(const struct view_type *type, enum view_strictness which, struct span bytes,
                       void *view)
{
    int error = view_decode(type, bytes, view);
    for (struct pb_field field; pb_next(&bytes, &field) == 1;) {
        const struct view_field *known = field_find(type, field.number);
        if (known != NULL && field.type != wire_type(known->kind) &&
            (which == VIEW_STRICT_ALL || known->kind == VIEW_MESSAGE)) {
            return ERR_PROTOCOL;
        }
    }
    return error;
}

bool view_next_item(const struct view_type *type, const void *view, struct view_item *item)
{
    for (struct pb_field field; pb_next(&item->rest, &field) == 1;) {
        const struct view_field *known = field_find(type, field.number);
        if (known != NULL && known->is_repeated) {
            const struct view_list *list = &CONST_MEMBER(struct view_list, view, known->value_at);
            bool is_right = field.type == wire_type(known->kind);
            item->list = is_right ? list : NULL;
            item->mistyped = is_right ? NULL : list;
            item->bytes = field.bytes;
            item->number = field.value;
            return true;
        }
    }
    return false;
}

bool view_next_bytes(struct view_list *list, struct span *ret_bytes)
{
    struct pb_field field;
    while (field_take(&list->rest, &field) == 1) {
        if (field.number == list->number && field.type == PB_BYTES) {
            *ret_bytes = field.bytes;
            return true;
        }
    }
    return false;
}

struct span view_last_bytes(struct view_list list)
{
    struct span last = {0};
    for (struct span item; view_next_bytes(&list, &item);) {
        last = item;
    }
    return last;
}

bool view_next_message(struct view_list *list, const struct view_type *type, void *ret_view)
{
    struct span bytes;
    if (!view_next_bytes(list, &bytes)) {
        return false;
    }
    (void) view_decode(type, bytes, ret_view);
    return true;
}

bool view_next_number(struct view_list *list, uint64_t *ret_number)
{
    struct pb_field field;
    while (!packed_take(&list->packed, list->kind, ret_number)) {
        if (pb_next(&list->rest, &field) != 1) {
            return false;
        }
        if (field.number == list->number && field.type != PB_BYTES) {
            *ret_number = field.value;
            break;
        }
        list->packed = field.number == list->number ? field.bytes : (struct span){0};
    }
    return true;
}

bool view_has_number(struct view_list list, uint64_t wanted)
{
    for (uint64_t number = 0; view_next_number(&list, &number);) {
        if (number == wanted) {
            return true;
        }
    }
    return false;
}

static void number_write(struct buf *out, const struct view_field *known, uint64_t number)
{
    if (known->kind == VIEW_FIXED64) {
        pb_append_fixed64(out, known->number, number);
    } else {
        pb_append_varint(out, known->number, number);
    }
}

/* The list may come from another field of the same type. Packed items stay packed. */
static void list_write(struct buf *out, const struct view_field *known, struct view_list list)
{
    struct pb_field field;
    while (list.rest.size != 0 && pb_next(&list.rest, &field) == 1) {
        if (field.number == list.number && field.type == PB_BYTES) {
            pb_append_bytes(out, known->number, field.bytes);
        } else if (field.number == list.number && known->kind < VIEW_BYTES) {
            number_write(out, known, field.value);
        }
    }
}

static void value_write(struct buf *out, const struct view_field *known, const void *view)
{
    bool has = CONST_MEMBER(bool, view, known->has_at);
    if (known->kind >= VIEW_BYTES) {
        struct span bytes = CONST_MEMBER(struct span, view, known->value_at);
        if (has || bytes.size != 0) {
            pb_append_bytes(out, known->number, bytes);
        }
        return;
    }
    uint64_t number = known->kind >= VIEW_UINT64   ? CONST_MEMBER(uint64_t, view, known->value_at)
                      : known->kind == VIEW_UINT32 ? CONST_MEMBER(uint32_t, view, known->value_at)
                                                   : CONST_MEMBER(bool, view, known->value_at);
    if (has || number != 0) {
        number_write(out, known, number);
    }
}

struct span view_encode(const struct view_type *type, struct buf *out, const void *view)
{
    for (uint32_t i = 0; i < type->field_count; i++) {
        const struct view_field *known = &type->fields[i];
        const void *nested = NULL;
        if (known->view_at != 0) {
            memcpy(&nested, (const uint8_t *) view + known->view_at, sizeof(nested));
        }
        if (known->is_repeated) {
            list_write(out, known, CONST_MEMBER(struct view_list, view, known->value_at));
        } else if (nested == NULL) {
            value_write(out, known, view);
        }
        if (nested != NULL) {
            size_t begin = pb_begin(out, known->number);
            (void) view_encode(known->message, out, nested);
            pb_end(out, begin);
        }
    }
    return buf_span(out);
}
