/* shipped: which records of a stream are in the object store, and which objects have them. All
 * replicas have the same state, because only committed entries change it. Pure.
 *
 * A leader chooses a random mark when it is elected or starts, and puts it into the names of its
 * objects. Other objects may have other records at the same offsets: uploads of a leader that was
 * replaced, or of a data directory that was later set back to an older copy. So the state says
 * which mark is right from which offset on. */
#ifndef LOGD_CHUNK_SHIPPED_H
#define LOGD_CHUNK_SHIPPED_H

#include "common/base/ranges.h"
#include "common/base/uuid.h"
#include "common/chunk/key.h"

struct shipped_mark {
    uint64_t from;      /* up to the next mark */
    uint64_t mark;      /* 0: these records are lost, and no object has them */
    struct uuid stream; /* a restored stream has another id than the one that uploaded */
};

/* Zeroed: nothing is in the store. */
struct shipped {
    uint64_t end; /* the store has all kept records below this offset, except lost ones */
    struct shipped_mark *marks;
    size_t count;
    struct uuid key_id; /* nil: there is no key yet */
    uint8_t key[CHUNK_WRAPPED_BYTES];
};

void shipped_release(struct shipped *self);

/* An upload that a leader wants to commit, or the key before the first one. */
struct shipped_upload {
    uint64_t from; /* the `end` of the state when the upload began */
    uint64_t end;  /* the same as `from`: only the key is new */
    uint64_t mark;
    const struct uuid *key_id; /* NULL: the key that the state has */
    const uint8_t *key;        /* CHUNK_WRAPPED_BYTES */
    const struct uuid *stream; /* NULL: this stream; else the one that is restored from */
    struct span head;          /* empty, or for a restored stream: of the chunk */
};
/* Append an EntryShipped. */
void shipped_put_entry(const struct shipped_upload *upload, struct buf *out);
/* Apply an EntryShipped of this stream. Changes nothing if another upload was committed first.
 * While a stream is being restored, `from` may be higher. Returns 0 or ERR_BAD_FORMAT. */
int shipped_apply(struct shipped *self, const struct uuid *stream, struct span entry);

/* Find the mark and the stream of the objects that may have this record. Ignore objects with
 * another mark. Returns NULL if the record is not in the store. */
const struct shipped_mark *shipped_find(const struct shipped *self, uint64_t offset);

/* The next records from `from` on that the store lacks: they are lost, or not uploaded yet. There are
 * always some, because more records may follow. */
struct range shipped_lacks(const struct shipped *self, uint64_t from);

/* Forget the marks that are only for records below `first_offset`. One mark of each other stream
 * stays, because the objects of that stream are still to be deleted. */
void shipped_trim(struct shipped *self, uint64_t first_offset);

/* Write and read the field `shipped` of a StreamState. Reading replaces everything. Returns 0 or
 * ERR_BAD_FORMAT. */
void shipped_write(const struct shipped *self, struct buf *out);
int shipped_read(struct shipped *self, struct span message);

#endif
