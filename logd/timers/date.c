/* timers_date: see the header. Owns nothing. One wrong clock must never make a timer fire early,
 * unless it is the only one. */
#include "logd/timers/date.h"

#include "logd/base/clocks.h"
#include "logd/stream/body.h"

enum {
    AGREED_US = 1000000,
    PATIENCE_MS = 3000, /* so long does a new leader wait for a clock that could break a tie */
};

bool timers_date(const struct stream *stream, struct timers_date *ret_date)
{
    struct logd *logd = stream->logd;
    struct raft_members members = {0};
    struct clocks_middle middle;
    if (stream->replica != NULL) {
        (void) replica_members(stream->replica, &members); /* they need not be committed */
    }
    if (!clocks_find_middle(logd, &members, &middle)) {
        return false;
    }
    *ret_date = (struct timers_date){middle.reached_us, middle.upper_us};
    uint64_t apart_us = middle.upper_us - middle.lower_us;
    if (apart_us <= AGREED_US) {
        return true;
    }
    if (stream_present_us(stream) < middle.lower_us + apart_us / 2) { /* it continues the log */
        ret_date->likely_us = middle.lower_us;
    }
    return loop_now_ms(logd->loop) - stream->leads_since_ms >= PATIENCE_MS;
}
