/* private: what the parts of this module share. */
#ifndef LOGD_ERASE_PRIVATE_H
#define LOGD_ERASE_PRIVATE_H

#include "common/wire/client.pb-c.h"
#include "logd/stream/body.h"

/* What an erasure waits for. */
typedef Railgun__ErasureRest__Place erase_place;
#define PLACE(name) RAILGUN__ERASURE_REST__PLACE__##name

/* Erasures that nobody waits for are gathered for a tenth of the time that they may take. */
static inline uint64_t erase_pause_ms(const struct logd *logd)
{
    return cluster_erase_within_ms(&logd->mode.settings) / 10;
}

/* Does a client wait for an erasure after this one? */
static inline bool erase_is_hurried(const struct logd *logd, uint64_t number)
{
    return logd->mode.erasures.hurried > max_u64(number, logd->mode.erasures.done);
}

#endif
