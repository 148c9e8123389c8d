/* hot: reads the frequent frames in place, without allocation. Spans point into the given bytes.
 * All readers return 0 or ERR_PROTOCOL, and write their result only on 0.
 *
 * Each reader accepts the same messages as protobuf-c and reads the same values; a fuzzer compares
 * them. The last one of a repeated scalar counts, a uint32 keeps the low 32 bits of its varint,
 * unknown fields are skipped, a wrong wire type is refused, and sub-messages are checked with their
 * parent. The differences:
 * - a singular sub-message that appears twice (Publish.batch, Publish.expect, Deliver.batch,
 *   ReadOk.batch, Nack.range) is refused. protobuf would merge the two, which is impossible in
 *   place, and no encoder writes it;
 * - `skips` must be one packed field, with a number for each record, the first of them 0;
 * - a bool must be a varint, where protobuf-c accepts any wire type;
 * - strings must be UTF-8 without a NUL. protobuf-c does not check this, other languages do;
 * - field number 0 or over 2^29-1 and varints over 64 bits are refused (pb_next);
 * - a batch is not checked: use batch_check. */
#ifndef COMMON_WIRE_HOT_H
#define COMMON_WIRE_HOT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

enum { HOT_EPOCH_SHIFT = 49 }; /* in the `number` of a publish with `after` */

struct hot_publish {
    struct span stream;
    struct span batch;  /* RecordBatch; empty when absent */
    struct span expect; /* bytes of the Expect message; valid if has_expect is true */
    struct span fence;
    struct span stream_id;
    bool has_expect;
    bool has_batch;
    bool atomic; /* default true */
    bool needs_dedup;
    uint64_t producer; /* 0: the client does not number its publishes */
    uint64_t number;
    uint64_t oldest;
    bool is_again; /* the client has sent this publish before */
    bool has_after;
    uint64_t after;
};
int hot_publish_read(struct span body, struct hot_publish *ret_publish);

enum hot_expect_kind {
    HOT_EXPECT_NONE,
    HOT_EXPECT_NEXT_OFFSET,
    HOT_EXPECT_NO_STREAM,
    HOT_EXPECT_STREAM_EXISTS,
    HOT_EXPECT_LAST_ID,
};
struct hot_expect {
    enum hot_expect_kind kind;
    uint64_t next_offset; /* the value of NEXT_OFFSET */
    struct span last_id;  /* the value of LAST_ID */
    bool wanted;          /* the value of NO_STREAM or STREAM_EXISTS */
};
int hot_expect_read(struct span body, struct hot_expect *ret_expect);

struct hot_publish_ok {
    uint64_t base_offset;
    uint32_t count;
    uint64_t ts_us;
    uint32_t exceptions; /* number of exceptions; read them from field 4 of the body with pb_next */
    bool has_window;
    uint64_t publish_window;
};
int hot_publish_ok_read(struct span body, struct hot_publish_ok *ret_ok);

struct hot_result { /* RecordResult */
    uint32_t record;
    uint32_t code;
    bool has_offset;
    uint64_t offset;
    uint64_t ts_us;
    struct span detail;
};
int hot_result_read(struct span body, struct hot_result *ret_result);

/* The common part of Deliver and ReadOk. */
struct hot_delivery {
    uint64_t epoch; /* Deliver only */
    uint64_t base_offset;
    uint32_t count;
    uint64_t last_offset; /* of the last record, if there is one */
    struct span skips;    /* empty: the offsets have no gaps. Read them with hot_skip_take */
    struct span batch;
    bool has_times;       /* read the times with pb_next (Deliver field 4, ReadOk field 6) */
    bool has_redelivered; /* Deliver field 5 */
    uint64_t next_offset; /* only in ReadOk, like the following fields */
    uint64_t first_offset;
    uint64_t end_offset;
    struct span stream_id;
    bool is_filtered;
};
int hot_deliver_read(struct span body, struct hot_delivery *ret_delivery);
int hot_read_ok_read(struct span body, struct hot_delivery *ret_delivery);

/* Take the next number from the checked `skips` of a delivery; 0 if there are no more. */
uint64_t hot_skip_take(struct span *skips);

struct hot_time { /* TimeMark */
    uint32_t after;
    uint64_t ts_us;
};
int hot_time_read(struct span body, struct hot_time *ret_time);

struct hot_range {
    uint64_t first;
    uint64_t last;
};
int hot_range_read(struct span body, struct hot_range *ret_range); /* OffsetRange */

/* Walks over the offsets of a delivery, as ranges without gaps. */
struct hot_runs {
    uint64_t offset;   /* of the next record */
    uint32_t left;     /* records */
    struct span skips; /* of the records after the next one */
};
struct hot_runs hot_runs_of(const struct hot_delivery *delivery);
/* Returns false at the end. */
bool hot_runs_next(struct hot_runs *self, struct hot_range *ret_range);

struct hot_nack {
    struct hot_range range;
    bool has_delay;
    uint64_t delay_ms;
    bool no_count;
    bool unseen;
    bool reject;
    struct span reason;
};

/* Ack: the fixed fields. hot_ack_read checks the whole message, so that a walk with hot_ack_next
 * does not fail and an Ack is never applied partly. */
enum { HOT_ACK_RANGES_MAX = 65536 }; /* maximum number of ranges and nacks in one Ack */
struct hot_ack {
    bool has_up_to;
    uint64_t up_to;
    bool sync;
    bool late;
    uint64_t epoch;
    uint32_t ranges;
    uint32_t nacks;
    struct span body;
};
int hot_ack_read(struct span body, struct hot_ack *ret_ack);
/* Walk the ranges and nacks in order; start with *rest = ack->body. Returns 1 after it has set
 * *ret_nack (if *ret_is_nack is true) or *ret_range; 0 at the end; or ERR_PROTOCOL. */
int hot_ack_next(struct span *rest, bool *ret_is_nack, struct hot_range *ret_range,
                 struct hot_nack *ret_nack);

struct hot_credit {
    uint64_t messages;
    uint64_t bytes;
    bool has_bytes;
};
int hot_credit_read(struct span body, struct hot_credit *ret_credit);

struct hot_redelivered {
    uint64_t first;
    uint64_t last;
    uint32_t attempt;
    uint32_t failed;
};
int hot_redelivered_read(struct span body, struct hot_redelivered *ret_redelivered);

#endif
