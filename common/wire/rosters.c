/* rosters: see the header. Owns copies of the messages. */
#include "common/wire/rosters.h"

#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

static void roster_remove(struct rosters *self, struct span key)
{
    struct roster *roster = hash_remove(self->by_key, key);
    if (roster != NULL) {
        self->bytes -= roster->message.size;
        buf_release(&roster->message);
        mem_free(roster);
    }
}

void rosters_release(struct rosters *self)
{
    rosters_sweep(self, UINT64_MAX, NULL, NULL);
    hash_destroy(&self->by_key);
}

bool rosters_accept(const struct rosters *self, struct span change)
{
    struct catalog_roster_view view = catalog_roster_view(change);
    const struct roster *old = hash_get(self->by_key, view.key);
    return view.after == (old != NULL ? old->version : 0);
}

void rosters_put(struct rosters *self, struct span change, uint64_t snapshot)
{
    struct catalog_roster_view view = catalog_roster_view(change);
    roster_remove(self, view.key);
    if (view.version != 0) {
        struct roster *roster = MEM_NEW(struct roster);
        buf_append(&roster->message, change);
        roster->key = catalog_roster_view(buf_span(&roster->message)).key;
        roster->version = view.version;
        roster->node = view.node;
        roster->snapshot = snapshot;
        self->bytes += change.size;
        (void) hash_put(self->by_key, roster->key, roster); /* the key is new */
    }
}

void rosters_sweep(struct rosters *self, uint64_t snapshot,
                   void (*on_change)(void *ud, struct span change), void *ud)
{
    HASH_EACH (const struct roster, each, self->by_key) {
        if (each->snapshot != snapshot) {
            LOCAL_BUF(change);
            pb_append_bytes(&change, CATALOG_ROSTER__KEY, each->key);
            roster_remove(self, each->key);
            if (on_change != NULL) {
                on_change(ud, buf_span(&change));
            }
        }
    }
}
