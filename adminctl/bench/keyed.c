/* bench keyed and filtered: consume what `bench publish --keys` stored, with a keyed group or one
 * with a filter. Each message is acknowledged by itself. Checks the order of each key. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/key_filter.h"
#include "common/base/mem.h"

#include "adminctl/bench/bench.h"

enum { WAIT_MS = 10000, BLOCKED_EVERY = 10, BLOCKED_MS = 3600 * 1000 };

/* The key of record `number`, from 0. options->keys stands for the blocked key. */
static uint64_t key_number(const struct bench_options *options, uint64_t number)
{
    if (options->blocked && number % BLOCKED_EVERY == 0) {
        return options->keys;
    }
    uint64_t mixed = (number + 1) * UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ mixed >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
    return options->keys != 0 ? (mixed >> 24) % options->keys : 0;
}

static struct span key_text(uint64_t key, char out[BENCH_KEY_SIZE])
{
    int size = snprintf(out, BENCH_KEY_SIZE, "k.%" PRIu64 ".%" PRIu64, key % 100, key);
    return span_make(out, (size_t) size);
}

struct rg_bytes bench_key(const struct bench_options *options, uint64_t number,
                          char out[BENCH_KEY_SIZE])
{
    return (struct rg_bytes){out, key_text(key_number(options, number), out).size};
}

/* How many messages must be processed. */
static uint64_t count_expected(const struct bench_options *options)
{
    struct key_filter *filter = key_filter_new(span_of(options->filter));
    bool *is_wanted = MEM_NEW_ARRAY(options->keys + 1, bool);
    char text[BENCH_KEY_SIZE];
    uint64_t count = 0;
    for (uint64_t key = 0; key < options->keys; key++) {
        is_wanted[key] = key_filter_matches(filter, key_text(key, text));
    }
    for (uint64_t number = 0; number < options->count; number++) {
        count += is_wanted[key_number(options, number)];
    }
    mem_free(is_wanted);
    key_filter_destroy(&filter);
    return count;
}

static int consume(struct rg_consumer *consumer, const struct bench_options *options,
                   struct bench_result *out)
{
    uint64_t *newest = MEM_NEW_ARRAY(options->keys, uint64_t); /* the last offset of each key */
    int result = 0;
    while (result == 0 && out->lost > 0) {
        struct rg_record record;
        result = rg_consumer_next(consumer, WAIT_MS, &record);
        if (result < 0) {
            break;
        }
        uint64_t number = bench_payload_check(record.payload.data, record.payload.size);
        uint64_t key = key_number(options, number);
        if (key == options->keys) {
            result = rg_nack(consumer, record.offset, record.offset, BLOCKED_MS, true);
            continue;
        }
        out->corrupt += number == UINT64_MAX;
        out->duplicates += record.offset == newest[key];
        out->out_of_order += record.offset < newest[key];
        newest[key] = record.offset;
        result = --out->lost > 0 ? rg_ack(consumer, record.offset, record.offset)
                                 : rg_ack_sync(consumer, record.offset, record.offset);
    }
    mem_free(newest);
    return result == RG_ERR_AGAIN ? 0 : result; /* missing messages are reported as lost */
}

static int run(struct ctl *ctl, const struct bench_options *options, enum rg_group_mode mode,
               struct bench_result *ret_result)
{
    struct rg_consumer *consumer = NULL;
    const struct rg_consume_options how = {
        .consumer = "bench",
        .mode = mode,
        .strict = true,
        .prefetch_messages = (uint32_t) (options->inflight < 1 << 20 ? options->inflight : 1 << 20),
        .prefetch_bytes = 8 << 20};
    /* The speed is that of all records, also of those that are not delivered. */
    *ret_result = (struct bench_result){.work = mode == RG_MODE_KEYED ? "keyed" : "filtered",
                                        .count = options->count,
                                        .bytes = options->count * options->size,
                                        .lost = count_expected(options)};
    ret_result->delivered = ret_result->lost;
    uint64_t started = bench_now_ns();
    int result = rg_consume_with(ctl->client, options->stream, options->group, &how,
                                 options->filter, 0, &consumer);
    result = result < 0 ? result : consume(consumer, options, ret_result);
    ret_result->seconds_us = (bench_now_ns() - started) / 1000;
    ret_result->delivered -= ret_result->lost;
    rg_consumer_close(&consumer);
    return result;
}

int bench_keyed(struct ctl *ctl, const struct bench_options *options,
                struct bench_result *ret_result)
{
    return run(ctl, options, RG_MODE_KEYED, ret_result);
}

int bench_filtered(struct ctl *ctl, const struct bench_options *options,
                   struct bench_result *ret_result)
{
    return run(ctl, options, RG_MODE_SHARED, ret_result);
}
