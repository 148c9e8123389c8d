/* removal: finds out that this node was removed from its cluster. frontd then sends its clients
 * away and closes its client port. All data stay, and the operator's socket still answers.
 *
 * A removed node rarely gets the entry that removes it, because the others refuse its key at once.
 * So their refusal counts, too. It is kept in the file DATA_DIR/removed, for later starts when no
 * other node is up. The port opens again if the node that refused this one accepts it after all. */
#ifndef FRONTD_SESSION_REMOVAL_H
#define FRONTD_SESSION_REMOVAL_H

#include <stdbool.h>
#include <stdint.h>

struct frontd;

struct removal;
struct removal *removal_new(struct frontd *frontd);

/* The number of this node, or the list of nodes, may have changed. */
void removal_look(struct removal *self);
/* This node does not know our key. */
void removal_on_refused(struct removal *self, uint32_t node);

bool removal_is_known(const struct removal *self);
/* A sentence for the operator; NULL: the node is not known to be removed. */
const char *removal_reason(const struct removal *self);

#endif
