/* fetch_budget: limits the records that the Fetches of all connections have asked for or hold.
 * Beyond the limit, Fetches wait in the order in which they came. */
#ifndef FRONTD_KAFKA_CORE_FETCH_BUDGET_H
#define FRONTD_KAFKA_CORE_FETCH_BUDGET_H

#include "frontd/kafka/core/call.h"

struct fetch_budget {
    uint64_t bytes;
    uint64_t pause_end_ms; /* of the pause between two Fetches, while much output is queued */
    struct list queue;     /* struct fetch_claim */
};

struct fetch_claim {
    struct list of_queue;
    struct wheel_timer timer; /* of the Fetch; it fires when the Fetch is to ask again */
    uint64_t bytes;
};

/* May a Fetch keep records that it has not claimed? */
bool fetch_budget_has_room(const struct kafka *kafka);
/* May so many bytes be read that no Fetch has asked for yet? Half of the limit stays free. */
bool fetch_budget_can_spare(const struct kafka *kafka, uint64_t bytes);
/* May the Fetch read now? If not, it waits in the queue. */
bool fetch_budget_admit(struct kafka *kafka, struct fetch_claim *claim);
/* The Fetch needs so many bytes from now on, and does not wait. */
void fetch_budget_set(struct kafka *kafka, struct fetch_claim *claim, uint64_t bytes);

#endif
