/* pick: walks over the records of a page, and copies chosen ones into a new page, whose offsets may
 * have gaps. Such a page is sent with `skips` (client.proto). */
#ifndef LOGD_STREAM_PICK_H
#define LOGD_STREAM_PICK_H

#include "common/wire/hot.h"
#include "logd/stream/stream.h"

/* A walk over a page of stream_read: start with page_walk_begin, then call page_walk_next. */
struct page_walk {
    const struct stream_page *page;
    struct span rest;
    uint32_t done;
    uint32_t time_at;
    /* the current record: */
    uint64_t offset;
    uint64_t ts_us;
    struct span key;   /* empty: it has none */
    struct span bytes; /* a batch with only this record */
};
struct page_walk page_walk_begin(const struct stream_page *page);
/* Go to the next record. Returns false at the end. */
bool page_walk_next(struct page_walk *self);
/* Leave out the records before `offset`, without reading their keys. */
void page_walk_skip(struct page_walk *self, uint64_t offset);

/* A zeroed pick is empty. It keeps its memory until pick_release, so use it again. */
struct pick {
    struct stream_page page; /* base_offset, count and times; `batch` is set by pick_finish */
    uint64_t last_offset;    /* of the last record, if there is one */
    struct buf records;
    struct buf skips;
};

/* Copy the current record of the walk. Its offset must be above the last one. Returns false, with
 * nothing changed, if the page has no room for another time: send it, and begin a new one. */
bool pick_add(struct pick *self, const struct page_walk *record);
/* Set page.batch, after the last pick_add. Returns 0 or ERR_NO_MEMORY. */
int pick_finish(struct pick *self);
/* Append the field `skips` with this number, unless the offsets have no gaps. */
void pick_append_skips(const struct pick *self, struct buf *out, uint32_t number);
/* Its offsets, for hot_runs_next. */
struct hot_runs pick_runs(const struct pick *self);
/* Make it empty. */
void pick_reset(struct pick *self);
void pick_release(struct pick *self);

#endif
