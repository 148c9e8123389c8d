/* repair: the repair of one stream whose majority is lost. Its replicas pause and report, the
 * object store is compared with the best one, and one command of the catalogue makes the choice.
 * Until that command, nothing is changed; after it, the logds do the rest by themselves. */
#ifndef ADMINCTL_REPAIR_REPAIR_H
#define ADMINCTL_REPAIR_REPAIR_H

#include "common/base/buf.h"
#include "common/base/name.h"

#include "adminctl/repair/census.h"

struct repair_options {
    uint32_t from;     /* the node that the operator chose; 0: none */
    bool is_last_look; /* refuse instead of REPAIR_OUTDATED */
};

enum repair_state {
    REPAIR_NOT_NEEDED,
    REPAIR_PLANNED,  /* nothing was changed, because the loss is not accepted */
    REPAIR_OUTDATED, /* nothing was changed, because the replicas have changed since the census */
    REPAIR_BEGUN,
    REPAIR_DONE,
    REPAIR_REFUSED,
};

struct repair {
    /* set by the caller: */
    const struct census_stream *stream;
    char namespace_[NAME_SIZE_MAX + 1];
    char name[NAME_SIZE_MAX + 1];
    char timers_of[NAME_SIZE_MAX + 1]; /* as in StreamSpec */

    enum repair_state state;
    int exit_code;    /* not 0 if an error was printed */
    bool only_groups; /* it has a majority, but the catalogue has lost groups or settings of it */
    /* the rest is valid unless the repair is not needed, refused, or only for groups */
    uint32_t node;
    uint32_t incarnation;
    const char *source; /* of its newest records: "replica", "store" or "nothing" */
    uint64_t first_offset;
    uint64_t next_offset;
    uint64_t lost_from;  /* below next_offset if a replica may have other records from there on */
    struct buf replicas; /* what each node has, for people */
};

/* Decide, and if the loss is accepted, begin. After REPAIR_OUTDATED, call it again with a new
 * census. It then refuses to keep fewer records than it would have kept before. */
void repair_begin(struct repair *self, struct census *census, const struct repair_options *options);
/* Would repair_begin find something to do? Changes and prints nothing. */
bool repair_is_needed(const struct census_stream *stream, struct census *census);
/* Wait until the stream has a leader, and all its other replicas have stopped. Call census_refresh
 * first. */
void repair_finish(struct repair *self, struct census *census);

/* The newest configuration that a replica has of the stream; NULL: none. */
const Railgun__EntryConfig *repair_config(const struct census_stream *stream, size_t node_count);

#endif
