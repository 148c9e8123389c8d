/* offline: which streams of a cluster are not worth waiting for. */
#ifndef FRONTD_NATS_JETSTREAM_OFFLINE_H
#define FRONTD_NATS_JETSTREAM_OFFLINE_H

#include "frontd/nats/jetstream/private.h"

/* Have all its replicas been away for longer than a request would wait? */
bool jet_is_offline(struct jet *jet, struct span name);

/* Does this node fail to reach most others, for longer than a moment? */
bool jet_is_cut_off(const struct jet *jet);
/* Call it for a request that fails for lack of nodes. */
void jet_note_miss(struct jet *jet);
/* Has it no leader, because this node is cut off or most replicas have long been away? */
bool jet_is_unavailable(struct jet *jet, struct span name);

/* Has it no leader that can be asked now? In a large cluster, this begins to connect. */
bool jet_lacks_leader(struct jet *jet, struct span name);
/* Have so many replicas been away for `ms` that the others cannot elect one? */
bool jet_lacks_majority(struct jet *jet, struct span name, uint64_t ms);

#endif
