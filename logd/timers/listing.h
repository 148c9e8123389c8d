/* timers_listing: answers BUS_LOG_TIMERS. A list is in the order in which the timers were set. */
#ifndef LOGD_TIMERS_LISTING_H
#define LOGD_TIMERS_LISTING_H

#include "logd/base/request.h"

void timers_handle_request(const struct request *request);

#endif
