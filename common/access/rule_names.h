/* rule_names: the names by which rules know a stream or a group. A gateway may store something
 * under another name than its client wrote, and in several streams. No I/O. */
#ifndef COMMON_ACCESS_RULE_NAMES_H
#define COMMON_ACCESS_RULE_NAMES_H

#include "common/base/buf.h"

struct stream_names {
    struct span stored;  /* "a._.b._tHASH._p1" */
    struct span first;   /* without the partition: "a._.b._tHASH" */
    struct span written; /* by the client of a gateway: "a..b" */
};

/* `spec` may be empty. The result points into the arguments; `room` is empty at first. */
struct stream_names stream_names_of(struct span stream, struct span spec, struct buf *room);
struct stream_names exchange_names_of(struct span exchange, struct span spec, struct buf *room);
/* The JetStream queue whose dead letters this stream keeps; empty: none. Other dead-letter streams
 * belong to no stream, because any group may name them. */
struct span stream_names_queue(struct span stream, struct span spec);

struct group_names {
    struct span stored;
    struct span written;
    bool is_cut; /* `written` is only the start of a long name */
};

struct group_names group_names_of(struct span group, struct buf *room);
enum { GROUP_CUT_SIZE = 45 }; /* what is left of a written name that is cut */

#endif
