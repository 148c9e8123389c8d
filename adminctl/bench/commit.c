/* commit: `bench commit`. Copies a stream with transactions, one for each message, and checks the
 * copy. With --inflight 1 it waits for each commit, and measures how long that takes. */
#include "adminctl/bench/bench.h"

#include <stdio.h>

#include "common/base/mem.h"

enum { WAIT_MS = 10000 };

static int copy(struct rg_consumer *consumer, const struct bench_options *options,
                const char *target, struct bench_latency *latency)
{
    int result = 0;
    for (uint64_t i = 0; i < options->count && result == 0; i++) {
        struct rg_record record;
        result = rg_consumer_next(consumer, WAIT_MS, &record);
        if (result != 0) {
            break;
        }
        const struct rg_message message = {.payload = record.payload};
        const struct rg_output output = {target, &message, 1};
        const struct rg_txn txn = {&record.offset, 1, &output, 1};
        if (options->inflight > 1) {
            result = rg_commit_async(consumer, &txn, NULL, NULL);
        } else {
            uint64_t began_ns = bench_now_ns();
            result = rg_commit(consumer, &txn);
            bench_latency_add(latency, bench_now_ns() - began_ns, 1);
        }
    }
    return result;
}

int bench_commit(struct ctl *ctl, const struct bench_options *options,
                 struct bench_result *ret_result)
{
    char target[288];
    struct rg_consumer *consumer = NULL;
    const struct rg_consume_options how = {.prefetch_messages = (uint32_t) options->inflight};
    (void) snprintf(target, sizeof(target), "%s.copy", options->stream);
    *ret_result = (struct bench_result){.count = options->count, .lost = options->count};
    int result = rg_stream_ensure(ctl->client, target, NULL, NULL);
    if (result < 0) {
        return result;
    }
    struct bench_latency *latency = MEM_NEW(struct bench_latency);
    uint64_t began_ns = bench_now_ns();
    result = rg_consume_with(ctl->client, options->stream, options->group,
                             options->inflight > 1 ? &how : NULL, NULL, RG_CONSUME_TRANSACTIONAL,
                             &consumer);
    result = result < 0 ? result : copy(consumer, options, target, latency);
    result = result < 0 ? result : rg_flush(ctl->client, WAIT_MS);
    uint64_t took_us = (bench_now_ns() - began_ns) / 1000;
    rg_consumer_close(&consumer);
    if (result == 0) {
        struct bench_options of_copy = *options;
        of_copy.stream = target;
        result = bench_read(ctl, &of_copy, ret_result);
    }
    ret_result->work = "commit";
    ret_result->seconds_us = took_us;
    ret_result->p50_us = bench_latency_us(latency, 0.5);
    ret_result->p99_us = bench_latency_us(latency, 0.99);
    mem_free(latency);
    return result;
}
