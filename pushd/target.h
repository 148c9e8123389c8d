/* target: a push as the catalogue describes it. */
#ifndef PUSHD_TARGET_H
#define PUSHD_TARGET_H

#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"

struct target {
    Railgun__PushEntry *entry; /* owned; has its names, a specification with a URL, and a secret */
    char stream_id[UUID_TEXT_SIZE];
    bool is_single;
    bool has_predecessor; /* its URL was last served from another stream of the same name */
};

/* Read a PushEntry. Returns 0, or ERR_PROTOCOL if something is missing. */
int target_read(struct span entry, struct target *ret_target);
void target_release(struct target *self);

/* The group's back-off after so many failures in a row (from 1), with its jitter. */
uint64_t target_backoff_ms(const struct target *self, uint64_t failures);

#endif
