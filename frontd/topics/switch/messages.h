/* messages: splits runs of encoded messages (`messages` fields of EsPublish and EsDeliver) without
 * decoding them. Their form must have been checked, by es_next or messages_are_sound. */
#ifndef FRONTD_TOPICS_SWITCH_MESSAGES_H
#define FRONTD_TOPICS_SWITCH_MESSAGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/payload.h"
#include "common/base/span.h"

/* Size of the longest prefix of whole messages with at most `count_max` messages and `bytes_max`
 * bytes. Sets *ret_count. */
size_t messages_prefix(struct span run, uint32_t count_max, uint64_t bytes_max,
                       uint32_t *ret_count);
/* Size of the shortest prefix of whole messages with at least `count_min` messages and `bytes_min`
 * bytes, or of the run if it has less. Sets *ret_last to the start of the last message counted. */
size_t messages_prefix_at_least(struct span run, uint32_t count_min, uint64_t bytes_min,
                                uint32_t *ret_count, size_t *ret_last);
static inline struct span messages_first(struct span run, size_t bytes)
{
    return span_make(run.data, bytes);
}

/* The EsMessage of the first message. */
struct span messages_raw(struct span run);
/* Topic and key of the first message; empty if absent. */
struct span messages_topic(struct span run);
struct span messages_key(struct span run);

/* Make a run of one request: the EsMessage `raw`, further `fields`, and its deadline, which is
 * `left_ms` from now by this frontd's clock. Returns NULL if there is no memory. */
struct payload *messages_with_deadline(struct span raw, struct span fields, uint64_t left_ms);

/* Check bytes from another process: are they exactly `count` (> 0) valid messages? */
bool messages_are_sound(struct span run, uint32_t count);

#endif
