/* A wipe of a database: afterwards no file has a byte of an earlier value, and all rows are there,
 * also after a kill. */
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/store/bdb.h"
#include "common/store/fs.h"
#include "tests/lib/test.h"
#include "tests/unit/common/store/marks.h"

enum { ROWS = 600, LARGE_BYTES = 20000, CACHE_BYTES = 256 << 10 };

static const char *const names[] = {"streams", "groups", "ids", NULL};

static struct bdb *open_in(const char *parent)
{
    struct bdb *bdb = NULL;
    bool rebuilt = true;
    const char *dir = STR_FORMAT(400, "%s/db", parent);
    ck_assert_int_eq(bdb_open_wipeable(dir, CACHE_BYTES, names, 2, &rebuilt, &bdb), 0);
    ck_assert(!rebuilt);
    return bdb;
}

/* Every twentieth value needs overflow pages. Version 0 consists of marks. */
static struct span value_of(unsigned row, uint8_t version)
{
    static char bytes[LARGE_BYTES];
    size_t size = row % 20 == 0 ? LARGE_BYTES - row : 20 + row % 200;
    if (version == 0) {
        marks_fill(bytes, size);
    } else {
        memset(bytes, version, size);
    }
    return span_make(bytes, size);
}

static void put_rows(struct bdb *bdb, const char *name, unsigned count, uint8_t version)
{
    struct bdb_txn *txn;
    ck_assert_int_eq(bdb_begin(bdb, &txn), 0);
    for (unsigned row = 0; row < count; row++) {
        uint8_t key[8];
        bytes_put_big_u64(key, row);
        ck_assert_int_eq(
            bdb_put(bdb_table(bdb, name), txn, span_make(key, 8), value_of(row, version)), 0);
    }
    ck_assert_int_eq(bdb_commit(&txn), 0);
}

struct reading {
    unsigned count;
    uint8_t version; /* 0: that of the first row */
};

static int check_row(void *ud, struct span key, struct span value)
{
    struct reading *reading = ud;
    reading->version = reading->version != 0 ? reading->version : value.data[0];
    ck_assert_uint_eq(bytes_get_big_u64(key.data), reading->count);
    ck_assert(span_equal(value, value_of(reading->count++, reading->version)));
    return 0;
}

/* Returns the version, which all rows must have. */
static uint8_t check_rows(struct bdb *bdb, const char *name, unsigned count)
{
    struct reading reading = {0};
    ck_assert_int_eq(bdb_walk(bdb_table(bdb, name), (struct span){0}, check_row, &reading), 0);
    ck_assert_uint_eq(reading.count, count);
    return reading.version;
}

/* Write marks and replace them. The other table's pages go through the same cache meanwhile. */
static void leave_marks(struct bdb *bdb)
{
    put_rows(bdb, "streams", ROWS, 0);
    put_rows(bdb, "groups", ROWS, 0);
    put_rows(bdb, "ids", ROWS, 1);
    ck_assert_int_eq(bdb_checkpoint(bdb), 0);
    put_rows(bdb, "streams", ROWS, 1);
    put_rows(bdb, "groups", ROWS, 1);
    ck_assert_int_eq(bdb_checkpoint(bdb), 0);
}

/* Returns the number of steps. A checkpoint between the steps changes the seals. */
static unsigned wipe(struct bdb *bdb)
{
    unsigned steps = 1;
    int error;
    for (; (error = bdb_wipe_step(bdb)) == ERR_AGAIN; steps++) {
        ck_assert_int_eq(steps % 3 == 0 ? bdb_checkpoint(bdb) : 0, 0);
    }
    ck_assert_int_eq(error, 0);
    return steps;
}

static ino_t inode_of(const char *parent, const char *name)
{
    struct stat info;
    ck_assert_int_eq(stat(STR_FORMAT(400, "%s/db/%s", parent, name), &info), 0);
    return info.st_ino;
}

TEST(a_wipe_leaves_no_earlier_value_and_later_pages_inherit_none)
{
    const char *parent = test_folder();
    const char *bad = STR_FORMAT(400, "%s/db.bad-17", parent);
    struct bdb *bdb CLOSED_BY(bdb_close) = open_in(parent);
    leave_marks(bdb);
    ck_assert(marks_are_in(parent));
    ck_assert_int_eq(fs_make_dirs(bad), 0);
    ck_assert_int_eq(fs_save(bad, "streams.db", span_of(MARK)), 0);
    ino_t ids = inode_of(parent, "ids.db");

    ck_assert_uint_gt(wipe(bdb), 8);
    ck_assert(!marks_are_in(parent) && access(bad, F_OK) != 0);
    ck_assert_uint_eq(inode_of(parent, "ids.db"), ids);
    ck_assert_uint_eq(check_rows(bdb, "groups", ROWS), 1);
    put_rows(bdb, "streams", 2 * ROWS, 2);
    put_rows(bdb, "ids", 2 * ROWS, 2);
    bdb_close(&bdb);
    ck_assert(!marks_are_in(parent));
    bdb = open_in(parent);
    ck_assert_uint_eq(check_rows(bdb, "streams", 2 * ROWS), 2);
    ck_assert_uint_eq(check_rows(bdb, "groups", ROWS), 1);
}

TEST(a_wipe_also_takes_tables_that_were_not_created_as_wipeable)
{
    const char *parent = test_folder();
    struct bdb *bdb CLOSED_BY(bdb_close) = NULL;
    bool rebuilt = true;
    ck_assert_int_eq(bdb_open(STR_FORMAT(400, "%s/db", parent), 0, names, &rebuilt, &bdb), 0);
    put_rows(bdb, "streams", ROWS, 0);
    bdb_close(&bdb);
    bdb = open_in(parent);
    put_rows(bdb, "streams", ROWS, 1);
    (void) wipe(bdb);
    bdb_close(&bdb);
    ck_assert(!marks_are_in(parent));
    bdb = open_in(parent);
    ck_assert_uint_eq(check_rows(bdb, "streams", ROWS), 1);
}

/* Write new versions and wipe, until the process is killed. Reports each committed version. */
static void wipe_for_ever(const char *parent, uint8_t version, int report_fd)
{
    struct bdb *bdb = open_in(parent);
    for (;;) {
        put_rows(bdb, "streams", ROWS, ++version);
        do {
            ck_assert_int_eq(write(report_fd, &version, 1), 1);
        } while (bdb_wipe_step(bdb) == ERR_AGAIN);
    }
}

TEST_WITHIN(a_kill_at_any_moment_of_a_wipe_loses_no_row, 120)
{
    const char *parent = test_folder();
    struct prng lot;
    prng_init(&lot, test_seed());
    struct bdb *bdb CLOSED_BY(bdb_close) = open_in(parent);
    leave_marks(bdb);
    unsigned steps = wipe(bdb);
    uint8_t version = 1;
    for (unsigned round = 0; round < 3 * steps; round++) {
        int ends[2];
        bdb_close(&bdb);
        ck_assert_int_eq(pipe(ends), 0);
        pid_t child = fork();
        if (child == 0) {
            wipe_for_ever(parent, version, ends[1]);
        }
        (void) close(ends[1]);
        for (unsigned step = 0; step <= round % (steps + 2); step++) {
            ck_assert_int_eq(read(ends[0], &version, 1), 1);
        }
        (void) usleep((useconds_t) prng_below(&lot, 4000)); /* chooses the moment in the step */
        ck_assert_int_eq(kill(child, SIGKILL), 0);
        ck_assert_int_eq(waitpid(child, NULL, 0), child);
        (void) close(ends[0]);

        bdb = open_in(parent);
        uint8_t found = check_rows(bdb, "streams", ROWS);
        ck_assert_uint_ge(found, version);
        version = found;
        ck_assert_uint_eq(check_rows(bdb, "groups", ROWS), 1);
    }
    (void) wipe(bdb);
}
