/* repair: see the header. Owns the repair that is under way: one range of damaged records of one
 * stream. Must never call a record lost that another replica may have. */
#include "logd/cluster/repair.h"

#include "logd/chunk/chunks.h"
#include "logd/cluster/fill.h"
#include "logd/cluster/neighbours.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"
#include "logd/stream/wants.h"

enum {
    STEP_MS = 5,
    PAUSE_MS = 3000,
    TIMEOUT_MS = 10000,
    SILENT_TRIES = 2, /* then warn: a node that has just started may not be connected yet */
    WARN_MS = 60000,
};

struct repairer {
    struct logd *logd;
    struct filler *filler;
    struct wheel_timer timer;
    uint64_t pause_until_ms; /* after an error of the disk */
    size_t cursor;           /* the next stream to look at: each damaged range gets its turn */
    bool has_found;          /* a damaged range was found in this round */
    uint64_t looked_at;      /* log group of the last stream */
    uint64_t after;          /* look for its next damaged range from here on */
    uint64_t log_group;      /* 0: no repair is under way */
    struct range range;      /* what is damaged */
    uint64_t next;           /* the next record to ask for */
    unsigned member;         /* number of the member to ask */
    /* the member is still copying the log, so it has only what others have */
    bool is_new;
    bool is_unsure; /* a member that may have the next record did not answer */
    uint32_t asked_node;
    uint32_t silent_node; /* the node that did not answer; 0: none */
    unsigned silent_tries;
    uint64_t warn_at_ms;
    uint64_t lost_upto; /* no member that was asked can read the records up to here */
    uint64_t request;   /* 0: none */
    struct fill fill;
};

static void end(struct repairer *self)
{
    logd_cancel_request(self->logd, &self->request);
    self->log_group = 0;
    filler_pass(self->filler, &self->fill);
    fill_release(&self->fill);
    self->fill = (struct fill){0};
}

static void wake(const struct repairer *self)
{
    wants_end(self->logd, self->log_group, 0, 0);
}

/* --- asking the other replicas --- */

static void ask_first(struct repairer *self, uint64_t next)
{
    self->next = next;
    self->member = 0;
    self->is_unsure = false;
    self->silent_node = 0;
    self->lost_upto = self->range.last;
}

static void on_records(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct repairer *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->request = 0;
    struct log_fetch_ok_view ok = log_fetch_ok_view(error == 0 ? reply->meta : (struct span){0});
    if (ok.first_offset >
        self->next) { /* these records were removed, which this replica learns later */
        ask_first(self, ok.first_offset);
        return;
    }
    bool has_records = error == 0 && reply->body.bytes.size != 0 && !ok.heads;
    if (has_records && filler_add(self->filler, &self->fill, self->log_group, &reply->body) == 0) {
        struct range has = {0};
        if (self->fill.has != NULL && ranges_find(self->fill.has, self->next, &has)) {
            ask_first(self, has.last + 1);
            return;
        }
    }
    if (ok.damaged != 0) {
        self->lost_upto = ok.damaged < self->lost_upto ? ok.damaged : self->lost_upto;
    } else if (error != ERR_NOT_FOUND && !(error == ERR_OUT_OF_RANGE && self->is_new)) {
        self->is_unsure = true;
        self->silent_node = self->asked_node;
    }
    self->member++;
}

/* Warn if a node that may have the records does not answer: readers and groups wait for it. */
static void warn_of_silence(struct repairer *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    if (self->silent_node == 0 || ++self->silent_tries < SILENT_TRIES ||
        now_ms < self->warn_at_ms) {
        return;
    }
    self->warn_at_ms = now_ms + WARN_MS;
    log_warn("damaged records cannot be repaired: a node that may have them does not answer",
             "log_group=%" PRIu64 " offset=%" PRIu64 " node=%" PRIu32
             " action=\"readers and groups wait\" remedy=\"start the node, or remove it: "
             "`adminctl node remove %" PRIu32 "`; or purge the stream up to the next record\"",
             self->log_group, self->next, self->silent_node, self->silent_node);
}

/* No member has sent the next records. They are lost, unless a member did not answer. */
static void give_up(struct repairer *self, struct stream *stream)
{
    uint64_t stored_below = shipped_lacks(&stream->shipped, self->next).first;
    struct range missing;
    bool is_missing =
        stream->ship.missing != NULL && ranges_find(stream->ship.missing, self->next, &missing);
    if (self->next < stored_below &&
        (!is_missing || chunks_is_evicted(self->logd->chunks, &stream->id, self->next))) {
        /* They are read from the store. The object of evicted ones may be put back there. */
        self->lost_upto = self->lost_upto < stored_below ? self->lost_upto : stored_below - 1;
        (void) ranges_clear_range(stream->corrupt, self->next, self->lost_upto);
        wake(self);
        ask_first(self, self->lost_upto + 1);
        return;
    }
    if (self->is_unsure) {
        warn_of_silence(self);
        self->range.last = self->next - 1; /* what was found so far is stored */
        return;
    }
    ranges_set(stream->corrupt, self->next, self->lost_upto, CORRUPT_LOST);
    log_error("damaged records are lost: no replica has them",
              "log_group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64, self->log_group, self->next,
              self->lost_upto);
    wake(self);
    ask_first(self, self->lost_upto + 1);
}

static void ask(struct repairer *self, struct stream *stream)
{
    struct raft_members members;
    LOCAL_BUF(meta);
    struct raft_id own = replica_id(stream->replica);
    if (!replica_members(stream->replica, &members)) {
        members.count = 0;
        self->is_unsure = replica_is_member(stream->replica); /* not known yet */
    }
    while (self->member < members.count && raft_id_equal(members.member[self->member].id, own)) {
        self->member++;
    }
    if (self->member >= members.count) {
        give_up(self, stream);
        stream_narrow_corrupt(stream);
        return;
    }
    VIEW_WRITE(&meta, log_fetch, WITH(records, self->next), .no_heads = true);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FETCH,
                               .subject = self->log_group,
                               .meta = buf_span(&meta)};
    self->is_new = (members.member[self->member].set & RAFT_VOTER) == 0;
    self->asked_node = members.member[self->member].id.node;
    struct bus_link *link = neighbours_link_for_data(self->logd->neighbours, self->asked_node);
    if (bus_request(link, &out, TIMEOUT_MS, on_records, self, &self->request) != 0) {
        self->request = 0;
        self->is_unsure = true;
        self->silent_node = self->asked_node;
        self->member++;
    }
}

/* --- one repair --- */

/* The records are on stable storage again. */
static void finish(struct repairer *self, struct stream *stream)
{
    uint64_t count = ranges_total(self->fill.has);
    RANGE_EACH (has, self->fill.has) {
        (void) ranges_clear_range(stream->corrupt, has.first, has.last);
    }
    stream_narrow_corrupt(stream);
    log_info("damaged records were copied from another replica",
             "log_group=%" PRIu64 " first=%" PRIu64 " count=%" PRIu64, self->log_group,
             self->range.first, count);
    cold_drop(self->logd->cold, self->log_group);
    trim_chunks(stream);
    trim_extents(stream);
    self->logd->look_for_unused_files = true;
    wake(self);
}

static void step(struct repairer *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    if (stream == NULL || stream->corrupt == NULL || stream->replica == NULL ||
        stream->first_offset > self->next) { /* removed meanwhile */
        end(self);
    } else if (self->next <= self->range.last) {
        if (filler_begin(self->filler, &self->fill)) {
            ask(self, stream);
        }
    } else {
        filler_pass(self->filler, &self->fill);
        int error = filler_result(self->filler, &self->fill);
        if (error == 0 && self->fill.has != NULL) {
            finish(self, stream);
        } else if (error != 0 && error != ERR_AGAIN) {
            self->pause_until_ms = loop_now_ms(self->logd->loop) + PAUSE_MS;
        }
        if (error != ERR_AGAIN) {
            end(self);
        }
    }
}

/* Begin with the stream's next range that is not lost. Returns false if there is none. */
static bool begin_stream(struct repairer *self, const struct stream *stream, uint64_t from)
{
    struct range range = {0};
    for (; stream->corrupt != NULL && stream->replica != NULL && !stream_is_deleted(stream) &&
           ranges_find_from(stream->corrupt, from, &range);
         from = range.last + 1) {
        if (range.value == CORRUPT_OPEN) {
            self->log_group = stream->log_group;
            self->range = range;
            self->fill.stream = stream->id;
            self->fill.is_table = stream->spec.table;
            self->fill.is_repair = true;
            self->has_found = true;
            self->looked_at = stream->log_group;
            self->after = range.last + 1;
            ask_first(self, range.first > from ? range.first : from);
            return true;
        }
    }
    return false;
}

/* Begin with the next damaged range. If there is none, end the round, and return whether it has
 * found any: then look again later, because records may still be missing. */
static bool begin(struct repairer *self)
{
    const struct stream *stream = streams_find(self->logd, self->looked_at);
    if (stream != NULL && begin_stream(self, stream, self->after)) {
        return true;
    }
    while ((stream = hash64_resume(self->logd->streams, &self->cursor)) != NULL) {
        if (begin_stream(self, stream, stream->first_offset)) {
            return true;
        }
    }
    bool has_found = self->has_found;
    self->cursor = 0;
    self->has_found = false;
    self->looked_at = 0;
    return has_found;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct repairer *self = ud;
    if (self->request == 0 && self->log_group != 0) {
        step(self);
    }
    filler_turn(self->filler);
    if (self->log_group == 0 && loop_now_ms(self->logd->loop) >= self->pause_until_ms) {
        self->logd->has_damage = begin(self);
    }
    if (self->log_group != 0 || filler_is_busy(self->filler)) {
        loop_timer_start(self->logd->loop, timer, STEP_MS);
    }
}

static void repairer_on_end(void *ud)
{
    struct repairer *self = ud;
    end(self);
}

struct repairer *repairer_new(struct logd *logd)
{
    struct repairer *self = OWNER_NEW(logd->owner, struct repairer);
    self->logd = logd;
    self->filler = filler_new(logd);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, repairer_on_end, self);
    return self;
}

void repairer_look(struct repairer *self)
{
    if (self->logd->has_damage && !wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
}
