/* leaders: which logd leads each stream, and the line of the open requests about that stream. */
#ifndef FRONTD_STREAM_LEADERS_H
#define FRONTD_STREAM_LEADERS_H

#include <stdbool.h>
#include <stdint.h>

#include "frontd/base/frontd.h"
#include "frontd/base/line.h"

struct leaders;
struct leaders *leaders_new(struct frontd *frontd);
void leaders_destroy(struct leaders **self); /* open requests end with BUS_FAILED or BUS_UNKNOWN */

/* The line of a stream, valid until the next call of this header. It goes to `home` until a leader
 * is announced. `home` is NULL for a stream with several replicas. */
struct line *leaders_line(struct leaders *self, uint64_t log_group, struct upstream *home);

/* The logd that was elected to lead the stream; NULL: it is not known. */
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
