/* copier_id: the ID under which a work queue keeps moved messages for a mirror (Copier.id). Every
 * reader may act as a mirror, so frontd binds the ID to the reader's user. A reader then cannot
 * advance or displace the copiers of other users. */
#ifndef COMMON_WIRE_COPIER_ID_H
#define COMMON_WIRE_COPIER_ID_H

#include "common/base/hash.h"

/* The upper half is never 0, which is left to the series of backups (series.h). */
static inline uint64_t copier_id_for(struct span user, uint64_t given_id)
{
    return (hash_bytes(user, 0) | 1) << 32 | (uint32_t) given_id;
}

static inline bool copier_ids_have_same_user(uint64_t a, uint64_t b)
{
    return a >> 32 == b >> 32;
}

#endif
