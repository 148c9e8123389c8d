/* estate: the load of several services on a cluster. estate.c has the work, the checks and the
 * clock, so that all systems are measured alike. A driver has the calls of one library. */
#ifndef BENCH_ESTATE_ESTATE_H
#define BENCH_ESTATE_ESTATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PATIENCE_S = 60 };

struct service;

/* --- defined by the driver --- */

/* One connection, for one thread at a time. It either publishes or consumes. */
struct link;
/* `is_urgent`: where a library must choose, it prefers a short latency to a high rate. */
struct link *link_open(int port, struct service *service, bool is_urgent);
/* Make a stream with three replicas. */
void link_create(struct link *link, const char *stream);
/* In the background; estate_stored follows. */
void link_publish(struct link *link, const char *stream, const void *payload, size_t size);
/* Pass each record to estate_received, and acknowledge it. At most `ahead` are delivered ahead. */
void link_consume(struct link *link, const char *stream, unsigned ahead);
/* Wait at most `us` for input, and handle it. False, at once: the library has threads for this. */
bool link_poll(struct link *link, int64_t us);

/* --- for the driver --- */

void estate_stored(struct service *service, unsigned count);
void estate_received(struct service *service, const void *payload, size_t size);
_Noreturn void estate_fail(const char *why);

#endif
