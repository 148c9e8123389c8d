/* A stream is deleted and another one gets its name: a client with a position in the old one gets
 * an error, and never continues in the new one. */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/railgun.h"

enum { LONG = 90, RECORDS = 20 };

/* Create the stream with records that identify it. */
static void make(struct rg_client *client, const char *stream, const char *text)
{
    ck_assert_int_eq(rg_stream_ensure(client, stream, NULL, NULL), RG_OK);
    for (unsigned i = 0; i < RECORDS; i++) {
        ck_assert_int_eq(rg_publish(client, stream, text, strlen(text), NULL), RG_OK);
    }
}

static void replace(struct rg_client *client, const char *stream)
{
    ck_assert_int_eq(rg_stream_delete(client, stream), RG_OK);
    make(client, stream, "new");
}

/* Read until an error comes, and return it. All records must be from the old stream. */
static int read_on(struct rg_reader *reader)
{
    struct rg_record record;
    int result = RG_OK;
    while (result == RG_OK || result == RG_ERR_AGAIN) {
        result = rg_reader_next(reader, 1000, &record);
        if (result == RG_OK) {
            ck_assert_mem_eq(record.payload.data, "old", 3);
        }
    }
    return result;
}

TEST_WITHIN(a_reader_does_not_go_on_in_another_stream_of_the_same_name, LONG)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_client *other CLOSED_BY(rg_close) = node_client(node);
    struct rg_reader *readers[2] = {0};
    struct rg_record record;
    make(other, "log", "old");
    /* One reader waits at the end of the stream, the other has not read yet. */
    for (unsigned i = 0; i < 2; i++) {
        struct rg_start start = {.at = i == 0 ? RG_START_LATEST : RG_START_LAST_N, .value = 1};
        ck_assert_int_eq(rg_reader_open(client, "log", start, &readers[i]), RG_OK);
    }
    ck_assert_int_eq(rg_reader_next(readers[0], 10, &record), RG_ERR_AGAIN);
    struct rg_stream_info info;
    ck_assert_int_eq(rg_stream_describe(client, "log", &info), RG_OK);
    ck_assert_mem_eq(rg_reader_stream_id(readers[0]), info.stream_id, sizeof info.stream_id);
    replace(other, "log");
    /* the reader may have been waiting when the stream was deleted */
    int result = read_on(readers[0]);
    ck_assert(result == RG_ERR_STREAM_DELETED || result == RG_ERR_STREAM_CHANGED);
    ck_assert_int_eq(read_on(readers[0]), RG_ERR_STREAM_CHANGED);
    node_restart(node, NODE_FRONTD); /* the next page is requested on a new connection */
    ck_assert_int_eq(read_on(readers[1]), RG_ERR_STREAM_CHANGED);
    ck_assert_int_eq(read_on(readers[1]), RG_ERR_STREAM_CHANGED);
    ck_assert_uint_eq(rg_reader_offset(readers[1]), RECORDS + 1);

    /* The old stream is undeleted: the readers continue. */
    ck_assert_int_eq(rg_stream_delete_now(other, "log", NULL), RG_OK);
    ck_assert_int_eq(read_on(readers[0]), RG_ERR_STREAM_DELETED);
    ck_assert_int_eq(rg_stream_undelete(other, "log", NULL), RG_OK);
    ck_assert_int_eq(rg_publish(other, "log", "old", 3, NULL), RG_OK);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(rg_reader_next(readers[i], 10000, &record), RG_OK);
        ck_assert_uint_eq(record.offset, RECORDS + 1);
        rg_reader_close(&readers[i]);
    }
}

static void note_code(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    int *code = (int *) ud;
    (void) consumer;
    if (event->type == RG_EVENT_CLOSED) {
        *code = event->code;
    }
}

TEST_WITHIN(a_consumer_that_was_away_does_not_go_on_in_another_stream_of_the_same_name, LONG)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP();
    node_run(node, NODE_FRONTD_1);
    struct rg_client *client = node_client(node);
    struct rg_client *other CLOSED_BY(rg_close) = NULL;
    struct rg_consumer *consumers[2] = {0};
    int codes[2] = {0};
    struct rg_record record;
    ck_assert_int_eq(rg_connect(node_address_of(node, NODE_FRONTD_1), NULL, &other), RG_OK);
    make(other, "log", "old");
    for (unsigned i = 0; i < 2; i++) {
        struct rg_consume_options options = {
            .ephemeral = i == 0, .on_event = note_code, .ud = &codes[i]};
        const char *group = i == 0 ? NULL : "workers";
        ck_assert_int_eq(rg_consume(client, "log", group, &options, &consumers[i]), RG_OK);
        ck_assert_int_eq(rg_consumer_next(consumers[i], 10000, &record), RG_OK);
        ck_assert_int_eq(rg_ack_sync(consumers[i], 1, 1), RG_OK);
    }
    node_kill(node, NODE_FRONTD);
    replace(other, "log");
    node_run(node, NODE_FRONTD);
    for (unsigned i = 0; i < 2; i++) {
        int result = RG_ERR_AGAIN;
        while (result == RG_ERR_AGAIN || result == RG_OK) {
            result = rg_consumer_next(consumers[i], 1000, &record);
            ck_assert(result != RG_OK || memcmp(record.payload.data, "old", 3) == 0);
        }
        ck_assert_int_eq(result, RG_ERR_CLOSED);
        rg_consumer_close(&consumers[i]);
    }
    rg_close(&client); /* all callbacks have returned */
    ck_assert_int_eq(codes[0], RG_ERR_STREAM_CHANGED);
    ck_assert_int_eq(codes[1], RG_ERR_STREAM_CHANGED);
}

static uint64_t next_offset(struct rg_client *client, const char *stream)
{
    struct rg_stream_info info;
    ck_assert_int_eq(rg_stream_describe(client, stream, &info), RG_OK);
    return info.next_offset;
}

/* Publish two lines with adminctl pub. Before the second line, replace the stream with another one
 * that has the same name and ends at the same offset. */
static void pub_into_two(struct node *node, struct rg_client *client, const char *const *options)
{
    char path[4096];
    struct process pub = {0};
    const char *words[] = {"pub", "log", "--file", path, options[0], options[1], NULL};
    ck_assert_int_eq(mkfifo(node_path(node, "lines", path), 0600), 0);
    ck_assert_int_eq(rg_stream_ensure(client, "log", NULL, NULL), RG_OK);
    node_ctl_start(node, &pub, NULL, words);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, "a\n", 2), 2);
    ck_assert(WAIT_FOR(next_offset(client, "log") == 2, 30));
    ck_assert_int_eq(rg_stream_delete(client, "log"), RG_OK);
    ck_assert_int_eq(rg_stream_ensure(client, "log", NULL, NULL), RG_OK);
    ck_assert_int_eq(rg_publish(client, "log", "new", 3, NULL), RG_OK);
    ck_assert_int_eq(write(fd, "b\n", 2), 2);
    ck_assert_int_eq(close(fd), 0);
    ck_assert(process_wait(&pub, 30));
    ck_assert_int_ne(pub.exit, 0);
    ck_assert(process_complained(&pub, "STREAM_CHANGED"));
    ck_assert_uint_eq(next_offset(client, "log"), 2);
    process_release(&pub);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rg_stream_delete(client, "log"), RG_OK);
}

TEST_WITHIN(lines_published_in_order_do_not_go_to_two_streams, LONG)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    pub_into_two(node, client, (const char *const[]){"--once", NULL});
    pub_into_two(node, client, (const char *const[]){"--expect-offset", "1"});
}

TEST_WITHIN(commands_with_a_position_end_when_another_stream_gets_the_name, LONG)
{
    static const char *const commands[][8] = {
        {"read", "log", "--follow"},
        {"consume", "log", "-g", "workers"},
        {"consume", "log", "--ephemeral"},
    };
    enum { COMMANDS = sizeof commands / sizeof commands[0] };
    struct process runs[COMMANDS] = {0};
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    make(client, "log", "old");
    for (unsigned i = 0; i < COMMANDS; i++) {
        node_ctl_start(node, &runs[i], NULL, commands[i]);
        ck_assert(WAIT_FOR((process_look(&runs[i]), process_said(&runs[i], "old")), 30));
    }
    replace(client, "log");
    for (unsigned i = 0; i < COMMANDS; i++) {
        ck_assert(process_wait(&runs[i], 30));
        ck_assert_int_ne(runs[i].exit, 0);
        ck_assert(process_complained(&runs[i], "STREAM_DELETED") ||
                  process_complained(&runs[i], "STREAM_CHANGED"));
        ck_assert(!process_said(&runs[i], "new"));
        process_release(&runs[i]);
    }
}
