/* batch_reader: iterates over the records of a Deliver or ReadOk, without copying. */
#ifndef CLIENT_BASE_BATCH_READER_H
#define CLIENT_BASE_BATCH_READER_H

#include <stdint.h>

#include "common/base/payload.h"
#include "common/wire/hot.h"

#include "client/railgun.h"
#include "common/wire/client.view.h"

enum walk_source { WALK_READ_OK, WALK_DELIVER };

/* A zeroed walk is at its end. */
struct walk {
    struct slice owner; /* owns the bytes that the other fields point to */
    struct span rest;   /* remaining bytes of the batch */
    uint64_t offset;    /* offset of the next record */
    uint32_t left;      /* number of records left */
    uint32_t done;
    struct span skips; /* of the records after the next one */
    enum walk_source source;
    uint64_t epoch;
    /* encoded time marks and redeliveries, in order of offset */
    struct view_list marks;
    bool has_mark;
    struct time_mark_view mark; /* the next time mark */
    uint64_t ts_us;             /* time of the current record */
    struct view_list redeliveries;
    bool has_redelivered;
    /* the range of redelivered records that contains the current record, or the next range */
    struct redelivered_view redelivered;
};

/* Begin to walk over a message. The walk must be empty, and takes ownership of `body`. `delivery`:
 * what hot_deliver_read or hot_read_ok_read has read from `body`. */
void walk_open(struct walk *self, struct slice *body, const struct hot_delivery *delivery,
               enum walk_source source);
void walk_close(struct walk *self);

/* The offsets of the records that are left. */
struct hot_runs walk_runs(const struct walk *self);

/* Returns 1 with *ret_record, 0 at the end, or ERR_PROTOCOL if the batch differs from its
 * description. */
int walk_next(struct walk *self, struct rg_record *ret_record);

#endif
