/* barrier: see the header. Owns copies of the requests that wait; the credit of their senders
 * limits their number. Must never confirm a request by a round that began before it came. */
#include "raftd/base/barrier.h"

#include "common/replica/replica.h"
#include "common/wire/bus.pb-c.h"

struct barrier {
    struct loop *loop;
    barrier_pass_fn *pass;
    void *ud;
    struct list waiting; /* oldest first */
    uint64_t round;      /* the last one that has ended */
    struct wheel_timer timer;
};

struct waiting {
    struct list link;
    uint64_t round;
    uint16_t type;
    uint64_t subject;
    uint64_t ticket;
    uint64_t deadline_ms;
    struct buf meta;
};

static void waiting_free(struct waiting *self)
{
    list_remove(&self->link);
    buf_release(&self->meta);
    mem_free(self);
}

static void waiting_pass(struct barrier *self, struct waiting *waiting, bool is_confirmed)
{
    struct bus_message request = {.type = waiting->type,
                                  .subject = waiting->subject,
                                  .meta = buf_span(&waiting->meta),
                                  .ticket = waiting->ticket,
                                  .deadline_ms = waiting->deadline_ms,
                                  .is_request = true};
    list_remove(&waiting->link);
    self->pass(self->ud, &request, is_confirmed);
    waiting_free(waiting);
}

/* Not within the replica's handler, because requests propose entries. */
static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct barrier *self = ud;
    while (!list_is_empty(&self->waiting)) {
        struct waiting *first = LIST_ENTRY(self->waiting.next, struct waiting, link);
        if (first->round > self->round) {
            break;
        }
        waiting_pass(self, first, true);
    }
}

static bool may_be_answered_from_state(uint16_t type)
{
    return type == RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_LOCK ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_ERASURES ||
           type == RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS;
}

void barrier_enter(struct barrier *self, struct replica *replica, struct bus_message *request)
{
    uint64_t round = may_be_answered_from_state(request->type) ? replica_confirm(replica) : 0;
    if (round == 0) {
        self->pass(self->ud, request, true);
        return;
    }
    struct waiting *waiting = MEM_NEW(struct waiting);
    *waiting = (struct waiting){.round = round,
                                .type = request->type,
                                .subject = request->subject,
                                .ticket = request->ticket,
                                .deadline_ms = request->deadline_ms};
    buf_append(&waiting->meta, request->meta);
    list_push_back(&self->waiting, &waiting->link);
}

void barrier_confirmed(struct barrier *self, uint64_t round)
{
    self->round = round;
    loop_timer_start(self->loop, &self->timer, 0);
}

void barrier_give_up(struct barrier *self)
{
    struct list all;
    if (self == NULL) {
        return;
    }
    self->round = 0;
    list_take_all(&all, &self->waiting);
    while (!list_is_empty(&all)) {
        waiting_pass(self, LIST_ENTRY(all.next, struct waiting, link), false);
    }
}

static void on_end(void *ud)
{
    struct barrier *self = ud;
    LIST_FOREACH (&self->waiting, node) {
        waiting_free(LIST_ENTRY(node, struct waiting, link));
    }
}

struct barrier *barrier_new(struct owner *owner, struct loop *loop, barrier_pass_fn *pass, void *ud)
{
    struct barrier *self = OWNER_NEW(owner, struct barrier);
    owner_on_end(owner, on_end, self);
    *self = (struct barrier){.loop = loop, .pass = pass, .ud = ud};
    list_init(&self->waiting);
    owner_timer(owner, &self->timer, on_timer, self);
    return self;
}
