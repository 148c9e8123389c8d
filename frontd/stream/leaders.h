/* leaders: which logd leads each stream that has several replicas, and the open requests about such
 * streams. When a leader is lost, its requests wait for the next one and are sent again in the same
 * order. So clients notice a pause and no error. */
#ifndef FRONTD_STREAM_LEADERS_H
#define FRONTD_STREAM_LEADERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/wire/hot.h"

#include "frontd/base/frontd.h"
#include "frontd/base/upstream.h"

struct leaders_origin { /* these fields of Publish */
    uint64_t producer;
    uint64_t number;
    uint64_t oldest;
};

struct leaders;
struct leaders *leaders_new(struct frontd *frontd);
void leaders_destroy(struct leaders **self); /* open requests end with BUS_FAILED or BUS_UNKNOWN */

uint64_t leaders_waiting_count(const struct leaders *self);

/* Ask the leader of the stream. Takes the request. If the leader is lost before it has answered, a
 * request that `is_safe` to repeat is sent to the next leader; others end with BUS_UNKNOWN. */
void leaders_ask(struct leaders *self, struct request *request, const struct bus_outgoing *out,
                 uint64_t timeout_ms, bool is_safe);
/* Like leaders_ask, for a publish: it is stored once, however often it is sent. */
void leaders_publish(struct leaders *self, struct request *request, const struct bus_outgoing *out,
                     struct leaders_origin origin, uint64_t timeout_ms);

/* Append to a LogPublish the numbers by which the stream recognises it if it is sent again. */
void leaders_put_origin(struct buf *meta, struct leaders_origin origin);

/* The logd that leads the stream; NULL: it is not known. */
struct upstream *leaders_find(const struct leaders *self, uint64_t log_group);

/* Has the stream ever had a leader? If it grows from one replica to several, it has a leader before
 * the catalogue says that it is replicated. */
bool leaders_know(const struct leaders *self, uint64_t log_group);

/* Has the stream's leader said that this node has no replica that votes and has caught up? */
bool leaders_is_behind(const struct leaders *self, uint64_t log_group, uint32_t node);

/* FIRST: this frontd knew no earlier leader of the stream. There is one listener; NULL: none. */
enum leaders_news { LEADERS_FIRST, LEADERS_ELECTED, LEADERS_LOST };
typedef void leaders_news_fn(void *ud, uint64_t log_group, enum leaders_news news);
void leaders_follow(struct leaders *self, leaders_news_fn *on_news, void *ud);

/* Handle a BUS_LOG_LEADS message from this logd. */
void leaders_learn(struct leaders *self, struct upstream *logd, struct span leads);
/* The session to this logd has ended: it leads nothing. */
void leaders_lose(struct leaders *self, const struct upstream *logd);

#endif
