/* Slow callbacks, slow name servers, silent servers, and system calls that fail. */
/* @rooms client/conn */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"
#include "tests/unit/client/fake_es.h"

/* --- callbacks --- */

/* Long enough that a busy machine is not taken for a silent server. */
enum { HEARTBEAT_MS = 1000, HEARTBEATS = 4 };

static struct fake *slow_fake(void)
{
    struct fake *fake = fake_new();
    fake->heartbeat_ms = HEARTBEAT_MS;
    return fake;
}

static void await_heartbeats(struct fake *fake)
{
    fake_await_frames(fake, BODY(PING), fake_frames(fake, BODY(PING)) + HEARTBEATS);
}

static int work_long(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) consumer;
    (void) record;
    await_heartbeats(ud);
    return 0;
}

TEST(a_handler_may_take_longer_than_three_heartbeats)
{
    struct fake *fake = slow_fake();
    struct rg_client *client = fake_client(fake, NULL);
    struct rg_consume_options options = {.on_message = work_long, .auto_ack = true, .ud = fake};
    struct rg_consumer *consumer = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", &options, &consumer), 0);
    fake_deliver(fake, 1, 1);
    fake_await_acks(fake, "1-1 ");
    ck_assert_uint_eq(fake_connections(fake), 1);
    rg_consumer_close(&consumer);
    rg_close(&client);
    fake_destroy(&fake);
}

static void hear_long(void *ud, struct rg_subscription *subscription,
                      const struct rg_es_delivery *delivery)
{
    (void) subscription;
    (void) delivery;
    await_heartbeats(ud);
}

TEST(a_subscribers_callback_may_take_longer_than_three_heartbeats)
{
    struct fake *fake = slow_fake();
    struct rg_client *client = fake_client(fake, NULL);
    struct rg_subscribe_options options = {.on_message = hear_long, .ud = fake};
    struct rg_subscription *subscription = NULL;
    ck_assert_int_eq(rg_subscribe(client, &options, &subscription), 0);
    fake_es_deliver(fake, "t=1");
    fake_await_frames(fake, BODY(PING), HEARTBEATS);
    rg_subscription_close(&subscription); /* closing waits for the callback */
    fake_ping(client);
    ck_assert_uint_eq(fake_connections(fake), 1);
    rg_close(&client);
    fake_destroy(&fake);
}

struct giver {
    struct fake *fake;
    struct rg_client *client;
};

static bool messages_have_come(const struct fake *fake)
{
    return fake->es_messages == 3 && fake->frames[BODY(REPLY)] == 1 && fake->records == 2;
}

static bool all_has_come(const struct fake *fake)
{
    return messages_have_come(fake) && fake->ack_log.size != 0;
}

static void give(struct rg_client *client)
{
    struct rg_message message = {.payload = {"x", 1}};
    ck_assert_int_eq(rg_publish_async(client, "s", &message, NULL, NULL), 0);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(rg_es_publish(client, "t", "x", 1), 0);
    }
    ck_assert_int_eq(rg_reply(client, (struct rg_bytes){"r", 1}, "x", 1), 0);
    ck_assert_int_eq(rg_publish_async(client, "s", &message, NULL, NULL), 0);
}

static int give_and_work_on(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    struct giver *giver = ud;
    /* After the publishes, it would wait for their answers, which are read after the callback. */
    ck_assert_int_eq(rg_ack(consumer, record->offset, record->offset), 0);
    give(giver->client);
    fake_await(giver->fake, all_has_come);
    return 0;
}

TEST(messages_of_a_callback_are_sent_while_it_runs)
{
    struct fake *fake = fake_new();
    fake->heartbeat_ms = 600000; /* no heartbeats */
    struct giver giver = {fake, fake_client(fake, NULL)};
    struct rg_consume_options options = {.on_message = give_and_work_on, .ud = &giver};
    struct rg_consumer *consumer = NULL;
    ck_assert_int_eq(rg_consume(giver.client, "s", "g", &options, &consumer), 0);
    fake_deliver(fake, 1, 1);
    fake_await_acks(fake, "1-1 ");
    rg_consumer_close(&consumer);
    rg_close(&giver.client);
    fake_destroy(&fake);
}

/* A callback that waits until the test lets it return. */
struct gate {
    pthread_barrier_t begins;
    pthread_barrier_t ends;
};

static void wait_at_gate(void *ud, struct rg_subscription *subscription,
                         const struct rg_es_delivery *delivery)
{
    struct gate *gate = ud;
    (void) subscription;
    (void) delivery;
    pthread_barrier_wait(&gate->begins);
    pthread_barrier_wait(&gate->ends);
}

TEST(other_threads_send_and_end_in_time_while_a_callback_works)
{
    struct fake *fake = fake_new();
    fake->heartbeat_ms = 600000;
    struct rg_options options = {.request_timeout_ms = 300};
    struct rg_client *client = fake_client(fake, &options);
    struct gate gate;
    struct rg_subscribe_options how = {.on_message = wait_at_gate, .ud = &gate};
    struct rg_subscription *subscription = NULL;
    void *reply = NULL;
    pthread_barrier_init(&gate.begins, NULL, 2);
    pthread_barrier_init(&gate.ends, NULL, 2);
    ck_assert_int_eq(rg_subscribe(client, &how, &subscription), 0);
    fake_es_deliver(fake, "t=1");
    pthread_barrier_wait(&gate.begins);
    give(client);
    fake_await(fake, messages_have_come);
    ck_assert_int_eq(rg_ping(client, NULL), RG_ERR_TIMEOUT);
    ck_assert_int_eq(rg_publish(client, "s", "x", 1, NULL), RG_ERR_TIMEOUT);
    ck_assert_int_eq(rg_request(client, "t", "x", 1, 1, &reply, NULL), RG_ERR_TIMEOUT);
    pthread_barrier_wait(&gate.ends);
    fake_ping(client);
    ck_assert_uint_eq(fake_connections(fake), 1);
    rg_subscription_close(&subscription);
    rg_close(&client);
    pthread_barrier_destroy(&gate.begins);
    pthread_barrier_destroy(&gate.ends);
    fake_destroy(&fake);
}

static uint64_t clock_us(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

struct slices {
    struct fake *fake;
    char acked[64]; /* what was acknowledged when the last record was delivered */
};

static bool has_acks(const struct fake *fake)
{
    return fake->ack_log.size != 0;
}

static int work_a_while(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    struct slices *slices = ud;
    (void) consumer;
    if (record->offset == 2) {
        fake_await(slices->fake, has_acks);
    }
    uint64_t until_us = clock_us(CLOCK_MONOTONIC) + 50000;
    while (clock_us(CLOCK_MONOTONIC) < until_us) {
    }
    return 0;
}

TEST(acknowledgements_go_out_between_slow_messages_of_one_delivery)
{
    struct fake *fake = fake_new();
    struct slices slices = {.fake = fake};
    struct rg_client *client = fake_client(fake, NULL);
    struct rg_consume_options options = {
        .prefetch_messages = 8, .on_message = work_a_while, .auto_ack = true, .ud = &slices};
    struct rg_consumer *consumer = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", &options, &consumer), 0);
    fake_deliver(fake, 1, 3);
    fake_await_acks(fake, "1-1 2-2 3-3 ");
    rg_consumer_close(&consumer);
    rg_close(&client);
    fake_destroy(&fake);
}

TEST(a_full_queue_that_nobody_pulls_from_costs_no_processor_time)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    fake->heartbeat_ms = 100;
    struct rg_client *client CLOSED_BY(rg_close) = fake_client(fake, NULL);
    struct rg_subscribe_options options = {.pull_messages = 1};
    struct rg_subscription *subscription = NULL;
    ck_assert_int_eq(rg_subscribe(client, &options, &subscription), 0);
    fake_es_deliver(fake, "t=1");
    uint64_t from_us = clock_us(CLOCK_MONOTONIC);
    uint64_t used_us = clock_us(CLOCK_PROCESS_CPUTIME_ID);
    fake_await_frames(fake, BODY(PING), fake_frames(fake, BODY(PING)) + 20);
    used_us = clock_us(CLOCK_PROCESS_CPUTIME_ID) - used_us;
    ck_assert_uint_lt(used_us, (clock_us(CLOCK_MONOTONIC) - from_us) / 4);
    ck_assert_uint_eq(fake_connections(fake), 1);
    rg_subscription_close(&subscription);
}

/* --- name servers: these functions replace those of the system --- */

static pthread_mutex_t names_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t names_changed = PTHREAD_COND_INITIALIZER;
static bool names_are_silent;
static unsigned names_asked;
/* Ports of 127.0.0.1 to which the name "server" resolves. Lookups may outlive their test. */
static char names_ports[12][8];

typedef int getaddrinfo_fn(const char *host, const char *port, const struct addrinfo *hints,
                           struct addrinfo **ret);

static getaddrinfo_fn *real_getaddrinfo(void)
{
    getaddrinfo_fn *real = NULL;
    void *found = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &found, sizeof(real));
    return real;
}

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    if (strcmp(host, "server") != 0) {
        return real_getaddrinfo()(host, port, hints, ret);
    }
    if ((hints->ai_flags & AI_NUMERICHOST) != 0) {
        return EAI_NONAME;
    }
    pthread_mutex_lock(&names_lock);
    names_asked++;
    pthread_cond_broadcast(&names_changed);
    while (names_are_silent) {
        pthread_cond_wait(&names_changed, &names_lock);
    }
    pthread_mutex_unlock(&names_lock);
    int result = 0;
    for (size_t i = 0; result == 0 && names_ports[i][0] != '\0'; i++) {
        result = real_getaddrinfo()("127.0.0.1", names_ports[i], hints, ret);
        ret = &(*ret)->ai_next;
    }
    return result;
}

static void names_set_silent(bool is_silent)
{
    pthread_mutex_lock(&names_lock);
    names_are_silent = is_silent;
    pthread_cond_broadcast(&names_changed);
    pthread_mutex_unlock(&names_lock);
}

static void names_await_asked(unsigned count)
{
    pthread_mutex_lock(&names_lock);
    while (names_asked < count) {
        pthread_cond_wait(&names_changed, &names_lock);
    }
    pthread_mutex_unlock(&names_lock);
}

static void names_set_port(size_t index, const struct fake *fake)
{
    (void) snprintf(names_ports[index], sizeof(names_ports[index]), "%s",
                    strchr(fake->address, ':') + 1);
}

TEST(a_silent_name_server_blocks_nothing)
{
    struct fake *fake = fake_new();
    struct rg_options options = {
        .connect_timeout_ms = 300, .request_timeout_ms = 300, .reconnect_max_ms = 20};
    struct rg_client *client = NULL;
    names_set_port(0, fake);
    names_set_silent(true);
    ck_assert_int_eq(rg_connect("server:1", &options, &client), RG_ERR_CLOSED);
    ck_assert_ptr_nonnull(strstr(rg_last_error(NULL), "name server"));
    char list[64];
    (void) snprintf(list, sizeof(list), "server:1,%s", fake->address);
    options.connect_timeout_ms = 2000;
    ck_assert_int_eq(rg_connect(list, &options, &client), 0);
    rg_close(&client);

    names_set_silent(false);
    ck_assert_int_eq(rg_connect("server:1", &options, &client), 0);
    unsigned asked = names_asked;
    names_set_silent(true);
    fake_hang_up(fake);
    names_await_asked(asked + 1);
    /* rg_ping must fail within its timeout */
    ck_assert_int_eq(rg_ping(client, NULL), RG_ERR_CLOSED);
    names_set_silent(false);
    fake_ping(client);
    names_set_silent(true);
    fake_hang_up(fake);
    names_await_asked(asked + 2);
    rg_close(&client); /* does not wait for the name server */
    names_set_silent(false);
    fake_destroy(&fake);
}

TEST(each_address_of_a_name_gets_a_part_of_the_time)
{
    struct fake *silent = fake_new();
    struct fake *fake = fake_new();
    struct rg_options options = {.connect_timeout_ms = 2000};
    struct rg_client *client = NULL;
    fake_handle(silent, BODY(HELLO), fake_say_nothing);
    names_set_port(0, silent);
    names_set_port(1, fake);
    ck_assert_int_eq(rg_connect("server:1", &options, &client), 0);
    ck_assert_str_eq(rg_server_address(client), fake->address);
    rg_close(&client);
    fake_destroy(&silent);
    fake_destroy(&fake);
}

TEST(a_name_may_stand_for_many_addresses)
{
    struct fake *fake = fake_new();
    struct rg_client *client = NULL;
    struct sockaddr_in refuses = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(refuses);
    /* a port that is bound, but on which nobody listens */
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *) &refuses, size), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *) &refuses, &size), 0);
    for (size_t i = 0; i < 10; i++) {
        (void) snprintf(names_ports[i], sizeof(names_ports[i]), "%u", ntohs(refuses.sin_port));
    }
    names_set_port(10, fake);
    ck_assert_int_eq(rg_connect("server:1", NULL, &client), 0);
    rg_close(&client);
    close(fd);
    fake_destroy(&fake);
}

/* --- system calls that fail --- */

static atomic_int epoll_refuses; /* the epoll operation that must fail; 0: none */

int epoll_ctl(int epoll_fd, int operation, int fd, struct epoll_event *event)
{
    if (operation == atomic_load(&epoll_refuses)) {
        errno = operation == EPOLL_CTL_ADD ? ENOSPC : ENOMEM;
        return -1;
    }
    return (int) syscall(SYS_epoll_ctl, epoll_fd, operation, fd, event);
}

TEST(a_connection_that_cannot_be_watched_is_given_up)
{
    struct fake *fake = fake_new();
    struct rg_client *client = NULL;
    struct rg_options options = {.request_timeout_ms = 300, .reconnect_max_ms = 20};
    atomic_store(&epoll_refuses, EPOLL_CTL_ADD);
    ck_assert_int_ne(rg_connect(fake->address, &options, &client), 0);
    ck_assert_ptr_null(client);
    atomic_store(&epoll_refuses, 0);
    client = fake_client(fake, &options);
    static const int operations[] = {EPOLL_CTL_ADD, EPOLL_CTL_MOD};
    for (size_t i = 0; i < 2; i++) {
        atomic_store(&epoll_refuses, operations[i]);
        fake_hang_up(fake);
        int result = rg_ping(client, NULL);
        ck_assert_msg(result == RG_ERR_CLOSED || result == RG_ERR_TIMEOUT, "%d", result);
        atomic_store(&epoll_refuses, 0);
        fake_ping(client);
    }
    rg_close(&client);
    fake_destroy(&fake);
}
