/* hints: what spares most commands a search of all streams or groups: the index of subjects, and a
 * bit for the hash of each name that a group has used for dead letters. Bits are never cleared, and
 * a set one proves nothing. Must never miss a change: all nodes must decide alike, whenever they
 * have started. */
#include "raftd/catalog/private.h"

static uint64_t bit_of(struct span namespace_, struct span name)
{
    return hash_bytes(name, hash_bytes(namespace_, 0)) % HINT_BITS;
}

bool hints_may_take_dead_letters(const struct catalog *self, struct span namespace_,
                                 struct span name)
{
    uint64_t bit = bit_of(namespace_, name);
    return (self->hints[bit / 8] >> bit % 8 & 1) != 0;
}

void hints_add(const struct catalog *self, const struct catalog_stream *stream,
               const struct catalog_group *group)
{
    if (stream != NULL) {
        subject_index_set(
            self->subjects, stream, catalog_stream_namespace(stream),
            span_of(stream->deleted_us == 0 ? spec_text(&stream->spec, SPEC_STREAM_SUBJECTS) : ""));
    }
    if (group != NULL) {
        uint64_t bit = bit_of(catalog_stream_namespace(group->stream),
                              span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM)));
        self->hints[bit / 8] |= (uint8_t) (1U << bit % 8);
    }
}
