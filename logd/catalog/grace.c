/* grace: see the header. Owns one timer, which runs while there are deleted streams. Removes
 * nothing itself: it asks the catalogue. */
#include "logd/catalog/grace.h"

#include "common/base/name.h"
#include "common/base/search.h"
#include "common/bus/nodes.h"
#include "common/gateways/timer_table.h"
#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "logd/base/events.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fitness.h"
#include "logd/stream/body.h"

enum { LOOK_MS = 4000, ASK_MS = 10000, ASKS_MAX = 256 };

struct grace {
    struct logd *logd;
    struct bus_peer *raftd;
    struct wheel_timer timer;
    bool was_full;
};

struct asked {
    struct logd *logd;
    uint64_t log_group;
};

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct asked *asked = ud;
    const struct stream *stream = outcome == BUS_OK && reply->status == 0
                                      ? streams_find(asked->logd, asked->log_group)
                                      : NULL;
    if (stream != NULL) {
        struct span path = stream_path(stream);
        char why[64];
        (void) snprintf(why, sizeof(why), "the disk of node %u is full",
                        (unsigned) max_u64(bus_own_node(asked->logd->bus), CLUSTER_FOUNDER));
        events_note(asked->logd->events, stream,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__GRACE_ENDED,
                                    .detail = span_of(why),
                                    .is_local = true});
        log_warn("a deleted stream gives up its grace period",
                 "stream=%.*s log_group=%" PRIu64 " why=\"%s\" action=\"it is removed for good\"",
                 (int) path.size, (const char *) path.data, asked->log_group, why);
    }
    mem_free(asked);
}

static void ask(const struct stream *stream, struct bus_link *link)
{
    LOCAL_BUF(meta);
    struct asked *asked = MEM_NEW(struct asked);
    uint64_t request;
    *asked = (struct asked){stream->logd, stream->log_group};
    VIEW_WRITE(&meta, catalog_delete, WITH(namespace_, name_path_namespace(stream_path(stream))),
               WITH_MESSAGE(delete_, delete, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                            WITH(name, stream_name(stream)), .now = true,
                            WITH(stream_id, uuid_span(stream_id(stream)))),
               WITH(deleted_us, stream->closed_us));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE,
                               .meta = buf_span(&meta)};
    if (bus_request(link, &out, ASK_MS, on_answer, asked, &request) != 0) {
        mem_free(asked); /* a later look asks again */
    }
}

static uint64_t bytes_of(const struct stream *stream)
{
    return chunks_local_bytes(stream->logd->chunks, &stream->id) +
           extents_live_bytes(&stream->extents);
}

/* A table of timers comes after its stream, which was deleted at the same time. */
static int by_deletion(const void *a, const void *b)
{
    const struct stream *one = *(const struct stream *const *) a;
    const struct stream *other = *(const struct stream *const *) b;
    int order = (one->closed_us > other->closed_us) - (one->closed_us < other->closed_us);
    return order != 0 ? order : (int) one->spec.is_timers - (int) other->spec.is_timers;
}

/* What removing the first of these streams frees here; 0 if it must stay. A table of timers goes
 * only with its stream, or that could be undeleted without its timers. */
static uint64_t gain_of_first(const struct stream *const *sorted, size_t count)
{
    const struct stream *first = sorted[0];
    if (first->spec.is_timers || first->outbox.bytes != 0) {
        return 0;
    }
    char room[NAME_SIZE_MAX];
    struct span table = timer_table_name(stream_name(first), room);
    for (size_t i = 1; i < count && sorted[i]->closed_us == first->closed_us; i++) {
        if (sorted[i]->spec.is_timers && span_equal(stream_name(sorted[i]), table)) {
            return bytes_of(first) + bytes_of(sorted[i]);
        }
    }
    return bytes_of(first);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct grace *self = ud;
    struct logd *logd = self->logd;
    struct bus_link *link = bus_peer_link(self->raftd);
    const struct stream **found = NULL;
    size_t count = 0;
    size_t capacity = 0;
    bool is_full = (fitness_problems(logd->fitness) & FITNESS_FULL_DISK) != 0;
    bool is_due = is_full && self->was_full && link != NULL && !logd->mode.is_on_hold &&
                  logd->mode.level >= CLUSTER_LEVEL_FOUR;
    self->was_full = false;
    STREAM_EACH (logd, stream) {
        if (!stream_is_closed(stream)) {
            continue;
        }
        self->was_full = is_full && !is_due;
        loop_timer_start(logd->loop, timer, LOOK_MS);
        if (is_due) {
            MEM_GROW(found, count, capacity, 2);
            found[count++] = stream;
        }
    }
    sort_items(found, count, sizeof(*found), by_deletion);
    for (uint64_t i = 0, asks = 0, bytes = 0;
         i < count && asks < ASKS_MAX && bytes < logd->options.journal.file_bytes; i++) {
        uint64_t gain = gain_of_first(found + i, count - i);
        if (gain != 0) {
            bytes += gain;
            asks++;
            ask(found[i], link);
        }
    }
    mem_free(found);
}

void grace_look(struct grace *self)
{
    loop_timer_ensure(self->logd->loop, &self->timer, LOOK_MS);
}

struct grace *grace_new(struct logd *logd, struct bus_peer *raftd)
{
    struct grace *self = OWNER_NEW(logd->owner, struct grace);
    *self = (struct grace){.logd = logd, .raftd = raftd};
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}
