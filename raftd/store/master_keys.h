/* master_keys: the older master keys in the settings of the object store. Pure.
 *
 * A new master key encrypts the keys of all streams again. Until that is done on all nodes, the
 * older ones are kept. tests/sim/keys.py is a model of these rules. */
#ifndef RAFTD_STORE_MASTER_KEYS_H
#define RAFTD_STORE_MASTER_KEYS_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/wire/tier.pb-c.h"

enum { MASTER_KEY_BYTES = 32 };

bool master_keys_has(const Railgun__StoreSettings *settings, struct span key);

/* Another node has sent newer settings. Append the older keys to keep: theirs, and those of `mine`
 * that they lack. `is_done`: this node needs none of its older keys. */
void master_keys_join(const Railgun__StoreSettings *theirs, const Railgun__StoreSettings *mine,
                      bool is_done, struct buf *out);

/* Tells master keys apart, without being secret. Zeroed: there is no key. */
struct master_key_sign {
    uint64_t made_us;
    uint8_t name[8];
};
/* `settings` may be NULL. */
struct master_key_sign master_key_sign(const Railgun__StoreSettings *settings);
/* Two keys that were made at the same time are one key, so one of them is damaged. */
bool master_key_contradicts(const struct master_key_sign *a, const struct master_key_sign *b);

#endif
