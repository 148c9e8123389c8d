/* read_budget: keeps the pages of a connection's Reads within limits.outbound, without holding up
 * the connection's other requests.
 *
 * A Read reserves room for its page before it goes to logd, or else waits here in a queue. Small
 * and large pages each have a queue and the whole budget, so a get does not wait for a slow read of
 * old records. A Read that waits for new records reserves nothing: ask read_budget_takes when its
 * page has come. */
#ifndef FRONTD_SESSION_READ_BUDGET_H
#define FRONTD_SESSION_READ_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct request;
struct session;

enum { READ_SMALL_PAGE_BYTES = 192 << 10 };

struct read_queue {
    struct list requests;
    uint64_t reserved_bytes;
};

struct read_budget {
    struct read_queue small;
    struct read_queue large;
};

void read_budget_init(struct read_budget *self);
/* End the requests in the queues. Their `session` must be NULL already. */
void read_budget_close(struct read_budget *self);

/* The size of the largest page for which room can be reserved. */
uint64_t read_budget_page_max(const struct session *session);
/* Could a Read reserve room for a page of this size at once? If not, conn_retry is called later. */
bool read_budget_has_room(struct session *session, uint64_t page_bytes);
/* Is half of the budget for pages of this size reserved? */
bool read_budget_is_scarce(struct session *session, uint64_t page_bytes);
/* May a page of this size be sent, although no room is reserved for the page? */
bool read_budget_takes(struct session *session, uint64_t page_bytes);

/* Reserve room for the request's page. Call it only after read_budget_has_room. */
void read_budget_reserve(struct request *request, uint64_t page_bytes);
/* Hold the request. `resume` is called when room for its page is reserved, or when the request has
 * lost its session. Call it only if there is no room for the page now. */
void read_budget_wait(struct request *request, uint64_t page_bytes,
                      void (*resume)(struct request *request));
/* Free the room that the request has reserved, if any. */
void read_budget_release(struct session *session, struct request *request);
/* Resume the requests that have room now. Call it after a release, and when output has left. */
void read_budget_resume(struct session *session);

#endif
