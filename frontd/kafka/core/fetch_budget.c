/* fetch_budget: see the header. Clients that do not read their replies slow the others down, but
 * must never stop them. */
#include "frontd/kafka/core/private.h"

enum { CROWDED_BYTES_PER_MS = 200000 }; /* for all Fetches, while much output is queued */

static uint64_t bytes_max(const struct kafka *kafka)
{
    return kafka->frontd->settings->inbound_total_bytes_max / 8;
}

static bool is_spent(const struct kafka *kafka)
{
    return kafka->fetches.bytes >= bytes_max(kafka);
}

bool fetch_budget_has_room(const struct kafka *kafka)
{
    const struct frontd *frontd = kafka->frontd;
    return !is_spent(kafka) &&
           conn_set_outbound_bytes(frontd->conns) <= frontd->settings->outbound_total_bytes_max / 2;
}

bool fetch_budget_can_spare(const struct kafka *kafka, uint64_t bytes)
{
    return fetch_budget_has_room(kafka) && list_is_empty(&kafka->fetches.queue) &&
           kafka->fetches.bytes + bytes <= bytes_max(kafka) / 2;
}

/* When may the next Fetch begin? UINT64_MAX: when others have ended. */
static uint64_t next_ms(const struct kafka *kafka)
{
    if (is_spent(kafka)) {
        return UINT64_MAX;
    }
    return fetch_budget_has_room(kafka) ? loop_now_ms(kafka->frontd->loop)
                                        : kafka->fetches.pause_end_ms;
}

static void wake_first(struct kafka *kafka)
{
    struct list *queue = &kafka->fetches.queue;
    if (!list_is_empty(queue) && next_ms(kafka) != UINT64_MAX) {
        wheel_add(loop_wheel(kafka->frontd->loop),
                  &LIST_ENTRY(queue->next, struct fetch_claim, of_queue)->timer, next_ms(kafka));
    }
}

bool fetch_budget_admit(struct kafka *kafka, struct fetch_claim *claim)
{
    struct fetch_budget *self = &kafka->fetches;
    uint64_t now_ms = loop_now_ms(kafka->frontd->loop);
    list_push_once(&self->queue, &claim->of_queue);
    bool is_admitted = self->queue.next == &claim->of_queue && next_ms(kafka) <= now_ms;
    if (is_admitted) {
        self->pause_end_ms = now_ms + 1;
        list_remove(&claim->of_queue);
    }
    wake_first(kafka);
    return is_admitted;
}

void fetch_budget_set(struct kafka *kafka, struct fetch_claim *claim, uint64_t bytes)
{
    struct fetch_budget *self = &kafka->fetches;
    if (bytes > claim->bytes) {
        uint64_t pause_ms = bytes / CROWDED_BYTES_PER_MS;
        self->pause_end_ms =
            max_u64(self->pause_end_ms, loop_now_ms(kafka->frontd->loop) + pause_ms);
    }
    self->bytes += bytes - claim->bytes;
    claim->bytes = bytes;
    list_remove(&claim->of_queue);
    wake_first(kafka);
}
