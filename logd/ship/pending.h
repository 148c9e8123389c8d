/* pending: which changes of the streams that this node leads are not in the object store, and since
 * when. It uploads nothing itself: lag.h does, and says here what it has done.
 *
 * Nothing of this is in a stream's log. A new leader knows only what the stream's own objects have,
 * so it begins a new series (common/chunk/recent.h). */
#ifndef LOGD_SHIP_PENDING_H
#define LOGD_SHIP_PENDING_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct pendings;
struct stream;

/* A stream as it was at some moment. */
struct pending_moment {
    uint64_t series;
    uint64_t index; /* of the last applied entry */
    uint64_t end;   /* offset after the last record */
    uint32_t groups_version;
    uint64_t steady_us;
};

enum pending_head {
    HEAD_UNKNOWN, /* the store was not asked */
    HEAD_MISSING,
    HEAD_STORED,
};

struct pending {
    struct stream *stream;
    uint64_t facts;  /* a new series begins when they change; 0: another node leads */
    uint64_t series; /* random */
    uint64_t term;   /* of the other node that leads; 0: none does */
    enum pending_head head;
    struct pending_moment stored;  /* the store has this state, if it is of this series */
    struct pending_moment asked;   /* an upload of the stream's own objects; series 0: none */
    bool is_asked_for_all;         /* else only for a head, which has the key */
    struct pending_moment sending; /* in the object that is being written */
    uint64_t upload;               /* the number of the last upload in which it was due */
    uint64_t since_us;             /* steady time of the oldest change; 0: none */
    uint64_t due_ms;               /* when to upload it */
};

struct pendings *pendings_new(struct logd *logd);

/* Look at all streams. A change is due after `interval_ms`; a new series earlier. Returns whether
 * one is due. */
bool pendings_look(struct pendings *self, uint64_t interval_ms);
/* The store may lack what was written there. */
void pendings_forget(struct pendings *self);
/* Does the store have each stream that this node leads, without the objects of earlier series? Ask
 * right after a look. */
bool pendings_are_renewed(const struct pendings *self);
/* For how long each of the other streams here has had its leader, which has a series of its own. */
uint64_t pendings_settled_ms(const struct pendings *self);
/* The age of the oldest change, as of the last look; 0: there is none. */
uint64_t pendings_age_ms(const struct pendings *self);
/* How many streams have changes that are not in the store now. */
uint64_t pendings_count(const struct pendings *self);

struct pending *pendings_get(struct pendings *self, struct stream *stream);
/* Does this node lead the stream as it did at the last look, and has it changed? */
bool pendings_is_open(const struct pendings *self, const struct pending *pending);
struct pending_moment pending_now(const struct pending *self);
/* The first record that the next part needs. */
uint64_t pending_first(const struct pending *self);
/* The store has the stream as it was at this moment. */
void pendings_store(struct pendings *self, struct pending *pending,
                    const struct pending_moment *moment);
/* Returns NULL if nothing is known of the stream. */
const struct pending *pendings_find(const struct pendings *self, const struct stream *stream);
/* The stream is about to be destroyed. */
void pendings_remove(struct pendings *self, const struct stream *stream);

#endif
