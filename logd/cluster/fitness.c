/* fitness: see the header. Owns what is known of the other logds, and one open request to each.
 * Problems are taken only from requests, because these arrive in order. Clocks are taken only from
 * answers, because only then it is known how old the reading is. */
#include "logd/cluster/fitness.h"

#include "common/base/search.h"
#include "common/bus/nodes.h"
#include "common/replica/disk_watch.h"
#include "common/store/steady.h"
#include "common/wire/cluster.h"
#include "common/wire/log.view.h"
#include "logd/base/answer.h"
#include "logd/base/clocks.h"
#include "logd/base/core.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/pace.h"
#include "logd/cluster/relief.h"
#include "logd/stream/body.h"

enum {
    TELL_MS = 1000,
    TIMEOUT_MS = 5000,
    REST_RETURNS = 10, /* a disk rests for this many times options.return_ms */
    DISK_PROBLEMS = FITNESS_SLOW_DISK | FITNESS_FULL_DISK,
    PROBLEMS_MASK = 0xff, /* a later release may know more problems */
    TAKES_MOVES = 0x100,  /* in LogFitness.problems: the full disk still has working room */
};

struct peer {
    struct fitness *fitness;
    uint32_t node;
    struct bus_link *link; /* the session that this logd has opened; NULL: none */
    uint64_t request;      /* 0: none is open */
    uint64_t asked_us;     /* steady time of that request */
    uint64_t since_ms;     /* when the session began, or its problems ended */
    unsigned problems;
    uint64_t sync_us; /* as in struct pace */
    bool rests;
};

struct fitness {
    struct logd *logd;
    struct disk_watch disk;
    struct pace pace;
    uint64_t pace_due_ms;
    unsigned problems;
    bool takes_moves;
    uint64_t rests_until_ms;
    size_t relief_cursor;
    struct hash64 *peers;     /* struct peer by node */
    struct wheel_timer timer; /* runs while there are sessions */
};

/* --- telling the others --- */

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct peer *peer = ud;
    struct logd *logd = peer->fitness->logd;
    struct log_fitness_ok_view ok;
    peer->request = 0;
    if (outcome != BUS_OK) {
        clocks_lose(logd->clocks, peer->node);
    } else if (reply->status == 0 && log_fitness_ok_view_read(reply->meta, &ok) == 0 &&
               clocks_note(logd->clocks, peer->node, ok.real_us, peer->asked_us,
                           steady_us(logd->steady))) {
        STREAM_EACH (logd, stream) {
            stream_confirm_clock(stream);
        }
    }
}

static void peer_tell(struct peer *self)
{
    const struct fitness *fitness = self->fitness;
    LOCAL_BUF(meta);
    if (self->link == NULL) {
        return;
    }
    logd_cancel_request(self->fitness->logd, &self->request);
    VIEW_WRITE(&meta, log_fitness,
               WITH(problems, fitness->problems | (fitness->takes_moves ? TAKES_MOVES : 0U)),
               WITH(rests, fitness_rests(fitness)), .sync_us = fitness->pace.sync_us);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FITNESS, .meta = buf_span(&meta)};
    self->asked_us = steady_us(fitness->logd->steady);
    /* after an error, the timer tries again */
    (void) bus_request(self->link, &out, TIMEOUT_MS, on_answer, self, &self->request);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct fitness *self = ud;
    bool has_sessions = false;
    (void) logd_now(self->logd); /* an idle logd, too, must notice that its clock was set */
    HASH64_EACH (struct peer, peer, self->peers) {
        has_sessions = has_sessions || peer->link != NULL;
        if (peer->request == 0) {
            peer_tell(peer);
        }
    }
    if (has_sessions && (self->problems & FITNESS_FULL_DISK) != 0 && self->logd->bus != NULL) {
        relief_look(self->logd, &self->relief_cursor);
    }
    if (has_sessions) {
        loop_timer_start(self->logd->loop, timer, TELL_MS);
    }
}

/* --- this logd --- */

static void announce_change(struct fitness *self, bool is_of_disk)
{
    struct logd *logd = self->logd;
    if (is_of_disk) {
        self->rests_until_ms = loop_now_ms(logd->loop) + REST_RETURNS * logd->options.return_ms;
    }
    HASH64_EACH (struct peer, peer, self->peers) {
        peer_tell(peer);
    }
    handover_hurry(logd->handover);
}

void fitness_set(struct fitness *self, unsigned problem, bool has_it)
{
    unsigned problems = has_it ? self->problems | problem : self->problems & ~problem;
    if (problems != self->problems) {
        self->problems = problems;
        announce_change(self, (problem & DISK_PROBLEMS) != 0);
    }
}

/* The median of the other logds; of two, the quicker one. 0: none has said. */
static uint64_t others_sync_us(const struct fitness *self)
{
    uint64_t known[CLUSTER_NODES_MAX];
    size_t count = 0;
    HASH64_EACH (const struct peer, peer, self->peers) {
        if (peer->link != NULL && peer->sync_us != 0 && count < CLUSTER_NODES_MAX) {
            known[count++] = peer->sync_us;
        }
    }
    if (count == 0) {
        return 0;
    }
    SORT_NUMBERS(known, count);
    return known[(count - 1) / 2];
}

static void look_at_pace(struct fitness *self)
{
    const struct logd *logd = self->logd;
    const struct journal_stats stats = journal_stats_read(logd->journal);
    bool lagged = self->pace.lags;
    self->pace_due_ms = loop_now_ms(logd->loop) + PACE_LOOK_MS;
    pace_look(&self->pace, &stats, others_sync_us(self));
    if (self->pace.lags == lagged) {
        return;
    }
    if (lagged) {
        log_info("the disk no longer lags", "dir=%s", logd->options.data_dir);
    } else {
        log_warn("the disk lags",
                 "dir=%s sync_ms=%" PRIu64
                 " action=\"replicas with quicker disks lead the streams\"",
                 logd->options.data_dir, fitness_lag_ms(self));
    }
    announce_change(self, true);
}

static void look_at_room(struct fitness *self)
{
    bool is_full = journal_is_full(self->logd->journal);
    bool takes_moves = is_full && journal_takes_move(self->logd->journal, 0);
    bool has_changed = takes_moves != self->takes_moves;
    self->takes_moves = takes_moves;
    if (has_changed && is_full && (self->problems & FITNESS_FULL_DISK) != 0) {
        announce_change(self, false);
    }
    fitness_set(self, FITNESS_FULL_DISK, is_full);
}

void fitness_turn(struct fitness *self)
{
    const struct logd *logd = self->logd;
    bool was_slow = (self->problems & FITNESS_SLOW_DISK) != 0;
    bool is_slow = disk_watch_turn(&self->disk, logd->journal);
    if (is_slow && !was_slow) {
        log_warn("the disk is slow",
                 "dir=%s waited_ms=%d action=\"other replicas lead the streams, if there are any\"",
                 logd->options.data_dir, DISK_SLOW_MS);
    } else if (was_slow && !is_slow) {
        log_info("the disk is no longer slow", "dir=%s", logd->options.data_dir);
    }
    fitness_set(self, FITNESS_SLOW_DISK, is_slow);
    look_at_room(self);
    if (loop_now_ms(logd->loop) >= self->pace_due_ms) {
        look_at_pace(self);
    }
}

bool fitness_lags(const struct fitness *self)
{
    return self->pace.lags;
}

uint64_t fitness_lag_ms(const struct fitness *self)
{
    return self->pace.lags && self->pace.sync_us != 0 ? self->pace.slow_us / 1000 : 0;
}

unsigned fitness_problems(const struct fitness *self)
{
    return self->problems;
}

bool fitness_rests(const struct fitness *self)
{
    return self->pace.lags || loop_now_ms(self->logd->loop) < self->rests_until_ms;
}

/* --- the others --- */

static struct peer *peer_get(struct fitness *self, uint32_t node)
{
    struct peer *peer = hash64_get(self->peers, node);
    if (peer == NULL) {
        peer = MEM_NEW(struct peer);
        peer->fitness = self;
        peer->node = node;
        (void) hash64_put(self->peers, node, peer); /* the node was not in the table */
    }
    return peer;
}

static void peer_take(struct peer *self, unsigned problems, bool rests)
{
    struct logd *logd = self->fitness->logd;
    if (problems == self->problems && rests == self->rests) {
        return;
    }
    if (problems != self->problems) {
        self->since_ms = loop_now_ms(logd->loop);
    }
    self->problems = problems;
    self->rests = rests;
    handover_hurry(logd->handover);
}

void fitness_answer(const struct request *request)
{
    struct fitness *self = request->logd->fitness;
    const struct log_fitness_view *told = request->fields;
    struct logd *logd = self->logd;
    struct peer *peer = peer_get(self, bus_link_node(request->link));
    peer->sync_us = told->sync_us;
    replica_set_note_full(logd->replicas, peer->node, (told->problems & FITNESS_FULL_DISK) != 0,
                          (told->problems & TAKES_MOVES) != 0);
    peer_take(peer, (unsigned) (told->problems & PROBLEMS_MASK), told->rests);
    buf_reset(&logd->scratch);
    pb_append_fixed64(&logd->scratch, LOG_FITNESS_OK__REAL_US, timesource_real_us(logd->time));
    answer_ok(logd, request->message->ticket, request->message->type, buf_span(&logd->scratch),
              NULL);
}

unsigned fitness_problems_of(const struct fitness *self, uint32_t node)
{
    const struct peer *peer = hash64_get(self->peers, node);
    return peer != NULL ? peer->problems : 0;
}

bool fitness_rests_of(const struct fitness *self, uint32_t node)
{
    const struct peer *peer = hash64_get(self->peers, node);
    return peer != NULL && peer->rests;
}

uint64_t fitness_well_since_ms(const struct fitness *self, uint32_t node)
{
    const struct peer *peer = hash64_get(self->peers, node);
    return peer != NULL && peer->link != NULL && peer->problems == 0 ? peer->since_ms : 0;
}

void fitness_on_up(struct fitness *self, struct bus_link *link)
{
    struct logd *logd = self->logd;
    uint32_t node = bus_link_node(link);
    if (node == 0 || strcmp(bus_link_name(link), "logd-0") != 0 ||
        link != neighbours_link(logd->neighbours, node)) {
        return;
    }
    struct peer *peer = peer_get(self, node);
    peer->link = link;
    peer->since_ms = loop_now_ms(logd->loop);
    peer_tell(peer);
    loop_timer_ensure(logd->loop, &self->timer, TELL_MS);
}

void fitness_on_down(struct fitness *self, const struct bus_link *link)
{
    struct peer *peer = hash64_get(self->peers, bus_link_node(link));
    if (peer != NULL && peer->link == link) {
        peer->link = NULL;
        peer_take(peer, 0, false);
        clocks_lose(self->logd->clocks, peer->node);
    }
}

/* --- life --- */

static void fitness_on_end(void *ud)
{
    struct fitness *self = ud;
    HASH64_EACH (struct peer, peer, self->peers) {
        logd_cancel_request(peer->fitness->logd, &peer->request);
        mem_free(peer);
    }
    disk_watch_release(&self->disk);
}

struct fitness *fitness_new(struct logd *logd)
{
    struct fitness *self = OWNER_NEW(logd->owner, struct fitness);
    self->logd = logd;
    self->peers = owner_hash64(logd->owner, NULL);
    disk_watch_init(&self->disk, logd->loop);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, fitness_on_end, self);
    return self;
}
