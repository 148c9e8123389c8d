/* railgun.h - the client library of Railgun
 *
 *     cc prog.c $(pkg-config --cflags --libs railgun)
 *
 *     struct rg_client *client = NULL;
 *     if (rg_connect("127.0.0.1:7470", NULL, &client) != RG_OK) ...
 *     rg_stream_ensure(client, "orders", NULL, NULL);
 *     uint64_t offset;
 *     rg_publish(client, "orders", "hello", 5, &offset); // returns when it is durable
 *     rg_close(&client);
 *
 * An rg_client is one connection with its own I/O thread. It reconnects with back-off, leaves a
 * silent or cut-off node for a better one, batches what you publish, and serves many consumers.
 *
 * Threads: any thread may call any function, unless its comment says otherwise. Callbacks run on
 * the I/O thread, one at a time. Blocking functions return RG_ERR_USAGE there. A callback may take
 * as long as it needs: the connection stays up, and what you publish, reply or acknowledge is still
 * sent. But nothing is received until it returns, so other threads that wait for an answer may get
 * RG_ERR_TIMEOUT: give such threads a client of their own.
 *
 * Results: 0 (RG_OK) or a negative rg_err. `adminctl explain 412` explains a number, rg_error_text
 * gives its meaning, and rg_last_error the details of this thread's last failed call.
 *
 * Publishing ends with one of three outcomes:
 *   RG_OK           stored on stable storage, at the returned offset
 *   RG_ERR_TIMEOUT  unknown: the connection or the server was lost before the answer came
 *   other errors    certainly not stored
 * After a lost connection the library sends what it had not yet passed to the system, in order,
 * until the deadline. What was sent but not answered is sent again only to a cluster of three or
 * more nodes, which stores it once. A single node could store it twice, so there its outcome is
 * unknown (but see rg_options.repeat_with_ids). To find out, publish again with the same message
 * IDs (if the stream has deduplication) or the same expected offset (RG_ERR_WRONG_OFFSET then gives
 * the next offset). Reads, describes and ensures are repeated by the library until their deadline.
 *
 * Deadlines: a request ends at most one second after request_timeout_ms: with RG_ERR_TIMEOUT if it
 * was sent, RG_ERR_CLOSED if no server could be reached, RG_ERR_OVERLOADED if the server accepted
 * no more publishes. rg_request has its own timeout.
 *
 * fork() and daemon(): a client works only in the process that made it. In a child process it
 * returns RG_ERR_CLOSED, as does everything opened with it; closing it there does not touch the
 * parent's connection, and rg_connect works as usual. A child made inside a callback must end with
 * exec or _exit instead of returning. system() and posix_spawn() are safe.
 *
 * pthread_cancel (deferred, the default) is safe in every function. A thread that waits for
 * messages, events, replies, receipts or a flush ends at once. Any other function finishes first,
 * within its deadline.
 *
 * Memory: calls copy their arguments. What a callback gets is valid until it returns.
 *
 * rg_..._next (of readers, consumers, subscriptions and watches) waits at most timeout_ms; inside a
 * callback it does not wait. RG_ERR_AGAIN: nothing came; RG_ERR_CLOSED: the server ended it. The
 * result is valid until the next call on the same object. Only one thread at a time may call it.
 * rg_..._close sets your pointer to NULL; rg_..._free frees a result. Both accept NULL. */
#ifndef RAILGUN_H
#define RAILGUN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define RG_VERSION "0.6.0"

/* The most common codes. Functions may return any code of the protocol, negated. */
enum rg_err {
    RG_OK = 0,
    RG_DUPLICATE = -200, /* result of one record: the stream had it already */
    RG_ERR_PROTOCOL = -100,
    RG_ERR_HEARTBEAT_LOST = -106,
    RG_ERR_GOING_AWAY = -107,
    RG_ERR_BAD_REQUEST = -400,
    RG_ERR_AUTH_FAILED = -401,
    RG_ERR_DENIED = -403,
    RG_ERR_NOT_FOUND = -404,
    RG_ERR_NOT_DELIVERED = -405,
    RG_ERR_EPHEMERAL_LOST = -406,
    RG_ERR_TIMEOUT = -408, /* outcome unknown */
    RG_ERR_DUPLICATE_ID = -409,
    RG_ERR_WRONG_OFFSET = -412,
    RG_ERR_TOO_LARGE = -413,
    RG_ERR_OUT_OF_RANGE = -416,
    RG_ERR_DUPLICATE_MISMATCH = -417, /* the ID was used for another record */
    RG_ERR_BAD_CONFIG = -422,
    RG_ERR_BREAKER_OPEN = -423, /* reported only by RG_EVENT_PAUSED, like RG_ERR_PAUSED */
    RG_ERR_PAUSED = -424,
    RG_ERR_ENSURE_FIRST = -428,
    RG_ERR_DELAY_FULL = -420,
    RG_ERR_DEDUP_FULL = -430,
    RG_ERR_STALE_DELIVERY = -440,
    RG_ERR_FENCED = -441,           /* another consumer owns the group now */
    RG_ERR_VERSION_CONFLICT = -442, /* the same version was stored with other values */
    RG_ERR_IMMUTABLE = -443,
    RG_ERR_DIFFERS = -444,
    RG_ERR_STREAM_CHANGED = -446, /* the name belongs to another stream now */
    RG_ERR_STREAM_DELETED = -447, /* the stream can be undeleted for a while */
    RG_ERR_INTERNAL = -500,
    RG_ERR_UNSUPPORTED = -501,
    RG_ERR_NO_QUORUM = -511,
    RG_ERR_OVERLOADED = -512,
    RG_ERR_STORAGE_FULL = -513,
    RG_ERR_CORRUPT = -514,
    RG_ERR_RS_IN_USE = -445,
    RG_ERR_RS_CLOSED = -448,
    RG_ERR_QUOTA = -449,
    RG_ERR_RS_CANCELLED = -499,
    RG_ERR_RESPONDER_LOST = -502,
    RG_ERR_NO_RESPONDERS = -503,
    RG_ERR_RS_TIMEOUT = -504,
    RG_ERR_RESPONDER_FAILED = -505, /* rg_last_error has the responder's text */
    RG_ERR_IO = -600,
    RG_ERR_AGAIN = -601,  /* nothing came in time, or a window or buffer is full */
    RG_ERR_CLOSED = -602, /* the client or consumer is closed, or no server was reached in time */
    RG_ERR_NO_MEMORY = -603,
    RG_ERR_USAGE = -607, /* an invalid argument, or a blocking call inside a callback */
};

const char *rg_error_name(int code); /* "WRONG_OFFSET"; never NULL */
const char *rg_error_text(int code); /* the meaning of a code; never NULL */
/* Can the same call succeed later? After RG_ERR_TIMEOUT, call again only if repeating is safe. */
bool rg_error_is_retryable(int code);

/* --- connection --- */
struct rg_client;

/* Zeroed fields mean the defaults given here. */
struct rg_options {
    const char *name;            /* name of your program, shown by the server */
    uint32_t connect_timeout_ms; /* for rg_connect: 5,000 */
    uint32_t request_timeout_ms; /* for each request, reconnects included: 10,000 */
    uint32_t reconnect_min_ms;   /* 20 */
    uint32_t reconnect_max_ms;   /* 2,000; the pause doubles from reconnect_min_ms up to this */
    /* 10,000, or what the server sets. The connection is lost after three silent intervals. */
    uint32_t heartbeat_ms;
    /* For publishing in the background. A batch is sent when it has this many records or bytes. */
    uint32_t batch_records; /* 512 */
    uint32_t batch_bytes;   /* 128 KiB */
    /* A smaller batch is sent at once or, under load, when an earlier batch of its stream is
     * answered. With linger_us (default 0), it is sent when its first record is linger_us old */
    uint32_t linger_us;
    uint64_t window_bytes;   /* unanswered bytes: 8 MiB; twice that while a stream is stalled */
    uint32_t window_records; /* the same limit in records: 65,536 */
    /* Buffer for ephemeral messages, requests and replies: 4 MiB. One call may exceed it. */
    uint64_t send_buffer_bytes;
    /* If the outcome of a batch is unknown and all its messages have IDs, repeat it until its
     * deadline. Later batches may overtake it. If the stream has no deduplication or was replaced,
     * the result is RG_ERR_TIMEOUT. */
    bool repeat_with_ids;
    const char *namespace_; /* the user's namespace, else "default". Invalid: RG_ERR_USAGE */
    /* Called when the connection is lost (up = false, with the reason) or made again. Called once
     * with RG_ERR_AUTH_FAILED if its cluster refuses the credential on reconnecting. May be NULL */
    void (*on_state)(void *ud, bool up, int reason);
    void *ud;
};

/* Connect to one of "host:port[,host:port...]"; RG_ERR_CLOSED: none answers. A host is a name, an
 * IPv4 or an [IPv6] address; the default port is 7470. For encryption or a token, give a connection
 * string ("railgun://...") or a file with it ("file:PATH"): docs/operate/security.md. The hosts are
 * tried in a random order, so that clients spread over the nodes. To keep your order, end the list
 * or the connection string with the option "?order=listed". Each attempt looks names up and tries
 * each address once, with an equal share of its time. */
int rg_connect(const char *server, const struct rg_options *options, struct rg_client **ret_client);
/* Send what is queued (for at most request_timeout_ms), then close. All open completions are called
 * before this returns. Does not wait for replies: open requests end with RG_ERR_TIMEOUT if sent,
 * else with RG_ERR_CLOSED. If a subscription in a group has messages that you have not taken, other
 * members get them. Does nothing inside a callback. No other thread may be in a function of this
 * client. Consumers leave their groups, which is no failure. They and readers return RG_ERR_CLOSED
 * from now on: close them, too. Returns what rg_flush or rg_es_flush would have returned. */
int rg_close(struct rg_client **client);
/* Why this thread's last failed call failed; valid until its next failure. `client` may be NULL. */
const char *rg_last_error(struct rg_client *client);
/* "127.0.0.1:7470" while connected, else "". Valid until this thread calls it again. */
const char *rg_server_address(struct rg_client *client);
/* Measure one round trip. */
int rg_ping(struct rg_client *client, uint64_t *ret_us);

/* --- partitions --- */

/* The name of a Kafka topic means all its partitions, and "NAME._p2" means partition 2 alone. A
 * record goes to the partition of its key, or without a key to partition 0. Order holds within a
 * partition. So an atomic batch, a range of offsets and the messages of a commit must stay in one.
 * A call that needs one partition, such as a start at an offset, returns RG_ERR_BAD_REQUEST for the
 * topic. Descriptions of a topic and its groups have sums, and their offsets are 0.
 *
 * Each offset of a record that you get for a topic is a *position*, which includes the partition.
 * Use it as it is for rg_ack, rg_nack and rg_commit. rg_place_of takes it apart; for any other
 * stream, it gives partition 0 and the same offset. */
struct rg_place {
    uint32_t partition;
    uint64_t offset;
};
struct rg_place rg_place_of(struct rg_client *client, const char *stream, uint64_t position);

/* --- publishing --- */
struct rg_bytes {
    const void *data;
    size_t size;
};

struct rg_header {
    struct rg_bytes name, value;
};

struct rg_message {
    struct rg_bytes payload;
    struct rg_bytes id;  /* optional: at most 128 bytes */
    struct rg_bytes key; /* optional */
    const struct rg_header *headers;
    size_t header_count;
};

/* Put these among the `headers` of a message for a stream. They are not stored as headers, but give
 * the record a time of the publisher's own, in ms since 1970, or make it null: without a payload,
 * not even an empty one. *event_ms is read when the message is published. */
struct rg_header rg_with_event_ms(const uint64_t *event_ms);
struct rg_header rg_with_null(void);
/* For tables: it expires after *ttl_ms (0: never); it displaces all older records of its key. */
struct rg_header rg_with_ttl_ms(const uint64_t *ttl_ms);
struct rg_header rg_with_replaces(void);
/* 0 (the default) to 255. A group with priorities delivers the highest first: see rg_group_jobs. */
struct rg_header rg_with_priority(unsigned priority);

/* Publish one payload and wait until it is durable. `ret_offset` may be NULL. */
int rg_publish(struct rg_client *client, const char *stream, const void *payload, size_t size,
               uint64_t *ret_offset);

/* Conditions of a publish. If one does not hold, nothing is stored: RG_ERR_WRONG_OFFSET. */
struct rg_expect {
    enum rg_expect_what {
        RG_EXPECT_NOTHING,
        RG_EXPECT_NEXT_OFFSET,
        RG_EXPECT_NO_RECORDS,
        RG_EXPECT_STREAM_EXISTS,
        RG_EXPECT_LAST_ID
    } what;
    uint64_t next_offset;
    struct rg_bytes last_id; /* ID of the newest record */
    /* must equal the stream's fence, or be empty if the stream has none; otherwise RG_ERR_FENCED */
    struct rg_bytes fence;
    /* the stream must have this ID (16 bytes), otherwise RG_ERR_STREAM_CHANGED; NULL: any ID */
    const uint8_t *stream_id;
};
#ifdef __cplusplus /* in C++, the names above belong to the struct: make them global, as in C */
typedef rg_expect::rg_expect_what rg_expect_what;
static const rg_expect_what RG_EXPECT_NOTHING = rg_expect::RG_EXPECT_NOTHING;
static const rg_expect_what RG_EXPECT_NEXT_OFFSET = rg_expect::RG_EXPECT_NEXT_OFFSET;
static const rg_expect_what RG_EXPECT_NO_RECORDS = rg_expect::RG_EXPECT_NO_RECORDS;
static const rg_expect_what RG_EXPECT_STREAM_EXISTS = rg_expect::RG_EXPECT_STREAM_EXISTS;
static const rg_expect_what RG_EXPECT_LAST_ID = rg_expect::RG_EXPECT_LAST_ID;
#endif

struct rg_published {
    uint64_t base_offset; /* offset of the first message, or of its original if it is a duplicate */
    uint32_t count; /* messages stored now, at contiguous offsets; the others are duplicates */
    uint64_t ts_us; /* when the server stored the messages */
    uint64_t next_offset; /* with RG_ERR_WRONG_OFFSET: the stream's next offset */
    uint8_t last_id[128]; /* with RG_ERR_WRONG_OFFSET: the ID of the newest record, if any */
    size_t last_id_size;
    /* with RG_ERR_DUPLICATE_ID and RG_ERR_DUPLICATE_MISMATCH: */
    uint64_t original_offset;
    uint64_t original_ts_us;
    uint32_t record;         /* index of the refused message in the batch */
    uint32_t retry_after_ms; /* with RG_ERR_DEDUP_FULL; 0: unknown */
};

/* Publish one atomic batch and wait: either all messages are stored, at contiguous offsets, or
 * none. At most 65,536 messages and 4 MiB. `expect` may be NULL. In a stream with deduplication, a
 * message with a known ID is not stored again. That is no error and is checked before `expect`, so
 * repeating a stored batch gives RG_OK and the same offsets. *ret_published (may be NULL) is set on
 * RG_OK and on the errors that it has fields for. */
int rg_publish_batch(struct rg_client *client, const char *stream,
                     const struct rg_message *messages, size_t count,
                     const struct rg_expect *expect, struct rg_published *ret_published);

/* The result of one message. */
struct rg_record_result {
    int code;        /* RG_OK; RG_DUPLICATE if it was stored before; or why it is not stored */
    uint64_t offset; /* offset of the message, or of its original if it is a duplicate; 0: none */
    uint64_t ts_us;
};

/* Like rg_publish_batch, but a message that cannot be stored does not stop the others. RG_OK:
 * `ret_results` has the result of each of the `count` messages; if some were refused, rg_last_error
 * says why the first one was. RG_ERR_TIMEOUT: unknown. Other errors: nothing was stored. */
int rg_publish_each(struct rg_client *client, const char *stream, const struct rg_message *messages,
                    size_t count, const struct rg_expect *expect,
                    struct rg_record_result *ret_results, struct rg_published *ret_published);

/* Called once for each rg_publish_async. Calls for one stream come in the order of publishing. */
typedef void rg_published_fn(void *ud, int result, uint64_t offset);
/* Publish in the background. Blocks while the window is full (inside a callback: RG_ERR_AGAIN).
 * `done` is called only if this returns RG_OK. It may be NULL: rg_flush reports failures. The
 * library sends messages of several calls as one batch, but each is stored or refused by itself. */
int rg_publish_async(struct rg_client *client, const char *stream, const struct rg_message *message,
                     rg_published_fn *done, void *ud);

/* Called once for each batch given to rg_publish_batch_async. */
typedef void rg_batch_published_fn(void *ud, int result, const struct rg_published *published);
/* Like rg_publish_async, for one atomic batch. */
int rg_publish_batch_async(struct rg_client *client, const char *stream,
                           const struct rg_message *messages, size_t count,
                           rg_batch_published_fn *done, void *ud);
/* Wait until everything published so far has a result and its completion has returned. Returns
 * RG_OK if all of it was stored, or the first failure since the last rg_flush, even if a completion
 * has reported it. RG_ERR_TIMEOUT: some have no result yet, or an unknown outcome. */
int rg_flush(struct rg_client *client, uint32_t timeout_ms);

/* --- reading --- */

/* A stored message. */
struct rg_record {
    uint64_t offset, ts_us;
    struct rg_bytes payload, id, key;
    uint32_t attempt;    /* number of deliveries to the group so far, from 1 (0 when reading) */
    uint32_t failed;     /* how many of these deliveries failed */
    uint64_t epoch;      /* exclusive groups: pass it to systems that must reject a former owner */
    struct rg_bytes raw; /* the encoded Record: for rg_record_header */
};

/* Iterate over the headers: start with *cursor = 0. Returns false after the last one. */
bool rg_record_header(const struct rg_record *record, size_t *cursor, struct rg_header *ret_header);
/* What rg_with_... has set; false if it has not. In a table, a null record is a tombstone. */
bool rg_record_event_ms(const struct rg_record *record, uint64_t *ret_event_ms);
bool rg_record_ttl_ms(const struct rg_record *record, uint64_t *ret_ttl_ms);
bool rg_record_is_null(const struct rg_record *record);
bool rg_record_replaces(const struct rg_record *record);
unsigned rg_record_priority(const struct rg_record *record);

enum rg_start_at {
    RG_START_DEFAULT,
    RG_START_FIRST,
    RG_START_LATEST,
    RG_START_LAST_N,
    RG_START_OFFSET,
    RG_START_TIME
};
struct rg_start {
    enum rg_start_at at;
    uint64_t value; /* n, offset, or microseconds since 1970 */
};

struct rg_reader;
/* Read a stream in order, without a group. The default start is the first record. */
int rg_reader_open(struct rg_client *client, const char *stream, struct rg_start start,
                   struct rg_reader **ret_reader);
/* Which records to read. Zeroed fields mean all. */
struct rg_read_options {
    /* Matchers with commas between them, of which the key must match one. Keys are words
     * between dots: "*" stands for one word, "#" for any number, as in "eu.*.paid,us.#". */
    const char *filter;
    struct rg_bytes key; /* only records with exactly this key */
    bool last_per_key;   /* only the newest record of each key; a key that changes comes again */
};
int rg_reader_open_with(struct rg_client *client, const char *stream, struct rg_start start,
                        const struct rg_read_options *options, struct rg_reader **ret_reader);
/* Like rg_reader_open_with, for an offset that the program has saved with the stream's ID (16
 * bytes; NULL: any). RG_ERR_STREAM_CHANGED: the name belongs to another stream now. */
int rg_reader_open_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                          struct rg_start start, const struct rg_read_options *options,
                          struct rg_reader **ret_reader);
/* RG_ERR_CORRUPT: stored data is damaged; rg_last_error names the range, and the next call
 * continues after it, except in a whole topic. RG_ERR_STREAM_CHANGED: the stream is deleted and
 * another has got its name. RG_ERR_OUT_OF_RANGE: a watcher has missed a deletion; read all keys
 * again. After other errors the next call tries again, even after RG_ERR_STREAM_DELETED.
 * RG_ERR_USAGE inside a callback. */
int rg_reader_next(struct rg_reader *reader, uint32_t timeout_ms, struct rg_record *ret_record);
/* The offset of the next record, and the end of the stream as far as the reader knows. The offset
 * also rises over removed and filtered records: all is read when it has reached the end. Of a whole
 * topic, these two numbers tell only that. */
uint64_t rg_reader_offset(const struct rg_reader *reader);
uint64_t rg_reader_end(const struct rg_reader *reader);
/* Has the reader been at the end once? With last_per_key, it has then returned every key. */
bool rg_reader_caught_up(const struct rg_reader *reader);
/* The ID of the stream: 16 bytes, valid as long as the reader. NULL: unknown, because the first
 * read found damaged data. If you save an offset, save the ID, too, for rg_reader_open_pinned. */
const uint8_t *rg_reader_stream_id(const struct rg_reader *reader);
void rg_reader_close(struct rg_reader **reader);

/* Get the newest record with this key. None, or a tombstone in a table: RG_OK, and *ret_record
 * is NULL. RG_ERR_CORRUPT: a newer one may be among damaged records. RG_ERR_OVERLOADED: the server
 * is still collecting the stream's keys. RG_ERR_QUOTA: they do not fit into its memory. */
int rg_get(struct rg_client *client, const char *stream, struct rg_bytes key,
           struct rg_record **ret_record);
void rg_record_free(struct rg_record **record);

struct rg_records {
    struct rg_record **items;
    size_t count;
};
/* Get the last `count` records with this key, newest first; 0: all. Tombstones are included. */
int rg_history(struct rg_client *client, const char *stream, const uint8_t *stream_id,
               struct rg_bytes key, uint64_t count, struct rg_records *ret_records);
void rg_records_free(struct rg_records *records);

#define RG_ABSENT UINT64_MAX
struct rg_put_options { /* zeroed or NULL: no condition, and the table's default expiry */
    uint64_t if_offset; /* the key's newest record must have this offset; RG_ABSENT: no value */
    uint64_t ttl_ms;    /* it expires, and displaces the key's history at once; RG_ZERO: never */
};
/* Set the value of message->key, or delete a key with a tombstone (docs/use/tables.md). Results as
 * of a publish. With RG_ERR_WRONG_OFFSET, *ret_offset (may be NULL) is the right if_offset. */
int rg_put(struct rg_client *client, const char *stream, const struct rg_message *message,
           const struct rg_put_options *options, uint64_t *ret_offset);
int rg_delete(struct rg_client *client, const char *stream, struct rg_bytes key,
              const struct rg_put_options *options, uint64_t *ret_offset);

struct rg_appended {
    /* The offset of the last message, which is the `if_offset` for the next append. With
     * RG_ERR_WRONG_OFFSET: the offset of the key's newest record, or 0. */
    uint64_t offset;
    bool is_duplicate; /* the stream had all these message IDs, so nothing was stored now */
};
/* Append messages to one key, all or none, if the key's newest record has the offset `if_offset`
 * (0: the key has no record, or is deleted). Otherwise RG_ERR_WRONG_OFFSET. Each message must have
 * this key or none. Other results as of rg_publish_batch. `ret_appended` may be NULL. */
int rg_append(struct rg_client *client, const char *stream, const uint8_t *stream_id,
              struct rg_bytes key, uint64_t if_offset, const struct rg_message *messages,
              size_t count, struct rg_appended *ret_appended);

/* --- consuming in groups --- */
struct rg_consumer;
enum rg_event_type {
    RG_EVENT_UP,       /* attached (again); unacknowledged messages are delivered again */
    RG_EVENT_DOWN,     /* connection or leader is lost; the library attaches again */
    RG_EVENT_GAP,      /* offsets first..last will not come: they were removed */
    RG_EVENT_CORRUPT,  /* offsets first..last are damaged and skipped */
    RG_EVENT_FULL,     /* no new messages because of max_holes, max_delayed or max_waiting */
    RG_EVENT_CLOSED,   /* the server ended the consumer; `code` says why (0: it was drained) */
    RG_EVENT_ACTIVE,   /* exclusive groups: this consumer now gets everything, in `epoch` */
    RG_EVENT_STANDBY,  /* exclusive groups: another member is active, and gets your messages */
    RG_EVENT_LOST,     /* an in-memory group was created again at `first`; messages may repeat */
    RG_EVENT_DEADLINE, /* first..last were held for too long, and were taken back */
    /* Nothing is delivered, but acknowledgements work. Also sent on attaching to a paused group.
     * code: RG_ERR_PAUSED by an operator, RG_ERR_BREAKER_OPEN by the dead-letter breaker */
    RG_EVENT_PAUSED,
    RG_EVENT_RESUMED,
    RG_EVENT_SEEK,    /* the group's position was set; your messages were taken back */
    RG_EVENT_DIFFERS, /* never comes: rg_consume returns RG_ERR_DIFFERS */
};
struct rg_event {
    enum rg_event_type type;
    int code;
    uint64_t first;
    uint64_t last;
    uint64_t epoch;
    const char *detail;
};

/* The mode of a new group. If an existing group has another one, rg_consume fails with
 * RG_ERR_DIFFERS. */
enum rg_group_mode {
    RG_MODE_DEFAULT, /* that of the group; a new one is shared */
    RG_MODE_SHARED,  /* messages are divided among the members */
    /* One member is active, the others stand by. Strict order: an ack includes all earlier
     * messages, a nack brings back all later ones. Delivers at most prefetch_messages ahead. */
    RG_MODE_EXCLUSIVE,
    /* One member is active, but each message is acknowledged by itself, as in a shared group. */
    RG_MODE_EXCLUSIVE_RELAXED,
    /* Like a shared group, but a message comes only when all earlier ones with its key are
     * acknowledged or dead letters. A nack or delay holds back only its key. */
    RG_MODE_KEYED
};

/* What to do if the start offset is before the first record. */
enum rg_on_gap { RG_GAP_ERROR, RG_GAP_FIRST, RG_GAP_LATEST };

struct rg_consume_options {
    const char *consumer;       /* name, for people */
    struct rg_start start;      /* where a new group begins */
    enum rg_on_gap on_gap;      /* RG_GAP_ERROR: rg_consume returns RG_ERR_OUT_OF_RANGE */
    uint32_t prefetch_messages; /* delivered ahead: about a second of work; if exclusive, 4,096 */
    uint64_t prefetch_bytes;    /* 8 MiB; with prefetch_messages, 4 MiB */
    enum rg_group_mode mode;
    bool strict;       /* has no effect: `mode` is always checked */
    uint32_t priority; /* exclusive: the highest becomes active; on a tie, the longest waiting */
    /* Keep a new group only in the server's memory, until 5 s after its last member has left. If it
     * is lost, the library creates it again. Always true for groups without a name. */
    bool ephemeral;
    /* With on_message: acknowledge a message when on_message returns 0, else nack it. */
    bool auto_ack;
    /* If given, messages are pushed to it on the I/O thread. NULL: pull with rg_consumer_next. */
    int (*on_message)(void *ud, struct rg_consumer *consumer, const struct rg_record *record);
    void (*on_event)(void *ud, struct rg_consumer *consumer, const struct rg_event *event);
    void *ud;
};

/* Join a group of a stream; returns when attached. A group that does not exist is created. NULL or
 * "": an in-memory group that the server names. Callbacks may come before this returns. After a
 * lost connection the consumer attaches again by itself. It keeps what you have taken, unless
 * RG_EVENT_DOWN comes: then they come again, and your acks are dropped. If the stream is deleted,
 * the consumer is closed: RG_EVENT_CLOSED with RG_ERR_STREAM_DELETED, or with RG_ERR_STREAM_CHANGED
 * if another stream has got the name. */
int rg_consume(struct rg_client *client, const char *stream, const char *group,
               const struct rg_consume_options *options, struct rg_consumer **ret_consumer);
/* The consumer may call rg_commit. Its acknowledgements are never cumulative, not even in strict
 * order. RG_ERR_BAD_REQUEST: auto_ack, or an in-memory group. */
#define RG_CONSUME_TRANSACTIONAL 1U
/* Nothing is delivered ahead: the consumer gets messages only by rg_consumer_pull. */
#define RG_CONSUME_ON_DEMAND 2U
/* Like rg_consume. A new group gets only records whose keys match `filter`: see rg_group_keys. An
 * existing group must have this filter. NULL: any filter. `flags`: 0, or those above with `|`. */
int rg_consume_with(struct rg_client *client, const char *stream, const char *group,
                    const struct rg_consume_options *options, const char *filter, unsigned flags,
                    struct rg_consumer **ret_consumer);
/* Like rg_consume_with, for a program that saves its position with the stream's ID (16 bytes; NULL:
 * any). With RG_START_OFFSET, the consumer misses nothing from that offset on: a group that has
 * passed the offset moves back. A group without other members also moves forward.
 * RG_ERR_STREAM_CHANGED: the name belongs to another stream now. RG_ERR_OUT_OF_RANGE: the stream
 * has lost the records from that offset on, or has not reached the offset. */
int rg_consume_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                      const char *group, const struct rg_consume_options *options,
                      const char *filter, unsigned flags, struct rg_consumer **ret_consumer);
/* The ID of the stream: 16 bytes, valid as long as the consumer. NULL for a whole topic. */
const uint8_t *rg_consumer_stream_id(const struct rg_consumer *consumer);
/* Pull the next message. */
int rg_consumer_next(struct rg_consumer *consumer, uint32_t timeout_ms,
                     struct rg_record *ret_record);
/* With RG_CONSUME_ON_DEMAND: ask for `count` messages, and return when they have come, or after
 * wait_ms (0: what is there now). Then take them with rg_consumer_next and timeout 0. They have at
 * most prefetch_bytes. After the call, further messages go to other members. */
int rg_consumer_pull(struct rg_consumer *consumer, uint32_t count, uint32_t wait_ms);
/* Acknowledge offsets first..last. rg_ack sends in the background, a millisecond after the
 * client's open background publishes have their results. If one fails, the messages are given back.
 * rg_ack_sync sends everything and returns when it is durable; then they never come again. Errors:
 *   RG_ERR_NOT_DELIVERED    you gave them back, or this connection and leader have not sent them
 *   RG_ERR_STALE_DELIVERY   taken back meanwhile: ack_wait ran out, or a release
 *   RG_ERR_FENCED           another member of the exclusive group is active
 *   RG_ERR_TIMEOUT          unknown; safe to repeat */
int rg_ack(struct rg_consumer *consumer, uint64_t first, uint64_t last);
int rg_ack_sync(struct rg_consumer *consumer, uint64_t first, uint64_t last);

/* Give messages back, to be delivered again after delay_ms (at most 7 days).
 * 0: at once, and if possible to another member. RG_BACKOFF: the group's back-off, which
 * depends on the number of failures. count = false: no failure, and RG_BACKOFF means 0. */
#define RG_BACKOFF UINT64_MAX
int rg_nack(struct rg_consumer *consumer, uint64_t first, uint64_t last, uint64_t delay_ms,
            bool count);
struct rg_nack {
    uint64_t delay_ms;  /* as in rg_nack */
    bool uncounted;     /* not a failure */
    bool reject;        /* make the message a dead letter at once */
    const char *reason; /* for people; may be NULL */
};
/* Like rg_nack, with more options. rg_nack_sync returns when the nack is durable. It has the errors
 * of rg_ack_sync, and RG_ERR_BAD_CONFIG for `reject` in a group without a dead-letter stream; you
 * then keep the messages. rg_nack_with also reports that error, but the messages come again. */
int rg_nack_with(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                 const struct rg_nack *nack);
int rg_nack_sync(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                 const struct rg_nack *nack);
/* Restart the deadline (ack_wait) of first..last. The library does this by itself for all messages
 * that you hold, also while on_message runs; so you need this only to check whether they are still
 * yours. Errors as rg_ack_sync; RG_ERR_STALE_DELIVERY also for what you gave back. */
int rg_extend(struct rg_consumer *consumer, uint64_t first, uint64_t last);
/* Limit how long you may hold a message; 0, the default: no limit. After that, the library nacks
 * it with the group's back-off, and RG_EVENT_DEADLINE comes. Do not acknowledge it any more. */
int rg_consumer_limit_work(struct rg_consumer *consumer, uint32_t limit_ms);
/* If you run several jobs at once, call these before and after each one, on any thread. After a
 * crash, the group then tries its suspects one at a time, and a drain waits for them. */
void rg_job_begin(struct rg_consumer *consumer);
void rg_job_end(struct rg_consumer *consumer);
/* The group's name, also if the server chose it. Valid as long as the consumer. */
const char *rg_consumer_group(const struct rg_consumer *consumer);
/* Start to leave the group, and return at once. Messages that you have not taken go to other
 * members. Those that you have taken can still be acknowledged for timeout_ms (0: the group's
 * drain_timeout_ms; by default, until you have only waited for 30 s). When all are acknowledged or
 * the time is over, RG_EVENT_CLOSED comes and rg_consumer_next returns RG_ERR_CLOSED: call it until
 * then. */
int rg_consumer_drain(struct rg_consumer *consumer, uint32_t timeout_ms);
/* Leave at once, which is no failure; others get what you hold. Does nothing inside a callback. */
void rg_consumer_close(struct rg_consumer **consumer);

/* --- transactions --- */

struct rg_output {
    const char *stream;
    const struct rg_message *messages;
    size_t count;
};
struct rg_txn {
    /* The messages to acknowledge: at least one. Strict order: the oldest ones that you hold. */
    const uint64_t *offsets;
    size_t offset_count;
    /* To at most 16 streams; together at most 65,536 messages and 4 MiB. May be none. */
    const struct rg_output *outputs;
    size_t output_count;
};

/* Put this among the `headers` of an output's first message, to make that output an append as of
 * rg_append. All its messages must have the same key. A commit may have one append, and no other
 * output to that stream. If the key's newest record has another offset than *if_offset, the commit
 * fails with RG_ERR_WRONG_OFFSET, and its messages come again at once, without a failure. */
struct rg_header rg_with_if_offset(const uint64_t *if_offset);

/* Acknowledge messages and publish outputs in one step: both happen exactly once, or neither.
 *   RG_OK           the acknowledgements and all outputs are on stable storage
 *   RG_ERR_TIMEOUT  unknown: either both happen, or the messages come again
 *   other errors    neither happened, and the messages come again
 * Never repeat the call. After every failure except RG_ERR_USAGE the library nacks the messages: at
 * once if they were taken back, after a second if the error is temporary (a full disk, a quota),
 * else as failed and with the group's back-off. rg_last_error names the output at fault. */
int rg_commit(struct rg_consumer *consumer, const struct rg_txn *txn);
/* Called once for each rg_commit_async, on the I/O thread, with a result as of rg_commit. */
typedef void rg_committed_fn(void *ud, int result);
/* Commit in the background. Blocks while the window is full (inside a callback it never does).
 * `done` (may be NULL) is called only if this returns RG_OK. The library sends several calls as one
 * transaction, so they may fail together; only the call at fault counts as failed. rg_flush also
 * waits for commits, and reports their failures. */
int rg_commit_async(struct rg_consumer *consumer, const struct rg_txn *txn, rg_committed_fn *done,
                    void *ud);

/* --- timers (docs/use/timers.md) --- */

/* Give after_ms or at_us for one run, and every_ms or cron for a schedule. With one of each, the
 * schedule begins then. With none, the timer is due at once. */
struct rg_when {
    const char *name;         /* NULL: random, or the message ID in hex. A schedule needs one */
    uint64_t after_ms, at_us; /* from now, by the servers' clocks; since 1970 */
    uint64_t every_ms;
    const char *cron, *zone; /* "30 2 * * *" in "Europe/Berlin"; zone NULL: UTC */
};
enum rg_timer_change { RG_TIMER_CREATED = 1, RG_TIMER_MOVED, RG_TIMER_UNCHANGED };
struct rg_timer {
    char *name, *cron, *zone; /* never NULL */
    uint64_t every_ms;
    uint64_t due_us[3];          /* the next runs; 0: none. A list has only the first */
    enum rg_timer_change change; /* only from rg_schedule */
    struct rg_record *record;    /* only from rg_timer_get: what a run will have */
};
/* Publish a message later, to a stream with timers. If a timer of this name waits, it is replaced.
 * The library repeats the request until its deadline, and it counts once. After RG_ERR_TIMEOUT,
 * call again only with the same name and message ID. `ret_timer` may be NULL. */
int rg_schedule(struct rg_client *client, const char *stream, const struct rg_message *message,
                const struct rg_when *when, struct rg_timer *ret_timer);
/* The same for `count` messages, each with its rg_when, in few requests. After an error, some of
 * the timers may be set, and no result is to be freed. `ret_timers`: NULL, or `count` items. */
int rg_schedule_all(struct rg_client *client, const char *stream, const struct rg_message *messages,
                    const struct rg_when *whens, size_t count, struct rg_timer *ret_timers);
/* RG_OK: it will not fire. *ret_run_on_its_way (may be NULL): an earlier run is still to be stored.
 * RG_ERR_NOT_FOUND, also from rg_timer_get: it has fired, or was never set. */
int rg_timer_cancel(struct rg_client *client, const char *stream, const char *name,
                    bool *ret_run_on_its_way);
/* Cancel the timer if it waits, and remove the stream's records whose key is its name. So a job
 * with that key is not delivered even if it is due, but one that has begun goes on. Needs the right
 * `manage`. RG_ERR_NOT_FOUND: there was neither. RG_ERR_TIMEOUT: a run may still come, so call it
 * again. `ret_removed` may be NULL. */
int rg_timer_revoke(struct rg_client *client, const char *stream, const char *name,
                    uint64_t *ret_removed);
int rg_timer_get(struct rg_client *client, const char *stream, const char *name,
                 struct rg_timer *ret_timer);
void rg_timer_free(struct rg_timer *timer);
struct rg_timers {
    struct rg_timer *items;
    size_t count;
    struct rg_bytes next; /* not empty: more may follow, even if `count` is 0 */
};
/* List at most `limit` timers (0: 100; maximum 1,000). `after`: empty, or `next` of a list. */
int rg_timer_list(struct rg_client *client, const char *stream, struct rg_bytes after,
                  uint32_t limit, struct rg_timers *ret_timers);
void rg_timers_free(struct rg_timers *timers);
/* To set a timer of "jobs" in a transaction or in the background, publish to "jobs._timers" with
 * this among the headers. With rg_with_null, too, it removes the timer if that still waits. */
struct rg_header rg_with_timer(const struct rg_when *when);

/* --- ephemeral messages --- */

/* An ephemeral message has a topic and goes to everybody who subscribes to it at that moment: at
 * most once, in order from one publisher to one subscriber. Without subscribers it is dropped. A
 * topic has up to 16 words of UTF-8 without spaces, separated by dots. In a matcher `*` is one
 * word and `#` for any number of words. Each exchange has its own topics. NULL or "" is the
 * namespace's default exchange; rg_exchange_ensure makes others. */
struct rg_es_message {
    const char *topic; /* NULL or "": the empty topic */
    struct rg_bytes payload;
    struct rg_bytes key; /* optional, at most 128 bytes: for groups with sticky_by_key */
    const struct rg_header *headers;
    size_t header_count;
};

/* Put this among the `headers` of a message that you publish. Its subscribers can then answer it
 * like a request: each rg_reply is published to this topic. The text must last for the call. */
struct rg_header rg_with_reply_topic(const char *topic);

/* Publish in the background. The first message after a pause is sent at once; later ones are sent
 * together, at 64 KiB or after a tenth of a millisecond. While the send buffer (send_buffer_bytes)
 * is full, this blocks for at most request_timeout_ms (never in a callback). Messages and requests
 * of one thread reach the server in order. No message is sent twice. Messages passed to the system
 * before the connection broke may be lost; the library sends all others. RG_ERR_AGAIN: the buffer
 * is full; RG_ERR_CLOSED: it is full and there is no connection; RG_ERR_BAD_REQUEST: invalid topic;
 * RG_ERR_TOO_LARGE: over the server's limit (1 MiB encoded). */
int rg_es_publish(struct rg_client *client, const char *topic, const void *payload, size_t size);
/* Like rg_es_publish, for several messages to one exchange: all are queued or none. At most 65,536
 * and 4 MiB (RG_ERR_TOO_LARGE). Faster if equal topics in a row share one `topic` pointer. */
int rg_es_publish_batch(struct rg_client *client, const char *exchange,
                        const struct rg_es_message *messages, size_t count);
/* Publish and wait. ret_matched[i]: how many subscriptions and groups message i matched.
 * RG_ERR_TIMEOUT: unknown; other errors: nothing was published. */
int rg_es_publish_counted(struct rg_client *client, const char *exchange,
                          const struct rg_es_message *messages, size_t count,
                          uint32_t *ret_matched);
/* Wait until the server has got all messages, requests and replies in the send buffer. Returns why
 * it has refused the first message or reply since the last call, such as RG_ERR_DENIED; or
 * RG_ERR_TIMEOUT. While a subscription's queue is full, it waits only until they are sent. */
int rg_es_flush(struct rg_client *client, uint32_t timeout_ms);

struct rg_subscription;
/* A delivered message. Texts are not NUL-terminated. */
struct rg_es_delivery {
    struct rg_bytes topic;
    struct rg_bytes payload;
    struct rg_bytes key;
    struct rg_bytes reply_to; /* not empty: a request; answer it with rg_reply */
    struct rg_bytes raw;      /* the encoded EsMessage: for rg_es_header */
};
/* Iterate over the headers: start with *cursor = 0. Returns false after the last one. */
bool rg_es_header(const struct rg_es_delivery *delivery, size_t *cursor,
                  struct rg_header *ret_header);

/* What to drop if the subscriber is too slow and its queue in the server is full. */
enum rg_slow_policy {
    RG_DROP_OLD, /* the oldest message */
    RG_DROP_NEW,
    RG_CONFLATE,   /* all but the newest message of each topic */
    RG_DISCONNECT, /* the connection is closed; the library makes a new one */
    /* nothing: up to 64 MiB wait, and its publishers are slowed down. Beyond that, or after 10 s
     * without progress, like RG_DISCONNECT. Not together with credit. */
    RG_WAIT,
    RG_NO_ECHO = 0x100, /* add it with `|`: leave out what this client publishes itself */
    /* add it with `|`: while this member of a group keeps up, it comes first for what is published
     * on its node */
    RG_PREFER_NEAR = 0x200
};

enum rg_es_event_type {
    RG_ES_UP,   /* subscribed again; messages published since the connection was lost are missed */
    RG_ES_DOWN, /* the connection is lost; the library reconnects and subscribes again */
    RG_ES_DROPPED, /* `count` messages were dropped because this subscriber was too slow */
    RG_ES_CLOSED,  /* the server ended the subscription; `code` says why */
    RG_ES_MISSED   /* messages published on another node may be missing; `detail` says why */
};
struct rg_es_event {
    enum rg_es_event_type type;
    int code;
    uint64_t count;
    const char *first_topic; /* RG_ES_DROPPED: topics of the first and the last dropped message */
    const char *last_topic;
    const char *detail;
};

struct rg_subscribe_options { /* zeroed: all defaults */
    const char *exchange;
    const char *const *matchers; /* none: "#" */
    size_t matcher_count;        /* at most 64 */
    const char *group;           /* each message goes to one member of the group; NULL: none */
    const char *name;            /* for people */
    enum rg_slow_policy policy;
    uint32_t max_messages; /* size of the queue in the server: 10,000 (default and maximum) */
    uint64_t max_bytes;    /* 16 MiB (default and maximum) */
    bool sticky_by_key; /* groups: one member gets all messages of a key; set it in all members */
    /* Size of the library's queue if you pull: 4,096 messages (and 16 MiB). When it is full,
     * nothing is read from the connection until you have taken half of it. Meanwhile this
     * client gets no answers: do not wait for one, and give a slow subscriber its own client. */
    uint32_t pull_messages;
    /* total number of messages to deliver; rg_subscription_grant adds more; 0: no limit */
    uint64_t credit_messages;
    /* messages are pushed to it on the I/O thread; NULL: pull with rg_subscription_next */
    void (*on_message)(void *ud, struct rg_subscription *subscription,
                       const struct rg_es_delivery *delivery);
    void (*on_event)(void *ud, struct rg_subscription *subscription,
                     const struct rg_es_event *event);
    void *ud;
};

/* Subscribe. After RG_OK you get all new messages. If you may miss some because a node is cut off,
 * the event RG_ES_MISSED comes. Callbacks may come before this returns. After a lost connection the
 * library subscribes again; what was queued before can still be pulled. `options` may be NULL.
 * RG_ERR_BAD_REQUEST: invalid matcher or name; RG_ERR_NOT_FOUND: no such exchange. */
int rg_subscribe(struct rg_client *client, const struct rg_subscribe_options *options,
                 struct rg_subscription **ret_subscription);
/* Pull the next message. RG_ERR_CLOSED: the server has ended the subscription, and none is left. */
int rg_subscription_next(struct rg_subscription *subscription, uint32_t timeout_ms,
                         struct rg_es_delivery *ret_delivery);
/* How long the requester still waits for the reply to this delivery, in milliseconds. Call it while
 * the delivery is valid. UINT32_MAX: it has no deadline. You never get a request whose deadline has
 * passed. Under overload, the library also skips those that you would answer too late. */
uint32_t rg_time_left_ms(const struct rg_subscription *subscription,
                         const struct rg_es_delivery *delivery);
/* Allow more messages. RG_ERR_USAGE if credit_messages was not set. */
int rg_subscription_grant(struct rg_subscription *subscription, uint64_t messages);
/* Unsubscribe. After this returns, no callback runs. Queued messages go to another member of the
 * group; a request that nobody else takes ends with RG_ERR_RESPONDER_LOST. You can still reply to
 * requests that you have taken. Does nothing inside a callback. */
void rg_subscription_close(struct rg_subscription **subscription);

/* --- requests and replies --- */
struct rg_request_options { /* zeroed: all defaults */
    const char *exchange;
    /* 5,000; at most 600,000. The server measures it; the library waits one second longer */
    uint32_t timeout_ms;
    uint32_t max_replies; /* 1; at most 65,535 */
    const char *response; /* a name for the response stream; NULL: the server makes one */
};

/* Called on the I/O thread for each reply, with RG_OK and `more` (false for the last one that was
 * asked for). If fewer replies come, it is called a last time with the reason, more = false and
 * reply NULL:
 *   RG_ERR_RESPONDER_FAILED  a reply was a failure (rg_reply_failure); you get only the others
 *   RG_ERR_RS_TIMEOUT      too few replies came in time
 *   RG_ERR_TIMEOUT         unknown: the connection was lost or the server was silent
 *   RG_ERR_CLOSED          not sent: no server could be reached in time
 *   or RG_ERR_NO_RESPONDERS, RG_ERR_RESPONDER_LOST, RG_ERR_RS_IN_USE, RG_ERR_RS_CANCELLED */
typedef void rg_reply_fn(void *ud, int result, bool more, const struct rg_es_delivery *reply);
/* Send a request and return. On RG_OK, *ret_id (may be NULL) is set first. Then `done` is called,
 * exactly once with more = false, perhaps before this returns. A full send buffer and a lost
 * connection act as in rg_es_publish. RG_ERR_AGAIN: also if 65,536 requests are open. */
int rg_request_async(struct rg_client *client, const struct rg_es_message *message,
                     const struct rg_request_options *options, rg_reply_fn *done, void *ud,
                     uint64_t *ret_id);
/* Cancel a request. `done` gets RG_ERR_RS_CANCELLED, unless the request has ended already. */
void rg_request_cancel(struct rg_client *client, uint64_t id);
/* Send a request to the default exchange and wait for one reply: RG_OK, or an error as for
 * rg_reply_fn. timeout_ms 0: 5,000. Free *ret_payload with rg_free; a NUL follows its bytes. */
int rg_request(struct rg_client *client, const char *topic, const void *payload, size_t size,
               uint32_t timeout_ms, void **ret_payload, size_t *ret_size);
/* Reply to a request in the background. RG_OK: queued; it may still come too late. Blocks as
 * rg_es_publish does. `reply_to` is that of the delivery; copy it to reply later. */
int rg_reply(struct rg_client *client, struct rg_bytes reply_to, const void *payload, size_t size);
/* Like rg_reply, but the requester gets RG_ERR_RESPONDER_FAILED, with the first 400 bytes of this
 * text. So it does for any reply with the header "rg-error". */
int rg_reply_failure(struct rg_client *client, struct rg_bytes reply_to, const char *text);
/* Reply and wait. RG_ERR_RS_CLOSED: too late, or there were enough replies. `message` may have
 * headers; its topic is ignored. `reply_to` may also be the name of a response stream. */
int rg_reply_message(struct rg_client *client, struct rg_bytes reply_to,
                     const struct rg_es_message *message);

/* --- watching --- */
struct rg_watch;

/* The numbers are those of Event.Type in the protocol. Later versions may add some. */
enum rg_watch_event_type {
    RG_WATCH_GAP = 1,      /* a group skipped first..last: retention or a purge removed them */
    RG_WATCH_DEADLINE = 2, /* ack_wait ran out for first..last */
    /* a message ID came again for another record; first: offset of the original */
    RG_WATCH_DUPLICATE_MISMATCH = 3,
    RG_WATCH_BREAKER = 4, /* the dead-letter breaker paused a group */
    RG_WATCH_EPOCH = 5,   /* an exclusive group has another owner */
    RG_WATCH_PAUSED = 6,
    RG_WATCH_RESUMED = 7,
    RG_WATCH_DEAD_LETTER = 8,  /* first..last became dead letters; detail: why */
    RG_WATCH_DEDUP_SHRUNK = 9, /* `count` message IDs were forgotten early */
    RG_WATCH_DEDUP_FULL = 10,
    RG_WATCH_GROUP_FULL = 11, /* a group has too many holes, or max_waiting blocked keys */
    RG_WATCH_TRIMMED = 12,    /* retention or a purge removed first..last */
    RG_WATCH_REATTACHED = 13, /* a consumer that received nothing was attached again */
    /* `count` events are missing here; 0: an unknown number, after losing a server or connection */
    RG_WATCH_LOST = 14,
    RG_WATCH_CORRUPT = 15,
    RG_WATCH_DLQ_ERROR = 16,     /* the dead-letter stream does not accept first..last */
    RG_WATCH_GROUP_DELETED = 17, /* a group was deleted because it was long unused */
    /* outputs for the inputs first..last wait, or `count` of them were dropped; detail: why */
    RG_WATCH_OUTPUT_ERROR = 18,
    RG_WATCH_GRACE_ENDED = 19,  /* a deleted stream was removed early, to make room */
    RG_WATCH_REMOVED = 20,      /* rg_stream_remove removed `count` records */
    RG_WATCH_TIMERS_RESET = 21, /* the date went back by hours; schedules continue from there */
};

struct rg_watch_event { /* texts are never NULL */
    enum rg_watch_event_type type;
    uint64_t ts_us;
    const char *stream, *group;
    uint64_t first; /* 0: the event has no offsets */
    uint64_t last, count, epoch;
    const char *consumer, *detail;
};

/* Follow the events of a stream (NULL: all streams) and of one group (NULL: all its groups) from
 * now on. Events are not stored: a watcher that is too slow misses some and gets RG_WATCH_LOST.
 * After a lost connection the library watches again, and you get RG_WATCH_LOST. */
int rg_watch_open(struct rg_client *client, const char *stream, const char *group,
                  struct rg_watch **ret_watch);
int rg_watch_next(struct rg_watch *watch, uint32_t timeout_ms, struct rg_watch_event *ret_event);
/* "GAP"; never NULL. */
const char *rg_watch_event_name(enum rg_watch_event_type type);
void rg_watch_close(struct rg_watch **watch);

/* --- administration --- */

/* A zeroed field of a specification keeps the stored value; a new stream or group gets the default.
 * To set 0 or the empty text, give RG_ZERO or "". Limits and defaults: docs/reference/fields.md. */
#define RG_ZERO UINT64_MAX
enum rg_choice { RG_CHOICE_UNSET, RG_NO, RG_YES };

/* Flags for calls that destroy something. Without the first, they refuse a whole topic. To allow an
 * ensure with allow_data_loss for a whole topic, add that flag to its `mode` with `|`. */
#define RG_ALL_PARTITIONS  0x100U
#define RG_ALLOW_DATA_LOSS 0x200U /* a queue may drop records that nobody has processed */
#define RG_NOW             0x400U /* delete for good, without a grace period */

enum rg_ensure_mode {
    RG_ENSURE_UPDATE,      /* create the object, or change it if the version is higher */
    RG_ENSURE_CHECK,       /* change nothing, only tell what would happen */
    RG_ENSURE_WARN,        /* like UPDATE, but a forbidden change gives RG_DIFFERS, not an error */
    RG_ENSURE_CREATE_ONLY, /* never change what exists */
    RG_ENSURE_UPDATE_ONLY  /* never create; RG_ERR_NOT_FOUND if the object does not exist */
};

enum rg_dedup_mode {
    RG_DEDUP_UNSET,
    RG_DEDUP_OFF,
    RG_DEDUP_OPTIONAL,
    RG_DEDUP_REQUIRED,
    RG_DEDUP_AUTO
};
enum rg_retention {
    RG_RETENTION_UNSET,
    RG_RETENTION_LIMITS,
    RG_RETENTION_ACKED,
    RG_RETENTION_INTEREST
};

struct rg_stream_spec {
    uint64_t version; /* 0: 1 for a new stream; an existing one must agree, in any version */
    const char *description;
    uint64_t record_max_bytes;
    enum rg_ensure_mode mode;
    bool allow_data_loss; /* allow lower limits that remove records */
    uint64_t max_age_ms, max_bytes, max_records;
    enum rg_retention retention;
    enum rg_choice retention_force;
    const char *fence;
    uint64_t delete_grace_ms;
    enum rg_dedup_mode dedup;
    uint64_t dedup_window_ms, dedup_max_ids;
    enum rg_choice dedup_reject_duplicates, dedup_shrink_when_full, dedup_refresh, dedup_forever;
};

enum rg_ensure_result { RG_CREATED = 1, RG_UNCHANGED, RG_UPDATED, RG_STALE_VERSION, RG_DIFFERS };

/* Make sure that a stream exists as specified (`spec` NULL: in any form). A higher version than the
 * stored one changes all fields except locked ones. A lower one changes nothing: RG_STALE_VERSION.
 * Errors change nothing (see rg_last_error). RG_ERR_VERSION_CONFLICT: other values, with the same
 * version or none.
 * RG_ERR_IMMUTABLE: a field cannot change. RG_ERR_DIFFERS: records would be lost. */
int rg_stream_ensure(struct rg_client *client, const char *stream,
                     const struct rg_stream_spec *spec, enum rg_ensure_result *ret_result);

/* More fields of a stream's specification. */
struct rg_stream_texts {
    const char *subjects; /* it stores what NATS clients publish there: "orders.# audit.*" */
    const char *labels;   /* lines of the form name=value, for programs */
};
int rg_stream_ensure_with(struct rg_client *client, const char *stream,
                          const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                          enum rg_ensure_result *ret_result);
/* More fields, for keys. With table = RG_YES, per_key defaults to 1, tombstone_ms to a day. */
struct rg_stream_keys {
    enum rg_choice table, refuse_when_full, remove_acked;
    uint64_t per_key, tombstone_ms, compact_after_ms;
};
int rg_stream_ensure_keys(struct rg_client *client, const char *stream,
                          const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                          const struct rg_stream_keys *keys, enum rg_ensure_result *ret_result);
/* Also switch timers on or off. Switching them off needs spec->allow_data_loss. */
int rg_stream_ensure_timers(struct rg_client *client, const char *stream,
                            const struct rg_stream_spec *spec, const struct rg_stream_texts *texts,
                            const struct rg_stream_keys *keys, enum rg_choice timers,
                            enum rg_ensure_result *ret_result);
/* Get the texts of a group, or with NULL those of the stream. None of them is NULL. */
struct rg_texts {
    char *subjects, *labels;
    char *note; /* of the last rg_group_set_floor */
};
int rg_texts_get(struct rg_client *client, const char *stream, const char *group,
                 struct rg_texts *ret_texts);
void rg_texts_free(struct rg_texts *texts);

enum rg_dlq_error { RG_DLQ_UNSET, RG_DLQ_BLOCK, RG_DLQ_PARK };

struct rg_group_spec {
    uint64_t version;
    uint32_t max_in_flight, max_in_flight_member;
    struct rg_start start;
    const char *description;
    enum rg_ensure_mode mode;
    enum rg_group_mode group_mode;
    uint64_t max_holes, max_delayed, ack_wait_ms;
    const uint64_t *backoff_ms; /* delays of nacks with RG_BACKOFF, by number of failures */
    size_t backoff_count;
    uint64_t backoff_jitter_percent, drain_timeout_ms, inactive_ttl_ms;
    const char *dlq_stream; /* "": no dead letters */
    uint64_t dlq_max_failed, dlq_max_distance, dlq_max_age_ms;
    enum rg_dlq_error dlq_on_error;
    uint64_t dlq_breaker_ratio_percent, dlq_breaker_window_ms, dlq_breaker_min;
};
/* Like rg_stream_ensure, for a group. */
int rg_group_ensure(struct rg_client *client, const char *stream, const char *group,
                    const struct rg_group_spec *spec, enum rg_ensure_result *ret_result);
/* More fields of a group's specification. */
struct rg_group_keys {
    /* Matchers, separated by commas: "eu.*.paid,us.#". Keys are split at dots; `*` stands
     * for one word, `#` for any number. Other records count as acknowledged. "": no filter */
    const char *filter;
    uint64_t max_waiting; /* keyed groups: unfinished messages that the server keeps in memory */
    const char *labels;   /* as in rg_stream_texts */
};
int rg_group_ensure_with(struct rg_client *client, const char *stream, const char *group,
                         const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                         enum rg_ensure_result *ret_result);
/* What a crash of a worker counts for (docs/use/groups.md). */
enum rg_on_crash { RG_CRASH_UNSET, RG_CRASH_ISOLATE, RG_CRASH_COUNT, RG_CRASH_IGNORE };
struct rg_group_crashes {
    enum rg_on_crash on_crash;
    uint64_t isolate_ms;
};
int rg_group_ensure_crashes(struct rg_client *client, const char *stream, const char *group,
                            const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                            const struct rg_group_crashes *crashes,
                            enum rg_ensure_result *ret_result);
/* With priorities or a rate, consumers by default fetch one message at a time, when they ask for
 * it. In strict order, their default stays. */
struct rg_group_jobs {
    enum rg_choice priorities;
    const uint64_t *weights; /* the shares of the priorities from 0 on; none: the highest first */
    size_t weight_count;
    uint64_t rate, rate_per_ms; /* at most so many deliveries in this time (0: a second) */
};
int rg_group_ensure_jobs(struct rg_client *client, const char *stream, const char *group,
                         const struct rg_group_spec *spec, const struct rg_group_keys *keys,
                         const struct rg_group_crashes *crashes, const struct rg_group_jobs *jobs,
                         enum rg_ensure_result *ret_result);
/* Stop or resume delivery to a group. A group that was paused by its dead-letter breaker stays
 * paused until rg_group_resume. Acknowledgements work meanwhile. Durable on return. *ret_changed
 * (may be NULL): false if nothing changed. Pausing an unused group also sets its start position. */
int rg_group_pause(struct rg_client *client, const char *stream, const char *group,
                   bool *ret_changed);
int rg_group_resume(struct rg_client *client, const char *stream, const char *group,
                    bool *ret_changed);
/* Set the position: everything before `to` counts as acknowledged, everything else is delivered
 * (again) as on the first attempt. Members lose what they hold (RG_EVENT_SEEK), their earlier
 * acknowledgements are refused, and an exclusive group gets a new epoch. *ret_floor (may be NULL):
 * the last offset that counts as acknowledged. */
int rg_group_seek(struct rg_client *client, const char *stream, const char *group,
                  struct rg_start to, enum rg_on_gap on_gap, uint64_t *ret_floor);
/* `flags`: RG_ALL_PARTITIONS, RG_ALLOW_DATA_LOSS. */
int rg_group_seek_with(struct rg_client *client, const char *stream, const char *group,
                       struct rg_start to, enum rg_on_gap on_gap, unsigned flags,
                       uint64_t *ret_floor);
/* The same, but RG_ERR_STREAM_CHANGED unless the stream has this ID (16 bytes; NULL: any). */
int rg_group_seek_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                         const char *group, struct rg_start to, enum rg_on_gap on_gap,
                         unsigned flags, uint64_t *ret_floor);
/* For programs that read a stream and keep their position in a group: everything up to `floor`
 * counts as acknowledged, and nothing after it. `note` (may be NULL, at most 8 KiB) is kept with
 * it. Creates the group, and needs only the right to consume. RG_ERR_FENCED: it has consumers. */
int rg_group_set_floor(struct rg_client *client, const char *stream, const char *group,
                       uint64_t floor, const char *note);
/* Deliver messages in flight or delayed again at once. This does not count as a failure. Select
 * them by first..last (last 0: all) and `member` (0: all). ret_released may be NULL. */
int rg_group_release(struct rg_client *client, const char *stream, const char *group,
                     uint64_t first, uint64_t last, uint64_t member, uint64_t *ret_released);
/* Delete the group and its position, not the records. Its members get RG_ERR_NOT_FOUND. */
int rg_group_delete(struct rg_client *client, const char *stream, const char *group);
/* `flags`: RG_ALL_PARTITIONS, RG_ALLOW_DATA_LOSS. */
int rg_group_delete_with(struct rg_client *client, const char *stream, const char *group,
                         unsigned flags);

/* The state of a group. Texts are never NULL. */
struct rg_group_member {
    uint64_t member; /* the member's number, for rg_group_release */
    char *consumer, *address;
    uint64_t in_flight, credit_messages, credit_bytes;
    uint64_t delivered, acked; /* numbers of messages since the member joined */
    bool active, draining;     /* `active` is only used in exclusive groups */
    uint32_t priority;
};
struct rg_group_info {
    uint64_t version;            /* version of the group's specification */
    uint64_t floor;              /* all offsets up to this one are acknowledged */
    uint64_t acked_above, holes; /* messages acknowledged above the floor; ranges they form */
    uint64_t in_flight, redelivery, delayed; /* held by members; waiting for redelivery; delayed */
    uint64_t next_due_us;                    /* when the first delayed message is due; 0: none */
    uint64_t next_offset;                    /* the first message that was never delivered */
    uint64_t lag;                            /* messages that are not acknowledged */
    uint64_t dead, dying;                    /* dead letters; messages becoming dead letters */
    uint64_t skipped, gap_records;           /* damaged messages; removed by retention or a purge */
    uint64_t redelivered_total, reattached, check_errors;
    uint32_t max_in_flight, max_holes;
    bool ephemeral, paused;     /* ephemeral: in memory only */
    char *pause_reason, *owner; /* "operator" or "breaker"; owner: the active exclusive consumer */
    uint64_t epoch;             /* exclusive groups; 0: none yet */
    struct rg_group_member *members; /* the first 1,000 */
    size_t member_count;
};
int rg_group_info(struct rg_client *client, const char *stream, const char *group,
                  struct rg_group_info *ret_info);
void rg_group_info_free(struct rg_group_info *info);

/* A key whose first message is delayed, or has been in flight for more than a second. */
struct rg_blocked_key {
    uint8_t key[256]; /* its beginning */
    size_t key_size;  /* 0: the record cannot be read now */
    uint64_t offset;  /* of the first message */
    bool delayed;
    uint32_t failed;
    uint64_t waiting; /* later messages, without those that were passed over */
    uint64_t behind;  /* its messages from this offset on were passed over; 0: none */
};
struct rg_keyed_info {
    uint64_t waiting;                  /* messages that wait for an earlier one of their key */
    uint64_t keys, keys_behind;        /* keys with unfinished messages; with some passed over */
    struct rg_blocked_key blocked[10]; /* those with the most waiting messages */
    size_t blocked_count;
};
/* The keys of a keyed group; all is 0 for other groups. */
int rg_group_keyed_info(struct rg_client *client, const char *stream, const char *group,
                        struct rg_keyed_info *ret_info);

/* Consecutive messages in the same state: delivered or given up, but not acknowledged. */
struct rg_pending_range {
    uint64_t first, last;
    const char *state;            /* "IN_FLIGHT", "WAITING", "DELAYED", "SKIPPED", "DYING" */
    uint64_t member, age_ms;      /* in flight: who holds the messages, and for how long */
    char *consumer;               /* never NULL */
    uint64_t deadline_ms, due_us; /* time left (UINT64_MAX: no limit); when the delay ends */
    uint32_t attempt, failed;
};
struct rg_pending {
    struct rg_pending_range *items;
    size_t count;
    bool more;
};
/* List the ranges after the offset `after`; at most `limit` ranges (0: 1,000; maximum 4,000). */
int rg_group_pending(struct rg_client *client, const char *stream, const char *group,
                     uint64_t after, uint32_t limit, struct rg_pending *ret_pending);
void rg_pending_free(struct rg_pending *pending);
struct rg_group_entry {
    char *stream, *group, *description; /* never NULL */
    uint64_t version, created_us;
};
struct rg_groups {
    struct rg_group_entry *items;
    size_t count;
    bool more;
};
/* List durable groups of a stream (NULL: all). `after`: the last "stream/group" seen, or NULL. */
int rg_group_list(struct rg_client *client, const char *stream, const char *after, uint32_t limit,
                  struct rg_groups *ret_groups);
void rg_groups_free(struct rg_groups *groups);

/* A message that a group gave up and copied to its dead-letter stream. */
struct rg_dead_letter {
    uint64_t offset;     /* the message's offset in the group's stream */
    uint64_t dlq_offset; /* the copy's offset in the dead-letter stream; 0: not copied yet */
    char *reason;        /* "MAX_FAILED", "DISTANCE", "MAX_AGE", "REJECTED" */
    uint32_t failed;
    uint32_t attempts; /* number of deliveries */
    char *last_error;  /* the reason given with the last nack; may be empty */
    char *dlq_stream;  /* the stream that has the copy; empty: it was deleted */
};
struct rg_dead_letters {
    char *dlq_stream; /* where the group's dead letters go now */
    struct rg_dead_letter *items;
    size_t count;
    bool more;
};
/* List dead letters after the offset `after`, without replayed and dropped ones. */
int rg_dead_letters_list(struct rg_client *client, const char *stream, const char *group,
                         uint64_t after, uint32_t limit, struct rg_dead_letters *ret_letters);
void rg_dead_letters_free(struct rg_dead_letters *letters);
/* Deliver first..last (last 0: all) to the group again, regardless of age and distance. Messages
 * that the stream no longer has are read from the dead-letter stream; their rg-dlq-* headers say
 * where they came from and why they failed. Failures are counted from 0 again. Durable on return.
 * ret_changed may be NULL. */
int rg_dead_letters_replay(struct rg_client *client, const char *stream, const char *group,
                           uint64_t first, uint64_t last, uint64_t *ret_changed);
/* Forget dead letters: they cannot be replayed any more. Records in the dead-letter stream stay. */
int rg_dead_letters_drop(struct rg_client *client, const char *stream, const char *group,
                         uint64_t first, uint64_t last, uint64_t *ret_changed);

struct rg_stream_info {
    uint64_t first_offset, next_offset, bytes, version;
    uint32_t groups;
    uint8_t stream_id[16]; /* unique for ever; the stream's name may be used again */
};
int rg_stream_describe(struct rg_client *client, const char *stream,
                       struct rg_stream_info *ret_info);
struct rg_stream_counts {
    uint64_t records, removed; /* kept and removed records from first_offset on */
    uint64_t keys, keys_bytes; /* of a table, with tombstones; 0 while its leader scans it */
};
int rg_stream_count(struct rg_client *client, const char *stream, struct rg_stream_info *ret_info,
                    struct rg_stream_counts *ret_counts); /* like rg_stream_describe */
/* List the streams of a Kafka topic: streams[N] is partition N. Any other stream gives itself. */
struct rg_partitions {
    char **streams;
    size_t count;
};
int rg_stream_partitions(struct rg_client *client, const char *stream,
                         struct rg_partitions *ret_partitions);
void rg_partitions_free(struct rg_partitions *partitions);
/* Delete a stream; its name is free at once. Records, groups and positions stay for delete_grace_ms
 * (24 h). During this time the old name answers RG_ERR_STREAM_DELETED, and rg_stream_undelete
 * restores everything, unless another stream has got the name (RG_ERR_STREAM_CHANGED).
 * rg_stream_delete_now deletes for good, also after rg_stream_delete. `stream_id`: 16 bytes; may be
 * NULL unless several streams, deleted ones included, have this name. */
int rg_stream_delete(struct rg_client *client, const char *stream);
int rg_stream_delete_now(struct rg_client *client, const char *stream, const uint8_t *stream_id);
/* `flags`: RG_ALL_PARTITIONS, RG_NOW. */
int rg_stream_delete_with(struct rg_client *client, const char *stream, unsigned flags);
int rg_stream_undelete(struct rg_client *client, const char *stream, const uint8_t *stream_id);

/* A locked field of a specification keeps its value: rg_stream_ensure and rg_group_ensure report it
 * as locked. Paths: docs/reference/fields.md; "dedup" covers all its fields; an unknown one gives
 * RG_ERR_BAD_REQUEST. group NULL: the stream's fields. *ret_locked (may be NULL): all locks. */
struct rg_locked {
    char **paths;
    size_t count;
};
int rg_lock(struct rg_client *client, const char *stream, const char *group,
            const char *const *paths, size_t count, struct rg_locked *ret_locked);
int rg_unlock(struct rg_client *client, const char *stream, const char *group,
              const char *const *paths, size_t count, struct rg_locked *ret_locked);
void rg_locked_free(struct rg_locked *locked);

/* The message IDs that a stream with deduplication remembers. */
struct rg_dedup_info {
    uint64_t ids;
    uint64_t hot, cold; /* IDs that are in memory, and in the server's database */
    uint64_t memory_bytes;
    uint64_t oldest_us; /* 0: none */
    uint64_t shrunk;    /* IDs that were forgotten early since the server started */
    bool found;         /* rg_dedup_find sets this and the next two */
    uint64_t offset, ts_us;
    uint64_t forgotten; /* rg_dedup_forget: number of IDs that were known */
};
int rg_dedup_describe(struct rg_client *client, const char *stream, struct rg_dedup_info *ret_info);
/* Look for one ID. Returns RG_OK in any case; ret_info->found says whether it is known. */
int rg_dedup_find(struct rg_client *client, const char *stream, struct rg_bytes id,
                  struct rg_dedup_info *ret_info);
/* Forget an ID (all if id.data is NULL). Durable on RG_OK; safe to repeat. ret_info may be NULL. */
int rg_dedup_forget(struct rg_client *client, const char *stream, struct rg_bytes id,
                    struct rg_dedup_info *ret_info);

/* Remove a stream's oldest records for good (all, if `what` is zeroed). Offsets continue. Groups
 * skip what they had not acknowledged (RG_EVENT_GAP). Message IDs are remembered until their window
 * ends. Durable on RG_OK. After RG_ERR_TIMEOUT, repeat the call only if you set what->before. */
struct rg_purge {
    uint64_t before; /* keep records from this offset on */
    uint64_t keep;   /* instead of `before`: keep this many of the newest records */
    bool forget_ids; /* forget message IDs, too */
};
struct rg_purged {
    uint64_t purged; /* number of removed records */
    uint64_t first_offset, next_offset;
};
int rg_stream_purge(struct rg_client *client, const char *stream, const struct rg_purge *what,
                    struct rg_purged *ret_purged); /* ret_purged may be NULL */
/* `flags`: RG_ALL_PARTITIONS. */
int rg_stream_purge_with(struct rg_client *client, const char *stream, const struct rg_purge *what,
                         unsigned flags, struct rg_purged *ret_purged);
/* Remove the offsets first..last, the records of a key, or those whose keys match a filter.
 * *ret_removed (may be NULL) is also set after an error. rg_stream_erase also removes their timers,
 * and destroys their bytes; `wait` ends when they are gone, or with RG_ERR_TIMEOUT if overdue. */
struct rg_remove {
    uint64_t first, last; /* last 0: only `first` */
    struct rg_bytes key;
    const char *filter;
    uint64_t before, keep; /* only to remove by key or filter: as in rg_purge */
};
int rg_stream_remove(struct rg_client *client, const char *stream, const struct rg_remove *what,
                     uint64_t *ret_removed);
int rg_stream_erase(struct rg_client *client, const char *stream, const struct rg_remove *what,
                    bool wait, uint64_t *ret_removed);

struct rg_exchange_spec { /* a zeroed field keeps the stored value */
    uint64_t version;     /* 0 means 1 */
    const char *description;
    uint64_t max_subscriptions, max_topics;
    uint32_t max_fanout;
};
/* Make sure that an exchange for ephemeral messages exists. Works like rg_stream_ensure. */
int rg_exchange_ensure(struct rg_client *client, const char *exchange,
                       const struct rg_exchange_spec *spec, enum rg_ensure_result *ret_result);
/* Delete an exchange. Its subscriptions end with RG_ERR_NOT_FOUND. */
int rg_exchange_delete(struct rg_client *client, const char *exchange);
/* For tools: send any request frame of the protocol. `field` is its number in Frame, `body` the
 * encoded message. *ret_field and *ret_body describe the answer in the same way. If the answer is
 * an Error (field 23), the call also returns its code. Free *ret_body with rg_free. Not for
 * Publish, Consume, Cancel, Ack, Credit, EsPublish, EsSubscribe, Request and Reply. */
int rg_raw_request(struct rg_client *client, uint32_t field, const void *body, size_t size,
                   uint32_t *ret_field, void **ret_body, size_t *ret_size);
void rg_free(void *memory);

#ifdef __cplusplus
}
#endif

#endif
