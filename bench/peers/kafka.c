/* kafka: does the work of `adminctl bench publish` and `read` with librdkafka.
 * Usage: kafka WORK HOST:PORT TOPIC COUNT SIZE PARTITIONS. WORK is one of these:
 *   publish, read   in batches
 *   single          publish one record at a time
 *   txn-publish     publish in batches, with a commit every 100 ms
 *   txn-single      commit one record and one position at a time
 * The address `mock` stands for librdkafka's own broker in memory. Records go to the partitions in
 * turn. Prints `begin` and `end` around the work, and then one line of JSON. Payloads contain a
 * counter, to check that all come, in order. */
#include <librdkafka/rdkafka.h>
#include <librdkafka/rdkafka_mock.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { PATIENCE_MS = 30000, AT_ONCE = 1000, PARTITIONS_MAX = 1000 };

static const double COMMIT_EVERY_S = 0.1;

static int partitions;
static bool is_transactional;
static bool is_single;

static double now_s(void)
{
    struct timespec t;
    (void) clock_gettime(CLOCK_MONOTONIC, &t);
    return (double) t.tv_sec + (double) t.tv_nsec * 1e-9;
}

static _Noreturn void fail(const char *text)
{
    (void) fprintf(stderr, "kafka: %s\n", text);
    exit(1);
}

static void must(rd_kafka_resp_err_t error)
{
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        fail(rd_kafka_err2str(error));
    }
}

static void must_succeed(const rd_kafka_error_t *error)
{
    if (error != NULL) {
        fail(rd_kafka_error_string(error));
    }
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value)
{
    char problem[256];
    if (rd_kafka_conf_set(conf, name, value, problem, sizeof(problem)) != RD_KAFKA_CONF_OK) {
        fail(problem);
    }
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *message, void *ud)
{
    (void) client;
    (void) ud;
    must(message->err);
}

static rd_kafka_t *client_new(rd_kafka_type_t type, const char *address)
{
    char problem[256];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    if (strcmp(address, "mock") == 0) {
        set(conf, "test.mock.num.brokers", "1");
        set(conf, "log_level", "4");
    } else {
        set(conf, "bootstrap.servers", address);
    }
    if (type == RD_KAFKA_PRODUCER) {
        set(conf, "enable.idempotence", "true");
        if (is_transactional) {
            set(conf, "transactional.id", "bench");
        }
        if (is_single) {
            set(conf, "linger.ms", "0");
            set(conf, "socket.nagle.disable", "true");
        }
        rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    } else { /* by default it pauses for a second whenever 100,000 records wait */
        set(conf, "queued.min.messages", "10000000");
        set(conf, "queued.max.messages.kbytes", "2000000");
    }
    rd_kafka_t *client = rd_kafka_new(type, conf, problem, sizeof(problem));
    if (client == NULL) {
        fail(problem);
    }
    return client;
}

static void create_topic(rd_kafka_t *client, rd_kafka_queue_t *answers, const char *name)
{
    rd_kafka_mock_cluster_t *mock = rd_kafka_handle_mock_cluster(client);
    if (mock != NULL) {
        must(rd_kafka_mock_topic_create(mock, name, partitions, 1));
        return;
    }
    size_t count = 0;
    rd_kafka_NewTopic_t *topic = rd_kafka_NewTopic_new(name, partitions, -1, NULL, 0);
    rd_kafka_CreateTopics(client, &topic, 1, NULL, answers);
    rd_kafka_event_t *answer = rd_kafka_queue_poll(answers, -1); /* the request has a deadline */
    must(rd_kafka_event_error(answer));
    must(rd_kafka_topic_result_error(*rd_kafka_CreateTopics_result_topics(answer, &count)));
}

static void send_position(rd_kafka_t *client, const rd_kafka_topic_t *topic, uint64_t offset)
{
    rd_kafka_consumer_group_metadata_t *group = rd_kafka_consumer_group_metadata_new("bench");
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, rd_kafka_topic_name(topic), 0)->offset =
        (int64_t) offset;
    must_succeed(rd_kafka_send_offsets_to_transaction(client, list, group, PATIENCE_MS));
    rd_kafka_topic_partition_list_destroy(list);
    rd_kafka_consumer_group_metadata_destroy(group);
}

/* Wait until readers can see all that was published. */
static void complete(rd_kafka_t *client)
{
    if (is_transactional) {
        must_succeed(rd_kafka_commit_transaction(client, PATIENCE_MS));
        must_succeed(rd_kafka_begin_transaction(client));
    } else {
        must(rd_kafka_flush(client, PATIENCE_MS));
    }
}

static void publish(rd_kafka_t *client, rd_kafka_topic_t *topic, uint64_t from, uint64_t to,
                    size_t size)
{
    char *payload = calloc(1, size);
    if (payload == NULL) {
        fail("no memory");
    }
    double due = now_s() + COMMIT_EVERY_S;
    for (uint64_t number = from; number < to; number++) {
        memcpy(payload, &number, sizeof(number));
        while (rd_kafka_produce(topic, (int) (number % partitions), RD_KAFKA_MSG_F_COPY, payload,
                                size, NULL, 0, NULL) != 0) {
            if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) {
                must(rd_kafka_last_error());
            }
            (void) rd_kafka_poll(client, 1);
        }
        if (is_single && is_transactional) {
            send_position(client, topic, number / partitions);
        }
        if (is_single || (is_transactional && number % AT_ONCE == 0 && now_s() >= due)) {
            complete(client);
            due = now_s() + COMMIT_EVERY_S;
        }
    }
    complete(client);
    free(payload);
}

/* Returns how many records were not the next one of their partition. */
static unsigned long read_all(rd_kafka_queue_t *queue, uint64_t from, uint64_t to)
{
    static uint64_t seen[PARTITIONS_MAX];
    rd_kafka_message_t *messages[AT_ONCE];
    unsigned long wrong = 0;
    for (uint64_t next = from; next < to;) {
        size_t most = to - next < AT_ONCE ? to - next : AT_ONCE;
        ssize_t count = rd_kafka_consume_batch_queue(queue, PATIENCE_MS, messages, most);
        if (count <= 0) {
            fail("fewer records than published");
        }
        for (ssize_t i = 0; i < count; i++, next++) {
            must(messages[i]->err);
            int partition = messages[i]->partition;
            uint64_t number = seen[partition]++ * partitions + partition;
            wrong += memcmp(messages[i]->payload, &number, sizeof(number)) != 0;
            rd_kafka_message_destroy(messages[i]);
        }
    }
    return wrong;
}

int main(int argc, char **argv)
{
    partitions = argc == 7 ? (int) strtol(argv[6], NULL, 10) : 0;
    if (partitions < 1 || partitions > PARTITIONS_MAX) {
        fail("usage: kafka WORK HOST:PORT TOPIC COUNT SIZE PARTITIONS");
    }
    bool is_producer = strcmp(argv[1], "read") != 0;
    is_transactional = strstr(argv[1], "txn") != NULL;
    is_single = strstr(argv[1], "single") != NULL;
    unsigned long count = strtoul(argv[4], NULL, 10);
    size_t size = strtoul(argv[5], NULL, 10);
    unsigned long wrong = 0;
    rd_kafka_t *client = client_new(is_producer ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, argv[2]);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    if (is_producer) {
        create_topic(client, queue, argv[3]);
    }
    if (is_transactional) {
        must_succeed(rd_kafka_init_transactions(client, PATIENCE_MS));
        must_succeed(rd_kafka_begin_transaction(client));
    }
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, argv[3], NULL);
    /* The first records are not measured: librdkafka waits up to a second before it begins. */
    if (is_producer) {
        publish(client, topic, 0, partitions, size);
    } else {
        for (int i = 0; i < partitions; i++) {
            if (rd_kafka_consume_start_queue(topic, i, 0, queue) != 0) {
                must(rd_kafka_last_error());
            }
        }
        wrong = read_all(queue, 0, partitions);
    }
    (void) puts("begin");
    (void) fflush(stdout);
    double began = now_s();
    if (is_producer) {
        publish(client, topic, partitions, count, size);
    } else {
        wrong += read_all(queue, partitions, count);
    }
    (void) printf("end\n{\"count\":%lu,\"msgs_per_s\":%.0f,\"lost\":0,\"out_of_order\":%lu,"
                  "\"duplicates\":0}\n",
                  count, (double) (count - partitions) / (now_s() - began), wrong);
    return 0;
}
