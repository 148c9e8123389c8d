/* group_holders: see the header. Must stay deterministic: equal holders have equal bytes. */
#include "logd/group/holders.h"

#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/wire/log.view.h"

static void holder_free(struct buf *holder)
{
    if (holder != NULL) {
        buf_release(holder);
        mem_free(holder);
    }
}

void group_holders_release(struct group_holders *self)
{
    HASH64_EACH (struct buf, holder, self->by_token) {
        holder_free(holder);
    }
    hash64_destroy(&self->by_token);
}

bool group_holders_apply(struct group_holders *self, struct view_list holders)
{
    struct holder_view holder;
    for (struct span bytes; view_next_bytes(&holders, &bytes);) {
        if (holder_view_read(bytes, &holder) != 0 || holder.token == 0) {
            return false;
        }
        if (self == NULL) {
            continue;
        }
        self->by_token = self->by_token != NULL ? self->by_token : hash64_new();
        holder_free(hash64_remove(self->by_token, holder.token));
        if (!holder.has_left) {
            struct buf *copy = MEM_NEW(struct buf);
            buf_append(copy, bytes);
            hash64_put(self->by_token, holder.token, copy);
        }
    }
    return true;
}

void group_holders_append(const struct group_holders *self, struct buf *out, uint32_t number)
{
    if (self->by_token == NULL) {
        return;
    }
    uint64_t *tokens = MEM_NEW_ARRAY(hash64_count(self->by_token) + 1, uint64_t);
    size_t count = 0;
    HASH64_EACH (const struct buf, holder, self->by_token) {
        tokens[count++] = holder_view(buf_span(holder)).token;
    }
    SORT_NUMBERS(tokens, count);
    for (size_t i = 0; i < count; i++) {
        pb_append_bytes(out, number, buf_span(hash64_get(self->by_token, tokens[i])));
    }
    mem_free(tokens);
}
