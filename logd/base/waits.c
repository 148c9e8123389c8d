/* waits: see the header. Owns the items of the list. */
#include "logd/base/waits.h"

#include "common/base/mem.h"
#include "logd/base/answer.h"

struct wait {
    struct list node;
    uint64_t ticket;
    uint64_t index;
};

void waits_add(struct waits *self, uint64_t ticket, uint64_t index)
{
    struct wait *wait = MEM_NEW(struct wait);
    *wait = (struct wait){.ticket = ticket, .index = index};
    list_push_back(&self->all, &wait->node);
    self->count++;
}

uint64_t waits_first(const struct waits *self)
{
    return self->count != 0 ? LIST_ENTRY(self->all.next, struct wait, node)->index : UINT64_MAX;
}

static uint64_t take(struct waits *self, struct wait *wait)
{
    uint64_t ticket = wait->ticket;
    list_remove(&wait->node);
    mem_free(wait);
    self->count--;
    return ticket;
}

uint64_t waits_take(struct waits *self)
{
    return take(self, LIST_ENTRY(self->all.next, struct wait, node));
}

void waits_refuse(struct waits *self, struct logd *logd, uint64_t from, int error)
{
    LIST_EACH (struct wait, wait, &self->all, node) {
        if (wait->index >= from && error != 0) {
            answer_status(logd, take(self, wait), error);
        } else if (wait->index >= from) {
            (void) take(self, wait);
        }
    }
}
