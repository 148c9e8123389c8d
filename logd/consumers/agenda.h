/* agenda: which groups of a stream groups_wake visits, so that idle groups cost nothing. A group
 * with members becomes due when it changes, when its timer ends, or when a record comes for it.
 *
 * A group with a filter sleeps at the end of the stream until a key matches. It passes the other
 * records in one step, some seconds later. */
#ifndef LOGD_CONSUMERS_AGENDA_H
#define LOGD_CONSUMERS_AGENDA_H

#include <stdint.h>

#include "common/base/heap.h"
#include "common/base/list.h"
#include "logd/consumers/filter_index.h"

struct groups;
struct hosted;

struct agenda_item {
    struct heap_node timer;
    uint64_t at_ms;   /* of the next visit; UINT64_MAX: none. Only a visit may change it */
    struct list node; /* in `due` or `waiting`; in none if the group sleeps, or records wait */
    struct filter_place *place; /* in `sleepers`, while the group sleeps */
    enum { AGENDA_WAITS, AGENDA_SLEEPS, AGENDA_DUE } state;
    uint64_t unwanted_first; /* the filter matches no record from here to before unwanted_end */
    uint64_t unwanted_end;
};

struct agenda {
    struct list due;
    struct list waiting;           /* for any new record */
    struct filter_index *sleepers; /* NULL: none yet */
    size_t sleeper_count;
    struct heap timers;
    uint64_t removed;   /* how many records were removed at the last look */
    uint64_t seen;      /* the records below this offset have made their groups due */
    uint64_t all_at_ms; /* when all groups become due; UINT64_MAX: no record has come */
};

void agenda_init(struct agenda *self);
void agenda_release(struct agenda *self);
/* Make the group due, if it has members. */
void agenda_add(struct groups *groups, struct hosted *hosted);
/* Make the groups due that have new records, or whose time has come. */
void agenda_collect(struct groups *groups);
/* Call it before a visit, and when the last member has left. */
void agenda_remove(struct groups *groups, struct hosted *hosted);
/* After a visit: let the group wait for records and for item.at_ms. */
void agenda_visited(struct groups *groups, struct hosted *hosted);
/* When to call groups_wake again. */
uint64_t agenda_next_ms(const struct agenda *self);

#endif
