/* Damage in the journal of one of three replicas: the others have the records. */
/* @rooms logd/repair */
#include "tests/unit/logd/cluster_lib.h"

#include "common/replica/private.h"
#include "logd/records/cold.h"
#include "logd/stream/lead.h"
#include "tests/lib/test.h"

enum { RECORDS = 20, FRAME_HEADER = 80 };

struct place {
    uint64_t offset;
    uint64_t position;
};

static int on_entry(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    struct place *place = ud;
    (void) frame_bytes;
    if (entry->count != 0 && entry->base == place->offset) {
        place->position = position;
    }
    return 0;
}

/* Find the frame of a record in the node's journal. */
static uint64_t find_record(struct node *node, uint64_t offset)
{
    const struct stream *stream = node_stream(node, TRIO_STREAM);
    const struct extent *extent = extents_find_offset(&stream->extents, offset);
    struct place place = {.offset = offset};
    bool is_damaged;
    ck_assert_int_eq(cold_walk(stream->logd->journal, extent, on_entry, &place, &is_damaged), 0);
    ck_assert_uint_ne(place.position, 0);
    return place.position;
}

struct scene {
    struct trio trio;
    unsigned number; /* the node whose disk gets damaged */
    uint64_t first;  /* the offsets of the last records */
    uint64_t next;
};

static struct node *node_of(struct scene *self)
{
    return &self->trio.nodes[self->number].node;
}

/* Publish until the node's database has the new records. `is_committed`: its saved commit index
 * includes them, too; otherwise, it includes none of them. */
static void publish(struct scene *self, unsigned batches, uint32_t count, bool is_committed)
{
    const struct stream *stream = node_stream(node_of(self), TRIO_STREAM);
    const struct core *core = stream->replica->core;
    uint64_t index;
    do { /* repeat it if an election has caused a save of the commit index */
        index = stream->applied_index;
        self->first = self->next;
        for (unsigned i = 0; i < batches; i++, self->next += count) {
            ck_assert_uint_eq(trio_publish(&self->trio, self->next, count), self->next);
        }
        trio_agree(&self->trio);
        if (is_committed) {
            ck_assert_int_eq(replica_renew(core->replica), 0);
        }
        trio_save(&self->trio, self->number);
    } while ((core->hard.commit > index) != is_committed);
}

static void begin(struct scene *self)
{
    trio_open(&self->trio);
    self->number = (trio_leader(&self->trio) + 1) % TRIO;
    self->next = 1;
}

/* Stop the node, damage its copy of a record, and start it again. */
static void damage(struct scene *self, uint64_t offset, bool has_database)
{
    struct node *node = node_of(self);
    uint64_t position = find_record(node, offset);
    trio_kill(&self->trio, self->number, 1000);
    if (!has_database) {
        node_remove_db(node);
    }
    node_damage(node, position + FRAME_HEADER + 10);
    trio_start(&self->trio, self->number);
}

static bool is_suspect(struct scene *self)
{
    struct raft_status status;
    raft_status_read(node_stream(node_of(self), TRIO_STREAM)->replica->core->raft, &status);
    return status.suspect;
}

/* Let the node that was damaged lead, and read these records from it. */
static void check_records(struct scene *self, uint64_t from, uint64_t to)
{
    do {
        for (unsigned leader; (leader = trio_leader(&self->trio)) != self->number;) {
            struct node *node = &self->trio.nodes[leader].node;
            (void) replica_transfer(node_stream(node, TRIO_STREAM)->replica,
                                    (struct raft_id){self->number + 1, 1});
            trio_turn(&self->trio);
        }
    } while (!node_find_records(node_of(self), TRIO_STREAM, from, to, 0));
}

static void check_damage(bool has_database, bool is_committed)
{
    const uint64_t places[] = {0, RECORDS / 2, RECORDS - 1};
    for (unsigned i = 0; i < 3; i++) {
        struct scene scene = {0};
        trio_init(&scene.trio);
        begin(&scene);
        publish(&scene, RECORDS, 1, is_committed);
        uint64_t damaged = scene.first + places[i];
        damage(&scene, damaged, has_database);
        /* a replica that may lack committed records must not vote */
        ck_assert_int_eq(is_suspect(&scene), !is_committed);
        check_records(&scene, 1, scene.next);
        const struct stream *stream = node_stream(node_of(&scene), TRIO_STREAM);
        ck_assert_uint_eq(stream->next_offset, scene.next);
        ck_assert_ptr_null(stream->corrupt);
        ck_assert_uint_eq(trio_publish(&scene.trio, scene.next, 1), scene.next);
        trio_end(&scene.trio);
    }
}

TEST_WITHIN(a_replica_gets_damaged_records_again_from_the_leader, 60)
{
    check_damage(true, false);
}

TEST_WITHIN(a_replica_without_a_database_gets_damaged_records_again_from_the_leader, 60)
{
    check_damage(false, false);
}

TEST_WITHIN(a_damaged_committed_record_is_copied_from_another_replica, 60)
{
    check_damage(true, true);
}

TEST_WITHIN(without_a_database_a_damaged_committed_record_is_copied_from_another_replica, 60)
{
    check_damage(false, true);
}

/* Files that are full have an index and are not read at the start. */
TEST_WITHIN(a_replica_gets_records_of_a_damaged_older_file_again, 60)
{
    struct scene scene = {0};
    trio_init(&scene.trio);
    for (unsigned i = 0; i < TRIO; i++) {
        scene.trio.nodes[i].node.options.journal.file_bytes = 1 << 20;
        scene.trio.nodes[i].node.options.limits.batch_bytes_max = 256 << 10;
    }
    begin(&scene);
    publish(&scene, 12, 1000, false);
    damage(&scene, scene.first + 1000, true);
    check_records(&scene, 1, scene.next);
    trio_end(&scene.trio);
}

/* The leader no longer has the damaged entries in memory. */
TEST_WITHIN(a_replica_copies_damaged_records_that_the_leader_has_only_on_disk, 60)
{
    struct scene scene = {0};
    trio_init(&scene.trio);
    begin(&scene);
    publish(&scene, RECORDS, 1, false);
    damage(&scene, scene.first + 2, true);
    uint64_t index = node_stream(node_of(&scene), TRIO_STREAM)->applied_index;
    trio_kill(&scene.trio, scene.number, 0); /* before it has received anything */
    struct node *leader;
    do {
        ck_assert_uint_eq(trio_publish(&scene.trio, scene.next, 4000), scene.next);
        scene.next += 4000;
        leader = &scene.trio.nodes[trio_leader(&scene.trio)].node;
    } while (node_stream(leader, TRIO_STREAM)->replica->core->trail.base <= index);
    trio_start(&scene.trio, scene.number);
    trio_agree(&scene.trio);
    check_records(&scene, 1, scene.next);
    trio_end(&scene.trio);
}

/* Nobody can send the record again, and the others must remain readable. */
TEST_WITHIN(the_last_replica_of_a_stream_loses_only_its_damaged_record, 60)
{
    struct scene scene = {.next = 2};
    trio_begin(&scene.trio);
    (void) trio_publish(&scene.trio, 1, 1);
    trio_place(&scene.trio, (uint32_t[TRIO]){1, 0, 0});
    trio_settle(&scene.trio);
    for (; scene.next <= RECORDS; scene.next++) {
        ck_assert_uint_eq(trio_publish(&scene.trio, scene.next, 1), scene.next);
    }
    ck_assert_uint_eq(trio_leader(&scene.trio), 0);
    damage(&scene, RECORDS / 2, true);
    ck_assert_uint_eq(trio_publish(&scene.trio, RECORDS + 1, 1), RECORDS + 1);
    ck_assert_uint_eq(ranges_total(node_stream(node_of(&scene), TRIO_STREAM)->corrupt), 1);
    check_records(&scene, 1, RECORDS / 2);
    check_records(&scene, RECORDS / 2 + 1, RECORDS + 2);
    trio_end(&scene.trio);
}

static struct node_sector sector;

static ssize_t pread_with_bad_sector(void *ud, int fd, void *data, size_t size, uint64_t position)
{
    (void) ud;
    return node_read_around(&sector, fd, data, size, position);
}

TEST_WITHIN(a_replica_copies_the_records_in_a_bad_sector_from_others, 60)
{
    struct scene scene = {0};
    trio_init(&scene.trio);
    begin(&scene);
    publish(&scene, 3, 1000, false);
    sector.position = (find_record(node_of(&scene), scene.first + 1000) & UINT32_MAX) + 50000;
    trio_kill(&scene.trio, scene.number, 1000);
    scene.trio.nodes[scene.number].ops.pread = pread_with_bad_sector;
    trio_start(&scene.trio, scene.number);
    ck_assert(is_suspect(&scene)); /* it has noticed the damage */
    check_records(&scene, 1, scene.next);
    trio_end(&scene.trio);
}
