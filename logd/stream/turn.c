/* turn: the streams with work at the end of the current turn, or at a later time. */
#include "logd/stream/body.h"

void logd_mark_dirty(struct logd *self, struct stream *stream)
{
    list_push_once(&self->dirty, &stream->dirty_link);
}

static uint64_t flush_due(const struct heap_node *node)
{
    /* `node` is the first field */
    return ((const struct stream_flush *) (const void *) node)->at_ms;
}

static bool flush_less(const struct heap_node *a, const struct heap_node *b)
{
    return flush_due(a) < flush_due(b);
}

static void flush_start_timer(struct logd *self)
{
    struct heap_node *first = heap_peek(&self->flushes);
    if (first == NULL) {
        wheel_cancel(loop_wheel(self->loop), &self->flush_timer);
    } else if (!wheel_timer_is_running(&self->flush_timer) ||
               self->flush_timer.due_ms != flush_due(first)) {
        wheel_add(loop_wheel(self->loop), &self->flush_timer, flush_due(first));
    }
}

void logd_flush_at(struct logd *self, struct stream *stream, uint64_t at_ms)
{
    bool is_waiting = stream->flush.node.position != 0;
    if (is_waiting && stream->flush.at_ms <= at_ms) {
        return;
    }
    stream->flush.at_ms = at_ms;
    if (is_waiting) {
        heap_update(&self->flushes, &stream->flush.node);
    } else {
        heap_push(&self->flushes, &stream->flush.node);
    }
    flush_start_timer(self);
}

static void logd_on_flush_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct logd *self = ud;
    uint64_t now_ms = loop_now_ms(self->loop);
    struct heap_node *first;
    while ((first = heap_peek(&self->flushes)) != NULL && flush_due(first) <= now_ms) {
        (void) heap_pop(&self->flushes);
        logd_mark_dirty(self, LIST_ENTRY(first, struct stream, flush.node));
    }
    flush_start_timer(self);
}

void logd_flushes_init(struct logd *self)
{
    heap_init(&self->flushes, flush_less);
    owner_timer(self->owner, &self->flush_timer, logd_on_flush_timer, self);
}
