/* fetch: see the header. Owns the pieces that are being copied, at most ACTIVE_MAX. */
#include "logd/cluster/fetch.h"

#include "common/bus/nodes.h"
#include "common/replica/voters.h"
#include "logd/cluster/copy_rate.h"
#include "logd/cluster/fill.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/piece.h"
#include "logd/ids/copy.h"
#include "logd/keys/summaries.h"
#include "logd/stream/body.h"
#include "logd/stream/snapshot_part.h"

enum {
    PIECE_BYTES = 1 << 20, /* of heads or removed offsets */
    SLOW_PIECE_PART =
        4, /* a copy that may wait gets fewer entries: publishers wait for each piece */
    ACTIVE_MAX = 8,
    STEP_MS = 1,
    PAUSE_US = 10000,
    TIMEOUT_MS = 60000, /* several pieces may share a slow link */
    /* call replica_copy_end after this many bytes: a restart reads all entries since the last call
     * into memory */
    CLOSE_BYTES = 32 << 20,
    /* Loading a copy stops the whole daemon. If it would have to read more than this, the leader
     * is asked for a newer snapshot, and for all message IDs. */
    LOAD_BYTES = 16 << 20,
    SILENT_US = 1000000, /* a former leader that does not answer for this long is not waited for */
};

struct fetch {
    struct list link;
    struct fetcher *fetcher;
    struct stream *stream; /* with a hold */
    uint64_t log_group;
    uint64_t request;   /* 0: none */
    uint32_t asked;     /* the node that got the request, */
    uint64_t asked_us;  /* and when */
    bool may_wait;      /* as in LogFetchOk */
    uint64_t next_us;   /* no request for this stream before this time */
    uint64_t last;      /* index of the last entry that was copied */
    struct slice piece; /* the part of the last answer that is still to be copied */
    bool is_last;       /* the leader has no more entries */
    /* ask this node for the next piece, because the leader cannot read it; 0: ask the leader */
    uint32_t other;
    bool is_unsure;  /* one of the other nodes may have the next piece, but did not send it */
    bool skips_lost; /* no node can read the next entries: ask the leader for those after them */
    bool has_begun;
    /* The other node no longer has some entries before the copied ones. This is the index of the
     * last missing entry; 0: none is missing. */
    uint64_t lacks;
    uint64_t snapshot_at;  /* the first entry of the newest complete snapshot; 0: none */
    uint64_t part_at;      /* the same for one that may be incomplete */
    uint64_t replay_bytes; /* copied since the newest complete snapshot */
    bool wants_snapshot;   /* a newer one was asked for */
    struct fill fill;      /* the records of the missing entries */
    uint64_t records;      /* ask for records from this offset on; 0: do not */
    uint64_t lost_upto;    /* no node that was asked can read the records up to here; 0: some can */
    bool is_waiting;       /* for other streams that are copied, or for the disk */
    bool lacks_ids;        /* message IDs of the missing records are still to be copied */
    uint32_t ids_node;     /* the node that sends them; 0: not chosen yet */
    struct ids_place_view ids; /* the next IDs to copy */
    uint64_t closed_us;        /* time of the last replica_copy_end, or of the beginning */
    int error;                 /* the copy has failed, and must be ended */
    uint64_t summary_from;     /* summaries of keys are copied before the IDs */
    uint64_t summaries_end;
    uint64_t open_bytes;
    uint64_t bytes;
};

struct fetcher {
    struct logd *logd;
    struct list fetches;
    struct filler *filler;
    struct wheel_timer timer;
    struct copy_rate rate;
};

static void fetch_end(struct fetch *self)
{
    logd_cancel_request(self->fetcher->logd, &self->request);
    list_remove(&self->link);
    slice_release(&self->piece);
    filler_pass(self->fetcher->filler, &self->fill);
    fill_release(&self->fill);
    mem_free(self);
}

/* --- the replica that lacks entries --- */

static void count_bytes(struct fetch *self, const struct bus_message *reply)
{
    struct fetcher *fetcher = self->fetcher;
    size_t bytes = reply->body.bytes.size;
    self->bytes += bytes;
    copy_rate_count(&fetcher->rate, cluster_copy_rate(&fetcher->logd->mode.settings), bytes,
                    self->may_wait);
    if (bytes == 0) { /* the other node is not ready yet */
        self->next_us = loop_now_us(fetcher->logd->loop) + PAUSE_US;
    }
}

/* If the catalogue here does not know the leader as a member, it is too old to tell. */
static bool may_have_replica(const struct stream *stream, uint32_t node)
{
    bool has_leader = false;
    bool has_node = false;
    uint32_t leader = stream->replica != NULL ? replica_leader(stream->replica).node : 0;
    for (unsigned i = 0; i < STREAM_MEMBERS_MAX && stream->member_nodes[i] != 0; i++) {
        has_leader = has_leader || leader == 0 || stream->member_nodes[i] == leader;
        has_node = has_node || stream->member_nodes[i] == node;
    }
    return has_node || !has_leader;
}

/* The last node did not send the next entries, and `error` says why. Ask the next member, each only
 * once. Other nodes are not asked: there may be hundreds, and some are always down. */
static void ask_another(struct fetch *self, int error)
{
    self->is_unsure = self->is_unsure || (error != ERR_CORRUPT && error != ERR_NOT_FOUND);
    do {
        self->other = bus_next_node(self->fetcher->logd->bus, self->other);
    } while (self->other != 0 && !may_have_replica(self->stream, self->other));
    self->error = self->other == 0 ? ERR_CORRUPT : 0;
}

static void on_piece(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct fetch *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->request = 0;
    if (error == ERR_CORRUPT || (self->other != 0 && (error != 0 || reply->body.bytes.size == 0))) {
        /* other new replicas have no entries yet */
        ask_another(self, error == 0 ? ERR_NOT_FOUND : error);
        if (self->error != 0 && !self->is_unsure && !self->skips_lost) {
            self->skips_lost = true;
            self->error = 0;
        }
        return;
    }
    if (error != 0) {
        self->error = error;
        return;
    }
    struct log_fetch_ok_view ok = log_fetch_ok_view(reply->meta);
    if (self->other == 0) {
        self->may_wait = ok.may_wait;
        self->summaries_end = ok.summaries_end;
    }
    count_bytes(self, reply);
    self->piece = slice_ref(&reply->body);
    /* only the leader knows how far the log goes */
    self->is_last = self->other == 0 && ok.last;
    self->skips_lost = self->skips_lost && reply->body.bytes.size == 0;
    if (self->other == 0) {
        fill_take_stream(&self->fill, reply->meta);
        stream_take_id(self->stream, &self->fill.stream); /* its chunks go when the replica goes */
    }
    self->other = 0;
    self->is_unsure = false;
    self->open_bytes += reply->body.bytes.size;
}

static void on_records(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct fetch *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->request = 0;
    if (self->stream->replica == NULL) {
        return; /* it was removed */
    }
    uint64_t damaged = error == 0 ? log_fetch_ok_view(reply->meta).damaged : 0;
    if (damaged != 0) {
        self->lost_upto = self->lost_upto != 0 ? min_u64(self->lost_upto, damaged) : damaged;
        error = ERR_CORRUPT;
    }
    if (error != 0) {
        /* other new replicas have no records yet */
        ask_another(self, error == ERR_OUT_OF_RANGE ? ERR_NOT_FOUND : error);
        if (self->error != 0 && !self->is_unsure && self->lost_upto != 0) {
            fill_skip(&self->fill, self->records, self->lost_upto);
            self->lost_upto = 0;
            self->error = 0;
        }
        return;
    }
    count_bytes(self, reply);
    self->other = 0;
    self->is_unsure = false;
    self->lost_upto = 0;
    if (log_fetch_ok_view(reply->meta).heads) {
        self->stream->ship.local_below = 0;
        self->error = fill_take_heads(&self->fill, self->stream, self->records, reply->body.bytes);
        return;
    }
    self->error = filler_add(self->fetcher->filler, &self->fill, self->log_group, &reply->body);
}

static void on_summary(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct fetch *self = ud;
    self->request = 0;
    if (outcome != BUS_OK || reply->status != 0 || self->stream->replica == NULL) {
        self->summary_from = UINT64_MAX; /* searches make them again */
        return;
    }
    count_bytes(self, reply);
    self->summary_from = summaries_unpack(self->stream, self->summary_from, reply->body.bytes);
}

static int take_ids(struct fetch *self, const struct bus_message *reply)
{
    struct log_fetch_ok_view ok = log_fetch_ok_view(reply->meta);
    struct ids_pool *pool = self->fetcher->logd->ids;
    count_bytes(self, reply);
    int error = ids_place_view_read(ok.ids, &self->ids);
    error = error == 0 ? ids_copy_write(pool, self->log_group, reply->body.bytes) : error;
    if (error != 0 || !ok.last) {
        return error;
    }
    self->lacks_ids = false;
    self->is_last = false; /* there may be new entries */
    return ids_copy_save(pool);
}

static void on_ids(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct fetch *self = ud;
    self->request = 0;
    self->error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (self->error == 0) {
        self->error = take_ids(self, reply);
    }
}

/* Ask for the next entries. If there are no more, ask for the missing records, and then for message
 * IDs. */
static int fetch_ask(struct fetch *self, const struct stream *stream)
{
    struct fetcher *fetcher = self->fetcher;
    struct logd *logd = fetcher->logd;
    uint64_t now_us = loop_now_us(logd->loop);
    uint32_t leader = replica_leader(stream->replica).node;
    bool wants_ids = self->is_last && self->records == 0;
    if (self->is_waiting || now_us < self->next_us ||
        !copy_rate_allows(&fetcher->rate, now_us, self->may_wait) ||
        (wants_ids && journal_is_full(logd->journal))) { /* IDs need space, too */
        return 0;
    }
    if (leader == 0) {
        /* There is an election, or the replica has not heard from the leader since
         * replica_copy_end. Wait, because the leader offers a copy again only after up to 26 s. */
        bool may_wait =
            self->open_bytes == 0 && now_us < self->closed_us + TIMEOUT_MS * UINT64_C(1000);
        return may_wait ? 0 : ERR_NOT_LEADER;
    }
    copy_rate_ask(&fetcher->rate, now_us, self->may_wait);
    uint32_t node = self->other != 0 ? self->other : leader;
    if (wants_ids) {
        /* Each node has divided the IDs into runs in its own way, so copy all from one node. */
        self->ids_node = self->ids_node != 0 ? self->ids_node : leader;
        node = self->ids_node;
        if (self->ids.below == 0 && self->open_bytes > LOAD_BYTES) {
            self->ids.below = self->fill.end;
        }
    }
    self->asked = node;
    self->asked_us = now_us;
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_fetch, WITH(after, self->last), WITH(lacks, self->lacks),
               WITH(skip_lost, self->skips_lost && self->other == 0));
    bus_done_fn *take = on_piece;
    if (wants_ids && self->summary_from < self->summaries_end) {
        pb_append_varint(&meta, LOG_FETCH__SUMMARY_FROM, self->summary_from);
        take = on_summary;
    } else if (wants_ids) {
        ids_place_append(&self->ids, LOG_FETCH__IDS, &meta);
        take = on_ids;
    } else if (self->records != 0) {
        VIEW_WRITE(&meta, log_fetch, .records = self->records,
                   .lacks_room = !filler_has_room(fetcher->filler, &self->fill));
        take = on_records;
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FETCH,
                               .subject = self->log_group,
                               .meta = buf_span(&meta)};
    int error = bus_request(neighbours_link_for_data(logd->neighbours, node), &out, TIMEOUT_MS,
                            take, self, &self->request);
    /* There is no session with the other node yet. It is being opened for the next copy. */
    if (error == ERR_CLOSED && self->other != 0) {
        ask_another(self, error);
        return self->error;
    }
    return error == ERR_AGAIN ? 0 : error;
}

/* Note where the newest snapshot is, and how much follows it. */
static void note_entry(struct fetch *self, const struct journal_entry *entry)
{
    struct entry_state_view part;
    self->replay_bytes += entry->payload.bytes.size;
    if (entry->kind == LOG_KIND_STATE && snapshot_part_read(entry->payload.bytes, &part) == 0) {
        self->part_at = part.part == 0 ? entry->index : self->part_at;
        if (part.part + 1 == part.parts) {
            self->snapshot_at = self->part_at;
            self->replay_bytes = 0;
        }
    }
    fill_note(&self->fill, entry);
    self->last = entry->index;
}

/* Copy what is left of the piece. Returns ERR_AGAIN if it must be called again later. */
static int fetch_copy(struct fetch *self, const struct stream *stream)
{
    struct journal_entry entry;
    for (;;) {
        struct slice rest = self->piece;
        int more = piece_next(&rest, self->log_group, &entry);
        if (more <= 0) {
            slice_release(&self->piece);
            return more;
        }
        int error = replica_copy(stream->replica, &entry);
        if (error != 0) {
            return error == ERR_STORAGE_FULL ? ERR_AGAIN : error;
        }
        if (entry.index > self->last + 1) {
            self->lacks = entry.index - 1;
            self->lacks_ids = true;
            self->ids.below = 0;
        }
        note_entry(self, &entry);
        self->piece.bytes = rest.bytes;
    }
}

/* After the last entry: look for the next record to ask for. Returns 0 if all are on stable
 * storage, else ERR_AGAIN or the error that has prevented it. */
static int fetch_fill(struct fetch *self, const struct stream *stream)
{
    struct filler *filler = self->fetcher->filler;
    self->records = 0;
    self->is_waiting = false;
    if (self->lacks == 0 || !self->is_last) {
        return 0;
    }
    if (self->replay_bytes > LOAD_BYTES && !self->wants_snapshot) {
        self->wants_snapshot = true;
        self->lacks = self->last;
        self->is_last = false;
        return 0;
    }
    uint64_t next = fill_next(&self->fill, stream);
    if (next < self->fill.end) {
        self->records = filler_begin(filler, &self->fill) ? next : 0;
        self->is_waiting = self->records == 0;
        return ERR_AGAIN;
    }
    filler_pass(filler, &self->fill);
    int error = filler_result(filler, &self->fill);
    self->is_waiting = error == ERR_AGAIN;
    if (error == 0 && self->fill.file != 0) { /* that took a while: there may be new entries */
        self->fill.file = 0;
        self->is_last = false;
    }
    return error;
}

/* If the leader hangs, continue with its successor. */
static void leave_silent(struct fetch *self)
{
    struct logd *logd = self->fetcher->logd;
    uint32_t leader = replica_leader(self->stream->replica).node;
    if (self->other != 0 || leader == 0 || leader == self->asked ||
        loop_now_us(logd->loop) < self->asked_us + SILENT_US) {
        return;
    }
    logd_cancel_request(logd, &self->request);
    if (self->ids_node != 0 && self->lacks_ids) {
        self->ids_node = 0;
        self->ids = (struct ids_place_view){0};
        self->error = ids_copy_drop(logd->ids, self->log_group);
    }
}

/* Returns 0 if there is more to do, ERR_ALREADY when it is done, or another error if it has
 * failed. */
static int fetch_step(struct fetch *self)
{
    struct stream *stream = self->stream;
    if (self->request != 0) {
        leave_silent(self);
        return 0;
    }
    if (replica_copy_gap(stream->replica) != NULL) {
        stream->logd->callbacks->load_copy(stream, self->snapshot_at);
        return ERR_ALREADY;
    }
    if (!self->has_begun) {
        self->has_begun = true;
        self->summary_from = stream->next_offset;
        self->last = replica_copy_begin(stream->replica, stream->applied_index);
        self->error = ids_copy_drop(stream->logd->ids, self->log_group);
        log_info("a replica of a stream copies entries", "log_group=%" PRIu64 " after=%" PRIu64,
                 self->log_group, self->last);
    }
    int error = self->error == 0 ? fetch_copy(self, stream) : 0;
    int filled = error == 0 && self->error == 0 ? fetch_fill(self, stream) : ERR_AGAIN;
    self->error = self->error == 0 && filled != ERR_AGAIN ? filled : self->error;
    if (error != 0 && error != ERR_AGAIN) {
        self->error = error;
    }
    bool is_over = filled == 0 && self->error == 0 && self->is_last && !self->lacks_ids;
    /* a copy with a gap is useless until it is complete, so do not end it early */
    bool is_due =
        self->lacks == 0 && (self->open_bytes >= CLOSE_BYTES ||
                             (self->open_bytes != 0 && replica_leader(stream->replica).node == 0));
    if (self->error != 0 || is_over || (error == 0 && is_due)) {
        error = replica_copy_end(stream->replica, is_over);
        if (error == 0) {
            self->open_bytes = 0;
            self->closed_us = loop_now_us(self->fetcher->logd->loop);
        }
    }
    if (error != 0) {
        return error == ERR_AGAIN ? 0 : error;
    }
    if (self->error != 0 || is_over) {
        return is_over ? ERR_ALREADY : self->error;
    }
    self->error = fetch_ask(self, stream); /* after an error, the next step ends the copy */
    return 0;
}

static const char *describe_end(const struct fetch *self, int error)
{
    if (error == ERR_ALREADY) {
        return "a replica of a stream has caught up";
    }
    if (error != ERR_CORRUPT) {
        return "a replica of a stream did not catch up";
    }
    return self->is_unsure ? "the leader cannot read entries of a stream, and a node that may have "
                             "them does not send them: start all nodes"
                           : "entries of a stream are damaged on all nodes: purge them";
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct fetcher *self = ud;
    unsigned active = 0;
    if (self->logd->failed || self->logd->bus == NULL) {
        return;
    }
    LIST_EACH (struct fetch, fetch, &self->fetches, link) {
        int error = fetch->stream->replica == NULL || stream_leads(fetch->stream) ? ERR_CLOSED
                    : fetch->is_waiting || active < ACTIVE_MAX ? fetch_step(fetch)
                                                               : 0;
        active += !fetch->is_waiting;
        if (error != 0) {
            log_info(describe_end(fetch, error),
                     "log_group=%" PRIu64 " index=%" PRIu64 " bytes=%" PRIu64 " error=%s",
                     fetch->log_group, fetch->last, fetch->bytes,
                     error == ERR_ALREADY ? "none" : err_name(error));
            /* IDs that were not loaded; after an error, the daemon ends */
            (void) ids_copy_drop(self->logd->ids, fetch->log_group);
            summaries_end_copy(fetch->stream);
            fetch->stream->holds--;
            fetch_end(fetch);
        }
    }
    filler_turn(self->filler);
    if (!list_is_empty(&self->fetches) || filler_is_busy(self->filler)) {
        loop_timer_start(self->logd->loop, timer, STEP_MS);
    }
}

void fetch_begin(struct fetcher *self, struct stream *stream)
{
    LIST_EACH (struct fetch, each, &self->fetches, link) {
        if (each->log_group == stream->log_group) {
            return;
        }
    }
    struct fetch *fetch = MEM_NEW(struct fetch);
    fetch->fetcher = self;
    fetch->stream = stream;
    stream->holds++;
    fetch->log_group = stream->log_group;
    fetch->last = stream->applied_index;
    fetch->closed_us = loop_now_us(self->logd->loop);
    list_push_back(&self->fetches, &fetch->link);
    loop_timer_ensure(self->logd->loop, &self->timer, 0);
}

static void fetcher_on_end(void *ud)
{
    struct fetcher *self = ud;
    LIST_EACH (struct fetch, each, &self->fetches, link) {
        fetch_end(each);
    }
}

struct fetcher *fetcher_new(struct logd *logd)
{
    struct fetcher *self = OWNER_NEW(logd->owner, struct fetcher);
    self->logd = logd;
    self->filler = filler_new(logd);
    list_init(&self->fetches);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, fetcher_on_end, self);
    return self;
}

static void on_asked(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    (void) ud, (void) outcome, (void) reply; /* the snapshot comes with the log */
}

void fetch_ask_snapshot(const struct stream *stream)
{
    uint32_t leader = replica_leader(stream->replica).node;
    LOCAL_BUF(meta);
    pb_append_varint(&meta, LOG_FETCH__AFTER, INT64_MAX); /* no entries */
    pb_append_varint(&meta, LOG_FETCH__LACKS, stream->state_index + 1);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FETCH,
                               .subject = stream->log_group,
                               .meta = buf_span(&meta)};
    if (leader != 0) { /* after an error, the next call tries again */
        (void) bus_request(neighbours_link_for_data(stream->logd->neighbours, leader), &out,
                           TIMEOUT_MS, on_asked, NULL, NULL);
    }
}

/* --- the node that has the entries --- */

/* The other replica lacks the entries up to `lacks`. Does it need a newer snapshot, which contains
 * them? Then write one. */
static bool needs_snapshot(struct stream *stream, uint64_t lacks)
{
    if (lacks <= stream->state_index || stream_is_ending(stream)) {
        return false;
    }
    stream->state_wanted = lacks;
    stream->logd->look_for_unused_files = true;
    return true;
}

static int read_ids(const struct stream *stream, uint64_t after, struct ids_place_view *place,
                    struct buf *out, bool *ret_is_last)
{
    *ret_is_last = stream->ids == NULL;
    if (stream->ids == NULL || stream->applied_index < after) {
        return 0;
    }
    /* the other node reads the IDs of later records from its own copy of the log */
    return ids_copy_read(stream->ids, stream->extents.first_offset, place, out, ret_is_last);
}

/* Does the stream lack no replica? */
static bool copy_may_wait(const struct stream *stream)
{
    struct replica_voters voters;
    replica_voters_read(stream->replica, &voters);
    return voters.count >= 3 && voters.caught_up + 1 == UINT32_C(1) << voters.count;
}

/* Read what the other replica asks for. */
static int read_piece(struct stream *stream, const struct log_fetch_view *ask, struct buf *meta,
                      struct buf *out)
{
    bool is_last = false;
    bool may_wait = copy_may_wait(stream);
    size_t bytes = copy_rate_piece_bytes(cluster_copy_rate(&stream->logd->mode.settings));
    uint64_t damaged = 0;
    int error = 0;
    if (ask->summary_from != 0) {
        summaries_pack(stream, ask->summary_from, out);
    } else if (ask->records != 0) {
        bool leaves_in_store = ask->lacks_room && !stream->logd->lacks_store;
        error = ask->no_heads
                    ? piece_find_evicted(stream, ask->records, &damaged)
                    : piece_read_heads(stream, ask->records, leaves_in_store, PIECE_BYTES, out);
        if (error == 0 && out->size != 0) {
            pb_append_varint(meta, LOG_FETCH_OK__HEADS, 1);
        } else if (error == 0) {
            error = piece_read_records(stream, ask->records, bytes, out, &damaged);
        }
        if (error == ERR_CORRUPT) {
            pb_append_varint(meta, LOG_FETCH_OK__DAMAGED, damaged);
            error = 0;
        }
        error = error == ERR_AGAIN ? 0 : error; /* asked again: the object store sends them */
    } else if (ask->has_removed) {
        struct offset_range_view range = offset_range_view(ask->removed);
        /* A replica that does not lag gets the entries. 0.5.0 shows its lag only by the range. */
        if (ask->after < stream->applied_index || range.last < stream->next_offset - 1) {
            pb_append_varint(meta, LOG_FETCH_OK__REMOVED_END,
                             offset_set_write(removal_logged(stream), range.first, range.last + 1,
                                              PIECE_BYTES, out));
        }
    } else if (ask->ids.data != NULL) {
        struct ids_place_view place;
        error = ids_place_view_read(ask->ids, &place);
        error = error == 0 ? read_ids(stream, ask->after, &place, out, &is_last) : error;
        ids_place_append(&place, LOG_FETCH_OK__IDS, meta);
    } else {
        error = piece_read(stream, ask->after, ask->skip_lost,
                           may_wait ? bytes / SLOW_PIECE_PART : bytes, out, &is_last);
        /* if nothing follows the lost entries, a snapshot follows them soon */
        uint64_t lacks = ask->skip_lost && out->size == 0 ? stream->applied_index : ask->lacks;
        is_last = is_last && !needs_snapshot(stream, lacks);
    }
    stream->sent_bytes += out->size;
    VIEW_WRITE(meta, log_fetch_ok, WITH(may_wait, may_wait), WITH(last, is_last),
               WITH(stream_id, uuid_span(&stream->id)), WITH(first_offset, stream->first_offset),
               WITH(next_offset, stream->next_offset), .table = stream->spec.table,
               .summaries_end = summaries_end(stream));
    return error;
}

void fetch_answer(const struct request *request)
{
    struct logd *logd = request->logd;
    struct stream *stream = streams_find(logd, request->message->subject);
    LOCAL_BUF(piece);
    LOCAL_BUF(meta);
    int error = stream == NULL || stream->replica == NULL || stream_is_stopped(stream)
                    ? ERR_NOT_FOUND
                    : read_piece(stream, request->fields, &meta, &piece);
    struct payload *copy = error == 0 ? payload_copy(buf_span(&piece)) : NULL;
    if (copy == NULL) {
        answer_status(logd, request->message->ticket, error != 0 ? error : ERR_NO_MEMORY);
    } else {
        struct slice body = {copy, payload_span(copy)};
        answer_ok(logd, request->message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_FETCH, buf_span(&meta),
                  &body);
        payload_unref(&copy);
    }
}
