/* news: what has changed in the groups of a stream since a mirror has read them. Each reading
 * advances a clock, and each change gets the time of the next reading. For a large group, the
 * changed offsets are noted, too. All this is only in memory: without it, everything is sent. */
#ifndef LOGD_CONSUMERS_NEWS_H
#define LOGD_CONSUMERS_NEWS_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

struct hosted;

enum { NEWS_PARCELS = 4 };

/* A state that is being read in parts, while its group goes on. */
struct news_parcel {
    uint64_t group_id; /* 0: it is free */
    uint64_t sum;
    uint64_t read_ms;
    struct buf head; /* the fields of CopiedGroup that all parts have */
    struct buf bytes;
};

struct news {
    uint64_t session; /* as in StateMark; 0: nobody has read yet */
    uint64_t clock;
    struct news_parcel *parcels; /* NEWS_PARCELS of them, or NULL */
};

struct group_news {
    uint64_t changed;       /* by the clock */
    struct ranges *windows; /* when these offsets have changed; NULL: that is not noted */
    uint64_t since;         /* `windows` has all changes after this time */
    uint64_t dead_first;    /* the lowest dead letter, or 0 */
};

/* Anything in the group may have changed. */
void news_note_all(struct hosted *hosted);
void news_note(struct hosted *hosted, uint64_t first, uint64_t last);
/* This encoded OfGroup was applied. */
void news_note_acks(struct hosted *hosted, struct span of_group);
/* Add the offsets that have changed after `clock`. Returns false if they are not known. */
bool news_read(struct hosted *hosted, uint64_t clock, struct ranges *windows);

/* Find a parcel, or return NULL. */
struct news_parcel *news_find_parcel(struct news *self, uint64_t group_id, uint64_t sum);
/* Returns an empty one, if need be in place of the one that was not read for longest. */
struct news_parcel *news_new_parcel(struct news *self);
void news_drop_parcel(struct news_parcel *parcel);
/* Drop those that were last read before this loop time. */
void news_drop_parcels(struct news *self, uint64_t before_ms);

#endif
