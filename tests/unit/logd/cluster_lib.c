#include "tests/unit/logd/cluster_lib.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>
#include <zmq.h>

#include "common/base/err.h"
#include "common/bus/private.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/cluster/regroup.h"
#include "logd/records/cold.h"
#include "logd/recovery/database.h"
#include "logd/stream/lead.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/ports.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/pauses.h"

enum { READ_RATE_MS = 1 };

/* --- a disk that stops in the middle --- */

static ssize_t on_pwritev(void *ud, int fd, const struct iovec *parts, int count, uint64_t position)
{
    struct trio_node *self = ud;
    size_t size = 0;
    for (int i = 0; i < count; i++) {
        size += parts[i].iov_len;
    }
    if (atomic_fetch_sub(&self->writes_left, 1) <= 0) {
        return (ssize_t) size; /* the process is dead, so the result does not matter */
    }
    return pwritev(fd, parts, count, (off_t) position);
}

/* A new file of the journal gets its name after its header was written. */
static int on_rename(void *ud, int dir_fd, const char *from, const char *to)
{
    struct trio_node *self = ud;
    return atomic_load(&self->writes_left) <= 0 ? 0 : renameat(dir_fd, from, dir_fd, to);
}

/* Released files are renamed or deleted. If only one kind went on, the journal would get a gap. */
static int on_unlink(void *ud, int dir_fd, const char *name)
{
    struct trio_node *self = ud;
    return atomic_load(&self->writes_left) <= 0 ? 0 : unlinkat(dir_fd, name, 0);
}

/* The journal writes <seq>.begun without `ops`, so this file may name writes that were dropped. */
static void forget_dropped_writes(const struct trio_node *self)
{
    char pattern[sizeof(self->node.data_dir) + sizeof("/journal/*.begun")];
    glob_t found;
    (void) snprintf(pattern, sizeof(pattern), "%s/journal/*.begun", self->node.data_dir);
    if (atomic_load(&self->writes_left) < 0 && glob(pattern, 0, NULL, &found) == 0) {
        ck_assert_int_eq(unlink(found.gl_pathv[0]), 0);
        globfree(&found);
    }
}

/* --- one turn of all nodes --- */

static void on_pace(struct wheel_timer *timer, void *ud)
{
    const struct trio_node *self = ud;
    loop_timer_start(self->node.loop, timer, READ_RATE_MS); /* so that no loop waits for long */
}

void trio_turn(void *ud)
{
    struct trio *self = ud;
    /* Only the first running node may wait for events. Its timer ends the wait after at most 1
     * ms. */
    bool may_wait = true;
    for (unsigned i = 0; i < self->count; i++) {
        struct loop *loop = self->nodes[i].node.loop;
        if (self->nodes[i].runs) {
            if (!may_wait) {
                loop_wake(loop);
            }
            loop_turn(loop);
            may_wait = false;
        }
    }
}

void trio_run_until(struct trio *self, node_until_fn *is_true, void *ud)
{
    for (unsigned i = 0; i < self->count; i++) {
        if (self->nodes[i].runs) {
            node_run_until(&self->nodes[i].node, is_true, ud);
            return;
        }
    }
}

/* --- starting and stopping nodes --- */

static void make_keys(struct trio_node *self, uint32_t number)
{
    char public_text[41];
    char secret_text[41];
    ck_assert_int_eq(zmq_curve_keypair(public_text, secret_text), 0);
    ck_assert_ptr_nonnull(zmq_z85_decode(self->identity.public_key, public_text));
    ck_assert_ptr_nonnull(zmq_z85_decode(self->identity.secret_key, secret_text));
    self->identity.node = number;
}

/* Listen at the node's port, or at any free port if it has none. */
static void listen_somewhere(struct trio_node *self)
{
    int error = ERR_LOCKED;
    for (unsigned i = 0; i < 100 && error == ERR_LOCKED; i++) {
        if (self->cluster_port == 0) {
            self->cluster_port = ports_take();
        }
        error = bus_listen(self->node.bus, self->cluster_port, false);
        self->cluster_port = error == 0 ? self->cluster_port : 0;
    }
    ck_assert_int_eq(error, 0);
}

static void know(struct trio_node *self, const struct trio_node *other)
{
    struct bus_node node = {
        .node = other->identity.node, .host = "127.0.0.1", .cluster_port = other->cluster_port};
    memcpy(node.public_key, other->identity.public_key, BUS_KEY_SIZE);
    ck_assert_int_eq(bus_know_node(self->node.bus, &node), 0);
}

static void put_replica(const struct trio *self, struct buf *stream, uint32_t field,
                        struct raft_id id)
{
    const struct uuid *disk = &self->replicas.disks[id.node - 1][id.incarnation];
    size_t replica = pb_begin(stream, field);
    pb_append_varint(stream, CATALOG_REPLICA__NODE, id.node);
    pb_append_varint(stream, CATALOG_REPLICA__INCARNATION, id.incarnation);
    pb_append_bytes(stream, CATALOG_REPLICA__DISK, uuid_span(disk));
    pb_end(stream, replica);
}

static void describe(const struct trio *self, struct buf *changes)
{
    const struct trio_replicas *replicas = &self->replicas;
    struct buf stream CLOSED_BY(buf_release) = {0};
    struct uuid id = catalog_stream_id(TRIO_STREAM);
    pb_append_bytes(&stream, CATALOG_STREAM__NAME, span_of("trio"));
    pb_append_bytes(&stream, CATALOG_STREAM__STREAM_ID, uuid_span(&id));
    pb_append_varint(&stream, CATALOG_STREAM__LOG_GROUP, TRIO_STREAM);
    uint64_t version = self->version != 0 ? self->version : 1;
    pb_append_varint(&stream, CATALOG_STREAM__VERSION, version);
    struct span dedup = span_make((const uint8_t[]){DEDUP_SPEC__MODE << 3, 1}, 2);
    size_t spec = pb_begin(&stream, CATALOG_STREAM__SPEC);
    if (self->has_ids) {
        pb_append_bytes(&stream, STREAM_SPEC__DEDUP, dedup);
    }
    pb_append_varint(&stream, STREAM_SPEC__RESTORING, self->restoring == version);
    pb_end(&stream, spec);
    for (unsigned i = 0; i < TRIO && !self->is_single; i++) {
        put_replica(self, &stream, CATALOG_STREAM__FOUNDERS, (struct raft_id){i + 1, 1});
    }
    for (unsigned i = 0; i < replicas->wanted.count; i++) {
        put_replica(self, &stream, CATALOG_STREAM__PLACEMENT, replicas->wanted.member[i].id);
    }
    for (unsigned i = 0; i < replicas->members.count; i++) {
        put_replica(self, &stream, CATALOG_STREAM__MEMBERS, replicas->members.member[i].id);
    }
    pb_append_varint(&stream, CATALOG_STREAM__SETTLED, replicas->is_settled);
    pb_append_varint(&stream, CATALOG_STREAM__INCARNATION, replicas->incarnation);
    pb_append_bytes(changes, CATALOG_CHANGES__STREAMS, buf_span(&stream));
}

/* --- the catalogue changes the replicas --- */

void trio_tell(struct trio *self, unsigned number)
{
    struct node *node = &self->nodes[number].node;
    node->revision++;
    snapshot_begin(&node->changes, node->revision, false);
    if (self->level != 0) {
        catalog_level_append(&node->changes, self->level);
    }
    if (self->is_deleted) {
        pb_append_varint(&node->changes, CATALOG_CHANGES__STREAMS_DELETED, TRIO_STREAM);
    } else {
        describe(self, &node->changes);
    }
    if (self->nodes[number].runs && node->raft_link != NULL) {
        node_send_changes(node, &node->changes);
    }
}

void trio_tell_all(struct trio *self)
{
    for (unsigned i = 0; i < self->count; i++) {
        trio_tell(self, i);
    }
}

static void read_replicas(struct span meta, uint32_t number, struct raft_members *ret_members)
{
    struct pb_field field;
    memset(ret_members, 0, sizeof(*ret_members));
    while (pb_next(&meta, &field) == 1) {
        if (field.number == number) {
            struct raft_id id = {
                (uint32_t) pb_find_varint(field.bytes, CATALOG_REPLICA__NODE),
                (uint32_t) pb_find_varint(field.bytes, CATALOG_REPLICA__INCARNATION)};
            ck_assert_int_eq(raft_members_put(ret_members, id, RAFT_VOTER, 1), 0);
        }
    }
}

/* Does the same as raftd/catalog/replicas.c. */
static int take_report(struct trio_replicas *replicas, struct span meta)
{
    struct raft_members adds;
    struct raft_members members;
    uint64_t report = pb_find_varint(meta, CATALOG_REPLICAS__REPORT);
    read_replicas(meta, CATALOG_REPLICAS__ADDS, &adds);
    read_replicas(meta, CATALOG_REPLICAS__MEMBERS, &members);
    if (report <= replicas->report) {
        return ERR_ALREADY;
    }
    for (unsigned i = 0; i < adds.count; i++) {
        if (raft_members_find(&replicas->wanted, adds.member[i].id) == NULL) {
            return ERR_NOT_FOUND;
        }
        if (raft_members_find(&replicas->members, adds.member[i].id) == NULL &&
            replicas->members.count == replicas->members_max) {
            return ERR_QUOTA;
        }
        (void) raft_members_put(&replicas->members, adds.member[i].id, RAFT_VOTER, 1);
    }
    replicas->report = report;
    replicas->is_settled = false;
    if (members.count != 0) {
        replicas->is_settled = pb_find_varint(meta, CATALOG_REPLICAS__ALL_VOTE) != 0 &&
                               raft_members_equal(&members, &replicas->wanted);
        replicas->members = members;
        for (unsigned i = 0; i < replicas->wanted.count; i++) {
            (void) raft_members_put(&replicas->members, replicas->wanted.member[i].id, RAFT_VOTER,
                                    1);
        }
    }
    return 0;
}

static void on_catalog(void *ud, struct node *node, const struct bus_message *message)
{
    struct trio *self = ud;
    ck_assert_uint_eq(message->type, RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS);
    self->reports++;
    struct bus_outgoing out = {
        .type = message->type,
        .status = self->is_deleted ? ERR_NOT_FOUND : take_report(&self->replicas, message->meta)};
    ck_assert_int_eq(bus_reply(node->raft, message->ticket, &out), 0);
    if (!self->is_deleted) {
        trio_tell_all(self);
    }
}

void trio_place(struct trio *self, const uint32_t *incarnations)
{
    struct trio_replicas *replicas = &self->replicas;
    bool is_first = replicas->members.count == 0;
    memset(&replicas->wanted, 0, sizeof(replicas->wanted));
    for (unsigned i = 0; i < self->count; i++) {
        if (incarnations[i] > replicas->incarnation) {
            replicas->incarnation = incarnations[i];
        }
        if (incarnations[i] != 0) {
            struct uuid *disk = &replicas->disks[i][incarnations[i]];
            *disk = uuid_is_nil(disk) ? self->nodes[i].disk : *disk;
            (void) raft_members_put(&replicas->wanted, (struct raft_id){i + 1, incarnations[i]},
                                    RAFT_VOTER, 1);
        }
        if (is_first && i < TRIO && !self->is_single) {
            (void) raft_members_put(&replicas->members, (struct raft_id){i + 1, 1}, RAFT_VOTER, 1);
        }
    }
    if (replicas->members.count == 0) {
        (void) raft_members_put(&replicas->members, (struct raft_id){1, 1}, RAFT_VOTER, 1);
    }
    replicas->is_settled = false;
    trio_tell_all(self);
}

void trio_delete(struct trio *self)
{
    self->is_deleted = true;
    trio_tell_all(self);
}

static bool is_settled(void *ud)
{
    const struct trio *self = ud;
    return self->replicas.is_settled;
}

void trio_settle(struct trio *self)
{
    trio_run_until(self, is_settled, self);
}

static void name_machines(const struct trio *self, struct logd *logd)
{
    LOCAL_BUF(table);
    for (unsigned i = 0; self->count > TRIO && i < self->count; i++) {
        size_t node = pb_begin(&table, CLUSTER_TABLE__NODES);
        pb_append_varint(&table, CLUSTER_NODE__NODE, i + 1);
        pb_append_bytes(&table, CLUSTER_NODE__MACHINE, span_make(&"abc"[i % TRIO], 1));
        pb_end(&table, node);
    }
    regroup_take_nodes(logd->regroup, buf_span(&table));
}

void trio_start(struct trio *self, unsigned number)
{
    struct trio_node *own = &self->nodes[number];
    atomic_store(&own->writes_left, INT64_MAX);
    own->ops.pwritev = on_pwritev; /* `pread` stays as the test has set it */
    own->ops.renameat = on_rename;
    own->ops.unlinkat = on_unlink;
    own->ops.ud = own;
    own->node.options.journal.ops = &own->ops;
    ck_assert_int_eq(node_open(&own->node), 0);
    own->runs = true;
    name_machines(self, own->node.logd);
    own->disk = own->node.logd->disk;
    if (uuid_is_nil(&self->replicas.disks[number][1])) {
        self->replicas.disks[number][1] = own->disk;
    }
    wheel_timer_init(&own->read_rate, on_pace, own);
    loop_timer_start(own->node.loop, &own->read_rate, 0);
    ck_assert_int_eq(bus_set_identity(own->node.bus, &own->identity), 0);
    listen_somewhere(own);
    for (unsigned i = 0; i < self->count; i++) {
        if (self->nodes[i].runs && i != number) {
            know(own, &self->nodes[i]);
            know(&self->nodes[i], own);
        }
    }
}

void trio_init(struct trio *self)
{
    trio_init_nodes(self, TRIO);
}

void trio_init_nodes(struct trio *self, unsigned count)
{
    memset(self, 0, sizeof(*self));
    self->count = count;
    self->replicas.members_max = TRIO_MEMBERS_MAX;
    pauses_hide(true);
    static char folders[TRIO_NODES_MAX][400];
    for (unsigned i = 0; i < self->count; i++) {
        struct trio_node *own = &self->nodes[i];
        node_init(&own->node);
        (void) snprintf(folders[i], sizeof(folders[i]), "%s/%u", test_folder(), i + 1);
        own->node.folder = folders[i];
        own->node.number = i + 1;
        own->node.options.return_ms = UINT32_MAX; /* no leader changes by itself */
        ck_assert_int_eq(fs_make_dirs(folders[i]), 0);
        own->node.turn = trio_turn;
        own->node.turn_ud = self;
        own->node.on_catalog = on_catalog;
        make_keys(own, i + 1);
    }
}

void trio_open(struct trio *self)
{
    for (unsigned i = 0; i < self->count; i++) {
        trio_start(self, i); /* the node's loop does not run yet */
    }
    for (unsigned i = 0; i < self->count; i++) {
        struct node *node = &self->nodes[i].node;
        snapshot_begin(&node->changes, node->revision, false);
        describe(self, &node->changes);
    }
    for (unsigned i = 0; i < self->count; i++) {
        node_run_until(&self->nodes[i].node, node_is_up, &self->nodes[i].node);
    }
}

void trio_begin(struct trio *self)
{
    trio_init(self);
    trio_open(self);
}

struct save {
    const struct database *state;
    uint64_t number;
};

static bool has_saved(void *ud)
{
    const struct save *save = ud;
    return database_has_saved(save->state, save->number);
}

void trio_save(struct trio *self, unsigned number)
{
    struct database *state = self->nodes[number].node.logd->database;
    struct save save = {state, database_hurry(state)};
    trio_run_until(self, has_saved, &save);
}

void trio_kill(struct trio *self, unsigned number, unsigned writes)
{
    struct trio_node *own = &self->nodes[number];
    struct hash64 *others = own->node.bus->tcp.routes;
    struct bus_link *link;
    size_t cursor;
    test_allow_leaks(); /* its connections may be in the middle of a message */
    for (cursor = 0; (link = hash64_next(others, &cursor)) != NULL; cursor = 0) {
        (void) hash64_remove(others, link->path.route); /* bus_close would wait for them */
    }
    atomic_store(&own->writes_left, writes);
    own->node.logd->failed = true; /* a failed logd saves nothing when it ends */
    node_close(&own->node);
    forget_dropped_writes(own);
    own->runs = false;
}

void trio_end(struct trio *self)
{
    for (unsigned i = 0; i < self->count; i++) {
        if (self->nodes[i].runs) {
            trio_kill(self, i, 0);
        }
        node_release(&self->nodes[i].node);
    }
    pauses_hide(false);
}

/* --- the stream --- */

static struct stream *stream_at(const struct trio *self, unsigned number)
{
    const struct trio_node *own = &self->nodes[number];
    struct stream *stream = own->runs ? streams_find(own->node.logd, TRIO_STREAM) : NULL;
    return stream != NULL && stream->replica != NULL ? stream : NULL;
}

struct waiting {
    struct trio *trio;
    unsigned leader;
};

static bool has_leader(void *ud)
{
    struct waiting *waiting = ud;
    uint64_t term = 0;
    for (unsigned i = 0; i < waiting->trio->count; i++) {
        const struct stream *stream = stream_at(waiting->trio, i);
        if (stream != NULL && stream_leads(stream) && node_is_up(&waiting->trio->nodes[i].node) &&
            replica_term(stream->replica) >= term) {
            term = replica_term(stream->replica);
            waiting->leader = i;
        }
    }
    return term != 0;
}

unsigned trio_leader(struct trio *self)
{
    struct waiting waiting = {.trio = self};
    trio_run_until(self, has_leader, &waiting);
    return waiting.leader;
}

uint64_t trio_publish(struct trio *self, uint64_t first, uint32_t count)
{
    for (;;) {
        struct slice batch = batch_make("r", first, count, 100);
        struct answer answer CLOSED_BY(answer_clear);
        node_ask(&self->nodes[trio_leader(self)].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
                 TRIO_STREAM, (struct span){0}, &batch, &answer);
        slice_release(&batch);
        ck_assert_int_eq(answer.outcome, BUS_OK);
        if (answer.status == 0) {
            return meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET);
        }
        ck_assert_int_eq(answer.status, ERR_NOT_LEADER);
    }
}

void trio_check_records(struct trio *self, uint64_t to)
{
    while (!node_find_records(&self->nodes[trio_leader(self)].node, TRIO_STREAM, 1, to, 0)) {
        trio_turn(self); /* on a slow machine another node may lead now */
    }
}

static bool all_agree(void *ud)
{
    const struct trio *self = ud;
    const struct stream *first = NULL;
    for (unsigned i = 0; i < self->count; i++) {
        const struct stream *stream = stream_at(self, i);
        if (!self->nodes[i].runs) {
            continue;
        }
        first = first == NULL ? stream : first;
        if (stream == NULL || stream->applied_index != first->applied_index ||
            stream->next_offset != first->next_offset) {
            return false;
        }
    }
    return true;
}

/* A hash of what a reader would get from a replica. Damaged records are being repaired. */
static uint64_t content_of(struct trio *self, struct stream *stream)
{
    uint64_t hash = 0;
    for (uint64_t offset = stream->first_offset; offset < stream->next_offset;) {
        struct stream_page page = {0};
        struct batch_record record;
        uint64_t corrupt_last;
        int error = stream_read(stream, offset, UINT32_MAX, 1 << 20, &page, &corrupt_last);
        if (error == ERR_REMOVED) {
            offset = corrupt_last + 1;
            continue;
        }
        ck_assert(error == 0 || error == ERR_AGAIN);
        struct span rest = page.batch.bytes;
        for (uint32_t i = 0, time = 0; i < page.count; i++) {
            time += time + 1 < page.time_count && page.times[time + 1].after <= i;
            ck_assert_int_eq(batch_next(&rest, &record), 1);
            hash = hash_bytes(record.raw, hash ^ page.times[time].ts_us);
        }
        offset += page.count;
        stream_page_release(&page);
        if (error != 0) {
            trio_turn(self);
        }
    }
    return hash;
}

void trio_agree(struct trio *self)
{
    trio_run_until(self, all_agree, self);
    uint64_t first = 0;
    for (unsigned i = 0; i < self->count; i++) {
        struct stream *stream = stream_at(self, i);
        if (stream != NULL) {
            uint64_t hash = content_of(self, stream);
            first = first == 0 ? hash : first;
            ck_assert_uint_eq(hash, first);
        }
    }
}

void trio_restart(struct trio *trio, unsigned number)
{
    trio_kill(trio, number, 0);
    trio_start(trio, number);
    trio->nodes[number].node.revision--; /* a new revision would outdate the other nodes */
    trio_tell(trio, number);
    node_run_until(&trio->nodes[number].node, node_is_ready, &trio->nodes[number].node);
}
