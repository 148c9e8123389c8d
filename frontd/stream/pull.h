/* pull: a consumer's Pull: credit that ends. The credit is given as usual. When it is used up or
 * the time is over, logd is asked to end it, and its answer follows the last delivery. */
#ifndef FRONTD_STREAM_PULL_H
#define FRONTD_STREAM_PULL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

struct channel;

/* The channel must have no open Pull, and has got the credit already. */
void pull_begin(struct channel *channel, uint64_t corr, uint64_t wait_ms);
/* Call after each delivery. */
void pull_delivered(struct channel *channel);
/* Do not wait any longer. Accepts NULL. */
void pull_end_now(struct channel *channel);
/* While this is true, logd must get no more credit. */
bool pull_is_ending(const struct channel *channel);
/* Answer the open Pull, if there is one. Nothing more may be delivered. `more_fields` are logd's
 * part of the PullOk. */
void pull_finish(struct channel *channel, struct span more_fields);

#endif
