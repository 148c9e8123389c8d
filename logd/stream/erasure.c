/* erasure: see the header. Owns the stream's list of copiers. Applying an entry must not depend on
 * anything but the log. */
#include "logd/stream/erasure.h"

#include "logd/stream/body.h"

enum { COPIERS_MAX = 64 };

struct erasure_view erasure_fields(const struct stream *stream)
{
    const struct erasure *self = &stream->erasure;
    return (struct erasure_view){.begun = self->begun,
                                 .index = self->index,
                                 .end = self->end,
                                 .ready = self->ready,
                                 .ready_end = self->ready_end,
                                 .done = self->done};
}

int erasure_propose(struct stream *stream, struct erasure_view fields, uint64_t *ret_index)
{
    LOCAL_BUF(bytes);
    loop_wake(stream->logd->loop);
    return removal_propose(
        stream, (struct entry_remove_view){.erasure = erasure_view_write(&bytes, &fields)},
        ret_index);
}

static void take_fields(struct stream *stream, struct erasure_view fields)
{
    struct erasure *self = &stream->erasure;
    self->begun = fields.begun;
    self->index = fields.index;
    self->end = fields.end;
    self->ready = fields.ready;
    self->ready_end = fields.ready_end;
    self->done = fields.done;
    stream->logd->look_at_erasures |= self->begun != 0;
}

void erasure_apply(struct stream *stream, uint64_t index, struct span fields)
{
    struct erasure *self = &stream->erasure;
    take_fields(stream, erasure_view(fields));
    if (self->index == 0) {
        self->index = index;
    }
    if (self->index == index || !erasure_is_open(stream)) {
        buf_release(&self->copiers);
    }
    bool has_last = removal_kept(stream, stream->next_offset - 1, stream->next_offset) != 0;
    if (has_last || stream->next_offset <= self->end) {
        buf_release(&stream->last_id); /* it is that of a removed record */
    }
}

void erasure_save(const struct stream *stream, struct buf *state)
{
    struct erasure_view fields = erasure_fields(stream);
    if (fields.begun != 0) {
        VIEW_WRITE(state, stream_state, .erasure_view = &fields);
    }
}

void erasure_load(struct stream *stream, const struct stream_state_view *state)
{
    take_fields(stream, erasure_view(state->erasure));
    stream->erasure.here = state->erased_here;
    stream->erasure.in_round = 0;
}

bool erasure_is_open(const struct stream *stream)
{
    return stream->erasure.begun != stream->erasure.done;
}

bool erasure_may_lag(const struct stream *stream)
{
    const struct cluster_erasures *all = &stream->logd->mode.erasures;
    return all->done != all->newest && stream->erasure.clear_upto != all->newest;
}

void erasure_note_records(struct stream *stream)
{
    struct erasure *self = &stream->erasure;
    if (self->ready == 0) {
        return;
    }
    self->here = self->in_round = self->clear_upto = 0;
    stream->logd->look_at_erasures = true;
    stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
}

static struct erasure_copier *copiers_of(const struct stream *stream, size_t *ret_count)
{
    *ret_count = stream->erasure.copiers.size / sizeof(struct erasure_copier);
    return (struct erasure_copier *) (void *) stream->erasure.copiers.data;
}

void erasure_note_copier(struct stream *stream, const struct copier_view *copier)
{
    if (copier->id == 0 || !erasure_is_open(stream)) {
        return;
    }
    struct erasure_copier heard = {copier->id, copier->erased, loop_now_ms(stream->logd->loop)};
    size_t count;
    struct erasure_copier *copiers = copiers_of(stream, &count);
    for (size_t i = 0; i < count; i++) {
        if (copiers[i].id == heard.id) {
            copiers[i] = heard;
            return;
        }
    }
    if (count < COPIERS_MAX) {
        buf_append(&stream->erasure.copiers, span_make(&heard, sizeof(heard)));
    }
}

bool erasure_awaits_copier(const struct stream *stream, uint64_t since_ms)
{
    size_t count;
    const struct erasure_copier *copiers = copiers_of(stream, &count);
    for (size_t i = 0; i < count; i++) {
        if (copiers[i].erased < stream->erasure.begun && copiers[i].heard_ms >= since_ms) {
            return true;
        }
    }
    return false;
}
