/* leave: see the header. Owns the check of one stream at a time. Must never rely on a replica that
 * is given up, too: two of them would rely on each other. */
#include "logd/ship/leave.h"

#include "common/bus/nodes.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/repair.view.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/neighbours.h"
#include "logd/consumers/remote.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"

enum { TIMEOUT_MS = 5000, PAUSE_MS = 1000, WARN_MS = 60000, TURN_FILES = 4096 };

struct leaver {
    struct logd *logd;
    struct store *store;
    struct proof *proof;
    size_t cursor; /* each stream gets its turn in a round */
    uint64_t pause_until_ms;
    uint64_t warn_ms;      /* when to say again that a replica waits for the store */
    struct stream *stream; /* NULL: none is being checked */
    unsigned asked;        /* how many nodes */
    bool is_proving;
    uint64_t offset; /* the records before it have another copy, or will after the proof */
    uint64_t end;    /* so have those from here on */
};

/* Where the records from `offset` on end that this disk has, or that it lacks: those are evicted,
 * damaged, or were in a file that is gone. Only uploaded records count. */
static uint64_t run_end(const struct stream *stream, uint64_t offset, bool *ret_is_here)
{
    const struct chunks *chunks = stream->logd->chunks;
    const struct chunk_place *place = chunks_find(chunks, &stream->id, offset);
    struct cold_stream places = stream_places(stream);
    struct range damaged = {.first = UINT64_MAX};
    uint64_t limit = min_u64(place != NULL ? place->first : UINT64_MAX, stream->shipped.end);
    uint64_t end = limit > offset  ? cold_covered(chunks, &places, offset, limit)
                   : place != NULL ? place->last + 1
                                   : offset;
    if (stream->corrupt != NULL) {
        (void) ranges_find_from(stream->corrupt, offset, &damaged); /* else there is none */
    }
    *ret_is_here =
        end > offset && damaged.first > offset && !chunks_is_evicted(chunks, &stream->id, offset);
    return damaged.first <= offset ? damaged.last + 1
           : end > offset          ? min_u64(end, damaged.first)
                                   : max_u64(cold_next(chunks, &places, offset, limit), offset + 1);
}

/* Is run_end quick for all records? If not, each call brings that nearer. */
static bool check_files(const struct stream *stream)
{
    return stream->shipped.end <= stream->first_offset ||
           chunks_check_evicted(stream->logd->chunks, &stream->id, TURN_FILES);
}

uint64_t leave_local_from(const struct stream *stream)
{
    struct range damaged = {0};
    uint64_t from = 1;
    bool is_here = false;
    if (!check_files(stream)) {
        return UINT64_MAX;
    }
    for (uint64_t offset = stream->first_offset; offset < stream->shipped.end;) {
        offset = run_end(stream, offset, &is_here);
        from = is_here ? from : offset;
    }
    /* the node that asks may know of later uploads */
    bool has_damage = stream->corrupt != NULL && ranges_highest(stream->corrupt, &damaged);
    return has_damage ? max_u64(from, damaged.last + 1) : from;
}

bool leave_holds_node(const struct stream *stream)
{
    bool is_unseen = stream_takes_part(stream) && !stream->is_seen_elsewhere &&
                     stream->shipped.end > stream->first_offset;
    return stream_is_kept(stream) && (stream_leaving(stream) != STREAM_STAYS || is_unseen);
}

static bool needs_check(const struct stream *stream)
{
    return stream_leaving(stream) == STREAM_STAYS
               ? stream->logd->is_removing && leave_holds_node(stream)
               : stream_leaving(stream) == STREAM_GIVEN_UP;
}

/* Records that this disk lacks are not its concern. */
static uint64_t skip(const struct leaver *self, uint64_t offset, bool those_here)
{
    uint64_t end = min_u64(self->end, self->stream->shipped.end);
    bool is_here = false;
    while (offset < end) {
        uint64_t next = run_end(self->stream, offset, &is_here);
        if (is_here != those_here) {
            return offset;
        }
        offset = next;
    }
    return self->end;
}

static void ask_next(struct leaver *self);

static void warn_of_store(struct leaver *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    if (!store_is_readable(self->store) && now_ms >= self->warn_ms) {
        self->warn_ms = now_ms + WARN_MS;
        log_warn("a replica that leaves waits for the object store",
                 "log_group=%" PRIu64 " reason=\"it may have the last copy of older records\" "
                 "remedy=\"adminctl store check\"",
                 self->stream->log_group);
    }
}

/* Read the next records in the store. If that is of no use now, another node may have them. */
static void prove_next(struct leaver *self)
{
    uint64_t first = skip(self, self->offset, false);
    self->offset = skip(self, first, true);
    if (first >= self->end) {
        struct stream *stream = self->stream;
        if (stream_leaving(stream) == STREAM_GIVEN_UP) {
            stream_mark_leaving(stream, STREAM_MAY_GO);
        }
        stream->is_seen_elsewhere = self->logd->is_removing;
        self->stream = NULL;
    } else if (!store_is_readable(self->store) ||
               proof_has_any(self->stream->ship.missing, first, self->offset - 1)) {
        warn_of_store(self);
        ask_next(self);
    } else {
        self->is_proving = true;
        proof_begin(self->proof, self->stream, first, self->offset, SHIP_CHECK_ALL);
    }
}

static void on_report(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct leaver *self = ud;
    const struct stream *stream = self->stream;
    struct span ok = outcome == BUS_OK && reply->status == 0 ? reply->meta : (struct span){0};
    struct view_list replicas = repair_ok_view(cluster_ok_view(ok).repair).replicas;
    struct replica_report_view report = replica_report_view(view_last_bytes(replicas));
    /* A leader has all records that count. After a repair, they may be fewer than here. */
    if (report.state != RAILGUN__REPLICA_REPORT__STATE__LEADS &&
        (report.state != RAILGUN__REPLICA_REPORT__STATE__VOTES ||
         report.next_offset < stream->shipped.end)) {
        ask_next(self);
        return;
    }
    if (!check_files(stream) || report.local_from == UINT64_MAX) {
        self->stream = NULL; /* a later round costs less than reading all in the store */
        return;
    }
    /* The stream may have removed records since this replica has left it. */
    self->offset = max_u64(stream->first_offset, report.first_offset);
    self->end =
        min_u64(stream->shipped.end, report.local_from != 0 ? report.local_from : UINT64_MAX);
    prove_next(self);
}

/* If no node is left, the stream waits for the next round. */
static void ask_next(struct leaver *self)
{
    struct logd *logd = self->logd;
    const struct remote_stream *away =
        remote_find_any(logd->remote_streams, self->stream->log_group);
    LOCAL_BUF(meta);
    bool is_sent = false;
    VIEW_WRITE(&meta, repair, WITH(step, RAILGUN__REPAIR__STEP__REPORT),
               WITH(log_group, self->stream->log_group));
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_REPAIR, .meta = buf_span(&meta)};
    while (!is_sent && away != NULL && self->asked < away->node_count) {
        uint32_t node = away->nodes[self->asked++];
        is_sent = node != bus_own_node(logd->bus) &&
                  bus_request(neighbours_link(logd->neighbours, node), &out, TIMEOUT_MS, on_report,
                              self, NULL) == 0;
    }
    self->stream = is_sent ? self->stream : NULL;
}

static void take_proof(struct leaver *self, const struct proof_result *result)
{
    struct range gap = {0};
    self->is_proving = false;
    for (uint64_t from = 0; !result->has_failed && ranges_find_from(result->gaps, from, &gap);
         from = gap.last + 1) {
        proof_note_missing(self->stream, gap.first, gap.last);
    }
    if (result->has_failed || ranges_count(result->gaps) != 0) {
        self->stream = NULL;
    } else {
        prove_next(self);
    }
}

void leaver_turn(struct leaver *self)
{
    struct logd *logd = self->logd;
    while (self->is_proving && proof_result(self->proof) != NULL) {
        take_proof(self, proof_result(self->proof));
    }
    while (self->stream == NULL && logd->bus != NULL &&
           (logd->has_given_up || logd->is_removing || self->cursor != 0) &&
           loop_now_ms(logd->loop) >= self->pause_until_ms) {
        struct stream *stream = hash64_resume(logd->streams, &self->cursor);
        if (stream == NULL) {
            self->cursor = 0;
            self->pause_until_ms = loop_now_ms(logd->loop) + PAUSE_MS;
            logd->has_given_up = false; /* place_leave sets it again */
        } else if (needs_check(stream)) {
            self->stream = stream;
            self->asked = 0;
            ask_next(self);
        }
    }
}

void leaver_forget(struct leaver *self)
{
    proof_outdate(self->proof);
}

bool leaver_uses(const struct leaver *self, const struct stream *stream)
{
    return self->stream == stream;
}

struct leaver *leaver_new(struct logd *logd, struct store *store)
{
    struct leaver *self = OWNER_NEW(logd->owner, struct leaver);
    self->logd = logd;
    self->store = store;
    self->proof = proof_new(logd, store);
    return self;
}
