/* rewrite: lets a stream's objects follow what it keeps. The leader writes an object again without
 * its removed records when half of it is gone, and joins small ones (chunk/row.h).
 *
 * The new object gets the folder and the mark of the old ones, so the stream's state stays as it
 * is, and a reader may take either. It is made from them, not from this disk, which may have
 * evicted the records, or have blanks that a restore does not know yet.
 *
 * The old objects are deleted in the next round, after the new one was read back. So whoever has
 * listed the folder in between knows both. Nothing is saved: the names say what is left to do. */
#ifndef LOGD_SHIP_REWRITE_H
#define LOGD_SHIP_REWRITE_H

#include "common/wire/offset_set.h"
#include "logd/ship/store.h"

struct rewriter;

struct rewriter *rewriter_new(struct logd *logd, struct store *store);

/* What the oldest head that may still be used says about a stream (clean.h). */
struct rewrite_scope {
    uint64_t first_offset;
    uint64_t shipped_end;
    const struct offset_set *removed;
};
/* Look at the stream's objects in this folder, after those of other streams. Copies the scope. */
void rewriter_add(struct rewriter *self, const struct stream *stream, const struct uuid *folder,
                  const struct rewrite_scope *scope);
/* Go on with it. Call it at the end of each turn. */
void rewriter_turn(struct rewriter *self);
/* The store or its state has changed: what was read there does not count any more. */
void rewriter_forget(struct rewriter *self);
/* Is it working with this stream? It begins nothing while the stream has an open erasure. */
bool rewriter_uses(const struct rewriter *self, const struct stream *stream);
bool rewriter_is_idle(const struct rewriter *self);

#endif
