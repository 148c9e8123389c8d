/* change: the parameters that all routes for a change of a stream or a group have.
 *
 *     all_partitions    a change that destroys something may cover a whole Kafka topic
 *     allow_data_loss   it may lose more than its name says
 *     dry_run           answer with its plan, and change nothing */
#ifndef FRONTD_HTTP_API_CHANGE_H
#define FRONTD_HTTP_API_CHANGE_H

#include "frontd/http/web/web.h"

struct output;

/* Like web_ask, for an Ensure, Delete, Purge or GroupControl. The route says in its row which of
 * the parameters it takes. After a dry run, the route's on_answer is not called. */
void api_ask_change(struct web_call *call, uint32_t type, struct span body);

/* Take the result of SCAN_UNPACK for a daemon's answer. Returns false after web_fail. */
bool api_is_unpacked(struct web_call *call, int result);
/* Send `out` as the whole response, and free it. */
void api_respond(struct web_call *call, unsigned status, struct output *out);

#endif
