/* live_streams: decides which streams of the object store are restored, and from which states.
 *
 * The copy of the lost cluster's catalogue says which streams are live. If that cluster was
 * restored itself, and has saved no state of a stream yet, the state is that of its relative in the
 * cluster before. Only where the store has no such list, the states themselves are compared. Where
 * that is a guess, a note says so. */
#ifndef ADMINCTL_STORE_LIVE_STREAMS_H
#define ADMINCTL_STORE_LIVE_STREAMS_H

#include "adminctl/store/saved_streams.h"
#include "adminctl/store/saved_catalog.h"

enum { LOST_COPIES_MAX = 16 };

struct lost_wish {
    struct uuid cluster;    /* the lost one; nil: the store names none */
    bool is_own;            /* it is the one that is restored to */
    bool hides_deleted;     /* print no notes about deleted streams */
    const char *namespace_; /* NULL: all */
    const struct uuid *ids; /* these streams, whatever the store says about their names */
    size_t id_count;
};

/* Zeroed is empty. */
struct lost_live {
    struct lost_stream *items; /* in the order of namespaces and names */
    size_t count;
    /* of the lost cluster, then of those before it, as far as they were needed */
    struct lost_copy *copies[LOST_COPIES_MAX];
    struct recents *recents;
    size_t folders;      /* streams that have a state in the store, live or not */
    size_t deleted;      /* streams that could still be undeleted */
    size_t guessed;      /* streams that may be wrong, or should not be there */
    size_t elsewhere;    /* streams of other namespaces */
    size_t unreadable;   /* streams whose state cannot be read */
    size_t refused;      /* of these: the store does not give it now */
    bool lacks_key;      /* the newest objects need another master key */
    bool lacks_copy;     /* the copy of the catalogue is lost or damaged */
    struct buf problems; /* lines with the object and the reason, for the first 100 */
};
void lost_live_release(struct lost_live *self);

/* `masters`: the master keys (common/chunk/key.h). These two return 0, or an exit code after
 * printing the error. */
int lost_live_find(struct ctl *ctl, struct span masters, const struct lost_wish *wish,
                   struct lost_live *ret_live);
/* Get copies[number], if the one before it is there. *ret_copy is NULL if there is no such
 * cluster. */
int lost_live_copy(struct ctl *ctl, struct span masters, struct lost_live *self, size_t number,
                   const struct lost_copy **ret_copy);

/* Give the stream the newer configuration and the groups that were not deleted. An empty `stream`
 * becomes one without records. The entry is borrowed. */
void lost_merge(struct lost_stream *stream, const struct lost_entry *entry,
                const struct lost_copy *copy);

/* The stream whose timers this one has; NULL: it is no table of timers. */
const struct lost_stream *lost_live_stream_of(const struct lost_live *self,
                                              const struct lost_stream *table);

#endif
