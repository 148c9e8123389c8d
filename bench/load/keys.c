/* Reads by key, through the public library. See load.h. The first work on a stream stores AMOUNT
 * records; record n has the key k.<n % 10>.<n % 100>.<n % 100,000>.
 *
 *   filter   reads the stream again and again, with a filter that matches one record in AHEAD (10
 *            or 100). It counts the scanned records
 *   get      gets the last record of one key after the other
 *   offset   reads one of the same records by its offset
 *
 * These begin with AMOUNT puts of random values to a table, whose AHEAD keys are key-<n>:
 *
 *   put      goes on putting, in batches
 *   fill     only gets a key
 */
#include <railgun.h>

#include <stdio.h>

#include "bench/load/load.h"

enum { WAIT_MS = 10000, KEYS = 100000, FRAME_READ = 24 };

static void must(int result, const char *what)
{
    if (result != RG_OK) {
        load_fail(what, *rg_last_error(NULL) != '\0' ? rg_last_error(NULL) : rg_error_name(result));
    }
}

static struct rg_bytes key_of(uint64_t number, char text[32])
{
    unsigned n = (unsigned) (number % KEYS);
    return (struct rg_bytes){text, (size_t) snprintf(text, 32, "k.%u.%u.%u", n % 10, n % 100, n)};
}

static uint64_t next_last_record(const struct load_client *self)
{
    uint64_t amount = self->options->amount;
    static uint64_t turn;
    turn += 7919; /* a prime: all records come, in a scattered order */
    return amount - 1 - turn % (amount < KEYS ? amount : KEYS);
}

static void get_one(struct load_client *self)
{
    struct rg_record *record = NULL;
    char text[32];
    uint64_t number = next_last_record(self);
    must(rg_get(self->state, self->options->stream, key_of(number, text), &record), "get");
    self->lost += record == NULL || record->offset != number + 1;
    rg_record_free(&record);
}

static void open_client(struct load_client *self)
{
    static const uint8_t payload[LOAD_PAYLOAD_BYTES];
    struct rg_client *client = NULL;
    struct rg_stream_info info;
    const char *stream = self->options->stream;
    char text[32];
    must(rg_connect(self->options->address, NULL, &client), "connect");
    must(rg_stream_ensure(client, stream, NULL, NULL), "ensure");
    must(rg_stream_describe(client, stream, &info), "describe");
    for (uint64_t i = info.next_offset - 1; i < self->options->amount; i++) {
        struct rg_message message = {.payload = {payload, sizeof(payload)}, .key = key_of(i, text)};
        must(rg_publish_async(client, stream, &message, NULL, NULL), "publish");
    }
    must(rg_flush(client, WAIT_MS), "flush");
    self->state = client;
}

static void open_with_table(struct load_client *self)
{
    open_client(self);
    get_one(self);
}

static void close_client(struct load_client *self)
{
    struct rg_client *client = self->state;
    rg_close(&client);
}

static void run_filter(struct load_client *self)
{
    unsigned step = self->options->ahead;
    const struct rg_read_options options = {.filter = step == 10 ? "k.7.*.*" : "k.*.7.*"};
    while (load_is_running()) {
        struct rg_reader *reader = NULL;
        struct rg_record record;
        must(rg_reader_open_with(self->state, self->options->stream, (struct rg_start){0}, &options,
                                 &reader),
             "open");
        uint64_t began_ns = load_now_ns();
        for (uint64_t n = 7; n < self->options->amount && load_is_running(); n += step) {
            uint64_t before = self->count;
            must(rg_reader_next(reader, WAIT_MS, &record), "read");
            self->out_of_order += record.offset != n + 1;
            load_count(self, began_ns);
            self->count += self->count != before ? step - 1 : 0;
        }
        rg_reader_close(&reader);
    }
}

static void run_get(struct load_client *self)
{
    while (load_is_running()) {
        uint64_t began_ns = load_now_ns();
        get_one(self);
        load_count(self, began_ns);
    }
}

/* A reader would ask for more than one record, so this sends the frame itself. */
static void run_offset(struct load_client *self)
{
    while (load_is_running()) {
        uint64_t began_ns = load_now_ns();
        uint64_t offset = next_last_record(self) + 1;
        /* Read {start {offset}, max_records: 1, stream} */
        char body[128] = {0x12, 6, 0x10, 0, 0, 0, 0, 0, 0x18, 1, 0x0a};
        for (int i = 0; i < 5; i++) {
            body[3 + i] = (char) ((offset >> 7 * i & 0x7f) | (i < 4 ? 0x80 : 0));
        }
        body[11] = (char) snprintf(body + 12, 101, "%.100s", self->options->stream);
        uint32_t field = 0;
        void *answer = NULL;
        size_t size = 0;
        must(rg_raw_request(self->state, FRAME_READ, body, 12 + (size_t) body[11], &field, &answer,
                            &size),
             "read");
        self->lost += size < LOAD_PAYLOAD_BYTES;
        rg_free(answer);
        load_count(self, began_ns);
    }
}

static void put_many(struct load_client *self, uint64_t count)
{
    static uint64_t turn;
    uint64_t value[LOAD_PAYLOAD_BYTES / sizeof(uint64_t) + 1];
    uint64_t noise = load_now_ns();
    char key[32];
    for (uint64_t i = 0; i < count; i++) {
        for (size_t at = 0; at < sizeof(value) / sizeof(value[0]); at++) {
            value[at] = noise = noise * 6364136223846793005 + 1;
        }
        int size = snprintf(key, sizeof(key), "key-%u",
                            (unsigned) ((turn += 7919) % self->options->ahead));
        struct rg_message message = {.payload = {value, LOAD_PAYLOAD_BYTES},
                                     .key = {key, (size_t) size}};
        must(rg_publish_async(self->state, self->options->stream, &message, NULL, NULL), "put");
    }
    must(rg_flush(self->state, WAIT_MS), "flush");
}

static void open_and_put(struct load_client *self)
{
    struct rg_client *client = NULL;
    must(rg_connect(self->options->address, NULL, &client), "connect");
    self->state = client;
    put_many(self, self->options->amount);
}

static void run_put(struct load_client *self)
{
    enum { IN_FLIGHT = 32768 };
    while (load_is_running()) {
        uint64_t before = self->count;
        uint64_t began_ns = load_now_ns();
        put_many(self, IN_FLIGHT);
        load_count(self, began_ns);
        self->count += self->count != before ? IN_FLIGHT - 1 : 0;
    }
}

static void run_fill(struct load_client *self)
{
    struct rg_record *record = NULL;
    must(rg_get(self->state, self->options->stream, (struct rg_bytes){"key-0", 5}, &record), "get");
    self->count = record != NULL;
    rg_record_free(&record);
}

const struct load_work load_works[] = {
    {"filter", open_client, run_filter, close_client},
    {"get", open_with_table, run_get, close_client},
    {"offset", open_client, run_offset, close_client},
    {"put", open_and_put, run_put, close_client},
    {"fill", open_and_put, run_fill, close_client},
    {0},
};
