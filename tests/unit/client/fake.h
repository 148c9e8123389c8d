/* fake: a server for one client at a time, in a thread of the test. By default it behaves like a
 * healthy server. A test can handle single frames itself, send anything, and close the
 * connection. */
#ifndef TESTS_UNIT_CLIENT_FAKE_H
#define TESTS_UNIT_CLIENT_FAKE_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "client/railgun.h"
#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/frame.h"
#include "tests/lib/test.h"

enum { FAKE_FIELDS = 132, FAKE_RECORDS_MAX = 1 << 20 };

#define BODY(name) RAILGUN__FRAME__BODY_##name

struct fake;
/* Called on the server's thread, lock held. Returns true if the frame is handled, false for the
 * normal behaviour. */
typedef bool fake_handler_fn(struct fake *fake, const struct frame_view *view);

struct fake {
    pthread_mutex_t lock;
    pthread_cond_t changed; /* signalled after each frame, and when a connection begins or ends */
    pthread_t thread;
    int listen_fd;
    int fd; /* the connection; -1: none */
    int wake_fds[2];
    bool stop;
    bool refuse; /* refuse connections */
    char address[32];
    fake_handler_fn *handlers[FAKE_FIELDS];
    void *ud;

    /* limits that are sent in HelloOk: */
    uint64_t publish_window;
    uint64_t publish_rate; /* 0: no limit */
    uint32_t heartbeat_ms;
    uint64_t record_max;

    /* counts of everything received, over all connections: */
    unsigned connections;
    unsigned frames[FAKE_FIELDS];
    uint64_t next_offset;  /* the next offset of the only stream */
    uint32_t page_records; /* most records in the answer to a Read; 0 means 10 */
    uint64_t records;      /* number of published records */
    struct buf stored;     /* the stored records as a RecordBatch, if `keep` is set */
    bool keep;
    uint64_t pages_from; /* offset of the last Read */
    uint32_t channel;    /* the channel of the last Consume */
    uint64_t credit;     /* the credit on this channel, minus the delivered messages */
    /* acks that all connections have sent (n: nack, s: sync ack): "1-5 n7-7 s9-9 " */
    struct buf ack_log;
    uint64_t last_corr;       /* the `corr` of the last frame that asks for an answer */
    uint32_t last_timeout_ms; /* of the last frame */
    struct buf es_log;        /* the log of ephemeral messages, see fake_es.h */
    uint64_t es_messages;     /* number of published ephemeral messages */
    struct buf stream_log;    /* for each publish, its stream and number of records: "a:3 " */
};

struct fake *fake_new(void);
void fake_destroy(struct fake **fake);
void fake_lock(struct fake *fake);
void fake_unlock(struct fake *fake);
void fake_handle(struct fake *fake, uint32_t field, fake_handler_fn *handler);
#define FAKE_SET(fake, field, value)                                                               \
    do {                                                                                           \
        fake_lock(fake);                                                                           \
        (fake)->field = (value);                                                                   \
        fake_unlock(fake);                                                                         \
    } while (0)

/* How many frames, connections and records were received so far. */
unsigned fake_frames(struct fake *fake, uint32_t field);
unsigned fake_connections(struct fake *fake);
uint64_t fake_records(struct fake *fake);
uint64_t fake_credit(struct fake *fake);
uint64_t fake_last_corr(struct fake *fake);

/* Call these functions with or without the lock. FAKE_CHANNEL stands for the channel of the last
 * consumer or subscription. */
enum { FAKE_CHANNEL = UINT16_MAX };
void fake_send(struct fake *fake, uint32_t channel, uint64_t corr, uint32_t field,
               struct span body);
void fake_send_message(struct fake *fake, uint32_t channel, uint64_t corr, uint32_t field,
                       const ProtobufCMessage *message);
void fake_send_raw(struct fake *fake, struct span bytes);
void fake_send_error(struct fake *fake, uint32_t channel, uint64_t corr, int code,
                     const char *detail);
void fake_send_publish_ok(struct fake *fake, uint64_t corr, uint64_t base, uint32_t count);
/* Deliver `count` records "m<offset>" to the last consumer. That does not wait for credit, so the
 * consumer needs options such as these. */
#define FAKE_PREFETCH (&(const struct rg_consume_options){.prefetch_messages = 4096})
void fake_deliver(struct fake *fake, uint64_t base, uint32_t count);
void fake_hang_up(struct fake *fake);
uint32_t fake_count(struct span publish_body);

/* Initialises the fields that AWAIT needs. */
#define AWAIT_INIT .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER

/* Wait until `fact` is true. After some seconds the test fails with the message given by the other
 * arguments. `object` must have the fields `lock`, which the caller does not hold, and
 * `changed`. */
#define AWAIT(object, fact, ...)                                                                   \
    do {                                                                                           \
        struct timespec until_ = await_until();                                                    \
        pthread_mutex_lock(&(object)->lock);                                                       \
        while (!(fact)) {                                                                          \
            if (pthread_cond_timedwait(&(object)->changed, &(object)->lock, &until_) != 0) {       \
                ck_assert_msg(test_in_time(false), __VA_ARGS__);                                   \
            }                                                                                      \
        }                                                                                          \
        pthread_mutex_unlock(&(object)->lock);                                                     \
    } while (0)
struct timespec await_until(void);

/* Like AWAIT, for a fact about the server. */
typedef bool fake_fact_fn(const struct fake *fake);
void fake_await(struct fake *fake, fake_fact_fn *fact);
/* Ping until it succeeds, even if the ping or connecting takes longer than the client's
 * request_timeout_ms. */
void fake_ping(struct rg_client *client);
/* Wait until this many frames of this kind were received. */
void fake_await_frames(struct fake *fake, uint32_t field, unsigned count);
void fake_await_connections(struct fake *fake, unsigned count);
/* Wait until the log of acknowledgements is equal to `log`. */
void fake_await_acks(struct fake *fake, const char *log);

/* Create a client for this server, with short timeouts; `options` may be NULL. The test fails if it
 * does not connect. */
struct rg_client *fake_client(struct fake *fake, struct rg_options *options);

/* A test with a `fake` and a `client` that is connected to it. Both are closed at the end. More
 * arguments are fields of the client's options: CLIENT_TEST(name, .reconnect_min_ms = 1). */
#define CLIENT_TEST(test_name, ...)                                                                \
    static void test_name##_body(struct fake *fake, struct rg_client *client);                     \
    TEST(test_name)                                                                                \
    {                                                                                              \
        fake_run(test_name##_body, (struct rg_options){.name = NULL, __VA_ARGS__});                \
    }                                                                                              \
    static void test_name##_body(struct fake *fake CK_ATTRIBUTE_UNUSED,                            \
                                 struct rg_client *client CK_ATTRIBUTE_UNUSED)
void fake_run(void (*test)(struct fake *fake, struct rg_client *client), struct rg_options options);

/* Handlers for a server that does not answer, or that hangs up. */
bool fake_say_nothing(struct fake *fake, const struct frame_view *view);
bool fake_answer_by_hanging_up(struct fake *fake, const struct frame_view *view);

#endif
