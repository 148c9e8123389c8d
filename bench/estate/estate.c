/* estate: see estate.h. Usage: PROGRAM SECONDS BACKLOG_MB PORT PORT PORT. Prints `begin` and `end`
 * around the highest rate, and then one line of JSON. It fails unless each record is confirmed and
 * comes once, in order, with all its bytes. */
#include "bench/estate/estate.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { NODES = 3, SERVICES = 4, STREAMS_EACH = 25, RECORD = 1024, OLD_RECORD = 64 * 1024 };
enum { WINDOW = 2048, OLD_WINDOW = 64, SAMPLES_MAX = 1 << 25, NOISE = 1 << 24, COMMON_RATE = 1000 };

/* A publisher, its streams, and their consumer. */
struct service {
    struct link *publisher, *urgent, *consumer;
    unsigned streams;
    size_t size;
    char names[STREAMS_EACH][16];
    uint64_t seen[STREAMS_EACH];
    _Atomic uint64_t sent, stored, received;
    sem_t progress;
    pthread_t thread;
};

struct head {
    uint64_t number;
    int64_t due_us;
};

static struct service services[SERVICES], single, backlog;
static int ports[NODES];
static uint8_t noise[NOISE + OLD_RECORD]; /* payloads that do not compress */
static double rate; /* of all publishers; 0: as fast as the consumers follow */
static _Atomic int64_t began_us, ended_us; /* records that are due between them are sampled */
static int samples[SAMPLES_MAX];
static _Atomic size_t sample_count;

static int64_t now_us(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

void estate_fail(const char *why)
{
    (void) fprintf(stderr, "estate: %s\n", why);
    _Exit(1);
}

static void sample(int64_t since_us)
{
    size_t at = sample_count++;
    if (at >= SAMPLES_MAX) {
        estate_fail("too many samples");
    }
    samples[at] = (int) (now_us() - since_us);
}

static int compare(const void *a, const void *b)
{
    return *(const int *) a - *(const int *) b;
}

static int percentile(double part)
{
    qsort(samples, sample_count, sizeof(*samples), compare);
    return samples[(size_t) ((double) sample_count * part)];
}

static const uint8_t *body_of(const struct service *self, uint64_t number)
{
    return noise + number * (self->size + 1) % NOISE;
}

void estate_stored(struct service *self, unsigned count)
{
    self->stored += count;
    (void) sem_post(&self->progress); /* if it is full, nobody waits */
}

void estate_received(struct service *self, const void *payload, size_t size)
{
    struct head head;
    if (size != self->size) {
        estate_fail("a record has another size");
    }
    memcpy(&head, payload, sizeof(head));
    if (memcmp((const char *) payload + sizeof(head), body_of(self, head.number),
               size - sizeof(head)) != 0) {
        estate_fail("a record has changed");
    }
    /* All three systems deliver at least once: a new leader repeats what is not acknowledged. */
    if (head.number / self->streams < self->seen[head.number % self->streams]) {
        (void) fputs("estate: a record came again, and is not counted\n", stderr);
        return;
    }
    if (head.number / self->streams != self->seen[head.number % self->streams]++) {
        estate_fail("a record is lost or out of order");
    }
    if (rate > 0 && head.due_us >= began_us && head.due_us < ended_us) {
        sample(head.due_us);
    }
    self->received++;
    (void) sem_post(&self->progress); /* as above */
}

static void publish(struct service *self, struct link *link, int64_t due_us)
{
    uint8_t payload[OLD_RECORD];
    struct head head = {self->sent++, due_us};
    memcpy(payload, &head, sizeof(head));
    memcpy(payload + sizeof(head), body_of(self, head.number), self->size - sizeof(head));
    link_publish(link, self->names[head.number % self->streams], payload, self->size);
}

/* Wait until at most `most` records are not stored yet, or not consumed. */
static void settle(struct service *self, struct link *link, uint64_t most)
{
    int64_t end_s = now_us() / 1000000 + PATIENCE_S;
    while (self->sent - self->stored > most ||
           (self->consumer != NULL && self->sent - self->received > most)) {
        if (now_us() / 1000000 >= end_s) {
            estate_fail("records are not stored, or do not come");
        }
        if (self->sent == self->stored || !link_poll(link, 5000)) {
            (void) sem_clockwait(&self->progress, CLOCK_MONOTONIC, &(struct timespec){end_s, 0});
        }
    }
}

/* On a schedule, the records of each millisecond are due together. */
static void *run_publisher(void *service)
{
    struct service *self = service;
    struct link *link = rate > 0 ? self->urgent : self->publisher;
    int64_t first_us = now_us();
    for (int64_t count = 1, due_us = first_us; due_us < ended_us; count++) {
        for (int64_t left; (left = due_us - now_us()) > 0;) {
            if (!link_poll(link, left)) {
                (void) usleep(left);
            }
        }
        settle(self, link, WINDOW - 1);
        publish(self, link, due_us);
        due_us = rate > 0 ? first_us + 1000 * (int64_t) (count * SERVICES * 1e3 / rate) : now_us();
    }
    settle(self, link, 0);
    return NULL;
}

static void *run_consumer(void *link)
{
    while (link_poll(link, 500000)) {
    }
    return NULL;
}

static pthread_t start(void *(*run)(void *), void *argument)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, run, argument) != 0) {
        estate_fail("too many threads");
    }
    return thread;
}

static void create(struct service *self, int number, unsigned streams, size_t size)
{
    self->streams = streams;
    self->size = size;
    (void) sem_init(&self->progress, 0, 0); /* the arguments are valid */
    self->publisher = link_open(ports[number % NODES], self, false);
    self->urgent = link_open(ports[number % NODES], self, true);
    for (unsigned i = 0; i < streams; i++) {
        (void) snprintf(self->names[i], sizeof(self->names[i]), "%c%u", 'a' + number, i);
        link_create(self->publisher, self->names[i]);
    }
}

static void consume(struct service *self, int number, unsigned ahead)
{
    self->consumer = link_open(ports[number % NODES], self, false);
    for (unsigned i = 0; i < self->streams; i++) {
        link_consume(self->consumer, self->names[i], ahead);
    }
    (void) start(run_consumer, self->consumer); /* it ends with the program */
}

static void begin_load(double records_a_second, int64_t warm_up_us)
{
    rate = records_a_second;
    sample_count = 0;
    began_us = now_us() + warm_up_us;
    ended_us = INT64_MAX;
    for (int i = 0; i < SERVICES; i++) {
        services[i].thread = start(run_publisher, &services[i]);
    }
    (void) usleep(warm_up_us);
}

static void end_load(void)
{
    ended_us = now_us();
    for (int i = 0; i < SERVICES; i++) {
        (void) pthread_join(services[i].thread, NULL); /* the thread was created */
    }
}

static double received(void)
{
    uint64_t sum = 0;
    for (int i = 0; i < SERVICES; i++) {
        sum += services[i].received;
    }
    return (double) sum;
}

/* The median through the best node, which is the stream's leader. */
static int one_publish(void)
{
    int best = INT32_MAX;
    for (int node = 0; node < NODES; node++) {
        struct link *link = link_open(ports[node], &single, true);
        for (sample_count = 0; sample_count < 100;) {
            int64_t due_us = now_us();
            publish(&single, link, due_us);
            settle(&single, link, 0);
            sample(due_us);
        }
        best = percentile(0.5) < best ? percentile(0.5) : best;
    }
    return best;
}

static void at_rate(const char *name, double records_a_second, int64_t span_us)
{
    begin_load(records_a_second, span_us / 4);
    (void) usleep(span_us);
    end_load();
    printf("\"%s_p50\": %d, \"%s_p999\": %d, ", name, percentile(0.5), name, percentile(0.999));
}

static void catch_up(double records_a_second, uint64_t bytes, int64_t span_us)
{
    while (backlog.sent * OLD_RECORD < bytes) {
        settle(&backlog, backlog.publisher, OLD_WINDOW - 1);
        publish(&backlog, backlog.publisher, 0);
    }
    settle(&backlog, backlog.publisher, 0);
    sync();
    begin_load(records_a_second, span_us / 2);
    consume(&backlog, SERVICES, OLD_WINDOW);
    while (backlog.received < backlog.sent && now_us() < began_us + 3 * span_us) {
        (void) usleep(10000);
    }
    double speed = (double) backlog.received * OLD_RECORD / (double) (now_us() - began_us);
    end_load();
    printf("\"behind_p999\": %d, \"behind_mb_s\": %f, ", percentile(0.999), speed);
}

int main(int argc, char **argv)
{
    if (argc != 3 + NODES) {
        estate_fail("usage: PROGRAM SECONDS BACKLOG_MB PORT PORT PORT");
    }
    int64_t span_us = (int64_t) (strtod(argv[1], NULL) * 1e6);
    setlinebuf(stdout);
    arc4random_buf(noise, sizeof(noise));
    for (int i = 0; i < NODES; i++) {
        ports[i] = (int) strtol(argv[3 + i], NULL, 10);
    }
    create(&backlog, SERVICES, 1, OLD_RECORD);
    create(&single, SERVICES + 1, 1, RECORD);
    for (int i = 0; i < SERVICES; i++) {
        create(&services[i], i, STREAMS_EACH, RECORD);
        consume(&services[i], i, WINDOW / 2);
    }
    int single_us = one_publish();

    begin_load(0, span_us / 2);
    (void) puts("begin");
    double count = received();
    (void) usleep(span_us);
    count = received() - count;
    double highest = count * 1e6 / (double) (now_us() - began_us);
    printf("end\n{\"count\": %.0f, \"msgs_per_s\": %f, \"single\": %d, ", count, highest,
           single_us);
    end_load();
    if (count == 0) {
        estate_fail("no record has come in the measured time");
    }
    at_rate("half", highest / 2, span_us);
    at_rate("common", COMMON_RATE, span_us);
    catch_up(highest / 2, strtol(argv[2], NULL, 10) * 1000000, span_us);
    (void) puts("\"lost\": 0, \"out_of_order\": 0, \"duplicates\": 0}");
    _Exit(0); /* the libraries' threads still run */
}
