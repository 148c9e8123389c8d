/* private: what the routes of AMQP's monitoring port share. */
#ifndef FRONTD_AMQP_MONITOR_PRIVATE_H
#define FRONTD_AMQP_MONITOR_PRIVATE_H

#include "frontd/http/web/web.h"

/* --- caller.c --- */

/* The vhost in the path, or "/". */
struct span caller_vhost(const struct web_call *call);
/* Log in as an AMQP client would. The call fails, or its on_answer gets HelloOk. */
void caller_log_in(struct web_call *call);
/* Answer with {NAME: word, "reason": reason}. */
void caller_refuse(struct web_call *call, unsigned status, const char *name, const char *word,
                   struct span reason);

/* --- probes.c --- */

/* Returns the `part` of all calls. */
void *probes_new(struct frontd *frontd, struct owner *owner);
void probe_ready(struct web_call *call);
void probe_alarms(struct web_call *call);
void probe_local_alarms(struct web_call *call);

/* --- lengths.c --- */

void lengths_begin(struct web_call *call);

#endif
