/* eraser: carries out the erasures that the catalogue names (docs/internals/erasure.md), and tells
 * raftd how far this node is. lead.h has the steps of a stream's leader, and round.h those of each
 * node. It sleeps while no erasure is left. */
#ifndef LOGD_ERASE_ERASER_H
#define LOGD_ERASE_ERASER_H

#include "common/base/buf.h"
#include "common/base/uuid.h"

struct eraser;
struct logd;
struct stream;

struct eraser *eraser_new(struct logd *logd);

/* The catalogue has this stream, on any node. `number` is CatalogStream.erasure. */
void eraser_take_stream(struct eraser *self, uint64_t log_group, const struct uuid *id,
                        uint64_t number);
/* The catalogue has this ClusterTable. */
void eraser_take_nodes(struct eraser *self, struct span table);
/* The number of the stream's newest erasure, which may not have begun yet; 0: it never had one. Its
 * records are removed already. */
uint64_t eraser_newest(const struct stream *stream);
/* Call it at the end of each turn. */
void eraser_turn(struct eraser *self);
/* Append the fields `erased` and `erasure_left` of a DaemonReport. */
void eraser_report(const struct eraser *self, struct buf *out);

#endif
