/* crowd: lets receivers take turns when many of them get large pages at once. Credit and the size
 * of a page cannot prevent that, because each receiver gets at least one whole record.
 *
 * Receivers that read may queue a third of what other connections leave of limits.outbound_total.
 * Beyond that, requests wait here, in the order in which they came. */
#ifndef FRONTD_STREAM_CROWD_H
#define FRONTD_STREAM_CROWD_H

#include "frontd/session/session.h"

struct crowd *crowd_new(struct frontd *frontd);

/* Must a page of this size wait? Keeps the size as the session's `page_bytes`. */
bool crowd_must_wait(struct session *session, uint64_t bytes);
/* Hold the request, and call `resume` when there is room. The room stays reserved until
 * crowd_leave; the request's `number` is its size. */
void crowd_wait(struct request *request, uint64_t bytes, void (*resume)(struct request *request));
/* Returns false if the request had no room reserved. */
bool crowd_leave(struct request *request);

#endif
