/* spec_wire: converts specifications to messages and back, as the tables describe. Checks
 * nothing. */
#include "raftd/spec/spec.h"

#include <string.h>

#include "raftd/spec/push.h"

/* Read and write fields of protobuf-c's structs by their offset. */
static uint64_t spec_wire_read(const char *message, const struct spec_place *place)
{
    uint32_t small;
    uint64_t big;
    if (place->size == sizeof(small)) {
        memcpy(&small, message + place->at, sizeof(small));
        return small;
    }
    memcpy(&big, message + place->at, sizeof(big));
    return big;
}

static bool spec_wire_has(const char *message, const struct spec_place *place)
{
    protobuf_c_boolean has;
    memcpy(&has, message + place->has, sizeof(has));
    return has != 0;
}

static void spec_wire_take(struct spec *self, unsigned field, const struct spec_field *row,
                           const char *message)
{
    size_t count = 0;
    void *pointer;
    switch (row->type) {
    case SPEC_TEXT:
    case SPEC_NAME:
        memcpy(&pointer, message + row->place.at, sizeof(pointer));
        if (pointer != NULL) {
            spec_set_text(self, field, (const char *) pointer);
        }
        return;
    case SPEC_LIST:
        memcpy(&pointer, message + row->place.at, sizeof(pointer));
        memcpy(&count, message + row->place.has, sizeof(count));
        if (count > 0) {
            spec_set_list(self, field, (const uint64_t *) pointer, count);
        }
        return;
    case SPEC_NUMBER:
    case SPEC_BOOL:
    case SPEC_NAMED:
        break;
    }
    bool has = spec_wire_has(message, &row->place);
    uint64_t value = has ? spec_wire_read(message, &row->place) : 0;
    /* The start position consists of four fields: either all are given or none. */
    if (has || row->place.part == SPEC_PART_START) {
        spec_set(self, field, row->type == SPEC_BOOL ? value != 0 : value);
    }
}

/* `parts` has NULL for missing parts. */
static void spec_from_parts(enum spec_kind kind, const void *const parts[SPEC_PARTS],
                            struct spec *ret_spec)
{
    unsigned count;
    const struct spec_field *fields = spec_fields(kind, &count);
    spec_init(ret_spec, kind);
    for (unsigned i = 0; i < count; i++) {
        const void *message = parts[fields[i].place.part];
        if (message != NULL) {
            spec_wire_take(ret_spec, i, &fields[i], (const char *) message);
        }
    }
}

void spec_from_stream(const Railgun__StreamSpec *message, struct spec *ret_spec)
{
    const void *parts[SPEC_PARTS] = {[SPEC_PART_TOP] = message};
    if (message != NULL) {
        parts[SPEC_PART_DEDUP] = message->dedup;
        parts[SPEC_PART_MIRROR] = message->mirror;
    }
    spec_from_parts(SPEC_STREAM, parts, ret_spec);
}

void spec_from_group(const Railgun__GroupSpec *message, struct spec *ret_spec)
{
    const void *parts[SPEC_PARTS] = {[SPEC_PART_TOP] = message};
    const Railgun__Start *start = message != NULL ? message->start : NULL;
    if (start != NULL && start->has_at && start->at != RAILGUN__START__AT__AT_DEFAULT) {
        parts[SPEC_PART_START] = start;
    }
    if (message != NULL) {
        parts[SPEC_PART_DLQ] = message->dlq;
        parts[SPEC_PART_PUSH] = message->push;
    }
    spec_from_parts(SPEC_GROUP, parts, ret_spec);
}

void spec_from_exchange(const Railgun__ExchangeSpec *message, struct spec *ret_spec)
{
    const void *parts[SPEC_PARTS] = {[SPEC_PART_TOP] = message};
    spec_from_parts(SPEC_EXCHANGE, parts, ret_spec);
}

/* --- to messages --- */

static void spec_wire_write(char *message, const struct spec_place *place, uint64_t value)
{
    uint32_t small = (uint32_t) value;
    if (place->size == sizeof(small)) {
        memcpy(message + place->at, &small, sizeof(small));
    } else {
        memcpy(message + place->at, &value, sizeof(value));
    }
}

static void spec_wire_put(const struct spec *self, unsigned field, const struct spec_field *row,
                          char *message)
{
    const void *pointer = NULL;
    uint64_t value = self->numbers[field];
    size_t count = (size_t) value;
    if (value == 0 && row->is_sparse) {
        return;
    }
    switch (row->type) {
    case SPEC_TEXT:
    case SPEC_NAME:
        pointer = spec_text(self, field);
        memcpy(message + row->place.at, &pointer, sizeof(pointer));
        return;
    case SPEC_LIST:
        pointer = self->lists[row->slot];
        memcpy(message + row->place.at, &pointer, sizeof(pointer));
        memcpy(message + row->place.has, &count, sizeof(count));
        return;
    case SPEC_NUMBER:
    case SPEC_BOOL:
    case SPEC_NAMED:
        break;
    }
    protobuf_c_boolean has = true;
    memcpy(message + row->place.has, &has, sizeof(has));
    spec_wire_write(message, &row->place, value);
}

void spec_to_message(const struct spec *self, struct spec_message *ret_message)
{
    struct spec_message *to = ret_message;
    *to = (struct spec_message){RAILGUN__STREAM_SPEC__INIT,   RAILGUN__DEDUP_SPEC__INIT,
                                RAILGUN__GROUP_SPEC__INIT,    RAILGUN__START__INIT,
                                RAILGUN__DLQ_SPEC__INIT,      RAILGUN__PUSH_SPEC__INIT,
                                RAILGUN__EXCHANGE_SPEC__INIT, RAILGUN__MIRROR_SPEC__INIT};
    void *const tops[] = {
        [SPEC_STREAM] = &to->stream, [SPEC_GROUP] = &to->group, [SPEC_EXCHANGE] = &to->exchange};
    void *const parts[] = {[SPEC_PART_TOP] = tops[self->kind], [SPEC_PART_DEDUP] = &to->dedup,
                           [SPEC_PART_START] = &to->start,     [SPEC_PART_DLQ] = &to->dlq,
                           [SPEC_PART_PUSH] = &to->push,       [SPEC_PART_MIRROR] = &to->mirror};
    void *used[SPEC_PARTS] = {NULL}; /* the parts that have a value */
    unsigned count;
    const struct spec_field *fields = spec_fields(self->kind, &count);
    for (unsigned i = 0; i < count; i++) {
        enum spec_part part = fields[i].place.part;
        if (spec_is_given(self, i)) {
            spec_wire_put(self, i, &fields[i], parts[part]);
            used[part] = parts[part];
        }
    }
    to->stream.dedup = used[SPEC_PART_DEDUP];
    to->group.start = used[SPEC_PART_START];
    to->group.dlq = used[SPEC_PART_DLQ];
    /* Other groups and streams are written as by earlier releases. */
    bool is_plain = spec_is_given(self, SPEC_GROUP_PUSH_URL) && !spec_is_push(self);
    to->group.push = is_plain ? NULL : used[SPEC_PART_PUSH];
    is_plain = to->mirror.from != NULL && to->mirror.from[0] == '\0';
    to->stream.mirror = is_plain ? NULL : used[SPEC_PART_MIRROR];
    if (!spec_is_keyed(self) && to->group.max_waiting == SPEC_GROUP_MAX_WAITING_DEFAULT) {
        to->group.has_max_waiting = false;
    }
}
