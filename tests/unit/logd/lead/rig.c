/* rig: see the header. The linker prefers these definitions to those in the archives. */
#include "tests/unit/logd/lead/rig.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/bundle.h"
#include "common/bus/nodes.h"
#include "common/replica/voters.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "logd/base/answer.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/remote.h"
#include "logd/consumers/groups.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

enum { SETTLE_ROUNDS_MAX = 400, AHEAD_MS = 60000 };

struct rig rig;

/* --- replicas --- */

struct replica_set {
    struct journal *journal;
    struct replica_handlers handlers;
};

struct replica {
    struct replica_set *set;
    uint64_t group;
    void *ud;
    uint64_t applied;
    struct journal_entry *open; /* proposed entries that are not committed */
    size_t open_count;
};

struct replica_set *replica_set_new(struct journal *journal,
                                    const struct replica_handlers *handlers)
{
    struct replica_set *self = MEM_NEW(struct replica_set);
    self->journal = journal;
    self->handlers = *handlers;
    return self;
}

void replica_set_destroy(struct replica_set **self)
{
    MEM_FREE(*self);
}

struct replica *replica_open(struct replica_set *set, uint64_t group, uint64_t term,
                             uint64_t last_index, void *group_ud)
{
    (void) term;
    struct replica *self = MEM_NEW(struct replica);
    self->set = set;
    self->group = group;
    self->ud = group_ud;
    self->applied = last_index;
    /* As in place_open. A member that recovered as a leader would trust its own clock. */
    struct stream *stream = group_ud;
    stream->replica = self;
    stream_follow(stream);
    return self;
}

static void open_drop(struct replica *self)
{
    for (size_t i = 0; i < self->open_count; i++) {
        slice_release(&self->open[i].payload);
    }
    MEM_FREE(self->open);
    self->open_count = 0;
}

void replica_close(struct replica **self)
{
    if (*self != NULL) {
        open_drop(*self);
        MEM_FREE(*self);
    }
}

int replica_propose(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                    uint64_t ts_us, const struct slice *payload, uint64_t *ret_index)
{
    const struct rig_log *log = rig_log(self->group);
    if (log->leader == RIG_NOBODY || rig_stream(log->leader, self->group)->replica != self) {
        return ERR_NOT_LEADER;
    }
    if (log->is_transferring) {
        return ERR_AGAIN;
    }
    if (rig.is_full && (count != 0 || kind == JOURNAL_KIND_DATA) && kind != JOURNAL_KIND_URGENT) {
        return ERR_STORAGE_FULL;
    }
    self->open = mem_resize(self->open, self->open_count + 1, sizeof(*self->open));
    *ret_index = log->committed + self->open_count + 1;
    self->open[self->open_count++] =
        (struct journal_entry){.type = JOURNAL_ENTRY,
                               .kind = kind,
                               .group = self->group,
                               .term = log->term,
                               .index = *ret_index,
                               .base = base,
                               .count = count,
                               .ts_us = ts_us,
                               .payload = payload != NULL ? slice_ref(payload) : (struct slice){0}};
    return 0;
}

bool replica_was_handed_over(const struct replica *self)
{
    (void) self;
    return false;
}

bool replica_is_transferring(const struct replica *self)
{
    return rig_log(self->group)->is_transferring;
}

bool replica_leads(const struct replica *self)
{
    unsigned leader = rig_log(self->group)->leader;
    return leader != RIG_NOBODY && rig_stream(leader, self->group)->replica == self;
}

uint64_t replica_last_index(const struct replica *self)
{
    return self->applied + self->open_count;
}

uint64_t replica_commit_index(const struct replica *self)
{
    return self->applied;
}

uint64_t replica_term(const struct replica *self)
{
    return rig_log(self->group)->term;
}

/* Replicas in these tests have no Raft core, so they need neither time nor messages. */

bool replica_is_member(const struct replica *self)
{
    (void) self;
    return true;
}

bool replica_members(const struct replica *self, struct raft_members *ret_members)
{
    (void) self;
    *ret_members = (struct raft_members){0};
    for (uint32_t node = 1; node <= RIG_NODES; node++) {
        ck_assert_int_eq(raft_members_put(ret_members, (struct raft_id){node, 1}, RAFT_VOTER, 1),
                         0);
    }
    return true;
}

void replica_voters_read(const struct replica *self, struct replica_voters *ret_voters)
{
    (void) self;
    *ret_voters = (struct replica_voters){0};
}

bool replica_behind(const struct replica *self, unsigned i, struct raft_id *ret_id,
                    uint64_t *ret_entries, bool *ret_is_down)
{
    (void) self, (void) i, (void) ret_id, (void) ret_entries, (void) ret_is_down;
    return false;
}

struct raft_id replica_id(const struct replica *self)
{
    (void) self;
    return (struct raft_id){1, 1}; /* incarnation 0 would count as stopped */
}

uint64_t replica_confirm(struct replica *self)
{
    (void) self;
    return 0;
}

bool replica_applies_own(const struct replica *self)
{
    (void) self;
    return false;
}

bool replica_is_elected(const struct replica *self)
{
    (void) self;
    return false;
}

void replica_set_note_full(struct replica_set *self, uint32_t node, bool is_full, bool takes_moves)
{
    (void) self, (void) node, (void) is_full, (void) takes_moves;
}

/* The rig's full disks have no working room. */
int replica_propose_move(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                         uint64_t ts_us, const struct slice *payload, uint64_t *ret_index)
{
    return replica_propose(self, kind, base, count, ts_us, payload, ret_index);
}

bool replica_is_full(struct replica *self)
{
    (void) self;
    return rig.is_full;
}

bool replica_set_knows_full_nodes(const struct replica_set *self)
{
    (void) self;
    return rig.is_full;
}

uint64_t replica_needs(const struct replica *self)
{
    (void) self;
    return UINT64_MAX;
}

int replica_renew(struct replica *self)
{
    (void) self;
    return 0;
}

void replica_set_configure(struct replica_set *self, const struct raft_config *config)
{
    (void) self, (void) config;
}

void replica_set_let_sleep(struct replica_set *self, uint64_t epoch)
{
    (void) self, (void) epoch;
}

void replica_set_lost(struct replica_set *self, raft_time now, uint32_t node)
{
    (void) self, (void) now;
    rig.lost = node;
}

void replica_set_advance(struct replica_set *self, raft_time now)
{
    (void) self, (void) now;
}

raft_time replica_set_deadline(const struct replica_set *self)
{
    (void) self;
    return UINT64_MAX;
}

void replica_set_turn(struct replica_set *self)
{
    (void) self;
}

static void on_done(void *ud, const struct journal_done *done)
{
    struct rig_node *node = ud;
    struct replica *replica = streams_find(node->logd, done->group)->replica;
    ck_assert_int_eq(done->error, 0);
    ck_assert_uint_eq(done->index, replica->applied + 1);
    replica->applied = done->index;
    replica->set->handlers.apply(replica->ud, &rig_log(done->group)->entries[done->index],
                                 done->position, done->frame_bytes);
}

unsigned replica_set_poll(struct replica_set *self)
{
    for (unsigned i = 0; i < RIG_NODES; i++) {
        if (rig.node[i].logd != NULL && rig.node[i].logd->replicas == self) {
            return journal_poll(self->journal, on_done, &rig.node[i]);
        }
    }
    return 0;
}

/* --- the bus --- */

void bus_flush(struct bus *self)
{
    (void) self;
}

/* All links lead to one frontd. */
uint64_t bus_link_epoch(const struct bus_link *link)
{
    (void) link;
    return 1;
}

uint64_t bus_link_id(const struct bus_link *link)
{
    return link->id;
}

uint32_t bus_link_node(const struct bus_link *link)
{
    return (uint32_t) link->id;
}

const char *bus_link_name(const struct bus_link *link)
{
    (void) link;
    return "logd-0";
}

struct bus_link *bus_link_next(const struct bus *self, size_t *cursor)
{
    (void) self;
    return rig.is_up && (*cursor)++ == 0 ? &rig.link[1] : NULL;
}

/* Here, a peer is the same object as its link. */
struct bus_peer *bus_connect_node(struct bus *self, uint32_t node, const char *daemon)
{
    (void) self, (void) daemon;
    return (struct bus_peer *) &rig.link[node - 1];
}

uint32_t bus_next_node(const struct bus *self, uint32_t after)
{
    (void) self, (void) after;
    return 0;
}

struct bus_link *bus_peer_link(const struct bus_peer *peer)
{
    return (struct bus_link *) (uintptr_t) peer;
}

struct raft_id replica_leader(const struct replica *self)
{
    unsigned leader = rig_log(self->group)->leader;
    return (struct raft_id){leader == RIG_NOBODY ? 0 : leader + 1, 1};
}

int bus_request(struct bus_link *link, const struct bus_outgoing *out, uint64_t timeout_ms,
                bus_done_fn *done, void *ud, uint64_t *ret_id)
{
    (void) timeout_ms, (void) ret_id;
    ck_assert_uint_lt(rig.call_count, RIG_DELIVERIES);
    ck_assert_uint_lt(rig.last_ticket + 1, RIG_TICKETS);
    struct rig_answer *answer = &rig.answers[++rig.last_ticket];
    answer->done = done;
    answer->ud = ud;
    buf_append(&answer->asked, out->meta);
    rig.calls[rig.call_count++] = (struct rig_call){.node = (unsigned) (link - rig.link),
                                                    .message = {.type = out->type,
                                                                .subject = out->subject,
                                                                .meta = buf_span(&answer->asked),
                                                                .body = slice_ref(&out->body),
                                                                .ticket = rig.last_ticket,
                                                                .is_request = true}};
    return 0;
}

static void handle_calls(void)
{
    while (rig.call_count != 0) {
        struct rig_call call = rig.calls[--rig.call_count];
        logd_dispatch(rig.node[call.node].logd, &rig.link[call.node], &call.message);
        slice_release(&call.message.body);
    }
}

static uint64_t attempt_of(struct span deliver, uint64_t offset)
{
    VIEW_EACH (redelivered, again, deliver_view(deliver).redelivered) {
        if (again.first <= offset && offset <= again.last) {
            return again.attempt;
        }
    }
    return 1;
}

int bus_event(struct bus_link *link, const struct bus_outgoing *out)
{
    if (out->type == RAILGUN__BUS_TYPE__BUS_LOG_DELIVER) {
        struct hot_delivery head = {.base_offset = pb_find_varint(out->meta, DELIVER__BASE_OFFSET),
                                    .count = (uint32_t) pb_find_varint(out->meta, DELIVER__COUNT),
                                    .skips = pb_find_bytes(out->meta, DELIVER__SKIPS)};
        struct hot_runs runs = hot_runs_of(&head);
        if (rig.delivery_count + head.skips.size >= RIG_DELIVERIES) {
            return ERR_AGAIN;
        }
        rig.frames_with_skips += head.skips.size != 0;
        for (struct hot_range run; hot_runs_next(&runs, &run);) {
            rig.deliveries[rig.delivery_count++] =
                (struct rig_delivery){(unsigned) (link - rig.link), out->subject, run.first,
                                      run.last, attempt_of(out->meta, run.first)};
        }
    } else if (out->type == RAILGUN__BUS_TYPE__BUS_LOG_EVENT &&
               group_event_view(out->meta).is_withdrawn) {
        rig.withdrawn += group_event_view(out->meta).count;
    } else if (out->type == RAILGUN__BUS_TYPE__BUS_LOG_CANCEL) {
        rig.cancelled++;
        rig.cancel_error = -(int) pb_find_varint(out->meta, CANCEL__CODE);
    }
    return 0;
}

void bus_message_hold(struct bus_message *message)
{
    message->held = true;
}

int bus_reply(struct bus *self, uint64_t ticket, const struct bus_outgoing *out)
{
    (void) self;
    struct rig_answer *answer = &rig.answers[ticket];
    ck_assert_uint_ne(ticket, 0);
    ck_assert_msg(!answer->is_done, "request %" PRIu64 " is answered twice", ticket);
    answer->is_done = true;
    answer->error = out->status;
    buf_append(&answer->meta, out->meta);
    if (answer->done != NULL) {
        struct bus_message reply = {.status = out->status, .meta = out->meta, .body = out->body};
        answer->done(answer->ud, BUS_OK, &reply);
    }
    return 0;
}

/* Deadlines follow the clock of node 0. */
bool bus_deadline_has_passed(uint64_t deadline_ms)
{
    return bus_deadline_left_ms(deadline_ms, 1) == 0;
}

uint64_t bus_deadline_left_ms(uint64_t deadline_ms, uint64_t max_ms)
{
    uint64_t left_ms = deadline_ms - min_u64(deadline_ms, rig_now_ms());
    return deadline_ms != 0 ? min_u64(left_ms, max_ms) : max_ms;
}

uint64_t rig_now_ms(void)
{
    return rig.node[0].hands.monotonic_us / 1000;
}

void answer_release(struct logd *logd, uint64_t ticket)
{
    (void) logd, (void) ticket;
}

static struct bus_message message_of(uint16_t type, uint64_t subject, struct span meta)
{
    return (struct bus_message){.type = type, .subject = subject, .meta = meta};
}

uint64_t rig_ask(unsigned node, uint16_t type, uint64_t subject, struct span meta,
                 const struct slice *body)
{
    LOCAL_BUF(stamped);
    buf_append(&stamped, meta);
    stamp_append(&stamped, &rig.stamp);
    struct bus_message message = message_of(type, subject, buf_span(&stamped));
    message.deadline_ms = rig.deadline_ms;
    rig.stamp = (struct stamp){0};
    rig.deadline_ms = 0;
    ck_assert_uint_lt(rig.last_ticket + 1, RIG_TICKETS);
    message.ticket = ++rig.last_ticket;
    message.is_request = true;
    message.body = body != NULL ? *body : (struct slice){0};
    logd_dispatch(rig.node[node].logd, &rig.link[node], &message);
    return message.ticket;
}

/* --- logs --- */

struct rig_log *rig_log(uint64_t log_group)
{
    return rig.log[log_group - RIG_STREAM];
}

struct stream *rig_stream(unsigned node, uint64_t log_group)
{
    return streams_find(rig.node[node].logd, log_group);
}

static struct replica *leading(uint64_t log_group)
{
    ck_assert_uint_ne(rig_log(log_group)->leader, RIG_NOBODY);
    return rig_stream(rig_log(log_group)->leader, log_group)->replica;
}

uint64_t rig_open_count(uint64_t log_group)
{
    return leading(log_group)->open_count;
}

void rig_commit(uint64_t log_group, uint64_t count)
{
    struct rig_log *log = rig_log(log_group);
    struct replica *leader = leading(log_group);
    ck_assert_uint_le(count, leader->open_count);
    ck_assert_uint_lt(log->committed + count, RIG_ENTRIES);
    for (uint64_t i = 0; i < count; i++) {
        log->entries[++log->committed] = leader->open[i];
    }
    leader->open_count -= count;
    if (leader->open_count != 0) {
        memmove(leader->open, leader->open + count, leader->open_count * sizeof(*leader->open));
    }
}

static void cut_if_due(unsigned node, uint64_t log_group, uint64_t next)
{
    uint64_t *from = &rig_log(log_group)->cut[node];
    if (*from != 0 && next >= *from) {
        stream_cut(rig_stream(node, log_group), *from);
        *from = 0;
    }
}

static void turn(struct rig_node *node)
{
    loop_wake(node->loop); /* never wait, because there may be no event to wait for */
    loop_turn(node->loop);
    ck_assert(!node->logd->failed);
    handle_calls();
}

void rig_apply(unsigned number, uint64_t log_group, uint64_t upto)
{
    struct rig_node *node = &rig.node[number];
    const struct rig_log *log = rig_log(log_group);
    const struct replica *replica = rig_stream(number, log_group)->replica;
    uint64_t next = replica->applied + 1;
    upto = upto < log->committed ? upto : log->committed;
    while (replica->applied < upto) {
        uint64_t wseq;
        int error = 0;
        while (next <= upto && error == 0) {
            cut_if_due(number, log_group, next);
            error = journal_append(node->logd->journal, &log->entries[next], &wseq);
            next += error == 0;
        }
        ck_assert(error == 0 || error == ERR_AGAIN);
        turn(node);
    }
}

void rig_flush(uint64_t log_group)
{
    struct rig_node *node = &rig.node[rig_log(log_group)->leader];
    struct stream *stream = rig_stream(rig_log(log_group)->leader, log_group);
    turn(node);
    if (stream->groups != NULL) {
        groups_freeze_turn(stream->groups);
        groups_wake(stream->groups);
        (void) groups_flush(stream->groups, loop_now_ms(node->loop) + AHEAD_MS);
    }
    streams_propose_configs(node->logd);
}

void rig_settle(void)
{
    bool is_quiet = false;
    for (unsigned round = 0; !is_quiet; round++) {
        ck_assert_uint_lt(round, SETTLE_ROUNDS_MAX);
        is_quiet = true;
        for (uint64_t group = RIG_STREAM; group < RIG_STREAM + RIG_STREAMS; group++) {
            rig_flush(group);
            is_quiet = is_quiet && rig_open_count(group) == 0;
            rig_commit(group, rig_open_count(group));
            for (unsigned i = 0; i < RIG_NODES; i++) {
                uint64_t applied = rig_stream(i, group)->replica->applied;
                is_quiet = is_quiet && applied == rig_log(group)->committed;
                rig_apply(i, group, UINT64_MAX);
                cut_if_due(i, group, UINT64_MAX); /* a real leader begins its term with an entry */
            }
        }
    }
}

void rig_step_down(uint64_t log_group, uint64_t kept, bool cuts_now)
{
    struct rig_log *log = rig_log(log_group);
    unsigned node = log->leader;
    struct replica *replica = leading(log_group);
    rig_commit(log_group, kept);
    log->cut[node] = replica->open_count != 0 ? log->committed + 1 : 0;
    log->leader = RIG_NOBODY;
    stream_follow(rig_stream(node, log_group));
    open_drop(replica);
    if (cuts_now) {
        cut_if_due(node, log_group, UINT64_MAX);
    }
}

void rig_elect(uint64_t log_group, unsigned node)
{
    struct rig_log *log = rig_log(log_group);
    ck_assert_uint_eq(log->leader, RIG_NOBODY);
    rig_apply(node, log_group, UINT64_MAX);
    cut_if_due(node, log_group, UINT64_MAX);
    for (unsigned i = 0; i < RIG_NODES; i++) { /* the time comes with each vote */
        struct log_time time;
        if (i != node && stream_tell_clock(rig_stream(i, log_group), &time)) {
            stream_hear_clock(rig_stream(node, log_group), &time, i + 1, false);
        }
    }
    log->leader = node;
    stream_lead(rig_stream(node, log_group), ++log->term);
}

/* --- configurations --- */

static const char *name_of(uint64_t log_group)
{
    return log_group == RIG_STREAM ? "orders" : "dead";
}

void rig_configure(uint64_t log_group, uint64_t version, struct span spec)
{
    struct buf config CLOSED_BY(buf_release) = {0};
    struct uuid id = {{(uint8_t) log_group, 0x77}};
    pb_append_bytes(&config, ENTRY_CONFIG__STREAM_ID, uuid_span(&id));
    pb_append_bytes(&config, ENTRY_CONFIG__NAME, span_of(name_of(log_group)));
    pb_append_varint(&config, ENTRY_CONFIG__VERSION, version);
    pb_append_bytes(&config, ENTRY_CONFIG__SPEC, spec);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        stream_want_config(rig_stream(i, log_group), buf_span(&config));
    }
}

/* Tell a node which nodes have replicas of the stream, as the catalogue does. */
static void name_nodes(unsigned number, uint64_t log_group)
{
    struct buf told CLOSED_BY(buf_release) = {0};
    struct uuid id = {{(uint8_t) log_group, 0x77}};
    pb_append_bytes(&told, CATALOG_STREAM__STREAM_ID, uuid_span(&id));
    size_t spec = pb_begin(&told, CATALOG_STREAM__SPEC);
    size_t dedup = pb_begin(&told, STREAM_SPEC__DEDUP);
    pb_append_varint(&told, DEDUP_SPEC__MODE, 1);
    pb_end(&told, dedup);
    pb_end(&told, spec);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        size_t founder = pb_begin(&told, CATALOG_STREAM__FOUNDERS);
        pb_append_varint(&told, CATALOG_REPLICA__NODE, i + 1);
        pb_end(&told, founder);
    }
    remote_put(rig.node[number].logd->remote_streams, log_group, span_of(name_of(log_group)),
               buf_span(&told), number + 1);
}

/* --- starting and stopping nodes --- */

static void node_start(struct rig_node *node)
{
    struct logd_options options;
    logd_options_default(&options);
    options.data_dir = node->dir;
    node->loop = options.loop = loop_new();
    node->metrics = options.metrics = metrics_new();
    options.time = &node->time;
    options.journal.file_bytes = 1 << 20;
    options.journal.reserve_bytes = 1 << 20;
    options.save_ms = 20;
    ck_assert_int_eq(logd_open(&options, &node->logd), 0);
    node->logd->bus = (struct bus *) &rig; /* the functions above do not use it */
}

static void node_stop(struct rig_node *node)
{
    logd_bus_closed(node->logd);
    logd_close(&node->logd);
    metrics_destroy(&node->metrics);
    loop_destroy(&node->loop);
}

void rig_restart(unsigned number, bool is_killed, uint64_t off_ms)
{
    struct rig_node *node = &rig.node[number];
    for (unsigned i = 0; i < RIG_STREAMS; i++) {
        rig.log[i]->cut[number] = 0;
        ck_assert_uint_ne(rig.log[i]->leader, number);
    }
    node->logd->failed = is_killed; /* so that it does not save its state */
    node_stop(node);
    if (off_ms != 0) {
        node->hands.monotonic_us = 1;
        node->hands.real_us += off_ms * 1000;
    }
    node_start(node);
    for (uint64_t group = RIG_STREAM; group < RIG_STREAM + RIG_STREAMS; group++) {
        stream_follow(rig_stream(number, group));
        name_nodes(number, group);
    }
}

void rig_begin(struct span spec)
{
    struct buf dead CLOSED_BY(buf_release) = {0};
    struct buf dedup CLOSED_BY(buf_release) = {0};
    pb_append_varint(&dedup, DEDUP_SPEC__MODE, 1);
    pb_append_varint(&dedup, DEDUP_SPEC__WINDOW_MS, UINT64_C(2592000000)); /* 30 days */
    pb_append_bytes(&dead, STREAM_SPEC__DEDUP, buf_span(&dedup));
    static unsigned folders; /* a test may begin again, with empty disks */
    memset(&rig, 0, sizeof(rig));
    rig.answers = mem_new_array(RIG_TICKETS, sizeof(*rig.answers));
    log_setup("logd-test", getenv("RIG_LOG") != NULL ? LOG_LEVEL_DEBUG : LOG_LEVEL_ERROR + 1);
    for (unsigned i = 0; i < RIG_STREAMS; i++) {
        rig.log[i] = MEM_NEW(struct rig_log);
        rig.log[i]->leader = RIG_NOBODY;
    }
    for (unsigned i = 0; i < RIG_NODES; i++) {
        struct rig_node *node = &rig.node[i];
        node->hands = (struct timesource_manual){.monotonic_us = (i + 1) * UINT64_C(1000000000),
                                                 .real_us = RIG_REAL_US + i * RIG_CLOCK_STEP_US};
        node->time = timesource_manual_make(&node->hands);
        (void) snprintf(node->dir, sizeof(node->dir), "%s/%u", test_folder(), folders++);
        rig.link[i].id = i + 1;
        node_start(node);
        for (uint64_t group = RIG_STREAM; group < RIG_STREAM + RIG_STREAMS; group++) {
            struct stream *stream = streams_get_or_make(node->logd, group);
            stream->replica = replica_open(node->logd->replicas, group, 1, 0, stream);
            stream_follow(stream);
            name_nodes(i, group);
        }
    }
    rig_configure(RIG_STREAM, 1, spec);
    rig_configure(RIG_DEAD, 1, buf_span(&dead));
    rig_elect(RIG_STREAM, 0);
    rig_elect(RIG_DEAD, 0);
    rig_settle();
}

void rig_end(void)
{
    for (unsigned i = 0; i < RIG_NODES; i++) {
        node_stop(&rig.node[i]);
    }
    for (unsigned i = 0; i < RIG_STREAMS; i++) {
        for (uint64_t index = 1; index <= rig.log[i]->committed; index++) {
            slice_release(&rig.log[i]->entries[index].payload);
        }
        MEM_FREE(rig.log[i]);
    }
    for (uint64_t i = 0; i <= rig.last_ticket; i++) {
        buf_release(&rig.answers[i].meta);
        buf_release(&rig.answers[i].asked);
    }
    MEM_FREE(rig.answers);
}

void rig_wait_ms(uint64_t ms)
{
    for (unsigned i = 0; i < RIG_NODES; i++) {
        rig.node[i].hands.monotonic_us += ms * 1000;
        rig.node[i].hands.real_us += ms * 1000;
    }
}
