/* append_private: structs and functions shared by the files of append. */
#ifndef LOGD_APPEND_PRIVATE_H
#define LOGD_APPEND_PRIVATE_H

#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/ranges.h"
#include "common/base/wheel.h"
#include "common/wire/hot.h"
#include "common/wire/log.view.h"
#include "logd/base/answer.h"
#include "logd/append/append.h"
#include "logd/ids/key.h"
#include "logd/ids/origins.h"

/* A record of the batch that is not stored, and the reason. */
struct publish_exception {
    uint32_t record; /* the record's number in the batch that was sent */
    int error;       /* ERR_DUPLICATE: `offset` and `ts_us` are those of the original record */
    uint64_t offset; /* 0: unknown */
    uint64_t ts_us;
    const char *detail; /* static text; NULL: the error code says enough */
};

struct growth {
    uint64_t records;
    uint64_t bytes;
};

struct publish {
    /* member of append->waiting, stream->publishes or stream->held */
    struct list link;
    const struct bus_link *from; /* NULL: the daemon itself */
    uint64_t ticket;             /* identifies the request; 0: no answer is expected */
    uint64_t index;
    uint64_t base;
    uint64_t ts_us;
    uint64_t arrived_us;  /* monotonic */
    uint64_t deadline_ms; /* as in struct bus_message */
    uint32_t total;       /* number of records in the batch that was sent */
    uint32_t count;       /* records in `batch`; once in flight: records stored */
    struct stream *stream;
    struct slice batch; /* once in flight: what was proposed */
    struct expect_view expect;
    struct buf expect_bytes; /* `expect` points into them */
    struct newest *newest;   /* the search for expect.filter; NULL: it has not begun */
    struct growth growth;    /* the kept records of the stream grow by at most so much */
    struct growth grown;     /* once in flight: its growth, plus `grown` of the publish before it */
    bool needs_table;        /* as in batch_summary */
    uint64_t fence_version;
    uint64_t held_for; /* the publish waits until the record at this offset is committed */
    uint32_t with_id;
    bool atomic;
    bool is_transactional;
    struct buf transaction_id;
    bool is_imported;   /* as in Publish */
    bool has_begun_ids; /* it has proposed EntryIds.begins_at */
    bool is_urgent;
    bool deletes;         /* as in LogPublish */
    bool is_move;         /* it may use the working room of a full disk */
    bool is_needed;       /* publishers wait for the space that it frees */
    bool is_at_quota;     /* it is refused unless it leaves all its timers unchanged */
    bool is_unchanged;    /* it does so, and there is no room for more records */
    bool is_relayed;      /* AMQP's relay has added headers to a stored record */
    bool is_large;        /* see common/wire/large.h */
    struct origin origin; /* only in clusters in which streams can have several replicas */
    bool is_past;         /* a later publish of its producer is stored, so this one must not be */
    struct origins_chained chained;
    /* uint32_t for each record of `batch`: its place in the batch that was sent; empty if both
     * batches are the same */
    struct buf picked;
    struct buf exceptions; /* struct publish_exception; sorted by record once in flight */
    append_own_fn *own;    /* callback of append_own; NULL: answered over the bus */
    void *own_ud;
    struct forwarded forwarded; /* these two: as in append_outputs; zeroed for other publishes */
    uint64_t forwarded_first;
    bool heeds_limits;
    struct slice sent; /* the batch as it was sent, if the answer is to have PublishOk.timers */
    struct buf told;   /* that field for the records that were proposed */
};

struct append {
    struct logd *logd;
    struct list waiting; /* publishes that wait for room in the journal */
    struct list holding; /* streams with publishes that wait for others in flight */
    uint64_t waiting_bytes;
    uint32_t waiting_count; /* includes held publishes */
    uint64_t open;
    struct list pool; /* unused structs */
    unsigned pooled;
    struct ids_mark *marks; /* the marks of the current batch */
    uint32_t marks_room;
    struct wheel_timer retry_timer;    /* runs while publishes wait for a scan */
    bool waits_for_ids;                /* a publish was held because of ids_pool_is_behind */
    const struct bus_link *small_from; /* of the last small publish; only compared */
    uint64_t small_until_ms;
    /* What all streams have put into the reserves of other nodes, since none of them was full. */
    uint64_t followers_reserve_bytes;
};

/* The result of trying to propose a publish. */
enum publish_step {
    PUBLISH_GONE,    /* the publish is in flight, answered or refused */
    PUBLISH_NO_ROOM, /* no room: nothing was changed */
    PUBLISH_HELD,    /* nothing was changed; the publish waits for `held_for` or append_retry_ids */
};

/* --- append.c --- */
void publish_free(struct append *self, struct publish *publish);

/* --- answer.c --- */
const struct publish_exception *publish_exceptions(const struct publish *publish,
                                                   size_t *ret_count);
/* A batch was stored; `from` is NULL if no frontd sent it here. See PUBLISH_REPLY_SHARED. */
void append_note_size(struct append *self, const struct bus_link *from, size_t bytes);
/* These functions free the publish: */
void publish_answer(struct append *self, struct publish *publish);
/* The publish was stored before: give the same answer again. */
void publish_answer_stored(struct append *self, struct publish *publish,
                           const struct origins_stored *stored);
void publish_refuse(struct append *self, struct publish *publish, const struct answer_error *error);

/* --- check.c --- */
struct publish_meta {
    struct log_publish_view ask;
    struct expect_view expect;
    struct origin origin;
    struct origins_chained chained;
};
int publish_meta_read(struct span meta, struct publish_meta *ret_meta);
/* Check everything that does not depend on offsets; *ret_error is written if something is wrong. */
void publish_check_meta(const struct publish_meta *meta, const struct stream *stream,
                        struct answer_error *ret_error);
/* Check form, count and limits of the batch. Returns 0, or the error to answer with. It may append
 * a reason to `why`. */
int publish_check_batch(struct publish *publish, uint32_t *ret_record, struct buf *why);
/* Unpack a packed batch if the stream's settings now need its records. Returns 0, or the error for
 * the publisher. */
int publish_choose_form(struct publish *publish);
/* Is the expectation met once everything in flight is committed? */
bool publish_check_expect(const struct publish *publish);
/* The same for and_next_offset and and_last_id. */
bool publish_check_further(const struct publish *publish);
/* Answer WRONG_OFFSET with the right offset; frees the publish. */
void publish_refuse_offset(struct append *self, struct publish *publish);
/* Add an exception. `exception->record` is the record's number in publish->batch. */
void publish_add_exception(struct publish *publish, const struct publish_exception *exception);

/* --- screen.c: message IDs --- */
struct screening {
    uint64_t ts_us;
    uint64_t hot_end; /* if the batch is not proposed, the IDs in memory are cut back to this end */
    size_t exceptions_before;
    struct slice batch; /* the records to be stored; owned */
    uint32_t count;
    bool is_screened;
    bool reuses_ids; /* a record to be stored has a known ID */
};
/* Remove duplicates from the batch. Returns true to continue; then call screening_keep or
 * screening_undo at the end. Otherwise *ret_step says what happened. */
bool publish_screen(struct append *self, struct publish *publish, uint64_t ts_us,
                    struct screening *ret_screening, enum publish_step *ret_step);
/* The publish was sent and stored before, but some of its records were left out as duplicates.
 * Report these records again. */
void screen_find_duplicates(struct append *self, struct publish *publish,
                            const struct origins_stored *stored);
void screening_keep(struct publish *publish, struct screening *screening);
void screening_undo(struct publish *publish, struct screening *screening);

/* --- newest.c --- */

/* Find the newest record that matches expect.filter; 0: there is none. Returns 0, ERR_AGAIN with
 * `held_for`, ERR_OVERLOADED if it needs more turns, or an error of search_run. */
int newest_find(struct publish *publish, uint64_t *ret_offset, struct range *ret_damaged);

/* --- admit.c --- */
bool expect_is_by_key(const struct expect_view *expect);
/* Returns 0, ERR_AGAIN if the publish is to be held, or an error whose details are in *refusal.
 * For a table of timers, it replaces screening->batch by what is to be stored. */
int publish_admit(struct append *self, struct publish *publish, struct screening *screening,
                  struct answer_error *refusal);
/* Call it when no publish is in flight, or some were cut. */
void admit_forget(struct stream *stream);

#endif
