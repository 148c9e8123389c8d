/* hot: what the generated views do not say about the frequent frames: the offsets of a delivery,
 * and ranges of offsets. Spans point into the given bytes. The readers return 0 or ERR_PROTOCOL.
 *
 * They are as strict as a view's _check (view.h); a fuzzer compares them with protobuf-c. Besides,
 * `skips` must be one packed field, with a number for each record, the first of them 0. */
#ifndef COMMON_WIRE_HOT_H
#define COMMON_WIRE_HOT_H

#include "common/wire/client.view.h"

enum { HOT_EPOCH_SHIFT = 49 }; /* in the `number` of a publish with `after` */

enum { HOT_ACK_RANGES_MAX = 65536 }; /* maximum number of ranges and nacks in one Ack */

/* The common part of Deliver and ReadOk. */
struct hot_delivery {
    uint64_t epoch; /* these four: Deliver only */
    uint64_t maybe_seen_below;
    uint32_t isolate_ms;
    bool announce;
    uint64_t base_offset;
    uint32_t count;
    uint64_t last_offset; /* of the last record, if there is one */
    struct span skips;    /* empty: the offsets have no gaps. Read them with hot_skip_take */
    struct span batch;
    struct view_list times;
    struct view_list redelivered; /* Deliver only */
    uint64_t next_offset;         /* only in ReadOk, like the following fields */
    uint64_t first_offset;
    uint64_t end_offset;
    uint64_t forgotten_below;
    struct span stream_id;
    bool is_filtered;
    bool is_table;
};
int hot_deliver_read(struct span body, struct hot_delivery *ret_delivery);
int hot_read_ok_read(struct span body, struct hot_delivery *ret_delivery);

/* Take the next number from the checked `skips` of a delivery; 0 if there are no more. */
uint64_t hot_skip_take(struct span *skips);

struct hot_range {
    uint64_t first;
    uint64_t last;
};
int hot_range_read(struct span body, struct hot_range *ret_range); /* OffsetRange */
/* Take the next item of a list of OffsetRange. Returns false at the end, or if it is malformed. */
bool hot_range_next(struct view_list *ranges, struct hot_range *ret_range);

/* Walks over the offsets of a delivery, as ranges without gaps. */
struct hot_runs {
    uint64_t offset;   /* of the next record */
    uint32_t left;     /* records */
    struct span skips; /* of the records after the next one */
};
struct hot_runs hot_runs_of(const struct hot_delivery *delivery);
/* Returns false at the end. */
bool hot_runs_next(struct hot_runs *self, struct hot_range *ret_range);

#endif
