/* Processes and threads of programs: forks, cancelled threads, missing standard descriptors, no
 * free descriptors. */
/* @rooms client/io */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"
#include "tests/unit/client/fake_es.h"

/* --- fork --- */

/* One object of each kind that a program may have. */
struct things {
    struct rg_client *client;
    struct rg_consumer *consumer;
    struct rg_subscription *subscription;
    struct rg_reader *reader;
    struct rg_watch *watch;
};

static bool watch_opened(struct fake *fake, const struct frame_view *view)
{
    fake_send(fake, view->channel, view->corr, BODY(WATCH_OK), (struct span){0});
    return true;
}

static void things_open(struct things *things, struct fake *fake)
{
    struct rg_subscribe_options with_credit = {.credit_messages = 1};
    things->client = fake_client(fake, NULL);
    ck_assert_int_eq(rg_publish(things->client, "s", "x", 1, NULL), 0);
    ck_assert_int_eq(rg_consume(things->client, "s", "g", NULL, &things->consumer), 0);
    ck_assert_int_eq(rg_subscribe(things->client, &with_credit, &things->subscription), 0);
    ck_assert_int_eq(rg_reader_open(things->client, "s", (struct rg_start){0}, &things->reader), 0);
    fake_handle(fake, BODY(WATCH), watch_opened);
    ck_assert_int_eq(rg_watch_open(things->client, NULL, NULL, &things->watch), 0);
}

static void things_close(struct things *things)
{
    rg_watch_close(&things->watch);
    rg_reader_close(&things->reader);
    rg_subscription_close(&things->subscription);
    rg_consumer_close(&things->consumer);
    rg_close(&things->client);
}

/* Check that all results are RG_ERR_CLOSED. Prints the first that is not. */
static bool are_refused(const char *what, const int *results, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (results[i] != RG_ERR_CLOSED) {
            (void) fprintf(stderr, "%s: number %zu returned %d\n", what, i + 1, results[i]);
            return false;
        }
    }
    return true;
}

#define ARE_REFUSED(what, results) are_refused(what, results, sizeof(results) / sizeof(results[0]))

/* In a child: call every function with an object of the parent. */

static bool publishing_is_refused(struct rg_client *client)
{
    struct rg_message message = {.payload = {"x", 1}};
    struct rg_es_message es_message = {.topic = "t"};
    struct rg_bytes reply_to = {"r", 1};
    struct rg_record_result result;
    uint32_t matched = 0;
    void *reply = NULL;
    const int results[] = {
        rg_ping(client, NULL),
        rg_publish(client, "s", "x", 1, NULL),
        rg_publish_batch(client, "s", &message, 1, NULL, NULL),
        rg_publish_each(client, "s", &message, 1, NULL, &result, NULL),
        rg_publish_async(client, "s", &message, NULL, NULL),
        rg_publish_batch_async(client, "s", &message, 1, NULL, NULL),
        rg_flush(client, 60000),
        rg_es_publish(client, "t", "x", 1),
        rg_es_publish_batch(client, NULL, &es_message, 1),
        rg_es_publish_counted(client, NULL, &es_message, 1, &matched),
        rg_es_flush(client, 60000),
        rg_request(client, "t", "x", 1, 60000, &reply, NULL),
        rg_request_async(client, &es_message, NULL, NULL, NULL, NULL),
        rg_reply(client, reply_to, "x", 1),
        rg_reply_message(client, reply_to, &es_message),
    };
    rg_request_cancel(client, 1);
    return ARE_REFUSED("publishing", results);
}

static bool consuming_is_refused(struct things *things)
{
    struct rg_client *client = things->client;
    struct rg_nack nack = {0};
    struct rg_record record;
    struct rg_es_delivery delivery;
    struct rg_watch_event event;
    struct rg_consumer *consumer = NULL;
    struct rg_subscription *subscription = NULL;
    struct rg_reader *reader = NULL;
    struct rg_watch *watch = NULL;
    const int results[] = {
        rg_consume(client, "s", "g", NULL, &consumer),
        rg_subscribe(client, NULL, &subscription),
        rg_reader_open(client, "s", (struct rg_start){0}, &reader),
        rg_watch_open(client, NULL, NULL, &watch),
        rg_consumer_next(things->consumer, 60000, &record),
        rg_ack(things->consumer, 1, 1),
        rg_ack_sync(things->consumer, 1, 1),
        rg_nack(things->consumer, 1, 1, 0, true),
        rg_nack_with(things->consumer, 1, 1, &nack),
        rg_nack_sync(things->consumer, 1, 1, &nack),
        rg_extend(things->consumer, 1, 1),
        rg_consumer_drain(things->consumer, 60000),
        rg_subscription_next(things->subscription, 60000, &delivery),
        rg_subscription_grant(things->subscription, 1),
        rg_reader_next(things->reader, 60000, &record),
        rg_watch_next(things->watch, 60000, &event),
    };
    return ARE_REFUSED("consuming", results) &&
           strcmp(rg_consumer_group(things->consumer), "g") == 0 &&
           rg_reader_offset(things->reader) <= rg_reader_end(things->reader) + 1;
}

static bool streams_are_refused(struct rg_client *client)
{
    const char *path = "max_bytes";
    struct rg_stream_info stream;
    struct rg_dedup_info dedup;
    struct rg_purge purge = {0};
    uint32_t field = 0;
    void *body = NULL;
    size_t size = 0;
    const int results[] = {
        rg_stream_ensure(client, "s", NULL, NULL),
        rg_stream_describe(client, "s", &stream),
        rg_stream_delete(client, "s"),
        rg_stream_delete_now(client, "s", NULL),
        rg_stream_undelete(client, "s", NULL),
        rg_stream_purge(client, "s", &purge, NULL),
        rg_lock(client, "s", NULL, &path, 1, NULL),
        rg_unlock(client, "s", NULL, &path, 1, NULL),
        rg_dedup_describe(client, "s", &dedup),
        rg_dedup_find(client, "s", (struct rg_bytes){"i", 1}, &dedup),
        rg_dedup_forget(client, "s", (struct rg_bytes){"i", 1}, &dedup),
        rg_exchange_ensure(client, "e", NULL, NULL),
        rg_exchange_delete(client, "e"),
        rg_raw_request(client, BODY(PING), NULL, 0, &field, &body, &size),
    };
    return ARE_REFUSED("streams", results);
}

static bool groups_are_refused(struct rg_client *client)
{
    struct rg_group_info info;
    struct rg_pending pending;
    struct rg_groups groups;
    struct rg_dead_letters letters;
    const int results[] = {
        rg_group_ensure(client, "s", "g", NULL, NULL),
        rg_group_pause(client, "s", "g", NULL),
        rg_group_resume(client, "s", "g", NULL),
        rg_group_seek(client, "s", "g", (struct rg_start){RG_START_FIRST, 0}, RG_GAP_ERROR, NULL),
        rg_group_release(client, "s", "g", 1, 1, 0, NULL),
        rg_group_delete(client, "s", "g"),
        rg_group_info(client, "s", "g", &info),
        rg_group_pending(client, "s", "g", 0, 0, &pending),
        rg_group_list(client, "s", NULL, 0, &groups),
        rg_dead_letters_list(client, "s", "g", 0, 0, &letters),
        rg_dead_letters_replay(client, "s", "g", 1, 1, NULL),
        rg_dead_letters_drop(client, "s", "g", 1, 1, NULL),
    };
    return ARE_REFUSED("groups", results);
}

/* Check that all calls fail and give the reason. */
static bool all_is_refused(struct things *things)
{
    return publishing_is_refused(things->client) && consuming_is_refused(things) &&
           streams_are_refused(things->client) && groups_are_refused(things->client) &&
           strstr(rg_last_error(things->client), "fork") != NULL &&
           rg_server_address(things->client)[0] == 0;
}

static int exit_code_of(pid_t child)
{
    int status = 0;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static unsigned descriptors_open(void)
{
    unsigned count = 0;
    for (int fd = 0; fd < 256; fd++) {
        count += fcntl(fd, F_GETFD) != -1;
    }
    return count;
}

TEST(a_child_process_is_refused_and_the_parents_connection_goes_on)
{
    struct fake *fake = fake_new();
    struct things things;
    unsigned before = descriptors_open();
    things_open(&things, fake);
    pid_t child = fork();
    if (child == 0) {
        bool is_refused = all_is_refused(&things);
        things_close(&things);
        bool is_closed = things.client == NULL && things.consumer == NULL &&
                         things.subscription == NULL && things.reader == NULL &&
                         things.watch == NULL;
        /* One more descriptor is allowed: the server's end of the connection. */
        _exit(!is_refused ? 1 : !is_closed ? 2 : descriptors_open() > before + 1 ? 3 : 0);
    }
    ck_assert_int_eq(exit_code_of(child), 0);
    ck_assert_int_eq(rg_ping(things.client, NULL), 0);
    ck_assert_uint_eq(fake_connections(fake), 1);
    ck_assert_uint_eq(fake_frames(fake, BODY(CANCEL)), 0);
    things_close(&things);
    fake_destroy(&fake);
}

static bool nobody_is_connected(const struct fake *fake)
{
    return fake->fd == -1;
}

TEST(a_connection_ends_although_a_child_process_lives_on)
{
    struct fake *fake = fake_new();
    struct rg_client *client = fake_client(fake, NULL);
    int until[2];
    char byte = 0;
    ck_assert_int_eq(pipe(until), 0);
    pid_t child = fork();
    if (child == 0) {
        close(until[1]);
        _exit(read(until[0], &byte, 1) == 0 ? 0 : 1);
    }
    rg_close(&client);
    fake_await(fake, nobody_is_connected);
    close(until[1]);
    ck_assert_int_eq(exit_code_of(child), 0);
    close(until[0]);
    fake_destroy(&fake);
}

/* This test does not run with sanitizers. After a fork from a process with threads, the thread
 * sanitizer allows no new threads, and the address sanitizer may wait for ever for memory. */
#if !defined(__SANITIZE_THREAD__) && !defined(__SANITIZE_ADDRESS__)
TEST(a_child_process_connects_anew)
{
    struct fake *fake = fake_new();
    struct fake *other = fake_new();
    struct rg_client *client = fake_client(fake, NULL);
    pid_t child = fork();
    if (child == 0) {
        struct rg_client *own = NULL;
        int result = rg_connect(other->address, NULL, &own);
        if (result == 0) {
            result = rg_publish(own, "s", "x", 1, NULL);
        }
        rg_close(&own);
        rg_close(&client);
        _exit(result == 0 ? 0 : 1);
    }
    ck_assert_int_eq(exit_code_of(child), 0);
    ck_assert_uint_eq(fake_records(other), 1);
    ck_assert_int_eq(rg_ping(client, NULL), 0);
    rg_close(&client);
    fake_destroy(&other);
    fake_destroy(&fake);
}
#endif

struct worker {
    struct rg_client *client;
    atomic_bool stop;
};

static void *work(void *ud)
{
    struct worker *worker = ud;
    struct rg_message message = {.payload = {"x", 1}};
    while (!atomic_load(&worker->stop)) {
        ck_assert_int_eq(rg_publish_async(worker->client, "s", &message, NULL, NULL), 0);
        ck_assert_int_eq(rg_es_publish(worker->client, "t", "x", 1), 0);
    }
    return NULL;
}

TEST(a_process_forks_while_other_threads_use_the_client)
{
    struct fake *fake = fake_new();
    struct worker worker = {.client = fake_client(fake, NULL)};
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, work, &worker), 0);
    }
    for (int i = 0; i < 50; i++) {
        pid_t child = fork();
        if (child == 0) {
            int result = rg_ping(worker.client, NULL);
            rg_close(&worker.client);
            _exit(result == RG_ERR_CLOSED ? 0 : 1);
        }
        ck_assert_int_eq(exit_code_of(child), 0);
    }
    atomic_store(&worker.stop, true);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    }
    ck_assert_int_eq(rg_flush(worker.client, 25000), 0);
    ck_assert_uint_eq(fake_connections(fake), 1);
    rg_close(&worker.client);
    fake_destroy(&fake);
}

/* --- pthread_cancel --- */

struct patient {
    struct things things;
    int what;
    pthread_barrier_t ready;
};

static void *wait_long(void *ud)
{
    struct patient *patient = ud;
    struct things *things = &patient->things;
    struct rg_record record;
    struct rg_es_delivery delivery;
    void *reply = NULL;
    int result = 0;
    pthread_barrier_wait(&patient->ready);
    switch (patient->what) {
    case 0:
        result = rg_consumer_next(things->consumer, 600000, &record);
        break;
    case 1:
        result = rg_subscription_next(things->subscription, 600000, &delivery);
        break;
    case 2:
        while ((result = rg_reader_next(things->reader, 600000, &record)) == 0) {
        }
        break;
    case 3:
        result = rg_request(things->client, "t", "x", 1, 600000, &reply, NULL);
        break;
    default:
        result = rg_flush(things->client, 600000);
        break;
    }
    ck_abort_msg("%d ended with %d", patient->what, result);
    return NULL;
}

TEST(a_thread_that_waits_may_be_cancelled)
{
#ifdef __SANITIZE_ADDRESS__
    return; /* this sanitizer reports the stack of a cancelled thread as still in use */
#endif
    struct fake *fake = fake_new();
    struct patient patient = {0};
    struct rg_message message = {.payload = {"x", 1}};
    things_open(&patient.things, fake);
    fake_handle(fake, BODY(REQUEST), fake_say_nothing);
    pthread_barrier_init(&patient.ready, NULL, 2);
    for (patient.what = 0; patient.what < 5; patient.what++) {
        pthread_t thread;
        if (patient.what == 4) {
            fake_handle(fake, BODY(PUBLISH), fake_say_nothing);
            ck_assert_int_eq(rg_publish_async(patient.things.client, "s", &message, NULL, NULL), 0);
        }
        ck_assert_int_eq(pthread_create(&thread, NULL, wait_long, &patient), 0);
        pthread_barrier_wait(&patient.ready);
        if (patient.what == 3) {
            fake_await_frames(fake, BODY(REQUEST), 1);
        }
        ck_assert_int_eq(pthread_cancel(thread), 0);
        ck_assert_int_eq(pthread_join(thread, NULL), 0);
        ck_assert_int_eq(rg_ping(patient.things.client, NULL), 0);
    }
    fake_lock(fake);
    fake_hang_up(fake); /* this gives every publish a result */
    fake_unlock(fake);
    things_close(&patient.things);
    pthread_barrier_destroy(&patient.ready);
    fake_destroy(&fake);
}

/* --- descriptors --- */

#if !defined(__SANITIZE_THREAD__) && !defined(__SANITIZE_ADDRESS__) /* see above */
/* Connect in a child process after calling `prepare` there. Returns the negated result. */
static int connect_in_child(struct fake *fake, void (*prepare)(void))
{
    pid_t child = fork();
    if (child == 0) {
        struct rg_client *client = NULL;
        prepare();
        int result = rg_connect(fake->address, NULL, &client);
        for (int fd = STDIN_FILENO; result == 0 && fd <= STDERR_FILENO; fd++) {
            result = fcntl(fd, F_GETFD) == -1 ? 0 : -1;
        }
        for (int fd = 3; result == 0 && fd < 256; fd++) {
            int flags = fcntl(fd, F_GETFD);
            result = flags == -1 || (flags & FD_CLOEXEC) != 0 ? 0 : -2;
        }
        bool has_client = client != NULL;
        rg_close(&client);
        _exit(result == RG_ERR_CLOSED && !has_client ? 99 : -result);
    }
    return exit_code_of(child);
}

static void close_standard(void)
{
    for (int fd = 0; fd < 256; fd++) {
        close(fd);
    }
}

TEST(no_connection_gets_the_number_of_a_standard_descriptor)
{
    struct fake *fake = fake_new();
    ck_assert_int_eq(connect_in_child(fake, close_standard), 0);
    fake_destroy(&fake);
}

/* Leave two free descriptors. The client itself needs both, so there is none for the connection. */
static void leave_two(void)
{
    struct rlimit limit;
    close_standard();
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = 5;
    setrlimit(RLIMIT_NOFILE, &limit);
}

TEST(without_a_descriptor_for_the_connection_there_is_no_client)
{
    struct fake *fake = fake_new();
    ck_assert_int_eq(connect_in_child(fake, leave_two), 99);
    fake_destroy(&fake);
}
#endif
