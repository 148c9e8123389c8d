/* due: which stream is uploaded next. Streams wait in a queue, so that finding the next one takes
 * the same time however many there are. */
#ifndef LOGD_SHIP_DUE_H
#define LOGD_SHIP_DUE_H

#include "common/base/list.h"
#include "logd/ship/store.h"

struct due_queue {
    struct logd *logd;
    struct store *store;
    struct list streams;
    bool is_crowded; /* the disk has more old records than it should: upload smaller objects */
};

void due_init(struct due_queue *self, struct logd *logd, struct store *store);

/* Look at all streams. Those with enough records for a whole object go first. */
void due_look(struct due_queue *self);
/* The stream may have something to upload. It goes last. */
void due_add(struct due_queue *self, struct stream *stream);
/* The first stream with something to upload, or NULL. It stays first. *ret_bytes is 0 if it has no
 * records to upload, but only its head or key. */
struct stream *due_next(struct due_queue *self, uint64_t *ret_bytes);

/* Can this node upload the stream's records now? */
bool due_can_ship(const struct stream *stream);
/* The first record that is kept, and not uploaded. */
uint64_t due_begin(const struct stream *stream);
/* The first record from `offset` on that is not lost. */
uint64_t due_skip_lost(const struct stream *stream, uint64_t offset);
/* Is everything uploaded that was wanted? Nothing that follows a damaged record is uploaded before
 * it is repaired or lost. */
bool due_is_done(const struct stream *stream);

#endif
