/* due: see the header. Owns the queue. */
#include "logd/ship/due.h"

#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"

enum { CROWDED_PART = 32 }; /* if the disk needs room, upload objects of 1/32 of the usual size */

void due_init(struct due_queue *self, struct logd *logd, struct store *store)
{
    *self = (struct due_queue){.logd = logd, .store = store};
    list_init(&self->streams);
}

bool due_can_ship(const struct stream *stream)
{
    return stream_may_upload(stream) && (!stream_is_gone(stream) || erasure_is_open(stream)) &&
           stream->ship.after_ms <= loop_now_ms(stream->logd->loop);
}

uint64_t due_begin(const struct stream *stream)
{
    uint64_t end = stream->shipped.end;
    return end > stream->first_offset ? end : stream->first_offset;
}

/* A removed record does not count as damaged, but this disk may not be able to upload it. */
static bool is_given_up(const struct stream *stream, uint64_t offset)
{
    struct cold_stream places = stream_places(stream);
    return offset_set_has(&stream->removal.removed, offset) &&
           (offset == stream->ship.unreadable ||
            cold_covered(stream->logd->chunks, &places, offset, offset + 1) == offset);
}

uint64_t due_skip_lost(const struct stream *stream, uint64_t offset)
{
    uint64_t last;
    if (is_given_up(stream, offset)) {
        offset = offset_set_skip(&stream->removal.removed, offset);
    }
    while (stream_is_corrupt(stream, offset, &last) && !stream_is_repairing(stream, offset)) {
        offset = offset_set_skip(&stream->removal.removed, last + 1);
    }
    return offset < stream->next_offset ? offset : stream->next_offset;
}

bool due_is_done(const struct stream *stream)
{
    uint64_t begin = due_begin(stream);
    return begin >= stream->ship.upto || stream_is_repairing(stream, begin);
}

/* The size of the records that are to be uploaded now; 0: none. */
static uint64_t due_bytes(const struct due_queue *self, const struct stream *stream)
{
    const struct logd_options *options = &self->logd->options;
    const struct chunk_place *place;
    uint64_t begin = due_begin(stream);
    uint64_t offset = due_skip_lost(stream, begin);
    uint64_t bytes = offset != begin; /* lost records have none, but must be skipped */
    uint64_t enough = self->is_crowded ? options->ship_above / CROWDED_PART : options->ship_above;
    /* A full disk may hold nothing but small streams. */
    bool is_wanted =
        begin < stream->ship.upto || (self->is_crowded && journal_is_full(self->logd->journal));
    while (bytes < options->ship_above && !stream_is_repairing(stream, offset) &&
           (place = chunks_find(self->logd->chunks, &stream->id, offset)) != NULL &&
           place->first <= offset) {
        bytes += place->raw_bytes;
        offset = due_skip_lost(stream, place->last + 1);
    }
    return is_wanted || bytes >= enough ? bytes : 0;
}

/* Is the stream's key to be encrypted with the new master key? Streams that can still be undeleted
 * need it, too. */
static bool needs_wrap(const struct due_queue *self, const struct stream *stream)
{
    return store_needs_wrap(self->store, stream) && stream_may_upload(stream) &&
           !stream->is_restoring && stream->ship.after_ms <= loop_now_ms(self->logd->loop);
}

static bool is_due(const struct due_queue *self, const struct stream *stream, uint64_t *ret_bytes)
{
    bool can = due_can_ship(stream);
    *ret_bytes = can ? due_bytes(self, stream) : 0;
    /* The state of a stream that is being restored would hide the one that it comes from. */
    bool needs_head =
        can && stream->ship.wants_head && !stream->is_restoring && due_is_done(stream);
    return *ret_bytes != 0 || needs_head || needs_wrap(self, stream);
}

void due_add(struct due_queue *self, struct stream *stream)
{
    list_move_back(&self->streams, &stream->ship.due_link);
}

void due_look(struct due_queue *self)
{
    STREAM_EACH (self->logd, stream) {
        struct list *link = &stream->ship.due_link;
        uint64_t bytes = 0;
        if (!is_due(self, stream, &bytes)) {
            continue;
        }
        if (bytes >= self->logd->options.ship_above || stream->ship.is_urgent) {
            list_remove(link);
            list_push_front(&self->streams, link);
        } else if (!list_is_linked(link)) {
            list_push_back(&self->streams, link);
        }
    }
}

struct stream *due_next(struct due_queue *self, uint64_t *ret_bytes)
{
    while (!list_is_empty(&self->streams)) {
        struct stream *stream = LIST_ENTRY(self->streams.next, struct stream, ship.due_link);
        if (is_due(self, stream, ret_bytes)) {
            return stream;
        }
        list_remove(&stream->ship.due_link);
    }
    return NULL;
}
