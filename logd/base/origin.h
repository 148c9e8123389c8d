/* origin: who published a batch. An entry begins with its origin, so that a later leader or a
 * restarted logd recognises a publish that is sent again. */
#ifndef LOGD_BASE_ORIGIN_H
#define LOGD_BASE_ORIGIN_H

#include "common/base/uuid.h"
#include "common/store/journal.h"

enum { ORIGIN_BYTES = 24 };

struct origin {
    uint64_t producer; /* 0: none */
    uint64_t number;   /* number of the publish; the producer's next one is higher */
    uint64_t oldest;   /* the producer's oldest publish without an answer */
};

void origin_put(const struct origin *self, uint8_t at[ORIGIN_BYTES]);

/* The same bytes of an entry with outputs of transactions: their source, and the index of the last
 * transaction in its log. */
struct forwarded {
    struct uuid sender;
    uint64_t index; /* 0: none */
};

void forwarded_put(const struct forwarded *self, uint8_t at[ORIGIN_BYTES]);
/* Returns an index of 0 if the entry is of another kind. */
struct forwarded entry_forwarded(const struct journal_entry *entry);

size_t entry_bytes_before_batch(uint8_t kind); /* for a kind with an origin or a sender */
/* Does the entry contain records? */
bool entry_has_records(const struct journal_entry *entry);
/* Returns the entry's origin; empty if it has none. */
struct origin entry_origin(const struct journal_entry *entry);
/* Returns the entry's RecordBatch, borrowed from the entry. */
struct slice entry_batch(const struct journal_entry *entry);
/* The size that the payload would have if its batch were not packed. */
uint64_t entry_plain_bytes(const struct journal_entry *entry);

#endif
