/* kept_keys: the file with the issuer's last key set, for a frontd that starts while the issuer is
 * away. @thread any, one at a time */
#ifndef FRONTD_LOGIN_KEPT_KEYS_H
#define FRONTD_LOGIN_KEPT_KEYS_H

#include "frontd/base/frontd.h"

/* Append the key set. Returns 0; ERR_NOT_FOUND, also for the file of another issuer;
 * ERR_BAD_FORMAT; or another error of fs_load. */
int kept_keys_load(const struct frontd *frontd, struct buf *key_set, uint64_t *ret_fetched_us);
/* Returns 0 or an error of fs_save. A file with other keys is removed even then: the issuer may
 * have withdrawn one of them. */
int kept_keys_save(const struct frontd *frontd, struct span key_set, uint64_t fetched_us);

#endif
