/* retry: when to try again to store a batch in another stream, and when to say that it fails. */
#ifndef LOGD_BASE_RETRY_H
#define LOGD_BASE_RETRY_H

#include <stdbool.h>

#include "common/base/backoff.h"

enum { RETRY_MS_MIN = 100, RETRY_MS_MAX = 2000, RETRY_TELL_MS = 1000 };

/* Zeroed: try at once. */
struct retry {
    uint64_t at_ms;
    uint64_t backoff_ms;
    uint64_t told_ms;
};

/* A try has failed. Returns true if it is time for another event about this. */
static inline bool retry_later(struct retry *self, uint64_t now_ms)
{
    bool is_due = self->told_ms == 0 || now_ms >= self->told_ms + RETRY_TELL_MS;
    self->backoff_ms = backoff_next(self->backoff_ms, RETRY_MS_MIN, RETRY_MS_MAX);
    self->at_ms = now_ms + self->backoff_ms;
    self->told_ms = is_due ? now_ms : self->told_ms;
    return is_due;
}

static inline void retry_reset(struct retry *self)
{
    *self = (struct retry){.told_ms = self->told_ms};
}

#endif
