/* record_walk: the records of a Deliver or a ReadOk, each with its offset, time and attempt. It
 * borrows the answer's bytes, and allocates nothing.
 *
 *     for (struct record_walk walk = record_walk_of_page(&page, batch); record_walk_next(&walk);) {
 */
#ifndef COMMON_WIRE_RECORD_WALK_H
#define COMMON_WIRE_RECORD_WALK_H

#include "common/wire/batch.h"
#include "common/wire/client.view.h"

struct record_walk {
    /* the current record */
    struct batch_record record;
    uint64_t offset;
    uint64_t ts_us;
    uint32_t attempt; /* the number of this delivery, from 1 */
    uint32_t failed;  /* how many earlier ones have failed */
    bool is_again;    /* it was delivered before, though perhaps to no program */

    uint32_t count;    /* of all records */
    uint32_t taken;    /* with the current one */
    struct span batch; /* the records after the current one */

    /* only for record_walk.c */
    struct view_list skips;
    struct view_list times;
    struct view_list redelivered;
    struct time_mark_view next_time;
    struct redelivered_view again;
};

struct record_walk record_walk_of_page(const struct read_ok_view *page, struct span batch);
struct record_walk record_walk_of_delivery(const struct deliver_view *deliver, struct span batch);
/* Go to the next record. Returns false at the end. */
bool record_walk_next(struct record_walk *self);

#endif
