/* hints: a bit for the hash of each name that has had a certain use, so that most commands need not
 * search all streams or groups. Bits are never cleared, and a set one proves nothing. Must never
 * lack a bit: all nodes must decide alike, whenever they have started. */
#include "raftd/catalog/private.h"

#include "common/base/str.h"

static uint64_t bit_of(enum hint use, struct span namespace_, struct span name)
{
    return hash_bytes(name, hash_bytes(namespace_, use)) % HINT_BITS;
}

bool hints_have(const struct catalog *self, enum hint use, struct span namespace_, struct span name)
{
    uint64_t bit = bit_of(use, namespace_, name);
    return (self->hints[bit / 8] >> bit % 8 & 1) != 0;
}

static void put(const struct catalog *self, enum hint use, struct span namespace_, struct span name)
{
    uint64_t bit = bit_of(use, namespace_, name);
    self->hints[bit / 8] |= (uint8_t) (1U << bit % 8);
}

/* Two matchers overlap only if the fixed start of one begins with that of the other. */
bool hints_meet_subjects(const struct catalog *self, struct span namespace_,
                         const struct spec *spec, bool adds)
{
    bool meets = false;
    for (struct span all = span_of(spec_text(spec, SPEC_STREAM_SUBJECTS)); all.size != 0;) {
        struct span rest = str_take(&all, ' ');
        struct span start = span_make(rest.data, 0);
        for (bool is_whole = false; !is_whole;) {
            struct span word = rest.size != 0 ? str_take(&rest, '.') : span_of("#");
            is_whole = span_is(word, "*") || span_is(word, "#");
            meets = meets || hints_have(self, HINT_START, namespace_, start) ||
                    (is_whole && hints_have(self, HINT_PART_OF_START, namespace_, start));
            if (adds) {
                put(self, is_whole ? HINT_START : HINT_PART_OF_START, namespace_, start);
            }
            start.size += (start.size != 0) + word.size;
        }
    }
    return meets;
}

void hints_add(const struct catalog *self, const struct catalog_stream *stream,
               const struct catalog_group *group)
{
    if (stream != NULL) {
        (void) hints_meet_subjects(self, catalog_stream_namespace(stream), &stream->spec, true);
    }
    if (group != NULL) {
        put(self, HINT_DEAD_LETTERS, catalog_stream_namespace(group->stream),
            span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM)));
    }
}
