/* copy: what a stream knows about its source: the CopyInfo of a copy, of a promoted copy, or of the
 * stream that stands for a mirror. An entry of kind COPY replaces it as a whole. In the log, its
 * `now_us` says when the copy was created. All functions accept any stream. */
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
};

/* What is durable, for clients. Borrowed until the next change. */
struct copy_info_view copy_info(const struct stream *stream);
/* Append it as this field, unless the stream was never a copy. */
void copy_append_info(const struct stream *stream, uint32_t field, struct buf *out);

/* The same as the log will have it. Change it, and pass it to copy_propose. */
struct copy_info_view copy_latest(const struct stream *stream);
/* Let `info` count after all entries that are proposed. New times alone seldom take an entry.
 * Returns 0 or an error of stream_propose_control. */
int copy_propose(struct stream *stream, const struct copy_info_view *info);

/* Call it before the wanted configuration is proposed: it notes or forgets the fork. Returns false
 * if the configuration must wait. */
bool copy_prepare_config(struct stream *stream);
/* Apply an entry of kind COPY, or load StreamState.copy. */
void copy_apply(struct stream *stream, struct span info);

#endif
