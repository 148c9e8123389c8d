/* load: starts a thread for each client, lets them warm up, measures for a fixed time, and prints
 * one line of JSON with the fields of `adminctl bench`. See load.h.
 *
 *     PROGRAM WORK ADDRESS STREAM CLIENTS SECONDS [AMOUNT [AHEAD]]
 *
 * SIGUSR1 ends the measurement early. */
#include "bench/load/load.h"

#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

enum phase { WARMING_UP, MEASURING, ENDED };
static double warm_up_seconds = 0.25;
static bool is_overload;
/* Bucket i holds the latencies from 1.03^i to 1.03^(i+1) nanoseconds. */
static const double bucket_log = 0.029558802241544;

static _Atomic enum phase phase;
static const struct load_work *work;
static atomic_bool *taken; /* for each stored record */
static _Atomic uint64_t taken_count;
static _Atomic uint64_t began_ns = UINT64_MAX;
static _Atomic uint64_t ended_ns = UINT64_MAX;

void load_expect_overload(double seconds)
{
    warm_up_seconds = seconds;
    is_overload = true;
}

uint64_t load_now_ns(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    return (uint64_t) now.tv_sec * 1000000000U + (uint64_t) now.tv_nsec;
}

bool load_is_running(void)
{
    return phase != ENDED;
}

static void note(struct load_client *client, uint64_t since_ns)
{
    long bucket = lround(log((double) (load_now_ns() - since_ns + 1)) / bucket_log);
    client->latencies[bucket % LOAD_BUCKETS]++;
    client->count++;
}

void load_count(struct load_client *client, uint64_t since_ns)
{
    if (phase == MEASURING) {
        note(client, since_ns);
    }
}

bool load_is_before_end(uint64_t ns)
{
    return ns < ended_ns;
}

void load_count_due(struct load_client *client, uint64_t due_ns)
{
    if (due_ns >= began_ns && load_is_before_end(due_ns)) {
        note(client, due_ns);
    }
}

static void end(void)
{
    if (atomic_exchange(&phase, ENDED) != ENDED) {
        ended_ns = load_now_ns();
    }
}

static void on_signal(int number)
{
    (void) number;
    end();
}

void load_check_taken(struct load_client *client, uint64_t number)
{
    if (number >= client->options->amount) {
        load_fail("take", "this record was never stored");
    }
    client->duplicates += atomic_exchange(&taken[number], true);
    /* End while each worker can still get the records that it asks for. */
    const struct load_options *options = client->options;
    if (++taken_count + 2ULL * options->clients * options->ahead >= options->amount) {
        end();
    }
}

void load_fail(const char *what, const char *why)
{
    (void) fprintf(stderr, "load: %s: %s\n", what, why); /* the exit code says it, too */
    _Exit(1);
}

static void *run(void *client)
{
    work->run(client);
    return NULL;
}

static void pause_for(double seconds)
{
    static const struct timespec slice = {.tv_nsec = 10 * 1000 * 1000};
    uint64_t until_ns = load_now_ns() + (uint64_t) (seconds * 1e9);
    while (load_is_running() && load_now_ns() < until_ns) {
        (void) nanosleep(&slice, NULL); /* the loop reads the clock */
    }
}

static double cpu_seconds(void)
{
    struct timespec used;
    (void) clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used); /* cannot fail for this clock */
    return (double) used.tv_sec + (double) used.tv_nsec / 1e9;
}

static double percentile_us(const struct load_client *sum, double part)
{
    uint64_t seen = 0;
    size_t i = 0;
    while (i < LOAD_BUCKETS && (double) (seen += sum->latencies[i]) < (double) sum->count * part) {
        i++;
    }
    return exp((double) i * bucket_log) / 1000;
}

static void add(struct load_client *sum, const struct load_client *client)
{
    sum->count += client->count;
    sum->lost += client->lost;
    sum->out_of_order += client->out_of_order;
    sum->duplicates += client->duplicates;
    for (size_t i = 0; i < LOAD_BUCKETS; i++) {
        sum->latencies[i] += client->latencies[i];
    }
}

/* At these lines, the caller reads the processor time of the servers. */
static void mark(const char *word)
{
    if (puts(word) < 0 || fflush(stdout) != 0) {
        load_fail("print", "nobody reads the output");
    }
}

static int measure(struct load_client *clients, pthread_t *threads, unsigned count, double seconds)
{
    struct load_client sum = {0};
    for (unsigned i = 0; i < count; i++) {
        if (pthread_create(&threads[i], NULL, run, &clients[i]) != 0) {
            load_fail("start", "too many threads");
        }
    }
    pause_for(warm_up_seconds);
    began_ns = load_now_ns();
    double cpu = cpu_seconds();
    if (atomic_exchange(&phase, MEASURING) == ENDED) {
        load_fail("warm up", "AMOUNT is too small");
    }
    mark("begin");
    pause_for(seconds);
    end();
    cpu = cpu_seconds() - cpu;
    mark("end");
    for (unsigned i = 0; i < count; i++) {
        (void) pthread_join(threads[i], NULL); /* the thread was created */
    }
    for (unsigned i = 0; i < count; i++) {
        work->close(&clients[i]);
        add(&sum, &clients[i]);
    }
    seconds = (double) (ended_ns - began_ns) / 1e9;
    printf("{\"count\": %" PRIu64 ", \"seconds\": %.6f, \"msgs_per_s\": %.0f, \"p50_us\": %.1f, "
           "\"p99_us\": %.1f, \"client_cpu_s\": %.6f, \"lost\": %" PRIu64
           ", \"out_of_order\": %" PRIu64 ", \"duplicates\": %" PRIu64 "}\n",
           sum.count, seconds, (double) sum.count / seconds, percentile_us(&sum, 0.5),
           percentile_us(&sum, 0.99), cpu, sum.lost, sum.out_of_order, sum.duplicates);
    return (sum.count == 0 && !is_overload) || sum.lost + sum.out_of_order + sum.duplicates > 0;
}

static void allow_many_files(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void) setrlimit(RLIMIT_NOFILE, &files); /* otherwise connecting fails, and says why */
    }
}

int main(int argc, char **argv)
{
    if (argc < 6 || argc > 8) {
        load_fail("usage", "WORK ADDRESS STREAM CLIENTS SECONDS [AMOUNT [AHEAD]]");
    }
    struct load_options options = {.address = argv[2],
                                   .stream = argv[3],
                                   .clients = (unsigned) strtoul(argv[4], NULL, 10),
                                   .seconds = strtod(argv[5], NULL),
                                   .amount = argc > 6 ? strtoull(argv[6], NULL, 10) : 0,
                                   .ahead = argc > 7 ? (unsigned) strtoul(argv[7], NULL, 10) : 1};
    for (work = load_works; work->name != NULL && strcmp(work->name, argv[1]) != 0; work++) {
    }
    if (work->name == NULL || options.clients == 0 || !(options.seconds > 0)) {
        load_fail("usage", "unknown work, no clients, or no time");
    }
    struct load_client *clients = calloc(options.clients, sizeof(*clients));
    pthread_t *threads = calloc(options.clients, sizeof(*threads));
    taken = calloc(options.amount + 1, sizeof(*taken));
    if (clients == NULL || threads == NULL || taken == NULL) {
        load_fail("start", "no memory");
    }
    allow_many_files();
    (void) sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_signal}, NULL); /* it is valid */
    for (unsigned i = 0; i < options.clients; i++) {
        clients[i].options = &options;
        clients[i].number = i;
        work->open(&clients[i]);
    }
    int result = measure(clients, threads, options.clients, options.seconds);
    free(taken);
    free(threads);
    free(clients);
    return result;
}
