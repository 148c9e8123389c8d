/* copy: what a stream knows about its source: the CopyInfo of a copy, of a promoted copy, or of the
 * stream that stands for a mirror. An entry of kind COPY replaces it as a whole, but has the
 * remarks only if they change. In the log, its `now_us` says when the copy was created.
 * All functions accept any stream. */
#ifndef LOGD_STREAM_COPY_H
#define LOGD_STREAM_COPY_H

#include "common/wire/client.view.h"

struct stream;

enum { COPY_TIMES_MS = 300000 }; /* a new leader's times can be so much too old */

struct copy {
    struct buf applied;  /* empty: it was never a copy. The leader may have newer times in it */
    struct buf proposed; /* counts until the entry `index` is applied */
    uint64_t index;
    uint64_t logged_ms; /* loop time of that entry */
    struct buf remarks;
    uint64_t remarks_sum;
    bool are_remarks_unlogged; /* a full disk has kept them out of the log */
    uint64_t asked_us;         /* only in the leader's memory */
};

/* Few streams are copies. All others share this empty state, to save memory. */
extern const struct copy COPY_NONE;
/* The stream's own state. */
struct copy *copy_to_change(struct stream *stream);
void copy_release(struct stream *stream);

/* What is durable, for clients. Borrowed until the next change. */
struct copy_info_view copy_info(const struct stream *stream);
/* Append it as this field, unless the stream was never a copy. */
void copy_append_info(const struct stream *stream, uint32_t field, struct buf *out);
/* The same with the remarks, which may be long. */
void copy_append_remarked(const struct stream *stream, uint32_t field, struct buf *out);

/* The same as the log will have it. Change it, and pass it to copy_propose. */
struct copy_info_view copy_latest(const struct stream *stream);
/* Give the stream these remarks: with `info`, or at once if the log cannot have them. */
void copy_remark(struct stream *stream, struct span remarks, struct copy_info_view *info);
/* Let `info` count after all entries that are proposed. New times alone seldom take an entry.
 * Returns 0 or an error of stream_propose_control. */
int copy_propose(struct stream *stream, const struct copy_info_view *info);

/* Call it before the wanted configuration is proposed: it notes or forgets the fork. Returns false
 * if the configuration must wait. */
bool copy_prepare_config(struct stream *stream);
/* Apply an entry of kind COPY. */
void copy_apply(struct stream *stream, struct span info);
/* Write and read StreamState.copy. */
struct span copy_save(const struct stream *stream, struct buf *room);
void copy_load(struct stream *stream, struct span saved);

#endif
