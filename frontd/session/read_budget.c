/* read_budget: see the header. Owns the requests in its queues; their `number` is the size of their
 * pages. A reservation must never exceed half of the budget, or its request could wait for ever. */
#include "frontd/session/read_budget.h"

#include "common/base/minmax.h"

#include "frontd/session/session.h"

enum { OVERHEAD_BYTES = 64 << 10 }; /* other fields of a ReadOk */

static uint64_t half_of(const struct session *session)
{
    return session->frontd->settings->outbound_bytes_max / 2;
}

uint64_t read_budget_page_max(const struct session *session)
{
    return half_of(session) - OVERHEAD_BYTES;
}

static uint64_t room_for(const struct session *session, uint64_t page_bytes)
{
    return min_u64(page_bytes, read_budget_page_max(session)) + OVERHEAD_BYTES;
}

static struct read_queue *queue_for(struct session *session, uint64_t room)
{
    return room <= READ_SMALL_PAGE_BYTES + OVERHEAD_BYTES ? &session->reads.small
                                                          : &session->reads.large;
}

/* Is this much room free? If not, either a Read will end, or the connection will call on_room. */
static bool is_free(struct session *session, uint64_t room)
{
    const struct read_queue *queue = queue_for(session, room);
    uint64_t output = conn_outbound_bytes(session->conn);
    bool fits = output + queue->reserved_bytes + room <= 2 * half_of(session);
    if (output < half_of(session)) {
        return fits;
    }
    /* Small pages must not keep the output so full that a large page never fits. */
    if (fits && list_is_empty(&session->reads.large.requests)) {
        return true;
    }
    conn_want_room(session->conn);
    return false;
}

bool read_budget_has_room(struct session *session, uint64_t page_bytes)
{
    uint64_t room = room_for(session, page_bytes);
    return list_is_empty(&queue_for(session, room)->requests) && is_free(session, room);
}

bool read_budget_is_scarce(struct session *session, uint64_t page_bytes)
{
    return queue_for(session, room_for(session, page_bytes))->reserved_bytes >= half_of(session);
}

bool read_budget_takes(struct session *session, uint64_t page_bytes)
{
    return page_bytes == 0 || conn_outbound_bytes(session->conn) < half_of(session) ||
           read_budget_has_room(session, page_bytes);
}

void read_budget_reserve(struct request *request, uint64_t page_bytes)
{
    request->reply_bytes = room_for(request->session, page_bytes);
    queue_for(request->session, request->reply_bytes)->reserved_bytes += request->reply_bytes;
}

void read_budget_wait(struct request *request, uint64_t page_bytes,
                      void (*resume)(struct request *request))
{
    struct session *session = request->session;
    request->number = page_bytes;
    request->resume = resume;
    request_hold(request);
    list_push_back(&queue_for(session, room_for(session, page_bytes))->requests,
                   &request->of_queue);
}

void read_budget_release(struct session *session, struct request *request)
{
    queue_for(session, request->reply_bytes)->reserved_bytes -= request->reply_bytes;
    request->reply_bytes = 0;
}

static void queue_resume(struct session *session, struct read_queue *queue)
{
    struct request *first = NULL;
    while ((first = LIST_PEEK(&queue->requests, struct request, of_queue)) != NULL &&
           is_free(session, room_for(session, first->number))) {
        list_remove(&first->of_queue);
        if (first->session != NULL) {
            read_budget_reserve(first, first->number);
        }
        first->number = 0;
        first->is_held = false;
        first->resume(first);
    }
}

void read_budget_resume(struct session *session)
{
    queue_resume(session, &session->reads.large);
    queue_resume(session, &session->reads.small);
}

void read_budget_init(struct read_budget *self)
{
    list_init(&self->small.requests);
    list_init(&self->large.requests);
}

void read_budget_close(struct read_budget *self)
{
    list_move_all(&self->large.requests, &self->small.requests);
    LIST_POP_EACH (struct request, request, &self->large.requests, of_queue) {
        frontd_request_end(request->frontd, request);
    }
}
