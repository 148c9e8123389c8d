/* timers: the HTTP routes that list, get and cancel timers. Setting one is a publish (publish.c),
 * which uses the functions here. */
#ifndef FRONTD_HTTP_API_TIMERS_H
#define FRONTD_HTTP_API_TIMERS_H

#include "common/schedule/when.h"

#include "frontd/http/web/web.h"

extern const struct web_part api_timers;

/* Do the request's headers give a time? */
bool api_timer_is_meant(const struct web_call *call);
/* Read the timer's name, which may be empty, and when it is due. Returns false after web_fail. */
bool api_timer_read(struct web_call *call, struct span *ret_name, struct when *ret_when);
/* For on_answer: respond with the one timer of a TimersOk. */
void api_timer_respond(struct web_call *call, const struct gateway_answer *answer);

#endif
