/* neighbours: see the header. Owns the sessions to the logds of other nodes. All Raft messages for
 * a node in one turn are sent as one bus message, each after its size (u32). Its subject is the
 * position of the journal, for the witnesses. */
#include "logd/cluster/neighbours.h"

#include "common/base/bytes.h"
#include "common/daemon/witness.h"
#include "common/raft/node.h"
#include "common/run/turns.h"
#include "common/store/steady.h"
#include "common/wire/neighbours.view.h"
#include "logd/cluster/backlog.h"
#include "logd/cluster/leads.h"
#include "logd/cluster/fetch.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/old_copy.h"
#include "logd/cluster/partners.h"
#include "logd/cluster/times.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"

enum {
    SIZE_BYTES = 4,
    SEND_BYTES = 1 << 20,  /* from this size on, messages are sent before the end of the turn */
    COPY_BYTES = 32 << 10, /* a larger batch of messages is handed to the bus, not copied */
    ELECTION_MIN_US = 300000,
    ELECTION_MAX_US = 600000,
    HEARTBEAT_US = 100000,
    MEMBERS_MAX = 8,   /* old and new members while a stream moves, and some that are replaced */
    SLEEP_US = 500000, /* a stream without work for this long needs no messages or timers */
    /* At most this many bytes of messages are kept for a node without a session. Messages for
     * unknown streams have the same limit. */
    KEPT_BYTES = 64 << 10,
};

struct neighbour {
    uint32_t node;
    struct bus_peer *peer;
    struct buf out;       /* messages of this turn */
    uint64_t small_bytes; /* size of those without entries */
    struct times times;   /* go with `out` */
    struct backlog backlog;
    struct buf copies; /* messages that overtake the backlog */
};

struct neighbours {
    struct logd *logd;
    struct hash64 *nodes; /* struct neighbour by number */
    struct wheel_timer timer;
    struct old_copy *old_copy;
    struct partners *partners;
    /* Messages for streams that the catalogue has not named here yet. They are kept, because a new
     * stream would have to wait for an election timeout without them. */
    struct buf early;
    bool has_opened; /* a replica, since they were last tried */
    struct buf meta; /* scratch */
    bool has_warned_of_size;
};

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("replicating");
    (void) timer;
    const struct neighbours *self = ud;
    replica_set_advance(self->logd->replicas, loop_now_us(self->logd->loop));
}

static void neighbours_on_end(void *ud)
{
    struct neighbours *self = ud;
    HASH64_EACH (struct neighbour, neighbour, self->nodes) {
        (void) hash64_remove(self->nodes, neighbour->node);
        backlog_release(&neighbour->backlog, self->logd->bus);
        buf_release(&neighbour->out);
        buf_release(&neighbour->copies);
        mem_free(neighbour);
    }
    old_copy_close(&self->old_copy);
    buf_release(&self->early);
    buf_release(&self->meta);
}

struct neighbours *neighbours_new(struct logd *logd)
{
    struct neighbours *self = OWNER_NEW(logd->owner, struct neighbours);
    self->logd = logd;
    self->nodes = owner_hash64(logd->owner, NULL);
    self->partners = partners_new(logd);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, neighbours_on_end, self);
    return self;
}

int neighbours_open(struct neighbours *self)
{
    return old_copy_open(self->logd, &self->old_copy);
}

bool neighbours_let_begin(struct neighbours *self)
{
    return old_copy_lets_begin(self->old_copy);
}

void neighbours_learn(struct neighbours *self, struct span changes)
{
    partners_learn(self->partners, changes);
}

/* --- messages --- */

static struct neighbour *neighbour_get(struct neighbours *self, uint32_t node)
{
    struct neighbour *neighbour = hash64_get(self->nodes, node);
    if (neighbour == NULL) {
        neighbour = MEM_NEW(struct neighbour);
        neighbour->node = node;
        (void) hash64_put(self->nodes, node, neighbour); /* the node was not in the table */
    }
    if (neighbour->peer == NULL || bus_peer_link(neighbour->peer) == NULL ||
        !partners_is_used(self->partners, node)) {
        neighbour->peer = partners_use(self->partners, node);
    }
    return neighbour;
}

struct bus_link *neighbours_link(struct neighbours *self, uint32_t node)
{
    return bus_peer_link(neighbour_get(self, node)->peer);
}

struct bus_link *neighbours_link_for_data(struct neighbours *self, uint32_t node)
{
    struct bus_link *accepted = bus_accepted_link(self->logd->bus, node, "logd-0");
    return accepted != NULL ? accepted : neighbours_link(self, node); /* see backlog.h */
}

/* Returns NULL if there is no memory. */
static struct payload *take_messages(struct buf *messages)
{
    size_t size = messages->size;
    if (size <= COPY_BYTES) {
        return payload_copy(buf_span(messages));
    }
    struct payload *taken = payload_wrap(messages->data, size, mem_free, messages->data);
    if (taken != NULL) {
        (void) buf_detach(messages, &size);
        /* Growing would copy, too. If this fails, the buffer grows later. */
        (void) buf_try_reserve(messages, min_u64(2 * size, SEND_BYTES));
    }
    return taken;
}

/* Send the messages and the times, and forget them. */
static void send_batch(const struct logd *logd, struct bus_link *link, struct buf *messages,
                       struct times *times)
{
    struct buf *meta = &logd->neighbours->meta;
    buf_reset(meta);
    times_write(times, logd, meta);
    const struct old_copy *old_copy = logd->neighbours->old_copy; /* NULL during recovery */
    struct payload *body = old_copy != NULL ? take_messages(messages) : NULL;
    if (body != NULL) {
        /* the level that the journal's version stands for */
        pb_append_varint(meta, LOG_RAFT__LEVEL, journal_version(logd->journal) + 1);
        struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_RAFT,
                                   .meta = buf_span(meta),
                                   .subject = witness_position(old_copy_witness(old_copy)),
                                   .body = {body, payload_span(body)}};
        (void) bus_event(link, &out); /* if this fails, the message is lost */
        payload_unref(&body);
    }
    buf_reset(messages);
}

static void neighbour_flush(struct neighbour *self, const struct logd *logd)
{
    struct bus_link *link = bus_peer_link(self->peer);
    if (self->copies.size != 0) {
        struct times times = self->times;
        send_batch(logd, bus_accepted_link(logd->bus, self->node, "logd-0"), &self->copies, &times);
    }
    /* without a session, the messages are kept until there is one */
    bool is_full = self->out.size >= KEPT_BYTES || self->times.count == TIMES_MAX;
    if (self->out.size != 0 && (link != NULL || is_full)) {
        send_batch(logd, link, &self->out, &self->times);
    }
    backlog_watch(&self->backlog, logd->loop, link, self->small_bytes);
    self->small_bytes = 0;
}

static void put_message(struct buf *out, struct span message)
{
    bytes_put_u32(buf_reserve(out, SIZE_BYTES), (uint32_t) message.size);
    buf_advance(out, SIZE_BYTES);
    buf_append(out, message);
}

static void on_sending(void *set_ud, const struct raft_message *message)
{
    const struct logd *logd = set_ud;
    if (logd->bus != NULL && times_go_with(message)) {
        times_add(&neighbour_get(logd->neighbours, message->to.node)->times, message);
    }
}

static void on_send(void *set_ud, uint32_t node, struct span message)
{
    const struct logd *logd = set_ud;
    if (logd->bus == NULL) {
        return; /* the process ends */
    }
    /* Heartbeats alone are no reason to connect, or to stay connected. */
    bool is_beat = message.size == RAFT_BEAT_BYTES;
    struct neighbour *to = is_beat ? hash64_get(logd->neighbours->nodes, node) : NULL;
    if (to != NULL && bus_peer_link(to->peer) == NULL &&
        !partners_needs(logd->neighbours->partners, node)) {
        return;
    }
    to = to != NULL && bus_peer_link(to->peer) != NULL ? to : neighbour_get(logd->neighbours, node);
    put_message(&to->out, message);
    to->small_bytes += message.size <= RAFT_HEADER_BYTES ? SIZE_BYTES + message.size : 0;
    if (backlog_exists(&to->backlog) && to->copies.size < KEPT_BYTES) {
        uint8_t copy[RAFT_HEADER_BYTES];
        size_t size = backlog_copy(message, copy);
        if (size != 0) {
            put_message(&to->copies, span_make(copy, size));
        }
    }
    if (to->out.size >= SEND_BYTES || to->times.count == TIMES_MAX) {
        neighbour_flush(to, logd);
    }
}

/* Pass each message to its replica. Returns false if the last one is cut off. */
static bool receive(struct neighbours *self, struct span rest)
{
    const struct logd *logd = self->logd;
    while (rest.size >= SIZE_BYTES && bytes_get_u32(rest.data) <= rest.size - SIZE_BYTES) {
        struct span message = span_make(rest.data + SIZE_BYTES, bytes_get_u32(rest.data));
        int error = replica_set_receive(logd->replicas, loop_now_us(logd->loop), message);
        if (error == ERR_NOT_FOUND) {
            if (self->early.size > KEPT_BYTES) {
                buf_reset(&self->early); /* older messages are useless by now */
            }
            put_message(&self->early, message);
        } else if (error == ERR_TOO_LARGE && !self->has_warned_of_size) {
            self->has_warned_of_size = true;
            log_warn("a leader's batch is too large for this journal",
                     "file_size=%" PRIu64 " action=\"the replica stays behind: give all nodes the "
                     "same journal.file_size, which shrinks on small disks\"",
                     logd->options.journal.file_bytes);
        }
        rest = span_make(message.data + message.size, rest.size - SIZE_BYTES - message.size);
    }
    return rest.size == 0;
}

/* Not for each replica that opens: thousands may do so in a row. */
static void receive_early(struct neighbours *self)
{
    if (!self->has_opened) {
        return;
    }
    self->has_opened = false;
    struct buf early = self->early;
    self->early = (struct buf){0};
    (void) receive(self, buf_span(&early)); /* cannot fail: put_message wrote them */
    buf_release(&early);
}

/* A peer may know the new level before this node's raftd does. Its entries must not get into a
 * journal that an older release would open. Returns false if logd ends. */
static bool follow_level(struct logd *logd, struct span meta)
{
    uint32_t level = (uint32_t) min_u64(log_raft_view(meta).level, CLUSTER_LEVEL_NEWEST);
    return level == 0 || logd_has_level(logd, level) || logd_raise_level(logd, level);
}

static bool is_logd(const struct bus_link *link)
{
    return strcmp(bus_link_name(link), "logd-0") == 0;
}

bool neighbours_receive(struct neighbours *self, struct bus_link *link,
                        const struct bus_message *message)
{
    struct witness *witness = old_copy_witness(self->old_copy);
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_RAFT && !message->is_request) {
        if (witness_admits(witness, link, message->subject) &&
            follow_level(self->logd, message->meta)) {
            times_receive(self->logd, bus_link_node(link), message->meta);
            receive_early(self);
            *self->logd->count.unknown_events += !receive(self, message->body.bytes);
        }
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_STARTS && !message->is_request) {
        witness_receive(witness, link, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_ECHO && message->is_request) {
        struct bus_outgoing out = {.type = message->type};
        (void) bus_reply(self->logd->bus, message->ticket, &out); /* the sender may be gone */
    } else {
        return false;
    }
    return true;
}

void neighbours_on_up(struct neighbours *self, struct bus_link *link)
{
    witness_on_up(old_copy_witness(self->old_copy), link);
}

/* Two logds have a connection in each direction. When a process ends, both close. If only one
 * closes, the other logd is alive. */
void neighbours_on_down(struct neighbours *self, const struct bus_link *link)
{
    witness_on_down(old_copy_witness(self->old_copy), link);
    if (hash64_get(self->nodes, bus_link_node(link)) == NULL || !is_logd(link)) {
        return;
    }
    WALK_EACH (const struct bus_link, other, bus_link_next, self->logd->bus) {
        if (bus_link_node(other) == bus_link_node(link) && is_logd(other)) {
            return;
        }
    }
    replica_set_lost(self->logd->replicas, loop_now_us(self->logd->loop), bus_link_node(link));
}

void neighbours_opened(struct neighbours *self)
{
    self->has_opened = true;
}

bool neighbours_turn(struct neighbours *self)
{
    struct logd *logd = self->logd;
    receive_early(self);
    replica_set_turn(logd->replicas);
    HASH64_EACH (struct neighbour, neighbour, self->nodes) {
        neighbour_flush(neighbour, logd);
    }
    witness_turn(old_copy_witness(self->old_copy));
    raft_time deadline = replica_set_deadline(logd->replicas);
    if (deadline == UINT64_MAX) {
        wheel_cancel(loop_wheel(logd->loop), &self->timer);
    } else if (self->timer.due_ms != (deadline + 999) / 1000 ||
               !wheel_timer_is_running(&self->timer)) {
        wheel_add(loop_wheel(logd->loop), &self->timer, (deadline + 999) / 1000);
    }
    return hash64_count(self->nodes) != 0;
}

/* --- replicas --- */

static void on_lead(void *group_ud, uint64_t term)
{
    struct stream *stream = group_ud;
    log_info("this node leads a stream", "log_group=%" PRIu64 " term=%" PRIu64, stream->log_group,
             term);
    stream_lead(stream, term);
    leads_put(stream->logd->leads, stream, true);
    handover_look(stream->logd->handover);
}

static void on_follow(void *group_ud, struct raft_id leader)
{
    (void) leader;
    struct stream *stream = group_ud;
    if (stream_leads(stream)) {
        leads_put(stream->logd->leads, stream, false);
    }
    stream_follow(stream);
}

static void on_cut(void *group_ud, uint64_t from)
{
    stream_cut(group_ud, from);
}

static void on_behind(void *group_ud, uint64_t index)
{
    (void) index;
    struct stream *stream = group_ud;
    fetch_begin(stream->logd->fetcher, stream);
}

void neighbours_handlers(struct replica_handlers *handlers)
{
    handlers->send = on_send;
    handlers->sending = on_sending;
    handlers->lead = on_lead;
    handlers->follow = on_follow;
    handlers->cut = on_cut;
    handlers->behind = on_behind;
    handlers->confirmed = read_index_done;
    handlers->first_node = handover_first_node;
}

void neighbours_begin(struct neighbours *self)
{
    struct raft_config config;
    raft_config_init(&config);
    config.election_timeout_us_min = ELECTION_MIN_US;
    config.election_timeout_us_max = ELECTION_MAX_US;
    config.heartbeat_us = HEARTBEAT_US;
    config.members_max = MEMBERS_MAX;
    config.quiesce_after_us = SLEEP_US;
    config.commit_notices = false; /* clients are served by the leader, so followers may be late */
    replica_set_configure(self->logd->replicas, &config);
    /* the epoch must rise with each start: if the wall clock was set back, use the steady clock */
    uint64_t real_us = timesource_real_us(self->logd->time);
    uint64_t own_us = steady_us(self->logd->steady);
    replica_set_let_sleep(self->logd->replicas, real_us > own_us ? real_us : own_us);
    /* the loop's time is from before the recovery of the journal, which may have taken long */
    replica_set_advance(self->logd->replicas, timesource_monotonic_us(timesource_system()));
}
