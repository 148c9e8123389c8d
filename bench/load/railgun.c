/* The load for Railgun, through the public library. See load.h.
 *
 *   writers    each client publishes one record with rg_publish, and then the next
 *   workers    each client takes one of AMOUNT stored records, calls rg_ack_sync, takes the next
 *   tail       client 0 publishes AMOUNT records a second, client 1 consumes them. The latency
 *              counts from when a record was due, so a stall counts for all records that it delays
 *   paced      each client publishes AMOUNT records a second, in turn to the streams STREAM-0 to
 *              STREAM-(AHEAD-1). The latency counts from when a record was due until it is stored
 *   overload   client 0 is a service that needs 10 ms for each request. Client 1 sends AMOUNT
 *              requests a second, and waits 1 s for each. Only replies within that time count
 */
#include <railgun.h>

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>

#include "bench/load/load.h"

enum { WAIT_MS = 10000 };
enum { HANDLER_MS = 10, PATIENCE_MS = 1000, OVERLOAD_WARM_UP_SECONDS = 3 };

struct state {
    struct rg_client *client;
    struct rg_consumer *consumer;
    struct rg_subscription *subscription;
    uint64_t offset; /* of the last record */
    uint8_t payload[LOAD_PAYLOAD_BYTES];
};

static void must(int result, const char *what)
{
    if (result != RG_OK) {
        load_fail(what, *rg_last_error(NULL) != '\0' ? rg_last_error(NULL) : rg_error_name(result));
    }
}

static void check_order(struct load_client *self, uint64_t offset)
{
    struct state *state = self->state;
    self->out_of_order += offset <= state->offset;
    state->offset = offset;
}

static void open_client(struct load_client *self)
{
    struct state *state = calloc(1, sizeof(*state));
    if (state == NULL) {
        load_fail("connect", "no memory");
    }
    self->state = state;
    must(rg_connect(self->options->address, NULL, &state->client), "connect");
    must(rg_stream_ensure(state->client, self->options->stream, NULL, NULL), "ensure");
}

static void close_client(struct load_client *self)
{
    struct state *state = self->state;
    rg_consumer_close(&state->consumer);
    rg_subscription_close(&state->subscription);
    rg_close(&state->client);
    free(state);
}

static void run_writer(struct load_client *self)
{
    struct state *state = self->state;
    while (load_is_running()) {
        uint64_t offset = 0;
        uint64_t began_ns = load_now_ns();
        must(rg_publish(state->client, self->options->stream, state->payload,
                        sizeof(state->payload), &offset),
             "publish");
        load_count(self, began_ns);
        check_order(self, offset);
    }
}

/* Publish a record that begins with `number`, in the background. */
static void publish_async(struct load_client *self, uint64_t number)
{
    struct state *state = self->state;
    struct rg_message message = {.payload = {state->payload, sizeof(state->payload)}};
    memcpy(state->payload, &number, sizeof(number));
    must(rg_publish_async(state->client, self->options->stream, &message, NULL, NULL), "publish");
}

static uint64_t number_in(const struct rg_record *record)
{
    uint64_t number = 0;
    if (record->payload.size != LOAD_PAYLOAD_BYTES) {
        load_fail("take", "the record has another size");
    }
    memcpy(&number, record->payload.data, sizeof(number));
    return number;
}

static void open_worker(struct load_client *self)
{
    struct rg_consume_options options = {.start = {.at = RG_START_FIRST},
                                         .prefetch_messages = self->options->ahead};
    open_client(self);
    struct state *state = self->state;
    for (uint64_t i = 0; self->number == 0 && i < self->options->amount; i++) {
        publish_async(self, i);
    }
    must(rg_flush(state->client, WAIT_MS), "flush");
    must(rg_consume(state->client, self->options->stream, "bench", &options, &state->consumer),
         "consume");
}

static void run_worker(struct load_client *self)
{
    struct state *state = self->state;
    while (load_is_running()) {
        struct rg_record record;
        uint64_t began_ns = load_now_ns();
        must(rg_consumer_next(state->consumer, WAIT_MS, &record), "take");
        load_check_taken(self, number_in(&record));
        check_order(self, record.offset);
        must(rg_ack_sync(state->consumer, record.offset, record.offset), "acknowledge");
        load_count(self, began_ns);
    }
}

static _Atomic uint64_t tail_missing; /* published, but not yet consumed */

static int on_tail_record(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    (void) consumer;
    load_count_due(ud, number_in(record));
    check_order(ud, record->offset);
    tail_missing--;
    return 0;
}

static void open_tail(struct load_client *self)
{
    struct rg_consume_options options = {.start = {.at = RG_START_LATEST},
                                         .auto_ack = true,
                                         .on_message = on_tail_record,
                                         .ud = self};
    if (self->options->clients != 2 || self->options->amount == 0) {
        load_fail("usage", "tail needs 2 clients, and records a second as AMOUNT");
    }
    open_client(self);
    struct state *state = self->state;
    if (self->number == 1) {
        must(rg_consume(state->client, self->options->stream, "tail", &options, &state->consumer),
             "consume");
    }
}

static void sleep_until(uint64_t ns)
{
    struct timespec due = {(time_t) (ns / 1000000000), (long) (ns % 1000000000)};
    (void) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL); /* no signals come */
}

static void run_tail(struct load_client *self)
{
    struct state *state = self->state;
    if (self->number != 0) {
        return; /* the library's thread consumes */
    }
    (void) prctl(PR_SET_TIMERSLACK, 1); /* otherwise each latency has up to 50 microseconds more */
    for (uint64_t due_ns = load_now_ns(); load_is_before_end(due_ns);
         due_ns += 1000000000 / self->options->amount) {
        sleep_until(due_ns);
        tail_missing++;
        publish_async(self, due_ns);
    }
    must(rg_flush(state->client, WAIT_MS), "flush");
    for (unsigned ms = 0; ms < WAIT_MS && tail_missing > 0; ms++) {
        sleep_until(load_now_ns() + 1000000);
    }
    self->lost = tail_missing;
}

struct paced {
    struct load_client *client;
    uint64_t due_ns;
};

static struct paced *paced_new(struct load_client *client, uint64_t due_ns)
{
    struct paced *paced = malloc(sizeof(*paced));
    if (paced == NULL) {
        load_fail("send", "no memory");
    }
    *paced = (struct paced){client, due_ns};
    return paced;
}

static void on_paced(void *ud, int result, uint64_t offset)
{
    struct paced *paced = ud;
    (void) offset;
    must(result, "publish");
    load_count_due(paced->client, paced->due_ns);
    free(paced);
}

static void run_paced(struct load_client *self)
{
    struct state *state = self->state;
    struct rg_message message = {.payload = {state->payload, sizeof(state->payload)}};
    unsigned turn = 0;
    if (self->options->amount == 0 || self->options->ahead == 0) {
        load_fail("usage", "paced needs records a second as AMOUNT, and streams as AHEAD");
    }
    for (uint64_t due_ns = load_now_ns(); load_is_before_end(due_ns);
         due_ns += 1000000000 / self->options->amount) {
        char stream[300];
        struct paced *paced = paced_new(self, due_ns);
        (void) snprintf(stream, sizeof(stream), "%s-%u", self->options->stream,
                        turn++ % self->options->ahead);
        sleep_until(due_ns);
        must(rg_publish_async(state->client, stream, &message, on_paced, paced), "publish");
    }
    must(rg_flush(state->client, WAIT_MS), "flush");
}

static void open_overload(struct load_client *self)
{
    if (self->options->clients != 2 || self->options->amount == 0) {
        load_fail("usage", "overload needs 2 clients, and requests a second as AMOUNT");
    }
    load_expect_overload(OVERLOAD_WARM_UP_SECONDS);
    open_client(self);
    struct state *state = self->state;
    const struct rg_subscribe_options options = {
        .matchers = &self->options->stream, .matcher_count = 1, .group = "service"};
    if (self->number == 0) {
        must(rg_subscribe(state->client, &options, &state->subscription), "subscribe");
    }
}

static void serve(struct state *state)
{
    while (load_is_running()) {
        struct rg_es_delivery request;
        int result = rg_subscription_next(state->subscription, 100, &request);
        if (result != RG_ERR_AGAIN) {
            must(result, "take a request");
            sleep_until(load_now_ns() + HANDLER_MS * UINT64_C(1000000));
            must(rg_reply(state->client, request.reply_to, request.payload.data,
                          request.payload.size),
                 "reply");
        }
    }
}

static void on_reply(void *ud, int result, bool more, const struct rg_es_delivery *reply)
{
    struct paced *paced = ud;
    (void) more;
    (void) reply;
    if (result != RG_ERR_RS_TIMEOUT && load_is_running()) {
        must(result, "request");
    }
    if (result == RG_OK && load_now_ns() - paced->due_ns <= PATIENCE_MS * UINT64_C(1000000)) {
        load_count(paced->client, paced->due_ns);
    }
    free(paced);
}

static void run_overload(struct load_client *self)
{
    struct state *state = self->state;
    const struct rg_request_options options = {.timeout_ms = PATIENCE_MS};
    const struct rg_es_message message = {.topic = self->options->stream,
                                          .payload = {state->payload, sizeof(state->payload)}};
    if (self->number == 0) {
        serve(state);
        return;
    }
    for (uint64_t due_ns = load_now_ns(); load_is_running();
         due_ns += 1000000000 / self->options->amount) {
        sleep_until(due_ns);
        must(rg_request_async(state->client, &message, &options, on_reply, paced_new(self, due_ns),
                              NULL),
             "request");
    }
}

const struct load_work load_works[] = {
    {"writers", open_client, run_writer, close_client},
    {"workers", open_worker, run_worker, close_client},
    {"tail", open_tail, run_tail, close_client},
    {"paced", open_client, run_paced, close_client},
    {"overload", open_overload, run_overload, close_client},
    {0},
};
