/* grace: see the header. Owns one timer, which runs while there are deleted streams. Removes
 * nothing itself: it asks the catalogue. */
#include "logd/catalog/grace.h"

#include "common/base/name.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/daemon/status.h"
#include "common/gateways/timer_table.h"
#include "common/run/workers.h"
#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "logd/base/events.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fitness.h"
#include "logd/stream/body.h"

enum {
    LOOK_MS = 4000,
    ASK_MS = 10000,
    ASKS_MAX = 256,
    STREAM_BYTES = 16 << 10, /* about the memory of a stream that nobody uses */
};

enum shortage { OF_DISK, OF_MEMORY, OF_QUOTA };

struct grace {
    struct logd *logd;
    struct bus_peer *raftd;
    struct wheel_timer timer;
    bool was_full;
};

struct asked {
    struct logd *logd;
    uint64_t log_group;
    enum shortage shortage;
};

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct asked *asked = ud;
    const struct stream *stream = outcome == BUS_OK && reply->status == 0
                                      ? streams_find(asked->logd, asked->log_group)
                                      : NULL;
    if (stream != NULL) {
        struct span path = stream_path(stream);
        unsigned node = (unsigned) max_u64(bus_own_node(asked->logd->bus), CLUSTER_FOUNDER);
        const char *why = asked->shortage == OF_QUOTA
                              ? "the namespace has reached its quota of bytes"
                          : asked->shortage == OF_DISK
                              ? STR_FORMAT(64, "the disk of node %u is full", node)
                              : STR_FORMAT(64, "logd of node %u is short of memory", node);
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

static void ask(const struct stream *stream, struct bus_link *link, enum shortage shortage)
{
    LOCAL_BUF(meta);
    struct asked *asked = MEM_NEW(struct asked);
    uint64_t request;
    *asked = (struct asked){stream->logd, stream->log_group, shortage};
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

/* A table of timers goes only with its stream, or that could be undeleted without its timers. */
static bool may_end(const struct stream *stream)
{
    return stream_is_closed(stream) && !stream->spec.is_timers && stream->outbox.bytes == 0;
}

/* The disk space that removing the first of these streams frees here. */
static uint64_t gain_of_first(const struct stream *const *sorted, size_t count)
{
    const struct stream *first = sorted[0];
    char room[NAME_SIZE_MAX];
    struct span table = timer_table_name(stream_name(first), room);
    for (size_t i = 1; i < count && sorted[i]->closed_us == first->closed_us; i++) {
        if (sorted[i]->spec.is_timers && span_equal(stream_name(sorted[i]), table)) {
            return bytes_of(first) + bytes_of(sorted[i]);
        }
    }
    return bytes_of(first);
}

/* The link on which to ask; NULL: no stream may end now. */
static struct bus_link *link_for_ends(const struct grace *self)
{
    const struct logd *logd = self->logd;
    return logd->catalog_progress.has_read && !logd->mode.is_on_hold ? bus_peer_link(self->raftd)
                                                                     : NULL;
}

uint64_t grace_surplus(uint64_t deleted, uint64_t used_bytes, uint64_t limit_bytes)
{
    uint64_t kept = limit_bytes / 32 / STREAM_BYTES;
    return used_bytes > limit_bytes / 4 * 3 ? deleted - min_u64(deleted, kept) : 0;
}

static void end_oldest(const struct grace *self, struct bus_link *link, enum shortage shortage,
                       uint64_t most)
{
    const struct stream **found = NULL;
    size_t count = 0;
    size_t capacity = 0;
    STREAM_EACH (self->logd, stream) {
        if (stream_is_closed(stream)) {
            MEM_GROW(found, count, capacity, 2);
            found[count++] = stream;
        }
    }
    sort_items(found, count, sizeof(*found), by_deletion);
    for (uint64_t i = 0, asks = 0, bytes = 0;
         i < count && asks < most && bytes < self->logd->options.journal.file_bytes; i++) {
        uint64_t gain = shortage == OF_DISK ? gain_of_first(found + i, count - i) : 0;
        if (may_end(found[i]) && (gain != 0 || shortage != OF_DISK)) {
            bytes += gain;
            asks++;
            ask(found[i], link, shortage);
        }
    }
    mem_free(found);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct grace *self = ud;
    struct logd *logd = self->logd;
    struct bus_link *link = link_for_ends(self);
    uint64_t count = 0;
    STREAM_EACH (logd, stream) {
        count += stream_is_closed(stream);
    }
    bool is_full = count != 0 && (fitness_problems(logd->fitness) & FITNESS_FULL_DISK) != 0;
    bool is_due = is_full && self->was_full && link != NULL;
    self->was_full = is_full && !is_due;
    if (count == 0) {
        return;
    }
    uint64_t surplus =
        link != NULL ? grace_surplus(count, daemon_rss_bytes(), workers_memory_limit()) : 0;
    loop_timer_start(logd->loop, timer, surplus > ASKS_MAX ? LOOK_MS / 8 : LOOK_MS);
    if (is_due) {
        end_oldest(self, link, OF_DISK, ASKS_MAX);
    } else if (surplus != 0) {
        end_oldest(self, link, OF_MEMORY, min_u64(surplus, ASKS_MAX));
    }
}

void grace_end_for_quota(struct grace *self, uint64_t log_group)
{
    const struct stream *stream = self != NULL ? streams_find(self->logd, log_group) : NULL;
    struct bus_link *link = stream != NULL ? link_for_ends(self) : NULL;
    if (link != NULL && may_end(stream) && stream_leads(stream)) { /* only it knows all outputs */
        ask(stream, link, OF_QUOTA);
    }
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
