/* received: see the header. Owns its array. */
#include "logd/ids/received.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/log.view.h"

void received_release(struct received *self)
{
    mem_free(self->items);
    *self = (struct received){0};
}

static bool find(const struct received *self, const struct uuid *sender, size_t *ret_at)
{
    size_t at;
    SEARCH_SORTED(at, self->count, memcmp(&self->items[at].sender, sender, sizeof(*sender)) < 0);
    *ret_at = at;
    return at < self->count && uuid_equal(&self->items[at].sender, sender);
}

uint64_t received_index(const struct received *self, const struct uuid *sender)
{
    size_t at;
    return find(self, sender, &at) ? self->items[at].index : 0;
}

void received_raise(struct received *self, const struct forwarded *forwarded)
{
    size_t at;
    if (find(self, &forwarded->sender, &at)) {
        self->items[at].index = max_u64(self->items[at].index, forwarded->index);
        return;
    }
    self->items = mem_resize(self->items, self->count + 1, sizeof(*self->items));
    memmove(&self->items[at + 1], &self->items[at], (self->count++ - at) * sizeof(*self->items));
    self->items[at] = *forwarded;
}

void received_write(const struct received *self, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        VIEW_WRITE(out, stream_state,
                   WITH_MESSAGE(received, received, WITH(sender, uuid_span(&self->items[i].sender)),
                                WITH(index, self->items[i].index)));
    }
}

int received_read(struct received *self, struct span state)
{
    received_release(self);
    VIEW_EACH (received, item, stream_state_view(state).received) {
        struct forwarded forwarded = {.index = item.index};
        if (uuid_from_bytes(item.sender, &forwarded.sender) != 0) {
            return ERR_BAD_FORMAT;
        }
        received_raise(self, &forwarded);
    }
    return 0;
}

struct uuid received_refuser(const struct uuid *sender)
{
    struct uuid refuser;
    for (size_t i = 0; i < sizeof(refuser.bytes); i++) {
        refuser.bytes[i] = (uint8_t) ~sender->bytes[i];
    }
    return refuser;
}
