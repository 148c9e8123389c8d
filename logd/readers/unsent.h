/* unsent: the budget for pages that are read, but not sent yet. The bus has no credit for replies.
 * Each link has an account, and one account gets at most half of what the others leave. So a frontd
 * that hangs does not stop the reads of the others. */
#ifndef LOGD_READERS_UNSENT_H
#define LOGD_READERS_UNSENT_H

#include "common/base/payload.h"

enum {
    UNSENT_BYTES_MAX = 64 << 20,
    UNSENT_ACCOUNTS = 64, /* further links share them */
};

bool unsent_has_room(unsigned account);
/* Returns a new reference to the page. The page counts as long as that, or a copy of it, lives. */
struct slice unsent_count(unsigned account, const struct slice *page);

#endif
