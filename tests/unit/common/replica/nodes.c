/* nodes: see nodes.h. After each step of virtual time every journal is idle, so that a run does not
 * depend on the speed of the disk. */
#include "tests/unit/common/replica/nodes.h"

#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/raft/message.h"
#include "common/raft/node.h"
#include "tests/lib/test.h"

enum { KIND = 7, STEP_US = 5000 };

/* --- a disk that stops in the middle --- */

static ssize_t on_pwritev(void *ud, int fd, const struct iovec *parts, int count, uint64_t position)
{
    struct node *node = ud;
    int64_t left = atomic_fetch_sub(&node->writes_left, 1);
    size_t size = 0;
    for (int i = 0; i < count; i++) {
        size += parts[i].iov_len;
    }
    if (left <= 0) {
        return (ssize_t) size; /* the process is dead, so the result does not matter */
    }
    return pwritev(fd, parts, count, (off_t) position);
}

/* --- the state machine --- */

static void apply(struct node *self, const struct journal_entry *entry)
{
    struct nodes *nodes = self->nodes;
    uint64_t value = 0;
    ck_assert_uint_eq(entry->index, self->state.index + 1);
    ck_assert_uint_lt(entry->index, NODES_ENTRIES);
    if (entry->kind == KIND) {
        ck_assert_uint_ge(entry->payload.bytes.size, sizeof(value));
        memcpy(&value, entry->payload.bytes.data, sizeof(value));
        ck_assert_uint_eq(entry->base, value);
        ck_assert_uint_eq(entry->count, 1);
        ck_assert_uint_eq(entry->ts_us, value + 1);
        self->state.count++;
        self->state.hash = (self->state.hash ^ value) * 0x9e3779b97f4a7c15U;
    }
    self->state.index = entry->index;
    if (entry->index > nodes->last) {
        ck_assert_uint_eq(entry->index, nodes->last + 1);
        nodes->last = entry->index;
        nodes->value_at[entry->index] = value;
    }
    ck_assert_msg(nodes->value_at[entry->index] == value, "node %u applies another entry %u",
                  self->number, (unsigned) entry->index);
}

static void on_apply(void *ud, const struct journal_entry *entry, uint64_t position,
                     uint32_t frame_bytes)
{
    struct node *self = ud;
    ck_assert_uint_gt(position, 0);
    ck_assert_uint_gt(frame_bytes, 0);
    ck_assert_uint_eq(entry->index, replica_commit_index(self->replica));
    apply(self, entry);
}

static int on_replay(void *ud, const struct journal_entry *entry, uint64_t position,
                     uint32_t frame_bytes)
{
    (void) position, (void) frame_bytes;
    apply(ud, entry);
    return 0;
}

/* --- handlers --- */

static void on_poisoned(void *ud)
{
    ck_abort_msg("the journal of node %u has failed", ((struct node *) ud)->number);
}

static void on_send(void *ud, uint32_t to, struct span message)
{
    const struct node *self = ud;
    struct nodes *nodes = self->nodes;
    nodes->sent += message.size != RAFT_BEAT_BYTES;
    nodes->beats += message.size == RAFT_BEAT_BYTES;
    if (nodes->message_count < NODES_MESSAGES && prng_below(&nodes->prng, 1000) >= nodes->loss) {
        unsigned at = nodes->message_count++;
        nodes->message[at].to = to;
        nodes->message[at].from = self->number;
        nodes->message[at].bytes = payload_copy(message);
    }
}

static void on_lead(void *ud, uint64_t term)
{
    struct node *self = ud;
    ck_assert(!self->leads);
    ck_assert_uint_eq(replica_term(self->replica), term);
    self->leads = true;
}

static void on_follow(void *ud, struct raft_id leader)
{
    struct node *self = ud;
    ck_assert_uint_ne(leader.node, self->number);
    self->leads = false;
}

static void on_cut(void *ud, uint64_t from)
{
    struct node *self = ud;
    ck_assert_uint_gt(from, self->state.index);
    self->cuts++;
}

static void on_behind(void *ud, uint64_t index)
{
    ((struct node *) ud)->behind = index;
}

static void on_confirmed(void *ud, uint64_t round)
{
    (void) ud;
    ck_assert_uint_gt(round, 0);
}

/* --- starting and stopping nodes --- */

struct nodes *nodes_new(uint64_t seed)
{
    struct nodes *self = MEM_NEW(struct nodes);
    prng_init(&self->prng, seed);
    self->now = 1000000;
    for (unsigned i = 1; i <= NODES; i++) {
        struct node *node = &self->node[i];
        node->nodes = self;
        node->number = i;
        node->id = (struct raft_id){i, 1};
        (void) snprintf(node->dir, sizeof(node->dir), "%s/node-%u", test_folder(), i);
    }
    return self;
}

static void node_close(struct node *self)
{
    replica_close(&self->replica);
    replica_set_destroy(&self->set);
    journal_close(&self->journal);
    replica_found_release(&self->found);
    self->leads = false;
    self->behind = 0;
}

void nodes_free(struct nodes **self)
{
    for (unsigned i = 1; i <= NODES; i++) {
        node_close(&(*self)->node[i]);
    }
    for (unsigned i = 0; i < (*self)->message_count; i++) {
        payload_unref(&(*self)->message[i].bytes);
    }
    MEM_FREE(*self);
}

static void on_extent(void *ud, const struct extent *extent)
{
    replica_found_extent(&((struct node *) ud)->found, extent);
}

static void on_control(void *ud, const struct journal_entry *entry)
{
    ck_assert_int_eq(replica_found_hard(&((struct node *) ud)->found, entry), 0);
}

void node_open(struct nodes *self, unsigned number, bool is_alone,
               const struct raft_members *founders)
{
    struct node *node = &self->node[number];
    struct journal_recovery recovery;
    struct raft_config config;
    node->writes_left = INT64_MAX;
    node->ops = (struct fs_ops){.pwritev = on_pwritev, .ud = node};
    struct journal_options options = {.dir = node->dir,
                                      .file_bytes = 1 << 20,
                                      .reserve_bytes = 1 << 20,
                                      .queue_bytes_max = self->queue_bytes_max,
                                      .ops = &node->ops};
    struct journal_visitor visitor = {.on_extent = on_extent, .on_control = on_control, .ud = node};
    ck_assert_int_eq(journal_open(&options, &visitor, &recovery, &node->journal), 0);
    struct replica_handlers handlers = {.apply = on_apply,
                                        .poisoned = on_poisoned,
                                        .set_ud = node,
                                        .send = on_send,
                                        .lead = on_lead,
                                        .follow = on_follow,
                                        .cut = on_cut,
                                        .confirmed = on_confirmed,
                                        .behind = on_behind};
    node->set = replica_set_new(node->journal, &handlers);
    raft_config_init(&config);
    config.quiesce_after_us = NODES_IDLE_US;
    replica_set_configure(node->set, &config);
    replica_set_let_sleep(node->set, ++self->epoch);
    replica_set_advance(node->set, self->now);
    node->state = node->saved;
    uint64_t committed = replica_found_committed(&node->found);
    if (committed > node->state.index) {
        ck_assert_int_eq(replica_found_read(&node->found, node->journal, NODES_GROUP,
                                            node->state.index, committed, on_replay, node),
                         0);
    }
    if (is_alone && !node->found.has_hard) {
        node->replica =
            replica_open(node->set, NODES_GROUP, 1, replica_found_last(&node->found), node);
        node->leads = true;
        return;
    }
    ck_assert_int_eq(replica_open_member(node->set, NODES_GROUP, node->id, &node->found, founders,
                                         node, &node->replica),
                     0);
}

void nodes_found(struct nodes *self, unsigned count)
{
    struct raft_members members = {0};
    for (unsigned i = 1; i <= count; i++) {
        ck_assert_int_eq(raft_members_put(&members, self->node[i].id, RAFT_VOTER, 1), 0);
    }
    for (unsigned i = 1; i <= count; i++) {
        node_open(self, i, false, &members);
    }
}

void node_kill(struct nodes *self, unsigned number, unsigned writes)
{
    struct node *node = &self->node[number];
    if (node->journal != NULL) {
        node->writes_left = writes;
        replica_set_turn(node->set);
        journal_submit(node->journal);
        node_close(node);
    }
}

/* --- time --- */

static void work(struct node *self)
{
    replica_set_turn(self->set);
    journal_submit(self->journal);
    while (journal_queued_bytes(self->journal) != 0) {
        struct pollfd waiting = {.fd = journal_fd(self->journal), .events = POLLIN};
        ck_assert_int_ge(poll(&waiting, 1, 9000), 0);
        (void) replica_set_poll(self->set);
        replica_set_turn(self->set);
        journal_submit(self->journal);
    }
}

/* Copy the state from any node that is recent enough. */
static void catch_up(struct node *self)
{
    for (unsigned i = 1; i <= NODES; i++) {
        const struct node *other = &self->nodes->node[i];
        struct replica_hard base;
        struct raft_members members;
        if (i == self->number || other->journal == NULL || self->nodes->cut[i] ||
            other->state.index < self->behind || !replica_members(other->replica, &members)) {
            continue;
        }
        ck_assert_int_eq(replica_snapshot(other->replica, other->state.index, &base), 0);
        self->behind = 0;
        if (replica_restore(self->replica, &base) == 0) {
            self->state = self->saved = other->state;
            self->restores++;
        }
        return;
    }
}

static void deliver(struct nodes *self)
{
    unsigned count = self->message_count;
    for (unsigned i = 0; i < count; i++) {
        struct node *to = &self->node[self->message[i].to];
        bool is_dropped =
            (self->drops_large[to->number] || self->sends_small[self->message[i].from]) &&
            payload_span(self->message[i].bytes).size > RAFT_HEADER_BYTES;
        if (to->journal != NULL && !is_dropped && !self->cut[to->number] &&
            !self->cut[self->message[i].from]) {
            int error =
                replica_set_receive(to->set, self->now, payload_span(self->message[i].bytes));
            ck_assert_msg(error == 0 || error == ERR_NOT_FOUND, "%s", err_name(error));
        }
        payload_unref(&self->message[i].bytes);
    }
    self->message_count -= count;
    memmove(self->message, self->message + count, self->message_count * sizeof(self->message[0]));
}

void nodes_step(struct nodes *self)
{
    self->now += STEP_US;
    deliver(self);
    for (unsigned i = 1; i <= NODES; i++) {
        struct node *node = &self->node[i];
        if (node->journal == NULL) {
            continue;
        }
        replica_set_advance(node->set, self->now);
        work(node);
        if (node->behind != 0 && !self->cut[i]) {
            catch_up(node);
        }
    }
}

void nodes_run(struct nodes *self, raft_time us)
{
    for (raft_time until = self->now + us; self->now < until;) {
        nodes_step(self);
    }
}

unsigned nodes_leader(const struct nodes *self)
{
    unsigned leader = 0;
    uint64_t term = 0;
    for (unsigned i = 1; i <= NODES; i++) {
        const struct node *node = &self->node[i];
        if (node->journal != NULL && node->leads && replica_term(node->replica) > term) {
            leader = i;
            term = replica_term(node->replica);
        }
    }
    return leader;
}

unsigned nodes_wait_leader(struct nodes *self)
{
    for (unsigned i = 0; i < 2000 && nodes_leader(self) == 0; i++) {
        nodes_step(self);
    }
    ck_assert_uint_ne(nodes_leader(self), 0);
    return nodes_leader(self);
}

int node_propose(struct nodes *self, unsigned number, uint64_t *ret_index)
{
    uint64_t bytes[40] = {++self->next_value}; /* some of the values are large */
    size_t size = self->next_value % 10 == 0 ? sizeof(bytes) : sizeof(bytes[0]);
    LOCAL_BUF(content);
    buf_append(&content, span_make(bytes, size));
    while (content.size < self->large_bytes) {
        buf_append_byte(&content, 0);
    }
    struct payload *payload = payload_copy(buf_span(&content));
    struct slice slice = {payload, payload_span(payload)};
    int error = replica_propose(self->node[number].replica, KIND, bytes[0], 1, bytes[0] + 1, &slice,
                                ret_index);
    payload_unref(&payload);
    return error;
}

void nodes_put(struct nodes *self, unsigned count)
{
    uint64_t index = 0;
    for (unsigned i = 0; i < count;) {
        unsigned leader = nodes_wait_leader(self);
        if (node_propose(self, leader, &index) == 0) {
            i++;
        } else {
            nodes_step(self);
        }
    }
    nodes_run(self, 100000);
}

void nodes_change(struct nodes *self, const unsigned *numbers, unsigned count)
{
    struct raft_members target = {0};
    for (unsigned i = 0; i < count; i++) {
        (void) raft_members_put(&target, self->node[numbers[i]].id, RAFT_VOTER, 1);
    }
    for (unsigned i = 0; i < 4000; i++) {
        unsigned leader = nodes_wait_leader(self);
        int error = replica_set_members(self->node[leader].replica, &target);
        if (error == ERR_ALREADY) {
            return;
        }
        ck_assert_msg(error == 0 || error == ERR_AGAIN || error == ERR_THROTTLED, "%s",
                      err_name(error));
        nodes_step(self);
    }
    ck_abort_msg("the members do not change");
}

void nodes_agree(struct nodes *self)
{
    nodes_run(self, 1500000);
    unsigned leader = nodes_wait_leader(self);
    struct raft_members members;
    (void) replica_members(self->node[leader].replica, &members);
    for (unsigned i = 0; i < members.count; i++) {
        const struct node *node = &self->node[members.member[i].id.node];
        ck_assert_ptr_nonnull(node->journal);
        ck_assert_uint_eq(node->state.index, self->last);
        ck_assert_uint_eq(node->state.count, self->node[leader].state.count);
        ck_assert_uint_eq(node->state.hash, self->node[leader].state.hash);
    }
}
