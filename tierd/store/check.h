/* check: tests whether a store can be used, by storing objects and reading, listing and deleting
 * them; or, if it shall only be read, by listing. */
#ifndef TIERD_STORE_CHECK_H
#define TIERD_STORE_CHECK_H

#include "tierd/store/store.h"

/* Append a StoreChecked to `out`. Returns 0, ERR_BAD_CONFIG if the address is wrong, or
 * ERR_TIER_UNAVAILABLE. After an error, `problem` says what is wrong, for the operator. */
int store_check(const struct store_options *options, bool only_read, uint64_t deadline_ms,
                struct buf *out, struct buf *problem);

#endif
