/* ids_key: what is remembered of a message ID: a 128-bit hash of stream id and ID, and a 64-bit
 * hash of the record's content. They are stored in the database, so the hash functions (XXH3 of
 * libxxhash, whose output is stable) never change. */
#ifndef LOGD_IDS_KEY_H
#define LOGD_IDS_KEY_H

#include "common/base/uuid.h"

struct ids_key {
    uint64_t low;
    uint64_t high;
};

/* The hashes of a record. `key.high` is 0 if the record has no ID, or if its ID is reserved. */
struct ids_mark {
    struct ids_key key;
    uint64_t payload; /* all that version 0.5.0 compares */
    uint64_t record;  /* of the payload, the key and the headers, except those of tracing */
};

/* Is this a repeat of the record whose hash, of either kind, was remembered? */
static inline bool ids_mark_repeats(const struct ids_mark *mark, uint64_t remembered)
{
    return remembered == mark->record || remembered == mark->payload;
}

static inline bool ids_key_is_none(const struct ids_key *key)
{
    return key->high == 0;
}

static inline struct ids_key ids_key_reserved(void)
{
    return (struct ids_key){.low = 1};
}

static inline bool ids_key_is_reserved(const struct ids_key *key)
{
    return key->high == 0 && key->low == 1;
}

static inline bool ids_key_equal(const struct ids_key *a, const struct ids_key *b)
{
    return a->low == b->low && a->high == b->high;
}

struct ids_key ids_key_make(const struct uuid *stream_id, struct span id);
uint64_t ids_payload_hash(struct span payload);

/* Hash all records of a batch that batch_check has accepted, in order; `marks` has room for
 * `count`. Returns how many have an ID. *ret_suspects (may be NULL): how many IDs must be checked
 * with deadletter_id_is. */
uint32_t ids_marks_read(const struct uuid *stream_id, struct span batch, struct ids_mark *marks,
                        uint32_t count, uint32_t *ret_suspects);

/* Is this an ID of a dead letter (STREAM_ID/GROUP/OFFSET[/ROUND])? *ret_stream_id: its stream. */
bool deadletter_id_is(struct span id, struct uuid *ret_stream_id);

#endif
