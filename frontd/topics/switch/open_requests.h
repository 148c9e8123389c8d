/* open_requests: how many requests each member of a group has yet to answer. For local members, all
 * requests count; for others, those of this frontd's clients. frontd/topics/responses counts them.
 * @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_OPEN_REQUESTS_H
#define FRONTD_TOPICS_SWITCH_OPEN_REQUESTS_H

#include "frontd/base/frontd.h"

/* A member that lets a request expire may hang. It counts as having one more for this long. */
enum { OPEN_REQUESTS_EXPIRED_MS = 30 * 1000 };

/* The owner must end after all requests. */
struct open_requests *open_requests_new(struct owner *owner, struct loop *loop);

void open_requests_add(struct open_requests *self, uint64_t member);
void open_requests_remove(struct open_requests *self, uint64_t member);
/* Call before the expired request is removed. */
void open_requests_expired(struct open_requests *self, uint64_t member);

uint32_t open_requests_count(const struct open_requests *self, uint64_t member);
/* How long the count has been above zero. */
uint64_t open_requests_busy_ms(const struct open_requests *self, uint64_t member);

#endif
