/* effect: answers a change of the catalogue when it is in effect on all nodes, or names the nodes
 * that have not confirmed it.
 *
 * Every logd is asked, and asks the frontds of its node. A daemon that lacks the change stops what
 * depends on it before it says so (common/daemon/freshness.h). If a logd cannot be reached, the
 * other logds ask the daemons of its node. Nobody waits for a node without a session.
 *
 * Consecutive changes of one client share these questions if they are stored together. */
#ifndef FRONTD_RGP_EFFECT_H
#define FRONTD_RGP_EFFECT_H

#include <stdint.h>

#include "frontd/base/request.h"
#include "frontd/catalog/catalog.h"

/* Call it before raftd is asked, if records may be lost as long as this stream accepts publishes
 * without knowing of the change. If that is still possible afterwards, the client gets TIMEOUT.
 * `stream` may be NULL. A request may guard several streams. */
void effect_guard(struct request *request, const struct catalog_stream *stream);

/* The client gets raftd's answer as the message request->answer, whose field `revision` has the
 * revision of the change. The request's `ud` is overwritten. */
request_done_fn effect_answer;
/* The same for a change that may take rights away. The client gets TIMEOUT if another node is not
 * reached, and not known to be stopped: a node that is cut off still serves its clients. */
request_done_fn effect_answer_revocation;

#endif
