/* answers: what each raftd says before the catalogue is recovered, and what follows from all
 * answers: whether it may be recovered, and whose catalogue is kept. Pure. */
#ifndef RAFTD_RECOVER_ANSWERS_H
#define RAFTD_RECOVER_ANSWERS_H

#include "raftd/catalog/new_generation.h"

struct recover_answer {
    uint32_t node;
    uint32_t leader;     /* the node that leads its catalogue; 0: none */
    uint64_t revision;   /* everything up to here is committed */
    uint64_t last_term;  /* of the last entry in its log; 0: it has no log */
    uint64_t last_index; /* with the entries that are not committed; at least `revision` */
    uint64_t began_at;   /* of its generation */
    bool is_on_hold;
    struct catalog_known known;
    uint32_t nodes[CLUSTER_NODES_MAX]; /* in its catalogue, as of `last_index` */
    size_t node_count;
};

/* Read a RecoverStepOk. Returns 0 or ERR_BAD_FORMAT. */
int answer_read(struct span message, uint32_t node, struct recover_answer *ret_answer);

struct recover_answers {
    struct recover_answer *items; /* borrowed */
    size_t count;
};

/* The one with the newest catalogue. There is at least one. */
const struct recover_answer *answers_newest(const struct recover_answers *self);
struct catalog_known answers_known(const struct recover_answers *self);

/* Decide, for the node `own` that got the command. Returns 0: recover with answers_newest;
 * ERR_ALREADY: that was done, and every node is in the new generation; or an error with cause and
 * remedy in `detail`: ERR_NO_QUORUM if a node has to answer or to join first, ERR_DIFFERS if there
 * is a leader, ERR_NOT_FOUND or ERR_BAD_REQUEST for wrong nodes. */
int answers_judge(const struct recover_answers *self, const struct catalog_loss *loss, uint32_t own,
                  struct buf *detail);

#endif
