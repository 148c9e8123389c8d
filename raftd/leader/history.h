/* history: what the catalogue's leader remembers from one plan to the next. A new leader begins
 * without it, which only makes it wait: the times that nodes were down come from the catalogue. */
#ifndef RAFTD_LEADER_HISTORY_H
#define RAFTD_LEADER_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/rand.h"

enum { HISTORY_SLOTS = 6, HISTORY_SLOT_MS = 10 * 60 * 1000 };

struct node_history {
    uint64_t down_ms;              /* since it was last up for a while */
    uint64_t up_ms;                /* since it was last down */
    uint64_t keeps_leads_until_ms; /* its high rate may be a burst; 0: it has none */
    uint64_t rests_until_ms;       /* after a move that evens out loads */
    uint64_t turn; /* history.turns when it last got a new stream with one replica; 0: never */
    bool was_down;
    uint64_t freed[HISTORY_SLOTS]; /* bytes moved away, in each part of the last hour */
};

/* All zero: nothing is known. */
struct history {
    struct hash64 *nodes;  /* struct node_history by number */
    struct hash64 *copies; /* by log group */
    struct hash64 *old_nodes;
    struct hash64 *old_copies;
    uint64_t begun_ms; /* the time of the first decision */
    uint64_t now_ms;
    uint64_t elapsed_ms;
    unsigned slots_passed;
    uint64_t braked_until_ms;
    uint64_t leaders_due_ms;
    uint64_t turns; /* new streams with one replica */
    bool is_balancing;
    struct prng prng;
};

void history_release(struct history *self);

/* Begin a decision. What it does not ask for is forgotten by history_end. */
void history_begin(struct history *self, uint64_t now_ms);
void history_end(struct history *self);

/* Call it once for each node. `reset_ms`: after this time up, its time down begins at 0 again. */
struct node_history *history_node(struct history *self, uint32_t number, uint32_t saved_down_s,
                                  bool is_down, uint64_t reset_ms);
void history_free(const struct history *self, struct node_history *node, uint64_t bytes);
/* Take that back: the move was given up. */
void history_keep(struct node_history *node, uint64_t bytes);
uint64_t history_freed(const struct node_history *node);

/* Call it once for each stream that is being copied. Returns for how long `progress` has had this
 * value. */
uint64_t history_copy(struct history *self, uint64_t log_group, uint64_t progress);

#endif
