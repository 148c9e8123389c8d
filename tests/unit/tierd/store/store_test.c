/* store: both kinds of stores behave in the same way; and what S3 does when requests fail. */
#include "tierd/store/store.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "tests/lib/test.h"
#include "tests/unit/tierd/store/service.h"
#include "tierd/store/check.h"
#include "tierd/store/s3_exchange.h"

static const char ONE[] = "s/01/aa.rgc";
static const char TWO[] = "s/01/ab.rgc";

static struct store *open_folder(const char *path)
{
    char address[600];
    (void) snprintf(address, sizeof(address), "dir:%s", path);
    return open_or_fail(address, NULL);
}

static void add_name(void *ud, const char *name, uint64_t size)
{
    buf_printf(ud, "%s=%u ", name, (unsigned) size);
}

/* The names and sizes of a list; ends with "..." if there are more. */
static const char *list(struct store *store, const char *prefix, const char *after, size_t limit)
{
    static struct buf names;
    bool has_more = false;
    const struct store_query query = {prefix, after, limit, add_name, &names, STORE_CLEANS_NOTHING};
    buf_reset(&names);
    int error = store_list(store, &query, &has_more);
    ck_assert_msg(error == 0, "%s: %s", err_name(error), store_problem(store));
    buf_append_text(&names, has_more ? "..." : "");
    return buf_text(&names);
}

static void put(struct store *store, const char *name, const char *content)
{
    ck_assert_msg(store_put(store, name, span_of(content)) == 0, "%s", store_problem(store));
}

static const char *get(struct store *store, const char *name, uint64_t position, uint64_t size)
{
    static struct buf content;
    uint64_t object_size = 0;
    buf_reset(&content);
    int error = store_get(store, name, position, size, &content, &object_size);
    ck_assert_msg(error == 0, "%s: %s", err_name(error), store_problem(store));
    buf_printf(&content, "/%u", (unsigned) object_size);
    return buf_text(&content);
}

/* Everything that a store promises when nothing fails. */
static void check_promises(struct store *store)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    uint64_t object_size = 0;
    ck_assert_str_eq(list(store, "", "", 10), "");
    ck_assert_int_eq(store_get(store, ONE, 0, 0, &out, &object_size), ERR_NOT_FOUND);
    put(store, ONE, "0123456789");
    put(store, TWO, "");
    put(store, "s/0-", "x");
    put(store, "s/02/a", "xx");
    put(store, "t", "xxx");
    ck_assert_str_eq(get(store, ONE, 0, 0), "0123456789/10");
    ck_assert_str_eq(get(store, ONE, 2, 3), "234/10");
    ck_assert_str_eq(get(store, ONE, 8, 100), "89/10");
    ck_assert_str_eq(get(store, ONE, 8, 0), "89/10");
    ck_assert_int_eq(get(store, ONE, 10, 1)[0], '/'); /* some stores do not tell the size now */
    ck_assert_str_eq(get(store, TWO, 0, 0), "/0");
    ck_assert_str_eq(list(store, "", "", 10), "s/0-=1 s/01/aa.rgc=10 s/01/ab.rgc=0 s/02/a=2 t=3 ");
    ck_assert_str_eq(list(store, "", "", 5), "s/0-=1 s/01/aa.rgc=10 s/01/ab.rgc=0 s/02/a=2 t=3 ");
    ck_assert_str_eq(list(store, "", "s/0-", 2), "s/01/aa.rgc=10 s/01/ab.rgc=0 ...");
    ck_assert_str_eq(list(store, "s/01/", "", 1), "s/01/aa.rgc=10 ...");
    ck_assert_str_eq(list(store, "s/01/", ONE, 1), "s/01/ab.rgc=0 ");
    ck_assert_str_eq(list(store, "s/01/", "s/01/aa~", 10), "s/01/ab.rgc=0 ");
    ck_assert_str_eq(list(store, "s/none/", "", 1), "");
    ck_assert_int_eq(store_delete(store, ONE), 0);
    ck_assert_int_eq(store_delete(store, ONE), 0);
    ck_assert_int_eq(store_delete(store, "none/x"), 0);
    ck_assert_str_eq(list(store, "s/01/", "", 10), "s/01/ab.rgc=0 ");
}

TEST(a_folder_stores_reads_lists_and_deletes)
{
    struct store *store CLOSED_BY(store_close) = open_folder(test_folder());
    check_promises(store);
}

TEST_WITH(service, a_bucket_stores_reads_lists_and_deletes)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    check_promises(store);
}

/* `make store` names one. */
TEST(a_real_store_behaves_in_the_same_way)
{
    enum { LARGE = 8 << 20 };
    const char *address = getenv("RAILGUN_TEST_STORE");
    struct buf problem CLOSED_BY(buf_release) = {0};
    struct buf large CLOSED_BY(buf_release) = {0};
    struct buf read CLOSED_BY(buf_release) = {0};
    struct store *store CLOSED_BY(store_close) = NULL;
    uint64_t object_size = 0;
    if (address == NULL) {
        return;
    }
    const struct store_options options = {.address = address};
    ck_assert_msg(store_open(&options, &problem, &store) == 0, "%s", buf_text(&problem));
    check_promises(store);
    for (uint32_t i = 0; i < LARGE / sizeof(i); i++) {
        buf_append(&large, span_make(&i, sizeof(i)));
    }
    ck_assert_int_eq(store_put(store, "large", buf_span(&large)), 0);
    ck_assert_int_eq(store_get(store, "large", 0, 0, &read, &object_size), 0);
    ck_assert(span_equal(buf_span(&large), buf_span(&read)));
    ck_assert_int_eq(store_delete(store, "large"), 0);
    ck_assert_int_eq(store_delete(store, TWO), 0);
    ck_assert_int_eq(store_delete(store, "s/0-"), 0);
    ck_assert_int_eq(store_delete(store, "s/02/a"), 0);
    ck_assert_int_eq(store_delete(store, "t"), 0);
    ck_assert_str_eq(list(store, "", "", 10), "");
}

TEST(invalid_names_are_refused)
{
    static const char *const names[] = {"",      "/",       "a/",  "/a",
                                        "a//b",  "..",      "a/.", ".tmp",
                                        "a.tmp", "a.tmp/b", "a b", "1/2/3/4/5/6/7/8/9"};
    struct store *store CLOSED_BY(store_close) = open_folder(test_folder());
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        ck_assert_msg(store_put(store, names[i], span_of("x")) == ERR_BAD_REQUEST, "%s", names[i]);
    }
}

TEST(a_folder_with_more_files_than_one_list_is_listed_in_order)
{
    enum { FILES = 1100 };
    char name[32];
    char after[32] = "";
    unsigned count = 0;
    const char *folder = test_folder();
    struct store *store CLOSED_BY(store_close) = open_folder(folder);
    ck_assert_int_eq(chdir(folder), 0);
    ck_assert_int_eq(mkdir("f", 0700), 0);
    for (unsigned i = 0; i < FILES; i++) { /* empty folders come first: they are passed over */
        (void) snprintf(name, sizeof(name), "a%04u", i);
        ck_assert_int_eq(mkdir(name, 0700), 0);
        (void) snprintf(name, sizeof(name), "f/%04u", (i * 7) % FILES);
        FILE *file = fopen(name, "we");
        ck_assert_ptr_nonnull(file);
        (void) fclose(file);
    }
    for (;;) {
        const char *names = list(store, "", after, 500);
        bool has_more = strstr(names, "...") != NULL;
        while (sscanf(names, "%31[^=]=0 ", name) == 1 && name[0] == 'f') {
            char expected[32];
            (void) snprintf(expected, sizeof(expected), "f/%04u", count++);
            ck_assert_str_eq(name, expected);
            (void) snprintf(after, sizeof(after), "%s", name);
            names = strchr(names, ' ') + 1;
        }
        if (!has_more) {
            break;
        }
    }
    ck_assert_uint_eq(count, FILES);
}

/* The time of the file's last write, in minutes before now. */
static void age(const char *name, unsigned minutes)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = time(NULL) - 60L * minutes}};
    int fd = open(name, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(futimens(fd, times), 0);
    ck_assert_int_eq(close(fd), 0);
}

/* Another node may be writing the newer ones. */
TEST(only_old_files_of_interrupted_uploads_are_deleted)
{
    const char *folder = test_folder();
    struct buf names CLOSED_BY(buf_release) = {0};
    struct store *store CLOSED_BY(store_close) = open_folder(folder);
    struct store_query query = {"s/01/", "", 10, add_name, &names, STORE_CLEANS_NOTHING};
    bool has_more = false;
    put(store, ONE, "x");
    ck_assert_int_eq(chdir(folder), 0);
    age("s/01/old.tmp", 6);
    age("s/01/new.tmp", 3);
    age(ONE, 6);
    const struct timespec long_ago[2] = {0}; /* the folder has not changed since */
    ck_assert_int_eq(utimensat(AT_FDCWD, "s/01", long_ago, 0), 0);
    ck_assert_int_eq(store_list(store, &query, &has_more), 0);
    ck_assert_int_eq(access("s/01/old.tmp", F_OK), 0);
    query.cleans = STORE_CLEANS_OLD;
    ck_assert_int_eq(store_list(store, &query, &has_more), 0);
    ck_assert_int_ne(access("s/01/old.tmp", F_OK), 0);
    ck_assert_int_eq(access("s/01/new.tmp", F_OK), 0);
    query.cleans = STORE_CLEANS_ALL; /* as an erasure lists */
    ck_assert_int_eq(store_list(store, &query, &has_more), ERR_TIER_UNAVAILABLE); /* not mounted */
    put(store, "owner", "x");
    ck_assert_int_eq(store_list(store, &query, &has_more), 0);
    ck_assert_int_ne(access("s/01/new.tmp", F_OK), 0);
    ck_assert_str_eq(get(store, ONE, 0, 0), "x/1");
}

TEST(folders_without_objects_are_removed)
{
#define OLD "s/0123456789abcdef0123456789abcde"
    const char *folder = test_folder();
    struct buf names CLOSED_BY(buf_release) = {0};
    struct store *store CLOSED_BY(store_close) = open_folder(folder);
    const struct store_query query = {"r/", "", 10, add_name, &names, STORE_CLEANS_OLD};
    bool has_more = false;
    put(store, ONE, "x");
    put(store, TWO, "y");
    ck_assert_int_eq(chdir(folder), 0);
    ck_assert_int_eq(store_delete(store, ONE), 0);
    ck_assert_str_eq(get(store, TWO, 0, 0), "y/1");
    ck_assert_int_eq(store_delete(store, TWO), 0);
    ck_assert_int_ne(access("s/01", F_OK), 0);

    ck_assert(mkdir(OLD "0", 0700) == 0 && mkdir(OLD "1", 0700) == 0 && mkdir(OLD "2", 0700) == 0);
    age(OLD "1/old.tmp", 6);
    age(OLD "2/new.tmp", 3);
    const struct timespec long_ago[2] = {0};
    for (char name[] = OLD "0"; name[sizeof(OLD) - 1] <= '2'; name[sizeof(OLD) - 1]++) {
        ck_assert_int_eq(utimensat(AT_FDCWD, name, long_ago, 0), 0);
    }
    ck_assert_int_eq(store_list(store, &query, &has_more), 0);
    ck_assert(access(OLD "0", F_OK) != 0 && access(OLD "1", F_OK) != 0);
    ck_assert_int_eq(access(OLD "2/new.tmp", F_OK), 0);
}

TEST(a_missing_folder_is_not_created)
{
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/missing", test_folder());
    struct store *store CLOSED_BY(store_close) = open_folder(path);
    ck_assert_int_eq(store_put(store, ONE, span_of("x")), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(store), "is the file system mounted?"));
    ck_assert_int_ne(access(path, F_OK), 0);
}

/* On NFS, the same user may have another ID on each machine. */
TEST(a_folder_of_another_user_is_explained)
{
    enum { NOBODY = 65534 };
    const char *folder = test_folder();
    struct buf out CLOSED_BY(buf_release) = {0};
    uint64_t object_size = 0;
    struct store *store CLOSED_BY(store_close) = open_folder(folder);
    put(store, ONE, "x");
    ck_assert_int_eq(chmod(folder, 0777), 0);
    if (getuid() != 0 || seteuid(NOBODY) != 0) {
        test_skip("only root can become another user");
        return;
    }
    int error = store_get(store, ONE, 0, 0, &out, &object_size);
    ck_assert_int_eq(seteuid(0), 0);
    ck_assert_int_eq(error, ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(store), "needs the same number on all nodes"));
}

/* --- failures of S3 --- */

TEST_WITH(service, a_request_that_fails_for_a_moment_is_repeated)
{
    static const char *const kinds[] = {"500", "503", "reset", "lost", "half", "slow"};
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    store_set_deadline(store, UINT64_MAX);
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        for (unsigned at = 1; at <= 5; at++) {
            service_fail(service, kinds[i], at);
            put(store, ONE, "content");
            ck_assert_str_eq(get(store, ONE, 0, 0), "content/7");
            ck_assert_str_eq(list(store, "s/01/", "", 10), "s/01/aa.rgc=7 ");
            ck_assert_int_eq(store_delete(store, ONE), 0);
            ck_assert_str_eq(list(store, "s/01/", "", 10), "");
        }
    }
}

TEST_WITH(service, some_answers_mean_that_a_later_request_may_succeed)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_fail(service, "400", 1);
    put(store, ONE, "content");
    service_fail(service, "409", 1);
    put(store, ONE, "content");
    service_fail(service, "empty", 1);
    ck_assert_str_eq(list(store, "s/01/", "", 10), "s/01/aa.rgc=7 ");
}

TEST_WITH(service, a_refused_request_ends_at_once_and_says_why)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_fail(service, "403", 1);
    ck_assert_int_eq(store_put(store, ONE, span_of("x")), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(store), "access is denied"));
    put(store, ONE, "x");
}

TEST_WITH(service, the_clock_of_the_store_is_followed)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_fail(service, "clock", 1);
    put(store, ONE, "x");
    service_fail(service, "none", 1); /* the clock is right again */
    ck_assert_str_eq(get(store, ONE, 0, 0), "x/1");
}

TEST_WITH(service, the_region_of_the_bucket_is_found)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_fail(service, "region", 1);
    put(store, ONE, "x");
    ck_assert_str_eq(get(store, ONE, 0, 0), "x/1");
}

TEST_WITH(service, objects_are_stored_in_a_bucket_that_locks_them)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_fail(service, "locked", 1);
    put(store, ONE, "x");
    ck_assert_str_eq(get(store, ONE, 0, 0), "x/1");
}

TEST_WITH(service, many_objects_of_others_are_passed_over_with_few_requests)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    put(store, ONE, "x");
    put(store, TWO, "x");
    service_fail(service, "full", 5);
    ck_assert_str_eq(list(store, "", "", 1), "s/01/aa.rgc=1 ...");
}

TEST_WITH(service, a_request_without_time_ends)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    struct s3_answer answer = {0};
    struct s3_exchange *exchange CLOSED_BY(s3_exchange_destroy) = s3_exchange_new();
    const struct s3_call call = {
        .method = "GET", .url = service->endpoint, .ca_file = "", .out = &out, .out_max = 1};
    service_fail(service, "slow", 1);
    s3_exchange_run(exchange, &call, &answer);
    ck_assert_int_eq(answer.failure, S3_TRY_AGAIN);
    buf_release(&answer.error);
}

/* Old records are read in parts, so a store that cannot send parts is of no use. */
TEST_WITH(service, a_store_that_sends_only_whole_objects_does_not_pass_the_check)
{
    char address[200];
    struct buf out CLOSED_BY(buf_release) = {0};
    struct buf problem CLOSED_BY(buf_release) = {0};
    (void) snprintf(address, sizeof(address), "s3://bucket?endpoint=%s", service->endpoint);
    const struct store_options options = {.address = address, .credentials = &service->credentials};
    ck_assert_int_eq(store_check(&options, false, UINT64_MAX, &out, &problem), 0);
    service_fail(service, "whole", 1);
    ck_assert_int_eq(store_check(&options, false, UINT64_MAX, &out, &problem),
                     ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(buf_text(&problem), "cannot send a part of an object"));
}

TEST_WITHIN(a_store_whose_lists_are_of_no_use_does_not_pass_the_check, 120)
{
    static const char *const kinds[] = {"unsorted", "restarts", "uncut", "blind", "sizeless"};
    struct service service CLOSED_BY(service_end);
    char address[200];
    struct buf out CLOSED_BY(buf_release) = {0};
    struct buf problem CLOSED_BY(buf_release) = {0};
    service_begin(&service);
    (void) snprintf(address, sizeof(address), "s3://bucket?endpoint=%s", service.endpoint);
    const struct store_options options = {.address = address, .credentials = &service.credentials};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        service_fail(&service, kinds[i], 1);
        buf_reset(&problem);
        ck_assert_msg(store_check(&options, false, UINT64_MAX, &out, &problem) ==
                          ERR_TIER_UNAVAILABLE,
                      "%s", kinds[i]);
        ck_assert_ptr_nonnull(strstr(buf_text(&problem), "lists"));
    }
    for (unsigned at = 1; at <= 10; at++) { /* one list that is out of date is no reason */
        service_fail(&service, "stale", at);
        ck_assert_int_eq(store_check(&options, false, UINT64_MAX, &out, &problem), 0);
    }
}

static atomic_bool answers_names;

/* Used instead of the system's function: a name server that is silent for a while. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret_found)
{
    (void) name;
    (void) service;
    (void) hints;
    (void) ret_found;
    while (!atomic_load(&answers_names)) {
        (void) sched_yield();
    }
    return EAI_AGAIN;
}

/* A request ends at its deadline, even if the name server does not answer. */
TEST(a_silent_name_server_is_not_waited_for)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    struct s3_answer answer = {0};
    struct s3_exchange *exchange CLOSED_BY(s3_exchange_destroy) = s3_exchange_new();
    const struct s3_call call = {
        .method = "GET", .url = "http://store.test", .ca_file = "", .time_ms = 10, .out = &out};
    s3_exchange_run(exchange, &call, &answer);
    ck_assert_int_eq(answer.failure, S3_TRY_AGAIN);
    atomic_store(&answers_names, true);
}

struct greeting { /* the first bytes of a client */
    int listener;
    char bytes[4096];
    ssize_t size;
};

static void *take_greeting(void *ud)
{
    struct greeting *self = ud;
    int fd = accept(self->listener, NULL, NULL);
    self->size = read(fd, self->bytes, sizeof(self->bytes));
    (void) close(fd);
    return NULL;
}

/* Uploads with HTTP/2 hang or fail with several versions of libcurl. */
TEST(only_http_1_is_offered_to_a_store)
{
    char url[64];
    pthread_t thread;
    struct greeting greeting = {.listener = socket(AF_INET, SOCK_STREAM, 0)};
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    ck_assert_int_eq(bind(greeting.listener, (struct sockaddr *) &address, size), 0);
    ck_assert_int_eq(listen(greeting.listener, 1), 0);
    ck_assert_int_eq(getsockname(greeting.listener, (struct sockaddr *) &address, &size), 0);
    ck_assert_int_eq(pthread_create(&thread, NULL, take_greeting, &greeting), 0);
    (void) snprintf(url, sizeof(url), "https://127.0.0.1:%u", ntohs(address.sin_port));
    struct buf out CLOSED_BY(buf_release) = {0};
    struct s3_answer answer = {0};
    struct s3_exchange *exchange CLOSED_BY(s3_exchange_destroy) = s3_exchange_new();
    const struct s3_call call = {
        .method = "GET", .url = url, .ca_file = "", .time_ms = UINT64_MAX, .out = &out};
    s3_exchange_run(exchange, &call, &answer);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_int_gt(greeting.size, 0);
    ck_assert_ptr_nonnull(memmem(greeting.bytes, (size_t) greeting.size, "\x08http/1.1", 9));
    ck_assert_ptr_null(memmem(greeting.bytes, (size_t) greeting.size, "\x02h2", 3));
    (void) close(greeting.listener);
}

TEST_WITH(service, wrong_buckets_and_keys_are_named)
{
    struct store *other CLOSED_BY(store_close) = service_open(service, "other");
    ck_assert_int_eq(store_put(other, ONE, span_of("x")), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(other), "there is no such bucket"));
    ck_assert_int_eq(store_delete(other, ONE), ERR_TIER_UNAVAILABLE);
    service->credentials.secret_key[0] = 'X';
    struct store *stranger CLOSED_BY(store_close) = service_open(service, "bucket");
    ck_assert_int_eq(store_put(stranger, ONE, span_of("x")), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(stranger), "the secret key is wrong"));
}

TEST_WITH(service, a_store_that_is_down_is_given_up_at_the_deadline)
{
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    service_end(service);
    store_set_deadline(store, timesource_monotonic_ms(timesource_system()) + 500);
    ck_assert_int_eq(store_put(store, ONE, span_of("x")), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(store), "127.0.0.1"));
}
