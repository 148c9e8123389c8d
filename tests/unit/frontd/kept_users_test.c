/* The file with the users, for a frontd that starts while raftd is away. */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/clock_skip.h"
#include "tests/unit/frontd/member.h"

/* These tests fork beside running threads, and the thread sanitizer then allows no new ones. */
#ifndef __SANITIZE_THREAD__
enum { FILE_SIZE_MAX = 1 << 20, NO_QUORUM = 511 };
static const uint64_t LATE_US = UINT64_C(61000000); /* frontd no longer waits for raftd */
static const char FILE_NAME[] = "frontd-0.users";

/* Read a file in the run directory. */
static void read_file(const struct front *front, const char *name, struct buf *out)
{
    int dir_fd = fs_open_dir(front->run_dir);
    ck_assert_int_eq(fs_read_file(dir_fd, name, FILE_SIZE_MAX, out), 0);
    (void) close(dir_fd);
}

static bool contains(const struct buf *text, const char *part)
{
    return memmem(text->data, text->size, part, strlen(part)) != NULL;
}

/* Let a frontd write its users, and read the file. */
static void keep_users(struct member *member, struct buf *out)
{
    struct front front CLOSED_BY(front_close);
    test_allow_leaks(); /* the next frontd is a copy of this process, with all that it has */
    front_open_node(&front, NULL);
    member_begin(member, &front, "write");
    ck_assert_uint_eq(try_login(&front, member->token), OK);
    read_file(&front, FILE_NAME, out);
}

/* Start a frontd that has this file and no raftd. */
static void open_alone(struct front *front, struct span content, mode_t mode)
{
    const char *sets[] = {"timeouts.catalog=60s", NULL};
    front_open(front, sets);
    int dir_fd = fs_open_dir(front->run_dir);
    ck_assert_int_eq(fs_write_file(NULL, dir_fd, FILE_NAME, content), 0);
    ck_assert_int_eq(fchmodat(dir_fd, FILE_NAME, mode, 0), 0);
    (void) close(dir_fd);
    clock_skip()->monotonic_us += LATE_US;
}

TEST(a_frontd_that_starts_without_raftd_knows_the_users_until_raftd_returns)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct buf content CLOSED_BY(buf_release) = {0};
    struct member member;
    keep_users(&member, &content);
    ck_assert(contains(&content, "shop"));
    ck_assert(!contains(&content, member.token + TOKEN_SIZE - 20)); /* only its hash */
    open_alone(&front, buf_span(&content), 0600);
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    member_change(&member, RAILGUN__ACCESS__OP__REVOKE_TOKEN, "write");
    front_set_users(&front, users_bytes(member.users));
    fake_start(&front, &front.raftd, "raftd-0");
    client_expect_error(&client, 0, AUTH_EXPIRED);
    client_expect_end(&client);
    ck_assert_uint_eq(try_login(&front, member.token), AUTH_FAILED);
    users_destroy(&member.users);
}

/* frontd must name the file in its log, and let nobody in. */
static void expect_ignored(const struct member *member, struct span content, mode_t mode)
{
    struct front front CLOSED_BY(front_close);
    open_alone(&front, content, mode);
    ck_assert_uint_eq(try_login(&front, member->token), NO_QUORUM);
    (void) front_wait_for_log(&front, "the file with the users is ignored");
    ck_assert_uint_ne(front_count_in_log(&front, FILE_NAME), 0);
}

TEST(a_damaged_or_foreign_file_of_users_is_ignored)
{
    struct buf content CLOSED_BY(buf_release) = {0};
    struct member member;
    keep_users(&member, &content);
    expect_ignored(&member, buf_span(&content), 0644); /* others may have read it */
    expect_ignored(&member, span_make(content.data, content.size - 1), 0600);
    content.data[content.size / 2] ^= 1;
    expect_ignored(&member, buf_span(&content), 0600);
    expect_ignored(&member, span_of("something else"), 0600);
    users_destroy(&member.users);
}
#endif
