/* role: handles deliveries that were taken back, and changes of the active consumer.
 * Invalid deliveries are not returned to the caller; their credit is granted again when they leave
 * the queue. Also remembers what is needed to create an in-memory group again. */
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "client/consume/consume.h"

enum { RATE_AHEAD_MS = 20 };

void consumer_note_ok(struct rg_consumer *self, const struct consume_ok_view *ok)
{
    struct group_spec_view spec = group_spec_view(ok->spec);
    self->is_exclusive = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    atomic_store(&self->is_strict,
                 self->is_exclusive && spec.order == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT);
    reject_note_spec(self, ok->spec);
    self->is_keyed = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED;
    self->has_gaps = self->is_keyed || spec.filter.size != 0 || spec.priorities;
    /* In strict order, the credit also limits what the program may hold. */
    self->window.is_sparing = (spec.priorities || spec.rate != 0) && !atomic_load(&self->is_strict);
    uint64_t per_ms = spec.rate_per_ms != 0 ? spec.rate_per_ms : 1000;
    self->window.sparing_max = spec.priorities ? 0 : spec.rate * RATE_AHEAD_MS / per_ms;
    self->group_drain_ms = spec.drain_timeout_ms != DRAIN_MS_DEFAULT ? spec.drain_timeout_ms : 0;
    consumer_set_ack_wait(self, spec.ack_wait_ms);
    self->is_active = self->is_active && ok->kept;
    self->epoch = self->is_active ? self->epoch : 0;
    self->away.token = ok->token;
    stream_pin_set(&self->pin, ok->stream_id);
    if (ok->partitions > 1) {
        consumer_note_topic(self);
    }
    if (!self->options.ephemeral) {
        return;
    }
    if (self->group[0] == '\0' && ok->group.size != 0) {
        mem_free(self->group);
        self->group = mem_text(ok->group.data, ok->group.size);
    }
    struct view_list floors = ok->floors;
    uint64_t floor = 0;
    acks_resume_at(&self->acks, 0, ok->floor + 1);
    for (uint32_t i = 0; i < PLACE_PARTITIONS && view_next_number(&floors, &floor); i++) {
        acks_resume_at(&self->acks, i, floor + 1);
    }
}

void consumer_expired(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    if (last != UINT64_MAX) {
        consumer_skip(self, first, last);
    }
    /* `limit` can exclude only the last records of a delivery */
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        if (first < delivery->limit && last >= delivery->head.last_offset) {
            delivery->limit = first;
        }
    }
    if (first < atomic_load(&self->walk_limit) && last >= self->walk_last) {
        atomic_store(&self->walk_limit, first);
    }
}

void consumer_void(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    consumer_expired(self, first, last);
    consumer_note_stale(self, first, last);
    acks_void(&self->acks, first, last);
    if (self->rewinding != NULL) {
        (void) ranges_clear_range(self->rewinding, first, last); /* the count is not needed */
    }
    if (last != UINT64_MAX) {
        acks_send(self); /* a nack for another partition may wait */
    }
    consumer_rewound(self);
}

const char *rg_consumer_group(const struct rg_consumer *consumer)
{
    return consumer != NULL ? consumer->group : "";
}
