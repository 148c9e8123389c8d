/* The pacer against models: of order, and of a logd that writes in rounds. Times are made up. */
#include "frontd/stream/pacer.h"

#include "common/base/mem.h"
#include "common/base/rand.h"
#include "tests/lib/test.h"

enum {
    CLIENTS = 4,
    STREAMS = 3,
    PATH = PACER_LOCAL_PATH,
    FAR_PATH,
    BATCH_BYTES = 128 << 10,
    WINDOW_BYTES = 8 << 20, /* of a client */
    ROUND_BYTES = 4 << 20,
    STEP_US = 100,
    RUN_US = 20000000,
};

struct item {
    struct paced paced;
    struct list link;
    uint64_t number;
    uint64_t added_us;
    uint64_t due_us;
};

static struct model {
    struct pacer *pacer;
    uint64_t now_us;
    struct list sent;
    uint64_t added_count[CLIENTS + 1][STREAMS + 1];
    uint64_t sent_count[CLIENTS + 1][STREAMS + 1];
    uint64_t open_bytes[CLIENTS + 1];
} model;

static void on_send(struct paced *publish)
{
    struct item *item = LIST_ENTRY(publish, struct item, paced);
    ck_assert_uint_eq(item->number, model.sent_count[publish->client][publish->stream]++);
    list_push_back(&model.sent, &item->link);
}

static void begin(void)
{
    model = (struct model){.pacer = pacer_new(on_send)};
    list_init(&model.sent);
}

static bool add(uint64_t client, uint64_t stream, uint64_t path, uint64_t bytes)
{
    struct item *item = MEM_NEW(struct item);
    item->paced = (struct paced){.client = client,
                                 .stream = stream,
                                 .bytes = bytes,
                                 .memory_bytes = bytes,
                                 .is_light = bytes < BATCH_BYTES};
    item->number = model.added_count[client][stream]++;
    item->added_us = model.now_us;
    model.open_bytes[client] += bytes;
    bool goes = pacer_add(model.pacer, &item->paced, path, model.now_us, model.now_us);
    if (goes) {
        on_send(&item->paced);
    }
    return goes;
}

static void answer(struct item *item)
{
    model.open_bytes[item->paced.client] -= item->paced.bytes;
    pacer_end(&item->paced, true, model.now_us);
    list_remove(&item->link);
    mem_free(item);
}

static void finish(void)
{
    for (uint64_t client = 1; client <= CLIENTS; client++) {
        pacer_flush(model.pacer, client, 0, model.now_us);
    }
    LIST_EACH (struct item, item, &model.sent, link) {
        answer(item);
    }
    pacer_destroy(&model.pacer);
}

TEST(a_clients_publishes_to_a_stream_stay_in_order_whatever_happens)
{
    struct prng dice;
    uint64_t paths[STREAMS + 1] = {0};
    uint64_t waited = 0;
    prng_init(&dice, test_seed());
    begin();
    for (unsigned step = 0; step < 50000; step++) {
        uint64_t client = 1 + prng_below(&dice, CLIENTS);
        uint64_t stream = 1 + prng_below(&dice, STREAMS);
        uint64_t action = prng_below(&dice, 100);
        model.now_us += prng_below(&dice, 3000);
        if (action < 2) {
            paths[stream] = prng_below(&dice, 3);
        } else if (action < 4) {
            pacer_flush(model.pacer, client, stream, model.now_us);
            ck_assert_uint_eq(model.sent_count[client][stream], model.added_count[client][stream]);
        } else if (action < 70) {
            waited += !add(client, stream, paths[stream], UINT64_C(1) << (14 + action % 8));
        } else {
            LIST_EACH (struct item, item, &model.sent, link) {
                if (prng_below(&dice, 4) == 0) {
                    answer(item);
                }
            }
            pacer_run(model.pacer, model.now_us);
        }
    }
    ck_assert_uint_gt(waited, 100);
    finish();
}

TEST(a_path_that_does_not_answer_holds_up_nothing_else)
{
    begin();
    while (add(1, 1, PATH, BATCH_BYTES)) {
        ck_assert_uint_lt(model.open_bytes[1], WINDOW_BYTES);
    }
    ck_assert(add(2, 1, PATH, 100));
    ck_assert(add(1, 2, FAR_PATH, BATCH_BYTES));
    ck_assert(add(1, 3, PACER_NO_PATH, BATCH_BYTES));
    ck_assert(!add(1, 3, PATH, BATCH_BYTES));
    model.now_us += 100000;
    pacer_run(model.pacer, model.now_us);
    ck_assert_uint_eq(pacer_waiting_bytes(model.pacer), 0);
    finish();
}

/* Such a queue is left after an election, during which nothing was held back. */
TEST(a_long_queue_that_moves_is_not_filled_again)
{
    begin();
    for (uint64_t i = 0; i < 64; i++) {
        (void) add(1, 1 + i % STREAMS, PATH, BATCH_BYTES); /* it may wait */
    }
    pacer_flush(model.pacer, 1, 0, model.now_us);
    for (uint64_t i = 1; i < 16; i++) {
        model.now_us += 200000;
        ck_assert(i == 1 || !add(1, 1 + i % STREAMS, PATH, BATCH_BYTES));
        pacer_run(model.pacer, model.now_us);
        ck_assert_uint_eq(pacer_waiting_bytes(model.pacer), (i - 1) * BATCH_BYTES);
        answer(LIST_ENTRY(model.sent.next, struct item, link));
    }
    finish();
}

struct machine {
    uint64_t sync_us;
    uint64_t bytes_per_us;
    uint64_t travel_us;
    unsigned doublings; /* of the size of batches */
};

struct result {
    uint64_t bytes[CLIENTS + 1];
    uint64_t light_us; /* on average */
};

/* Returns when the disk is free again. */
static uint64_t write_round(struct machine machine, struct list *written)
{
    struct list round;
    uint64_t bytes = 0;
    list_init(&round);
    LIST_EACH (struct item, item, &model.sent, link) {
        if (bytes < ROUND_BYTES) {
            bytes += item->paced.bytes;
            list_move_back(&round, &item->link);
        }
    }
    uint64_t end_us = model.now_us + machine.sync_us + bytes / machine.bytes_per_us;
    LIST_EACH (struct item, item, &round, link) {
        item->due_us = end_us + machine.travel_us;
    }
    list_move_all(written, &round);
    return end_us;
}

/* The first clients publish in bulk, each with larger batches. The last one may be light. */
static struct result run(struct machine machine, uint64_t bulk_clients, bool has_light,
                         uint64_t path)
{
    struct result result = {0};
    struct list written;
    uint64_t free_us = 0;
    list_init(&written);
    for (begin(); model.now_us < RUN_US; model.now_us += STEP_US) {
        LIST_EACH (struct item, item, &written, link) {
            if (item->due_us > model.now_us) {
                break;
            }
            result.bytes[item->paced.client] += item->paced.bytes;
            result.light_us += item->paced.is_light ? model.now_us - item->added_us : 0;
            answer(item);
        }
        if (model.now_us >= free_us && !list_is_empty(&model.sent)) {
            free_us = write_round(machine, &written);
        }
        for (uint64_t client = 1; client <= bulk_clients; client++) {
            if (model.open_bytes[client] < WINDOW_BYTES) {
                (void) add(client, 1, path,
                           client * BATCH_BYTES << machine.doublings); /* it may wait */
            }
        }
        if (has_light && model.open_bytes[CLIENTS] == 0 && model.now_us % 5000 == 0) {
            ck_assert(add(CLIENTS, 1, path, 1));
        }
        pacer_run(model.pacer, model.now_us);
    }
    list_move_all(&model.sent, &written);
    finish();
    result.light_us /= result.bytes[CLIENTS] + 1;
    return result;
}

TEST(bulk_clients_get_equal_parts_and_leave_a_short_queue)
{
    struct machine quick = {.sync_us = 100, .bytes_per_us = 500};
    struct result paced = run(quick, 3, true, PATH);
    ck_assert_uint_lt(5 * paced.light_us, run(quick, 3, true, PACER_NO_PATH).light_us);
    ck_assert_uint_gt(paced.bytes[1], paced.bytes[3] / 100 * 95);
    ck_assert_uint_gt(paced.bytes[3], paced.bytes[1] / 100 * 95);
}

TEST(slow_disks_and_long_ways_keep_their_rate)
{
    static const struct machine machines[] = {
        {100, 500, 0, 0},    {500, 500, 0, 0},     {1000, 125, 0, 0},
        {2000, 500, 0, 0},   {10000, 150, 0, 0},   {80000, 100, 0, 0},
        {100, 500, 2000, 0}, {100, 500, 30000, 0}, {100, 500, 100000, 0}};
    for (size_t i = 0; i < sizeof(machines) / sizeof(machines[0]); i++) {
        uint64_t percent = run(machines[i], 1, false, PACER_NO_PATH).bytes[1] / 100;
        ck_assert_uint_ge(run(machines[i], 1, false, PATH).bytes[1], 95 * percent);
        ck_assert_uint_ge(run(machines[i], 1, true, PATH).bytes[1], 80 * percent);
    }
}

TEST(large_batches_keep_their_rate_and_fill_a_long_way)
{
    for (unsigned doublings = 3; doublings <= 4; doublings++) {
        struct machine near = {2000, 500, 0, doublings};
        struct machine far = {100, 500, 30000, doublings};
        ck_assert_uint_ge(run(near, 1, false, PATH).bytes[1],
                          run(near, 1, false, PACER_NO_PATH).bytes[1] / 100 * 95);
        ck_assert_uint_ge(run(far, 1, true, FAR_PATH).bytes[1],
                          run(far, 1, false, PACER_NO_PATH).bytes[1] / 100 * 80);
    }
}

TEST(within_a_node_a_light_client_waits_for_one_large_batch_at_most)
{
    begin();
    ck_assert(add(1, 1, PATH, 1000000));
    ck_assert(!add(1, 1, PATH, 1000000));
    ck_assert(add(2, 2, PATH, 100));
    finish();
}
