/* replies: the answer to a command's request, made from the command's outcome. Every raftd keeps
 * the answers of stamped commands, because it may lead when the request is repeated. */
#ifndef RAFTD_CATALOG_REPLIES_H
#define RAFTD_CATALOG_REPLIES_H

#include "common/replica/results.h"
#include "raftd/catalog/catalog.h"

/* From these sizes on, the reply to an EnsureAll leaves out the differences. */
enum {
    CATALOG_SENT_DIFFS_MAX = 16 << 20, /* so that it fits into a frame */
    CATALOG_KEPT_DIFFS_MAX = 64 << 10,
};

#define CATALOG_NO_NODE_OR_TOKEN "no such node or token"

/* The result borrows `out`, which must be empty, or the command. */
struct result catalog_reply(const struct catalog *self, const struct catalog_outcome *outcome,
                            size_t diffs_max, struct buf *out);
/* A result with an Error. `detail` may be NULL. */
struct result catalog_refusal(int error, const char *detail, struct buf *out);

/* Was the command refused at a limit or a quota? Then no raftd keeps the result, because the leader
 * may make room and propose the command again. */
bool catalog_lacks_room(const struct catalog_outcome *outcome);

/* The results of stamped commands. They are saved and copied with the catalogue, but never decide
 * what a command does. The address is valid as long as the catalogue. */
struct results **catalog_results(struct catalog *self);

#endif
