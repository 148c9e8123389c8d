/* unsent: see the header. The counts belong to the process, because ZeroMQ's thread may release a
 * page after its link, or logd itself, is gone. */
#include "logd/readers/unsent.h"

#include <stdatomic.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"

static atomic_size_t accounts[UNSENT_ACCOUNTS];
static atomic_size_t total;

struct counted {
    struct payload *owner;
    unsigned account;
};

bool unsent_has_room(unsigned account)
{
    size_t own = accounts[account];
    return own == 0 || own + total < UNSENT_BYTES_MAX;
}

/* @thread any */
static void counted_release(void *hint)
{
    struct counted *self = hint;
    accounts[self->account] -= payload_size(self->owner);
    total -= payload_size(self->owner);
    payload_unref(&self->owner);
    mem_free(self);
}

struct slice unsent_count(unsigned account, const struct slice *page)
{
    if (page->owner == NULL) {
        return *page;
    }
    struct counted *self = MEM_NEW(struct counted);
    *self = (struct counted){payload_ref(page->owner), account};
    accounts[account] += payload_size(self->owner);
    total += payload_size(self->owner);
    struct payload *owner = payload_wrap(page->bytes.data, page->bytes.size, counted_release, self);
    INVARIANT(owner != NULL); /* as for all small objects */
    return (struct slice){owner, page->bytes};
}
