/* ends: see the header. Owns the entries of frontd->ends. Must never keep an entry unless its logd
 * watches the stream, or a message about that is under way. */
#include "frontd/stream/ends.h"

#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/stream/to_logd.h"

enum { KEEP_MS = 60000 }; /* then a Read must confirm the end, if somebody still waits */

struct end {
    const struct frontd *frontd;
    uint64_t log_group;
    struct end_offsets offsets;
    struct list waiters;
    struct wheel_timer timer;
};

void ends_forget(const struct frontd *frontd, uint64_t log_group, bool has_moved)
{
    struct end *self = hash64_remove(frontd->ends, log_group);
    if (self == NULL) {
        return;
    }
    LIST_POP_EACH (struct end_waiter, waiter, &self->waiters, link) {
        waiter->wake(waiter, has_moved);
    }
    wheel_cancel(loop_wheel(frontd->loop), &self->timer);
    mem_free(self);
}

void ends_forget_all(const struct frontd *frontd)
{
    const struct end *end = NULL;
    for (size_t at = 0; frontd->ends != NULL && (end = hash64_next(frontd->ends, &at)) != NULL;) {
        ends_forget(frontd, end->log_group, false);
    }
}

static void end_expire(struct wheel_timer *timer, void *ud)
{
    const struct end *self = ud;
    (void) timer;
    ends_forget(self->frontd, self->log_group, true); /* nothing has failed: read at once */
}

void ends_watch(struct frontd *frontd, const struct catalog_stream *stream,
                struct end_offsets offsets)
{
    struct end *self = hash64_get(frontd->ends, stream->log_group);
    if (self != NULL && memcmp(&self->offsets, &offsets, sizeof(offsets)) == 0) {
        return;
    }
    ends_forget(frontd, stream->log_group, true);
    const struct upstream *logd = to_logd_find(frontd->logd, stream);
    struct bus_link *link = logd != NULL ? upstream_link(logd) : NULL;
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, read_ok, WITH(first_offset, offsets.first), WITH(end_offset, offsets.end),
               .stable_offset = offsets.stable < offsets.end ? offsets.stable : 0);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_WATCH_END,
                               .subject = stream->log_group,
                               .meta = buf_span(&meta)};
    if (link != NULL && bus_event(link, &out) == 0) {
        self = MEM_NEW(struct end);
        *self = (struct end){frontd, stream->log_group, .offsets = offsets};
        list_init(&self->waiters);
        wheel_timer_init(&self->timer, end_expire, self);
        loop_timer_start(frontd->loop, &self->timer, KEEP_MS);
        (void) hash64_put(frontd->ends, stream->log_group, self); /* it has none */
    }
}

bool ends_wait(const struct frontd *frontd, uint64_t log_group, struct end_offsets offsets,
               struct end_waiter *waiter)
{
    struct end *self = hash64_get(frontd->ends, log_group);
    if (self == NULL || memcmp(&self->offsets, &offsets, sizeof(offsets)) != 0) {
        return false;
    }
    list_push_back(&self->waiters, &waiter->link);
    return true;
}
