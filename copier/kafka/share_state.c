/* share_state: see the header. Must never count a record as finished that Kafka would deliver. */
#include "copier/kafka/share_state.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/pb.h"

enum { SNAPSHOT, UPDATE };               /* the types of keys */
enum { ACKNOWLEDGED = 2, ARCHIVED = 4 }; /* the states that are final */
enum { ID_BYTES = 16 };
#define OFFSET_MAX (INT64_C(1) << 62)

struct input {
    struct span rest;
    bool is_bad;
};

static struct span take(struct input *self, uint64_t size)
{
    struct span bytes = span_make(self->rest.data, min_u64(size, self->rest.size));
    self->is_bad |= bytes.size != size;
    self->rest = span_after(self->rest, bytes.size);
    return bytes;
}

static uint64_t take_number(struct input *self, size_t size)
{
    uint64_t number = 0;
    struct span bytes = take(self, size);
    for (size_t i = 0; i < bytes.size; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

static uint64_t take_varint(struct input *self)
{
    uint64_t number = 0;
    self->is_bad |= !pb_take_varint(&self->rest, &number);
    return number;
}

static void take_batch(struct share_state *self, struct input *in)
{
    uint64_t first = take_number(in, 8);
    uint64_t last = take_number(in, 8);
    uint64_t state = take_number(in, 1);
    (void) take(in, 2); /* the number of deliveries */
    for (uint64_t tags = take_varint(in); !in->is_bad && tags != 0; tags--) {
        (void) take_varint(in);
        (void) take(in, take_varint(in));
    }
    in->is_bad |= first > last || last > OFFSET_MAX;
    if (!in->is_bad && (state == ACKNOWLEDGED || state == ARCHIVED)) {
        (void) offset_set_add(&self->done, first + 1, last + 1);
    }
}

static bool take_value(struct share_state *self, bool is_snapshot, struct span value)
{
    struct input in = {.rest = value};
    uint64_t version = take_number(&in, 2);
    (void) take(&in, is_snapshot ? 12 : 8); /* epochs */
    int64_t start = (int64_t) take_number(&in, 8);
    (void) take(&in, is_snapshot ? 16 : 0); /* times */
    if (version != 0 || start > OFFSET_MAX) {
        return false;
    }
    if (is_snapshot) {
        offset_set_release(&self->done);
    }
    self->start = is_snapshot || start > self->start ? start : self->start;
    for (uint64_t count = take_varint(&in); !in.is_bad && count > 1; count--) {
        take_batch(self, &in);
    }
    if (self->start >= 0) {
        uint64_t next = offset_set_skip(&self->done, (uint64_t) self->start + 1);
        offset_set_drop_below(&self->done, next);
        self->start = (int64_t) next - 1;
    }
    return !in.is_bad;
}

static void state_free(struct share_state *self)
{
    buf_release(&self->key);
    offset_set_release(&self->done);
    mem_free(self);
}

bool share_states_apply(struct hash *states, struct span key, struct span value)
{
    struct input in = {.rest = key};
    uint64_t type = take_number(&in, 2);
    if (in.rest.size == 0 || type > UPDATE) {
        return false;
    }
    struct share_state *self = hash_remove(states, in.rest);
    if (self == NULL) {
        self = MEM_NEW(struct share_state);
        buf_append(&self->key, in.rest);
        in.rest = buf_span(&self->key);
        self->group = take(&in, take_number(&in, 2));
        self->topic_id = take(&in, ID_BYTES);
        self->partition = (int32_t) take_number(&in, 4);
        self->start = -1;
    }
    in.is_bad = in.is_bad || (value.size != 0 && !take_value(self, type == SNAPSHOT, value));
    if (in.is_bad || value.size == 0) {
        state_free(self);
        return !in.is_bad;
    }
    (void) hash_put(states, buf_span(&self->key), self);
    return true;
}

void share_states_destroy(struct hash **states)
{
    HASH_EACH (struct share_state, state, *states) {
        state_free(state);
    }
    hash_destroy(states);
}
