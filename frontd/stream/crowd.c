/* crowd: see the header. Receivers that read slowly, or not at all, must never stop the others. */
#include "frontd/stream/crowd.h"

#include "common/base/minmax.h"

enum {
    SMALL_BYTES = 16 << 10, /* a connection may always queue so much */
    SMALL_PART = 16,        /* of the total: the least room, and the most that is reserved */
    LOOK_MS = 5,
    COUNT_MS = 100,
    BYTES_PER_MS_MIN = 10000, /* so fast the queue moves even without room */
};

struct crowd {
    struct frontd *frontd;
    struct list queue; /* of struct request */
    struct wheel_timer timer;
    uint64_t moved_ms; /* when the first request became the first */
    uint64_t reserved_bytes;
    uint64_t other_bytes; /* output that does not shrink if receivers wait */
    uint64_t counted_ms;
};

static void count_other(void *ud, struct conn *conn)
{
    struct crowd *self = ud;
    const struct session *session = conn_ud(conn);
    if (session->page_bytes == 0 || conn_is_stalled(conn)) {
        self->other_bytes += conn_outbound_bytes(conn);
    }
}

static bool has_room(struct crowd *self)
{
    const struct frontd *frontd = self->frontd;
    uint64_t max = frontd->settings->outbound_total_bytes_max;
    uint64_t total = conn_set_outbound_bytes(frontd->conns) + self->reserved_bytes;
    if (total >= max / 3 && loop_now_ms(frontd->loop) >= self->counted_ms + COUNT_MS) {
        self->counted_ms = loop_now_ms(frontd->loop);
        self->other_bytes = 0;
        conn_set_each(frontd->conns, count_other, self);
    }
    uint64_t other = min_u64(self->other_bytes, max);
    return total < other + max_u64((max - other) / 3, max / SMALL_PART);
}

static void crowd_on_timer(struct wheel_timer *timer, void *ud)
{
    struct crowd *self = ud;
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    /* As JSON, a page may be several times as large as what is reserved for it. */
    uint64_t reserved_max = self->frontd->settings->outbound_total_bytes_max / SMALL_PART;
    while (!list_is_empty(&self->queue)) {
        struct request *first = LIST_ENTRY(self->queue.next, struct request, of_queue);
        bool is_due = now_ms > self->moved_ms + first->number / BYTES_PER_MS_MIN;
        if (!is_due && (self->reserved_bytes >= reserved_max || !has_room(self))) {
            loop_timer_start(self->frontd->loop, timer, LOOK_MS);
            return;
        }
        list_remove(&first->of_queue);
        self->moved_ms = now_ms;
        self->reserved_bytes += first->number;
        first->is_held = false;
        first->resume(first);
    }
}

static void crowd_end(void *ud)
{
    struct crowd *self = ud;
    for (struct list *node; (node = list_pop_front(&self->queue)) != NULL;) {
        frontd_request_end(self->frontd, LIST_ENTRY(node, struct request, of_queue));
    }
}

struct crowd *crowd_new(struct frontd *frontd)
{
    struct crowd *self = OWNER_NEW(frontd->owner, struct crowd);
    self->frontd = frontd;
    list_init(&self->queue);
    owner_timer(frontd->owner, &self->timer, crowd_on_timer, self);
    owner_on_end(frontd->owner, crowd_end, self);
    return self;
}

bool crowd_must_wait(struct session *session, uint64_t bytes)
{
    struct crowd *self = session->frontd->crowd;
    if (bytes == 0) {
        return false;
    }
    session->page_bytes = bytes;
    return conn_outbound_bytes(session->conn) + bytes > SMALL_BYTES &&
           (!list_is_empty(&self->queue) || !has_room(self));
}

void crowd_wait(struct request *request, uint64_t bytes, void (*resume)(struct request *request))
{
    struct crowd *self = request->frontd->crowd;
    if (list_is_empty(&self->queue)) {
        self->moved_ms = loop_now_ms(self->frontd->loop);
        loop_timer_start(self->frontd->loop, &self->timer, LOOK_MS);
    }
    request->number = bytes;
    request->resume = resume;
    request_hold(request);
    list_push_back(&self->queue, &request->of_queue);
}

bool crowd_leave(struct request *request)
{
    request->frontd->crowd->reserved_bytes -= request->number;
    return request->number != 0;
}
