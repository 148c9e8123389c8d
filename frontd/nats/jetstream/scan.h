/* scan: reads the stream of a call, page by page. A call has one scan at a time. Its options and
 * results stay in call->scan until the next one begins, which inherits nothing. */
#ifndef FRONTD_NATS_JETSTREAM_SCAN_H
#define FRONTD_NATS_JETSTREAM_SCAN_H

#include "frontd/gateway/gateway.h"

struct jet_call;
struct record_walk;
typedef void jet_done_fn(struct jet_call *call, const struct gateway_answer *answer);

/* A limit of 0 is none. */
struct jet_scan_options {
    /* Which records: */
    uint64_t from;      /* 0: the first */
    bool from_last;     /* the first page begins at the last match instead */
    struct span filter; /* borrowed only until the scan has begun */
    bool is_subject;    /* the filter is one matcher, even if it has a comma */
    bool in_timers;     /* it reads the stream's table of timers */
    bool is_last_per_key;
    uint64_t last_before; /* as in Read */
    bool follows_end;     /* also those that are stored meanwhile; in a table, it always does */
    bool needs_no_right;  /* the caller has checked the user's rights, or shows only a count */
    /* What becomes of them. The functions return false to end the scan. */
    bool only_counts; /* logd sends no records */
    bool keeps_offsets;
    bool (*take)(struct jet_call *call, const struct record_walk *walk);
    bool (*take_page)(struct jet_call *call, const struct gateway_answer *answer);
    uint32_t page_records_max;
    /* It ends early with the page that reaches one of these: */
    bool needs_one;
    uint64_t before; /* an offset */
    uint64_t count_max;
    uint32_t pages_max;
    /* It fails with ERR_QUOTA beyond these: */
    uint64_t until_ms;
    bool collects; /* the limit for the `collected_bytes` of the connection's calls */
};

struct jet_scan {
    struct jet_scan_options options;
    /* The results: */
    uint64_t count;     /* of matching records */
    uint64_t first;     /* offset of the first one */
    uint64_t last;      /* offset of the last one, unless `only_counts` */
    uint64_t end;       /* the stream's next offset */
    uint64_t page_from; /* where the latest page was asked for */
    uint32_t pages;
    struct buf offsets; /* uint64_t for each record, if `keeps_offsets` */
    /* Only for scan.c: */
    jet_done_fn *done;
    struct buf read; /* Read without `start` */
    uint32_t laps;   /* how often `end` has moved */
};

/* `done` gets the last page, or the error. */
void jet_scan(struct jet_call *call, jet_done_fn *done, struct jet_scan_options options);
#define JET_SCAN(call, done, ...) jet_scan(call, done, (struct jet_scan_options){__VA_ARGS__})
/* Begin the same scan again, at another offset. */
void jet_scan_repeat(struct jet_call *call, jet_done_fn *done, uint64_t from);
/* Does the filter name only one subject? */
bool jet_scan_is_by_key(const struct jet_scan_options *options);

static inline void jet_scan_release(struct jet_scan *self)
{
    buf_release(&self->read);
    buf_release(&self->offsets);
}

#endif
