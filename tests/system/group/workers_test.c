/* Workers that crash or hang, with the client library and real daemons: only the message at fault
 * fails. */
#include "tests/lib/test.h"
#include "tests/system/group/consumer.h"
#include "tests/system/lib/node.h"

#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/railgun.h"

enum { JOBS = 200, BAD = 120, LONG_MS = 20000 };

static const char *const stream = "orders";
static const char *const group = "workers";

static struct node *node_with_jobs(struct rg_group_spec spec)
{
    struct node *node = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_message jobs[JOBS];
    for (unsigned i = 0; i < JOBS; i++) {
        jobs[i] = (struct rg_message){.payload = {"job", 3}};
    }
    ck_assert_int_eq(rg_stream_ensure(client, stream, NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_group_ensure(client, stream, group, &spec, NULL), RG_OK);
    ck_assert_int_eq(rg_publish_batch(client, stream, jobs, JOBS, NULL, NULL), RG_OK);
    return node;
}

static struct rg_consumer *join(struct rg_client *client, struct rg_consume_options options)
{
    struct rg_consumer *consumer = NULL;
    int result = rg_consume(client, stream, group, &options, &consumer);
    ck_assert_msg(result == RG_OK, "%s", rg_last_error(client));
    return consumer;
}

static int crash_on_bad(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) ud;
    (void) consumer;
    if (record->offset == BAD) {
        (void) raise(SIGKILL);
    }
    return 0;
}

/* Runs in a process of its own, until that is killed. */
static void work(const struct node *node, bool is_pushed, unsigned others)
{
    for (unsigned i = 0; i < others; i++) {
        (void) join(node_client(node), (struct rg_consume_options){.on_message = crash_on_bad,
                                                                   .auto_ack = true,
                                                                   .prefetch_messages = 1});
    }
    struct rg_client *client = node_client(node);
    struct rg_consumer *consumer =
        join(client, (struct rg_consume_options){.on_message = is_pushed ? crash_on_bad : NULL,
                                                 .auto_ack = is_pushed});
    struct rg_record record;
    while (!is_pushed && rg_consumer_next(consumer, LONG_MS, &record) == RG_OK) {
        (void) crash_on_bad(NULL, consumer, &record);
        (void) rg_ack(consumer, record.offset, record.offset);
    }
    for (;;) {
        (void) pause();
    }
}

static bool shows_suspects(const struct node *node)
{
    struct process ctl CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(NODE_CTL(node, &ctl, "group", "info", "orders", "workers"), 0);
    return strstr(buf_text(&ctl.out), "suspects") != NULL;
}

static void crash_until_done(bool is_pushed, unsigned others)
{
    struct node *node CLOSED_BY(node_destroy) =
        node_with_jobs((struct rg_group_spec){.dlq_stream = "orders.dead", .dlq_max_failed = 2});
    bool is_done = false;
    bool has_shown_suspects = false;
    for (unsigned starts = 0; !is_done; starts++) {
        ck_assert_uint_lt(starts, others == 0 ? 12 : 20);
        pid_t worker = fork();
        if (worker == 0) {
            work(node, is_pushed, others);
        }
        bool has_crashed = false;
        ck_assert(WAIT_FOR((has_crashed = waitpid(worker, NULL, WNOHANG) == worker) ||
                               (is_done = group_number(node, "floor") == JOBS),
                           30));
        if (!has_crashed) {
            (void) kill(worker, SIGKILL);
            (void) waitpid(worker, NULL, 0);
        }
        has_shown_suspects = has_shown_suspects || shows_suspects(node);
    }
    ck_assert(WAIT_FOR(group_number(node, "dead") != 0 && group_number(node, "dying") == 0, 20));
    ck_assert_uint_eq(group_number(node, "dead"), 1);
    ck_assert(has_shown_suspects && !shows_suspects(node));
    ck_assert_uint_eq(group_number(node, "check_errors"), 0);
}

TEST_WITHIN(only_the_message_that_crashes_its_worker_becomes_a_dead_letter, 120)
{
    crash_until_done(false, 0);
}

TEST_WITHIN(only_the_message_that_crashes_a_callback_becomes_a_dead_letter, 120)
{
    crash_until_done(true, 0);
}

TEST_WITHIN(the_callbacks_of_one_process_do_not_blame_each_other, 120)
{
    crash_until_done(true, 3);
}

/* Take and acknowledge `count` messages, which nobody must have been given before. */
static void expect_unseen(struct rg_consumer *consumer, unsigned count)
{
    struct rg_record record;
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(rg_consumer_next(consumer, LONG_MS, &record), RG_OK);
        ck_assert_uint_eq(record.attempt, 1);
        ck_assert_int_eq(rg_ack(consumer, record.offset, record.offset), RG_OK);
    }
}

TEST_WITHIN(a_program_that_hangs_keeps_only_what_it_has_taken_and_can_go_on, 90)
{
    struct node *node CLOSED_BY(node_destroy) =
        node_with_jobs((struct rg_group_spec){.ack_wait_ms = 2000});
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *hung CLOSED_BY(rg_consumer_close) =
        join(client, (struct rg_consume_options){.prefetch_messages = JOBS});
    expect_offsets(hung, 1, 2);
    struct rg_consumer *other = join(client, (struct rg_consume_options){0});
    expect_unseen(other, JOBS - 2);
    rg_consumer_close(&other);

    ck_assert_int_eq(rg_ack_sync(hung, 1, 2), RG_OK);
    ck_assert_int_eq(rg_publish(client, stream, "job", 3, NULL), RG_OK);
    (void) expect_offset(hung, JOBS + 1);
}

static sem_t may_return;
static atomic_bool has_begun;

static int hang(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) ud;
    (void) consumer;
    (void) record;
    if (!atomic_exchange(&has_begun, true)) {
        (void) sem_wait(&may_return);
    }
    return 0;
}

static void hang_beyond_the_limit(enum rg_group_mode mode)
{
    struct node *node CLOSED_BY(node_destroy) =
        node_with_jobs((struct rg_group_spec){.group_mode = mode});
    struct rg_client *hung_client CLOSED_BY(rg_close) = node_client(node);
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_record record;
    ck_assert_int_eq(sem_init(&may_return, 0, 0), 0);
    struct rg_consumer *hung CLOSED_BY(rg_consumer_close) =
        join(hung_client, (struct rg_consume_options){.on_message = hang});
    ck_assert(WAIT_FOR(atomic_load(&has_begun), 20));
    ck_assert_int_eq(rg_consumer_limit_work(hung, 300), RG_OK);
    struct rg_consumer *other CLOSED_BY(rg_consumer_close) =
        join(client, (struct rg_consume_options){0});
    for (unsigned i = 0; i < JOBS; i++) {
        ck_assert_int_eq(rg_consumer_next(other, LONG_MS, &record), RG_OK);
        ck_assert_uint_eq(record.failed, record.offset == 1 ? 1 : 0);
    }
    ck_assert_int_eq(sem_post(&may_return), 0);
}

TEST_WITHIN(a_callback_that_hangs_loses_its_message_after_the_limit_for_work, 90)
{
    hang_beyond_the_limit(RG_MODE_SHARED);
}

TEST_WITHIN(an_active_member_that_hangs_is_replaced_after_the_limit_for_work, 90)
{
    hang_beyond_the_limit(RG_MODE_EXCLUSIVE);
}

TEST_WITHIN(a_program_may_hold_more_separate_messages_than_one_extend_can_name, 90)
{
    enum { ROUNDS = 50 };
    struct node *node CLOSED_BY(node_destroy) =
        node_with_jobs((struct rg_group_spec){.ack_wait_ms = 2000});
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_message jobs[JOBS] = {0};
    struct rg_record record;
    for (unsigned i = 1; i < ROUNDS; i++) {
        ck_assert_int_eq(rg_publish_batch(client, stream, jobs, JOBS, NULL, NULL), RG_OK);
    }
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) =
        join(client, (struct rg_consume_options){0});
    for (uint64_t offset = 1; offset <= (uint64_t) ROUNDS * JOBS; offset++) {
        (void) expect_offset(consumer, offset);
        ck_assert_int_eq(offset % 2 == 0 ? rg_ack(consumer, offset, offset) : RG_OK, RG_OK);
    }
    ck_assert_int_eq(rg_consumer_next(consumer, 2500, &record), RG_ERR_AGAIN);
}
