/* topic_streams: see the header. */
#include "adminctl/stream/topic_streams.h"

#include "common/base/mem.h"

void topic_streams_add(struct topic_streams *self, struct topic_stream stream)
{
    MEM_GROW(self->items, self->count, self->capacity, 16);
    self->items[self->count++] = stream;
    if (stream.partition == 0) {
        self->items[self->count - 1] = self->items[self->first_count];
        self->items[self->first_count++] = stream;
    }
}

/* A topic is deleted with partition 0 last. So the owner is the first one that was deleted after
 * the stream. If there is none, the last one before it has left the stream behind. */
const struct topic_stream *topic_streams_owner(const struct topic_streams *self,
                                               const struct topic_stream *stream)
{
    const struct topic_stream *after = NULL;
    const struct topic_stream *before = NULL;
    if (stream->partition == 0) {
        return stream;
    }
    for (size_t i = 0; i < self->first_count; i++) {
        const struct topic_stream *first = &self->items[i];
        if (first->created_us > stream->deleted_us || stream->created_us > first->deleted_us ||
            (first->count != 0 && stream->partition >= first->count)) {
            continue;
        }
        if (first->deleted_us >= stream->deleted_us) {
            after = after == NULL || first->deleted_us < after->deleted_us ? first : after;
        } else if (before == NULL || first->deleted_us > before->deleted_us) {
            before = first;
        }
    }
    return after != NULL ? after : before;
}
