/* A full disk: logd's data folder is a small tmpfs, in a mount namespace of the test. Without root,
 * the test is skipped. Publishes are refused, existing records can be read and acknowledged, and
 * publishing continues when there is room again. */
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/raw.h"
#include "tests/system/lib/web.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/scan.h"

enum {
    LONG = 30,
    MIB = 1 << 20,
    DISK_MIB = 40,
    BALLAST_MIB = 20,
    SMALL_BALLAST_MIB = 14, /* the records that fit beside it are larger than the working room */
    RECORD_BYTES = 32 << 10,
    CHANNEL = 1
};

/* Returns false, with a message, if this is not allowed here. */
static bool mount_small_disk(const struct node *node)
{
    char path[4096];
    char options[64];
    (void) snprintf(options, sizeof(options), "size=%dm,mode=0700", DISK_MIB);
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", node_path(node, "data/logd", path), "tmpfs", 0, options) != 0) {
        test_skip("a small disk cannot be mounted here");
        return false;
    }
    return true;
}

static bool ballast_fits(int fd, off_t bytes)
{
    struct statvfs disk;
    if (bytes == 0) {
        ck_assert_int_eq(fstatvfs(fd, &disk), 0);
        bytes = (off_t) (disk.f_bavail * disk.f_frsize);
    }
    return bytes == 0 || posix_fallocate(fd, 0, bytes) == 0;
}

/* Fill `bytes` of the disk (0: all free space) with file number `which`. logd may take space at the
 * same moment. */
static void ballast_put(const struct node *node, unsigned which, off_t bytes)
{
    char path[4096];
    char part[64];
    (void) snprintf(part, sizeof(part), "data/logd/ballast-%u", which);
    int fd = open(node_path(node, part, path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_msg(WAIT_FOR(ballast_fits(fd, bytes), LONG), "no room for ballast %u", which);
    (void) close(fd);
}

static void ballast_take(const struct node *node, unsigned which)
{
    char path[4096];
    char part[64];
    (void) snprintf(part, sizeof(part), "data/logd/ballast-%u", which);
    ck_assert_int_eq(unlink(node_path(node, part, path)), 0);
}

/* Publish until a record is refused. Returns the last offset that was stored. */
static uint64_t publish_until_full(struct raw *raw, const char *payload)
{
    uint64_t last = 0;
    int code = 0;
    for (unsigned i = 0; i < DISK_MIB * 2 * MIB / RECORD_BYTES; i++) {
        uint64_t offset = raw_publish(raw, "orders", payload, &code);
        if (code != 0) {
            ck_assert_int_eq(code, -ERR_STORAGE_FULL);
            return last;
        }
        ck_assert_uint_eq(offset, last + 1);
        last = offset;
    }
    ck_abort_msg("the disk takes more than it has");
}

static void expect_all(struct raw *raw, uint64_t last)
{
    struct raw_page page = {.next = 1};
    while (page.next <= last) {
        uint64_t wanted = page.next;
        raw_read(raw, "orders", wanted, &page);
        ck_assert_int_eq(page.code, 0);
        ck_assert_uint_eq(page.base, wanted);
        ck_assert_uint_eq(page.end, last + 1);
    }
    buf_release(&page.batch);
}

/* Take and acknowledge messages, durably, one by one. */
static void ack_some(struct raw *raw, uint64_t first, uint64_t count)
{
    struct raw_delivery delivery;
    for (uint64_t o = first; o < first + count; o++) {
        ck_assert(raw_credit(raw, CHANNEL, 1));
        ck_assert(raw_deliver(raw, CHANNEL, LONG, &delivery));
        ck_assert_uint_eq(delivery.base, o);
        ck_assert_int_eq(raw_ack(raw, CHANNEL, o, o, true), 0);
    }
}

static char *payload_new(void)
{
    char *payload = mem_new(RECORD_BYTES);
    memset(payload, 'p', RECORD_BYTES - 1);
    return payload;
}

static struct node *node_on_small_disk(void)
{
    struct node *node = node_new();
    if (!mount_small_disk(node)) {
        node_destroy(&node);
        return NULL;
    }
    node_set(node, NODE_LOGD, "journal.file_size=2M");
    node_set(node, NODE_LOGD, "journal.reserve=2M");
    node_set(node, NODE_LOGD, "journal.disk_free=3M");
    node_set(node, NODE_LOGD, "limits.batch_size=512k");
    node_set(node, NODE_LOGD, "history.seal=false");    /* it would free space */
    node_set(node, NODE_LOGD, "db.save_interval=50ms"); /* so that the database also writes */
    node_set(node, NODE_LOGD, "db.checkpoint_interval=1s");
    return node;
}

/* Does the status of logd say that the disk is full? */
static bool status_says_full(struct raw *raw)
{
    Railgun__DescribeOk *ok = raw_describe(raw, NULL, NULL);
    bool is_full = false;
    for (size_t i = 0; i < ok->node->n_daemons; i++) {
        const char *detail = ok->node->daemons[i]->detail;
        is_full = is_full || (detail != NULL && strstr(detail, "the disk is full") != NULL);
    }
    SCAN_FREE(&ok);
    return is_full;
}

TEST_WITHIN(a_full_disk_refuses_publishes_and_recovers_by_itself, 120)
{
    struct node *node = node_on_small_disk();
    int code = 0;
    if (node == NULL) {
        return;
    }
    ballast_put(node, 1, BALLAST_MIB * MIB);
    node_start_all(node);
    struct raw *raw = raw_open(node);
    char *payload = payload_new();
    raw_ensure(raw, "orders", "workers", 0);
    uint64_t last = publish_until_full(raw, payload);
    ck_assert_uint_gt(last, 50);

    raw_consume(raw, CHANNEL, "orders", "workers", 0);
    ack_some(raw, 1, 30); /* reading and acknowledging still work */
    expect_all(raw, last);
    ck_assert_uint_eq(raw_publish(raw, "orders", payload, &code), 0);
    ck_assert_int_eq(code, -ERR_STORAGE_FULL);
    ck_assert(node_logged(node, NODE_LOGD, "the disk is full"));
    ck_assert(status_says_full(raw));

    ballast_take(node, 1);
    for (uint64_t i = 1; i < 100; i++) {
        ck_assert(WAIT_FOR(raw_publish(raw, "orders", payload, &code) == last + i, LONG));
    }
    ck_assert(WAIT_FOR(node_logged(node, NODE_LOGD, "the disk has free space again"), LONG));
    ck_assert(WAIT_FOR(!status_says_full(raw), LONG));
    raw_close(&raw);
    mem_free(payload);
    node_down(&node);
}

TEST_WITHIN(an_old_record_of_another_stream_does_not_keep_the_space_of_a_deleted_one, 120)
{
    struct node *node = node_on_small_disk();
    struct raw_page page = {0};
    int code = 0;
    if (node == NULL) {
        return;
    }
    ballast_put(node, 1, SMALL_BALLAST_MIB * MIB);
    node_start_all(node);
    struct raw *raw = raw_open(node);
    char *payload = payload_new();
    raw_ensure(raw, "old", "workers", 0);
    raw_ensure(raw, "orders", "workers", 0);
    ck_assert_uint_eq(raw_publish(raw, "old", "first", &code), 1);
    (void) publish_until_full(raw, payload);
    raw_close(&raw);

    /* Less stays free than the tenth of the disk that chunks usually leave. */
    node_kill(node, NODE_LOGD);
    ballast_put(node, 2, 0);
    ballast_take(node, 1);
    ballast_put(node, 3, SMALL_BALLAST_MIB * MIB - 7 * MIB / 2);
    node_set(node, NODE_LOGD, "history.seal=true");
    node_restart(node, NODE_LOGD);
    node_expect(node, "$A stream delete orders --now --yes orders", OK);
    raw = raw_open(node);
    for (uint64_t offset = 2; offset < 100; offset++) { /* more than a file of the journal */
        ck_assert(WAIT_FOR(raw_publish(raw, "old", payload, &code) == offset, LONG));
    }
    raw_read(raw, "old", 1, &page);
    ck_assert(page.code == 0 && page.base == 1);
    buf_release(&page.batch);
    raw_close(&raw);
    mem_free(payload);
    node_down(&node);
}

/* Restart logd when it ends, as a supervisor does. */
static void keep_running(struct node *node)
{
    if (!node_is_running(node, NODE_LOGD)) {
        node_restart(node, NODE_LOGD);
    }
}

TEST_WITHIN(removing_records_makes_room_on_a_full_disk, 120)
{
    struct node *node = node_on_small_disk();
    struct raw_page page = {0};
    int code = 0;
    if (node == NULL) {
        return;
    }
    ballast_put(node, 1, SMALL_BALLAST_MIB * MIB);
    node_start_all(node);
    struct raw *raw = raw_open(node);
    char *payload = payload_new();
    raw_ensure(raw, "orders", NULL, 0);
    uint64_t last = publish_until_full(raw, payload);
    raw_close(&raw);

    node_kill(node, NODE_LOGD);
    ballast_put(node, 2, 0);
    ballast_take(node, 1);
    ballast_put(node, 3, SMALL_BALLAST_MIB * MIB - 7 * MIB / 2);
    node_set(node, NODE_LOGD, "history.seal=true");
    node_restart(node, NODE_LOGD);
    node_expect(node, "$A stream info orders", OK);
    raw = raw_open(node);
    ck_assert_uint_eq(raw_remove(raw, "orders", 2, last), last - 1);
    for (uint64_t offset = last + 1; offset < last + 100; offset++) {
        ck_assert(WAIT_FOR(raw_publish(raw, "orders", payload, &code) == offset, LONG));
    }
    raw_read(raw, "orders", 1, &page);
    ck_assert(page.code == 0 && page.base == 1);
    buf_release(&page.batch);
    raw_close(&raw);
    mem_free(payload);
    node_down(&node);
}

TEST_WITHIN(a_disk_without_a_single_byte_left_does_not_stop_a_node_for_good, 120)
{
    struct node *node = node_on_small_disk();
    struct raw_delivery delivery;
    int code = 0;
    if (node == NULL) {
        return;
    }
    ballast_put(node, 1, BALLAST_MIB * MIB);
    node_start_all(node);
    struct raw *raw = raw_open(node);
    char *payload = payload_new();
    raw_ensure(raw, "orders", "workers", 0);
    uint64_t last = publish_until_full(raw, payload);
    raw_consume(raw, CHANNEL, "orders", "workers", 0);
    ack_some(raw, 1, 10);
    ballast_put(node, 2, 0); /* fill the rest of the disk, as another program may do */

    node_restart(node, NODE_LOGD); /* logd must start although the disk is full */
    expect_all(raw, last);
    uint64_t acked = 10;
    for (uint64_t until = deadline_in(3); now_ms() < until && acked + 1 < last;) {
        keep_running(node);
        ck_assert(raw_credit(raw, CHANNEL, 1));
        if (!raw_deliver(raw, CHANNEL, LONG, &delivery)) {
            ck_abort_msg("nothing is delivered behind %lu", acked);
        }
        code = raw_ack(raw, CHANNEL, delivery.base, delivery.base, true);
        acked = code == 0 ? delivery.base : acked;
        ck_assert_msg(code == 0 || code == -ERR_TIMEOUT || code == -ERR_STALE_DELIVERY,
                      "ack of %lu: %d", delivery.base, code);
    }
    keep_running(node);
    ck_assert_uint_gt(acked, 10);
    expect_all(raw, last);

    ballast_take(node, 1);
    ballast_take(node, 2);
    ck_assert(WAIT_FOR(raw_publish(raw, "orders", payload, &code) == last + 1, LONG));
    keep_running(node);
    expect_all(raw, last + 1);
    raw_close(&raw);
    mem_free(payload);
    node_down(&node);
}

static bool has_metric(const struct node *node, const char *line)
{
    struct buf body CLOSED_BY(buf_release) = {0};
    return web_get(node, NODE_LOGD, "/metrics", &body) == 200 && strstr(buf_text(&body), line);
}

TEST_WITHIN(logd_goes_on_while_another_program_fills_the_disk, 120)
{
    enum { GROUPS = 40 };
    struct node *node = node_on_small_disk();
    struct raw_delivery delivery;
    char path[4096];
    int code = 0;
    if (node == NULL) {
        return;
    }
    ck_assert_int_eq(mount("none", node_path(node, "run", path), "tmpfs", 0, "size=1m,mode=0700"),
                     0);
    node_set(node, NODE_LOGD, "memory.ids=1M"); /* so that the database gets message IDs */
    /* The disk must still count as full if the database releases its reserved 4 MiB. */
    node_set(node, NODE_LOGD, "journal.disk_free=8M");
    node_start_all(node);
    struct raw *raw = raw_open(node);
    raw_ensure(raw, "orders", NULL, 0);
    ck_assert_uint_eq(raw_publish(raw, "orders", "first", &code), 1);
    node_expect(node, "$A bench publish ids --ids -n 60000 --size 16", 0);
    node_expect(node, "! cat /dev/zero > $D/data/logd/other", 0);
    node_expect(node, "$A dedup forget ids --all", 0);
    for (unsigned i = 0; i < GROUPS; i++) { /* each one gives the database something to save */
        char group[32];
        (void) snprintf(group, sizeof(group), "readers-%u", i);
        raw_ensure(raw, "orders", group, 0);
        raw_consume(raw, CHANNEL + i, "orders", group, 0);
        ck_assert(raw_credit(raw, CHANNEL + i, 1));
        ck_assert(raw_deliver(raw, CHANNEL + i, LONG, &delivery));
        ck_assert_int_eq(raw_ack(raw, CHANNEL + i, 1, 1, true), 0);
    }
    ck_assert(WAIT_FOR(status_says_full(raw), LONG));
    ck_assert(!node_logged(node, NODE_LOGD, "database failed"));

    node_kill(node, NODE_LOGD); /* it starts with its metrics, although RUN_DIR is full, too */
    node_expect(node, "! cat /dev/zero > $D/run/ballast", 0);
    node_run(node, NODE_LOGD);
    ck_assert(has_metric(node, "railgun_journal_full"));
    node_expect(node, "rm $D/run/ballast $D/data/logd/other", 0);
    ck_assert(WAIT_FOR(raw_publish(raw, "orders", "second", &code) == 2, LONG));
    raw_close(&raw);
    node_down(&node);
}

/* The database releases its reserve if the disk fills up during a write. */
TEST_WITHIN(logd_starts_after_another_program_has_taken_the_reserve_of_the_database, 120)
{
    struct node *node = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_start_all(node);
    node_expect(node, "$A stream ensure orders && echo first | $A pub orders", 0);
    node_kill(node, NODE_LOGD);
    node_expect(node, "rm $D/data/logd/db/room", 0);
    ballast_put(node, 0, 0);
    node_run(node, NODE_LOGD);
    node_expect(node, "$A read orders -n 1", 0);
    ballast_take(node, 0);
    ck_assert(WAIT_FOR(has_metric(node, "railgun_journal_full 0"), LONG));
    node_expect(node, "echo more | $A pub orders && test -s $D/data/logd/journal/reserve", 0);
    node_kill(node, NODE_LOGD); /* Berkeley DB has leaked memory when it failed to open */
    node_run(node, NODE_LOGD);
    node_down(&node);
}

/* The next start may need that space. */
TEST_WITHIN(ordinary_saves_on_a_full_disk_leave_the_reserve_of_the_database, 120)
{
    struct node *node = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_start_all(node);
    node_expect(node, "$A stream ensure orders && echo first | $A pub orders", 0);
    node_expect(node, "! cat /dev/zero > $D/data/logd/other", 0);
    node_expect(node, "for i in $(seq 60); do $A consume orders -g g$i -n 1 || exit; done", 0);
    node_expect(node, "sleep 3; test -s $D/data/logd/db/room", 0);
    node_expect(node, "rm $D/data/logd/other", 0);
    node_down(&node);
}

TEST_WITHIN(logd_starts_on_a_full_disk_with_more_message_ids_than_its_memory_holds, 120)
{
    struct node *node = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_start_all(node);
    node_expect(node, "$A bench publish ids --ids -n 120000 --size 16", 0);
    node_kill(node, NODE_LOGD);
    ballast_put(node, 0, 0);
    node_set(node, NODE_LOGD, "memory.ids=1M");
    node_run(node, NODE_LOGD);
    node_expect(node, "$A read ids -n 1", 0);
    ballast_take(node, 0);
    ck_assert(WAIT_FOR(has_metric(node, "railgun_journal_full 0"), LONG));
    node_expect(node, "echo more | $A pub ids", 0);
    ck_assert(!node_logged(node, NODE_LOGD, "database failed"));
    node_down(&node);
}

TEST_WITHIN(a_disk_too_small_for_the_settings_is_named_at_the_start, 60)
{
    struct node *node = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_start_all(node);
    ck_assert(!node_logged(node, NODE_LOGD, "the disk is too small"));
    node_stop_all(node);
    node_set(node, NODE_LOGD, "journal.file_size=32M");
    node_start_all(node);
    ck_assert(node_logged(node, NODE_LOGD, "the disk is too small"));
    node_down(&node);
}

TEST_WITHIN(records_can_be_removed_on_a_full_disk, 120)
{
    struct node *node CLOSED_BY(node_destroy) = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    ballast_put(node, 0, (off_t) BALLAST_MIB * MIB);
    node_start_all(node);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    char *payload = payload_new();
    raw_ensure(raw, "orders", NULL, 0);
    uint64_t last = publish_until_full(raw, payload);
    ballast_put(node, 1, 0);
    ck_assert_uint_eq(raw_remove(raw, "orders", 2, last), last - 1);
    mem_free(payload);
}

TEST_WITHIN(deleting_the_keys_of_a_table_makes_room_on_a_full_disk, 120)
{
    struct node *node CLOSED_BY(node_destroy) = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_set(node, NODE_LOGD, "history.seal=true");
    node_start_all(node);
    node_expect(node,
                "$A stream ensure t --table && $A put t first 1 && n=0 && "
                "while head -c 500000 /dev/urandom | $A put t k.$n; do n=$((n + 1)); done",
                OK);
    node_expect(node, "for key in $($A keys t 'k.*'); do $A del t $key || exit; done", OK);
    node_expect(node,
                "for n in $(seq 10); do until head -c 500000 /dev/urandom | $A put t k.$n; "
                "do sleep 0.1; done; done; $A get t first",
                OK);
}

TEST_WITHIN(a_full_disk_gets_the_room_of_removed_records_behind_a_file_of_kept_ones, 120)
{
    struct node *node CLOSED_BY(node_destroy) = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    node_set(node, NODE_LOGD, "journal.file_size=4M");
    node_set(node, NODE_LOGD, "journal.reserve=10M");
    node_set(node, NODE_LOGD, "journal.disk_free=8M");
    node_start_all(node);
    node_expect(node,
                "$A stream ensure kept && $A stream ensure t --table && for n in $(seq 9); do "
                "head -c 500000 /dev/urandom | $A put kept k.$n || exit; done; "
                "while head -c 500000 /dev/urandom | $A put t k.$n; do n=$((n + 1)); done",
                OK);
    ballast_put(node, 0, (off_t) 8 * MIB);
    ballast_put(node, 1, 0);
    ballast_take(node, 0);
    node_kill_all(node);
    node_set(node, NODE_LOGD, "history.seal=true");
    node_start_all(node);
    node_expect(node,
                "for key in $($A keys t); do $A del t $key || exit; done; "
                "until $A put t a 1; do sleep 0.1; done; [ $($A keys kept | wc -l) = 9 ]",
                OK);
}

static void ballast_leave(const struct node *node, unsigned which, off_t free_bytes)
{
    char path[4096];
    struct statvfs disk;
    ck_assert_int_eq(statvfs(node_path(node, "data/logd", path), &disk), 0);
    off_t bytes = (off_t) (disk.f_bavail * disk.f_frsize) - free_bytes;
    if (bytes > 0) {
        ballast_put(node, which, bytes);
    }
}

/* The table t has the keys k.1 to k.60, of which at least the first 30 are in chunks. */
static void fill_around_chunks(struct node *node, off_t free_bytes)
{
    char chunks[4096];
    node_set(node, NODE_LOGD, "journal.file_size=1M"); /* so that the journal gives little back */
    node_set(node, NODE_LOGD, "journal.reserve=1M");
    node_set(node, NODE_LOGD, "journal.disk_free=20M");
    node_set(node, NODE_LOGD, "limits.batch_size=256k");
    node_set(node, NODE_LOGD, "limits.record_size=128k");
    node_set(node, NODE_LOGD, "history.seal=true");
    node_set(node, NODE_LOGD, "history.journal=2M");
    node_start_all(node);
    node_expect(node,
                STR_FORMAT(4500,
                           "$A stream ensure t --table && for n in $(seq 60); do "
                           "head -c 100000 /dev/urandom | $A put t k.$n || exit; done; "
                           "until [ $(du -sk %s | cut -f1) -gt 3000 ]; do sleep 0.1; done",
                           node_path(node, "data/logd/chunks", chunks)),
                OK);
    ballast_leave(node, 0, (off_t) 4 * MIB);
    node_expect(node, "while head -c 100000 /dev/urandom | $A put t late; do :; done", OK);
    ballast_leave(node, 1, free_bytes);
}

TEST_WITHIN(chunks_shrink_on_a_disk_that_another_program_has_nearly_filled, 120)
{
    char chunks[4096];
    struct node *node CLOSED_BY(node_destroy) = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    fill_around_chunks(node, MIB);
    node_expect(
        node,
        STR_FORMAT(4500,
                   "for key in $($A keys t | grep -v '1$'); do $A del t $key || exit; done; "
                   "until [ $(du -sk %s | cut -f1) -lt 1500 ]; do sleep 0.1; done; "
                   "[ $($A get t k.11 | wc -c) -ge 100000 ]",
                   node_path(node, "data/logd/chunks", chunks)),
        OK);
}

TEST_WITHIN(chunks_shrink_although_the_journal_has_nothing_to_give_back, 120)
{
    char chunks[4096];
    struct node *node CLOSED_BY(node_destroy) = node_on_small_disk();
    if (node == NULL) {
        return;
    }
    fill_around_chunks(node, (off_t) 3 * MIB);
    node_expect(node,
                STR_FORMAT(4500,
                           "oldest=$(ls %s/*.rgc | head -n 1); "
                           "for n in $(seq 30 | grep -v '[16]$'); do $A del t k.$n || exit; done; "
                           "while [ -e $oldest ]; do sleep 0.1; done; "
                           "[ $($A get t k.11 | wc -c) -ge 100000 ]",
                           node_path(node, "data/logd/chunks", chunks)),
                OK);
}
