/* topic_walk: see the header. Must not trust the bytes: clients have written them. */
#include "frontd/kafka/groups/topic_walk.h"

struct topic_walk topic_walk_of(struct span array)
{
    struct topic_walk self = {.in = {.rest = array}};
    KAFKA_READ(&self.in, SKIP(I32)); /* the span ends with the last item */
    return self;
}

bool topic_walk_next_name(struct topic_walk *self)
{
    do {
        KAFKA_READ(&self->in, GET_BYTES(STRING, &self->name));
    } while (!self->in.is_bad && self->name.size == 0);
    return !self->in.is_bad;
}

bool topic_walk_next(struct topic_walk *self)
{
    int64_t count = 0;
    do {
        KAFKA_READ(&self->in, GET_BYTES(STRING, &self->name), GET(ARRAY, &count));
        self->partitions = kafka_take(&self->in, sizeof(int32_t) * (uint64_t) count);
    } while (!self->in.is_bad && (self->name.size == 0 || count <= 0));
    return !self->in.is_bad;
}
