/* wants: see the header. */
#include "logd/stream/wants.h"

#include "logd/stream/body.h"

enum { PAUSE_MS_MAX = 30000 };

struct wants *wants_new(struct logd *logd)
{
    return OWNER_NEW(logd->owner, struct wants);
}

static size_t find(const struct wants *self, uint64_t log_group, uint64_t offset)
{
    size_t i = 0;
    while (i < self->count &&
           (self->items[i].log_group != log_group || self->items[i].offset != offset)) {
        i++;
    }
    return i;
}

static void drop(struct wants *self, size_t i)
{
    self->count--;
    memmove(&self->items[i], &self->items[i + 1], (self->count - i) * sizeof(*self->items));
}

/* Let readers and groups try again. */
static void wake(struct logd *logd, uint64_t log_group)
{
    struct stream *stream = streams_find(logd, log_group);
    if (stream != NULL) {
        stream->has_fresh = true;
        logd_mark_dirty(logd, stream);
    }
}

bool wants_add(struct logd *logd, const struct stream *stream, uint64_t offset)
{
    struct wants *self = logd->wants;
    size_t i = find(self, stream->log_group, offset);
    bool is_new = i == self->count && self->count < WANTS_MAX;
    if (is_new) {
        self->items[self->count++] =
            (struct want){.log_group = stream->log_group, .offset = offset};
    }
    if (i < self->count) {
        self->items[i].is_needed = true;
    }
    return is_new;
}

void wants_end(struct logd *logd, uint64_t log_group, uint64_t first, uint64_t end)
{
    struct wants *self = logd->wants;
    for (size_t i = 0; i < self->count;) {
        const struct want *want = &self->items[i];
        if (want->log_group == log_group && first <= want->offset && want->offset < end) {
            drop(self, i);
        } else {
            i++;
        }
    }
    wake(logd, log_group);
}

bool wants_fail(struct logd *logd, uint64_t log_group, uint64_t offset, uint64_t pause_ms)
{
    struct wants *self = logd->wants;
    size_t i = find(self, log_group, offset);
    if (i == self->count) {
        return false;
    }
    struct want *want = &self->items[i];
    bool is_first = want->pause_ms == 0;
    want->pause_ms = backoff_next(want->pause_ms, pause_ms, PAUSE_MS_MAX);
    want->not_before_ms = loop_now_ms(logd->loop) + want->pause_ms;
    want->is_begun = false;
    want->is_needed = false; /* who still needs it, asks again */
    wake(logd, log_group);
    return is_first;
}

struct want *wants_next(struct logd *logd)
{
    struct wants *self = logd->wants;
    uint64_t now_ms = loop_now_ms(logd->loop);
    for (size_t i = 0; i < self->count;) {
        struct want *want = &self->items[i];
        if (want->is_begun || want->not_before_ms > now_ms) {
            i++;
        } else if (want->is_needed) {
            return want;
        } else {
            drop(self, i);
        }
    }
    return NULL;
}
