/* load: a program in which many clients handle one record at a time, each on its own connection.
 * load.c has the threads, the clock and the result, so that all servers are measured in the same
 * way. A driver (railgun.c, valkey.c) has the calls of one client library. */
#ifndef BENCH_LOAD_LOAD_H
#define BENCH_LOAD_LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { LOAD_PAYLOAD_BYTES = 100, LOAD_BUCKETS = 1024 };

struct load_options {
    const char *address;
    const char *stream;
    unsigned clients;
    double seconds;
    uint64_t amount; /* workers: records to store beforehand; tail: records a second */
    unsigned ahead;  /* workers: how many records a worker may get at once */
};

/* One connection. Only one thread at a time may count with it. */
struct load_client {
    const struct load_options *options;
    unsigned number;
    void *state; /* the driver's */
    uint64_t count;
    uint64_t out_of_order;
    uint64_t duplicates;
    uint64_t lost;
    uint32_t latencies[LOAD_BUCKETS];
};

struct load_work {
    const char *name;
    /* Called for each client in turn, before the clock starts. */
    void (*open)(struct load_client *client);
    /* Called in a thread of its own. Works while load_is_running. */
    void (*run)(struct load_client *client);
    void (*close)(struct load_client *client);
};

/* Defined by the driver. The last entry has no name. */
extern const struct load_work load_works[];

/* For a load beyond a server's capacity: warm up for this long, and accept a count of 0. Call it in
 * `open`. */
void load_expect_overload(double seconds);

uint64_t load_now_ns(void);
bool load_is_running(void);
/* Count one record that was begun at `since_ns`, unless the load is warming up or has ended. */
void load_count(struct load_client *client, uint64_t since_ns);
/* For a schedule: count a record if it was due in the measured time, however late it comes. */
void load_count_due(struct load_client *client, uint64_t due_ns);
bool load_is_before_end(uint64_t ns);
/* A worker has got the record with this number. Counts it as a duplicate if any worker had it.
 * Ends the load early if few records are left. */
void load_check_taken(struct load_client *client, uint64_t number);
_Noreturn void load_fail(const char *what, const char *why);

#endif
