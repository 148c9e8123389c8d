/* events: sends events (Event of client.proto) to operators who watch. Events are not stored:
 * without watchers an event costs almost nothing. A watcher that is too slow misses events, and is
 * told how many (LOST). @thread loop */
#ifndef LOGD_BASE_EVENTS_H
#define LOGD_BASE_EVENTS_H

#include "common/bus/bus.h"
#include "common/wire/client.pb-c.h"
#include "logd/base/request.h"

struct events;
struct logd;
struct stream;

/* `path_of` returns the path of a stream (common/base/name.h). */
typedef struct span events_path_fn(const struct stream *stream);
/* `reports` says whether this replica is the one that reports what happens to the stream now. */
typedef bool events_reports_fn(const struct stream *stream);
struct events *events_new(struct logd *logd, events_path_fn *path_of, events_reports_fn *reports);

/* Zeroed fields are absent. Spans are borrowed for the call. */
struct event {
    Railgun__Event__Type type;
    struct span group; /* name of the group */
    uint64_t first;    /* 0: no range */
    uint64_t last;
    uint64_t count;
    uint64_t epoch;
    struct span consumer;
    struct span detail;
    bool is_local; /* no other replica knows of it, so a follower reports it, too */
};
/* All replicas apply the same entries, but only one reports their events. Counters of events must
 * ask this, too. */
bool events_are_own(const struct events *self, const struct stream *stream);
void events_note(struct events *self, const struct stream *stream, const struct event *event);

/* A link to a NATS gateway that takes a BUS_LOG_GIVEN_UP of this size now, or NULL. */
struct bus_link *events_gateway(const struct events *self, uint64_t bytes);

/* Send the events of this turn. */
void events_flush(struct events *self);

/* Handle BUS_LOG_WATCH and BUS_LOG_UNWATCH. */
void events_handle_watch(const struct request *request);
void events_handle_unwatch(const struct request *request);
void events_link_ready(struct events *self, struct bus_link *link);
void events_link_down(struct events *self, struct bus_link *link);

#endif
