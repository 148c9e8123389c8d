/* bench: measures a node through the client library, for `adminctl bench` and `make bench`. Each
 * benchmark also checks the count, order and payload of all records. */
#ifndef ADMINCTL_BENCH_BENCH_H
#define ADMINCTL_BENCH_BENCH_H

#include <stdbool.h>
#include <stdint.h>

#include "adminctl/base/ctl.h"

struct bench_options {
    const char *stream; /* with streams > 1: the prefix of "<stream>-<n>" */
    const char *group;
    uint64_t count;
    uint64_t size;     /* payload bytes, at least 16 */
    uint64_t inflight; /* maximum number of unanswered records */
    uint64_t batch;    /* records in a publish request */
    uint64_t streams;
    bool ids;
    uint64_t members;   /* for `bench consume`: number of consumers */
    uint64_t keys;      /* records have one of so many keys; 0: none */
    bool blocked;       /* every tenth has one more key, whose messages always fail */
    const char *filter; /* of the group */
    /* ephemeral */
    uint64_t subs;
    uint64_t topics;
    uint64_t groups; /* 0: none */
};

struct bench_result {
    const char *work;
    uint64_t count;
    uint64_t seconds_us;
    uint64_t bytes;
    double p50_us;
    double p99_us;
    uint64_t lost;
    uint64_t out_of_order;
    uint64_t duplicates;
    uint64_t corrupt; /* payloads that differ from what was published */
    /* ephemeral: number of deliveries, summed over all subscribers; `lost` has the missing ones */
    uint64_t delivered;
};

/* These functions return 0 or a negative rg_err; rg_last_error has the details. */
int bench_publish(struct ctl *ctl, const struct bench_options *options,
                  struct bench_result *ret_result);
int bench_consume(struct ctl *ctl, const struct bench_options *options,
                  struct bench_result *ret_result);
/* Like bench_consume, with options->members consumers at the same time. */
int bench_consume_members(struct ctl *ctl, const struct bench_options *options,
                          struct bench_result *ret_result);
int bench_keyed(struct ctl *ctl, const struct bench_options *options,
                struct bench_result *ret_result);
int bench_filtered(struct ctl *ctl, const struct bench_options *options,
                   struct bench_result *ret_result);
int bench_read(struct ctl *ctl, const struct bench_options *options,
               struct bench_result *ret_result);
/* Copies the stream to "<stream>.copy" with transactions. */
int bench_commit(struct ctl *ctl, const struct bench_options *options,
                 struct bench_result *ret_result);

int bench_ephemeral(struct ctl *ctl, const struct bench_options *options,
                    struct bench_result *ret_result);
int bench_request(struct ctl *ctl, const struct bench_options *options,
                  struct bench_result *ret_result);

/* --- shared by all benchmarks --- */

enum { BENCH_PAYLOAD_MIN = 16, BENCH_FILLERS = 26 };

/* Payload n: its number, a check value of the number, then filler. */
void bench_payload_fill(uint8_t *payload, uint64_t size, uint64_t number);
/* Change the number in a filled payload. The new number must have the same remainder modulo
 * BENCH_FILLERS as the old one. */
void bench_payload_renumber(uint8_t *payload, uint64_t number);
/* The number in the payload; UINT64_MAX if the payload is not from bench_payload_fill. */
uint64_t bench_payload_check(const void *payload, uint64_t size);

/* The key of record n, written into `out`. */
enum { BENCH_KEY_SIZE = 32 };
struct rg_bytes bench_key(const struct bench_options *options, uint64_t number,
                          char out[BENCH_KEY_SIZE]);

/* Write the name of stream n (from 0) into `out`; returns `out`. */
const char *bench_stream_name(const struct bench_options *options, uint64_t number, char *out,
                              uint64_t capacity);

/* Latencies in nanoseconds, counted in buckets of about 3 %, so that memory does not grow with the
 * count. */
enum { BENCH_BUCKETS = 1024 };
struct bench_latency {
    uint64_t buckets[BENCH_BUCKETS];
    uint64_t count;
};
void bench_latency_add(struct bench_latency *self, uint64_t ns, uint64_t times);
/* A latency in microseconds. `part`: 0.99 for the 99th percentile. */
double bench_latency_us(const struct bench_latency *self, double part);
uint64_t bench_now_ns(void);

#endif
