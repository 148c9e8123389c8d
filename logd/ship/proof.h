/* proof: finds out whether the store in use has some records of a stream. The state of a stream
 * says only what was uploaded. Since then, a rule of the bucket may have deleted objects, or an
 * operator may have set another store and copied only some of them, or only their first bytes.
 *
 * An object proves only the records that it has. If the stream was set back, it may keep records
 * whose object has got blanks for them. Such a *hollow* object counts like a damaged one.
 *
 * It changes nothing in the store. It reads objects as a whole, because only parts come from a
 * cache. */
#ifndef LOGD_SHIP_PROOF_H
#define LOGD_SHIP_PROOF_H

#include "common/base/ranges.h"
#include "logd/ship/store.h"
#include "logd/stream/ship_state.h"

struct proof;

struct hollow_object {
    struct chunk_object object;
    struct range valid; /* its offsets that belong to the stream's history */
};

struct proof_result {
    /* the store did not answer or was changed, or the key is missing: the rest means nothing */
    bool has_failed;
    struct ranges *gaps;     /* records that were uploaded, but no intact object has them */
    struct ranges *read;     /* records in objects that were read and are intact; also others */
    struct ranges *readable; /* intact records of damaged and hollow objects */
    struct buf damaged;      /* struct chunk_object */
    struct buf hollow;       /* struct hollow_object */
};

struct proof *proof_new(struct logd *logd, struct store *store);

/* Look for the records from `first` to before `end`. At any depth, an object is read if its size is
 * wrong, or if it should have missing records; with proof_seeks_blanks, also if it has blanks. Call
 * it only while there is a result. */
void proof_begin(struct proof *self, const struct stream *stream, uint64_t first, uint64_t end,
                 enum ship_check depth);
/* Does this replica lead, and has it yet to look for hollow objects after a repair? */
bool proof_seeks_blanks(const struct stream *stream);
/* Returns NULL while it goes on. Valid until the next proof_begin. */
const struct proof_result *proof_result(const struct proof *self);
/* The store may be another one now: the result is a failure, even if it is complete. */
void proof_outdate(struct proof *self);

/* The store seems to have lost these records. They are checked and mended soon (audit.h). */
void proof_note_missing(struct stream *stream, uint64_t first, uint64_t last);

/* Does the set have any of these offsets? NULL is an empty set. */
bool proof_has_any(const struct ranges *set, uint64_t first, uint64_t last);

/* Nobody needs removed records, and their objects may be deleted. So these two leave them out. */
bool proof_has_kept(const struct stream *stream, const struct ranges *set, uint64_t first,
                    uint64_t last);
/* Let each range begin and end with a kept record. */
void proof_drop_removed(const struct stream *stream, struct ranges *set);

/* The random number for the name of a new object. It also says whether a size is the right one, so
 * a list of the store shows objects that were cut short. */
uint64_t proof_random(uint64_t object_bytes);
/* Is it working with this stream? */
bool proof_uses(const struct proof *self, const struct stream *stream);

#endif
