/* ends: see the header. Owns the entries of logd->end_watchers, one for each link. Must never drop
 * a notice while its link lasts: the consumer would wait although there are records. */
#include "logd/stream/ends.h"

#include "common/base/bytes.h"
#include "logd/stream/body.h"

struct watcher {
    struct list node;
    struct bus_link *link;
    struct hash64 *watched; /* a set of log groups */
    struct buf unsent;      /* log groups, of 8 bytes each */
};

static struct watcher *watcher_of(struct logd *logd, const struct bus_link *link)
{
    LIST_EACH (struct watcher, watcher, &logd->end_watchers, node) {
        if (watcher->link == link) {
            return watcher;
        }
    }
    return NULL;
}

static void watcher_note(struct watcher *self, uint64_t log_group)
{
    if (hash64_remove(self->watched, log_group) != NULL) {
        bytes_put_u64(buf_reserve(&self->unsent, sizeof(log_group)), log_group);
        buf_advance(&self->unsent, sizeof(log_group));
    }
}

static const struct stream *served_stream(struct logd *logd, uint64_t log_group)
{
    const struct stream *stream = logd->draining ? NULL : streams_find(logd, log_group);
    return stream != NULL && stream_leads(stream) && !stream_is_gone(stream) ? stream : NULL;
}

void ends_watch(const struct request *request)
{
    const struct read_ok_view *known = request->fields;
    const struct stream *stream = served_stream(request->logd, request->message->subject);
    struct watcher *self = watcher_of(request->logd, request->link);
    if (self == NULL) {
        self = MEM_NEW(struct watcher);
        *self = (struct watcher){.link = request->link, .watched = hash64_new()};
        list_push_back(&request->logd->end_watchers, &self->node);
    }
    (void) hash64_put(self->watched, request->message->subject, self); /* only the key matters */
    if (stream == NULL || stream->first_offset != known->first_offset ||
        stream->next_offset != known->end_offset ||
        stream_stable_offset(stream) !=
            (known->stable_offset != 0 ? known->stable_offset : known->end_offset)) {
        watcher_note(self, request->message->subject);
    }
}

void ends_note(const struct stream *stream)
{
    LIST_EACH (struct watcher, watcher, &stream->logd->end_watchers, node) {
        watcher_note(watcher, stream->log_group);
    }
}

void ends_flush(struct logd *logd)
{
    LIST_EACH (struct watcher, self, &logd->end_watchers, node) {
        size_t sent = 0;
        for (; sent < self->unsent.size; sent += sizeof(uint64_t)) {
            struct bus_outgoing out = {.subject = bytes_get_u64(self->unsent.data + sent)};
            out.type = served_stream(logd, out.subject) != NULL
                           ? RAILGUN__BUS_TYPE__BUS_LOG_END_MOVED
                           : RAILGUN__BUS_TYPE__BUS_LOG_END_UNKNOWN;
            if (bus_event(self->link, &out) != 0) {
                break; /* new credit causes a turn */
            }
        }
        buf_consume(&self->unsent, sent);
    }
}

void ends_link_down(struct logd *logd, const struct bus_link *link)
{
    struct watcher *self = watcher_of(logd, link);
    if (self != NULL) {
        list_remove(&self->node);
        hash64_destroy(&self->watched);
        buf_release(&self->unsent);
        mem_free(self);
    }
}
