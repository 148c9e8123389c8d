/* ship_state: what logd/ship remembers about a stream, in memory and on this node only. Other
 * modules read it; they only set has_new_groups and is_awaited, and add to `damaged`. */
#ifndef LOGD_STREAM_SHIP_STATE_H
#define LOGD_STREAM_SHIP_STATE_H

#include "common/base/list.h"
#include "common/base/ranges.h"
#include "common/chunk/object.h"

/* How well the objects of a stream are checked. Each step includes those before it. */
enum ship_check {
    SHIP_CHECK_NONE,
    SHIP_CHECK_NAMES,  /* their names and sizes */
    SHIP_CHECK_NEWEST, /* the newest ones are read */
    SHIP_CHECK_ALL,    /* all are read */
};

struct ship_state {
    uint64_t upto;       /* upload the records below this offset as soon as possible */
    bool wants_head;     /* ... and then the stream's head */
    bool is_urgent;      /* `store.max_lag` depends on this upload */
    bool is_awaited;     /* another stream keeps messages until this one's changes are uploaded */
    bool has_new_groups; /* since the last head, the catalogue's groups have changed */
    bool lacks_outputs;  /* they were too many for the last head */
    uint64_t head_index; /* the last entry in the head that this node uploaded; 0: none */
    char *head;          /* the name of that head; NULL: none */
    uint64_t head_term;  /* in which it was uploaded */
    uint64_t recent_end; /* with its recent changes, the store has the records below it */
    uint64_t after_ms;   /* its records or key could not be read: other streams go first */
    uint64_t unreadable; /* a removed record that could not be read for its upload; 0: none */
    struct list due_link;

    uint64_t local_below; /* no record below it has to be recalled (ship/recall.h) */
    uint64_t recall_after_ms;
    struct ranges *damaged; /* uploaded records to write to this disk again; NULL: none */

    enum ship_check wants_check; /* a check that has not begun yet */
    bool is_checking;            /* until the check has ended, and what it found is mended */
    bool is_checking_recent;     /* the same for the objects with recent changes */
    bool check_failed;           /* the store did not answer */
    uint64_t check_after_ms;     /* when to check again; 0: there is no need */
    uint64_t check_pause_ms;
    /* The stream's `repairs` when all objects were last searched for blanks. Only this field is
     * saved, and only while nothing is missing. */
    uint32_t checked_repairs;
    struct list check_link;
    struct ranges *missing; /* offsets that the store has lost; NULL: none */
};

#endif
