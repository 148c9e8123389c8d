/* What a witness records of its own directory. */
#include "common/daemon/witness.h"

#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/daemon/starts.h"
#include "common/store/fs.h"
#include "tests/lib/test.h"

enum { RECOVERED = 100, KNOWN = 200, WRITTEN = 300 };

static uint64_t read_position(void *ud)
{
    return *(const uint64_t *) ud;
}

static struct starts read_own(int dir_fd)
{
    struct buf content CLOSED_BY(buf_release) = {0};
    struct starts_seen lists CLOSED_BY(starts_release) = {0};
    ck_assert_int_eq(fs_read_file(dir_fd, "starts", 1 << 20, &content), 0);
    ck_assert_int_eq(starts_read_file(buf_span(&content), &lists), 0);
    return lists.items[0];
}

/* The directory is a copy from its last start, which the peers have seen reach more. */
TEST(a_start_on_a_full_disk_does_not_hide_an_old_copy)
{
    struct loop *loop CLOSED_BY(loop_destroy) = loop_new();
    struct witness *witness CLOSED_BY(witness_close) = NULL;
    struct buf text CLOSED_BY(buf_release) = {0};
    struct starts known = {.disk = uuid_random()};
    uint64_t position = RECOVERED;
    const struct witness_options options = {
        .loop = loop, .data_dir = test_folder(), .position = read_position, .ud = &position};
    buf_printf(&text, "%s/journal", options.data_dir);
    ck_assert_int_eq(fs_make_dirs(buf_text(&text)), 0);
    int dir_fd = fs_open_dir(buf_text(&text));
    starts_begin(&known, 7, 0, 1);
    starts_write_file(&known, 1, &text);
    ck_assert_int_eq(fs_write_file(NULL, dir_fd, "starts", buf_span(&text)), 0);
    ck_assert(starts_reach(&known, KNOWN));

    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &limit), 0);
    ck_assert(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    /* an assertion writes to a file, so there is none while the limit holds */
    int error = setrlimit(RLIMIT_FSIZE, &(struct rlimit){0, limit.rlim_max});
    error = error != 0 ? error : witness_open(&options, &known.disk, &witness);
    position = WRITTEN;
    loop_turn(loop); /* the first retry fails, too */
    error = setrlimit(RLIMIT_FSIZE, &limit) != 0 ? -1 : error;
    ck_assert_int_eq(error, 0);
    ck_assert_uint_eq(read_own(dir_fd).count, 1);
    ck_assert_uint_eq(witness_position(witness), RECOVERED);

    while (witness_position(witness) != WRITTEN) {
        loop_turn(loop);
    }
    struct starts own = read_own(dir_fd);
    ck_assert_uint_eq(own.count, 2);
    ck_assert_uint_eq(own.items[0].reached, RECOVERED);
    ck_assert(starts_is_old(&own, &known));
    ck_assert_int_eq(close(dir_fd), 0);
}
