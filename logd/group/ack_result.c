/* ack_result: collects the exceptions of an acknowledgement and encodes them. Owns its items. */
#include "logd/group/ack_result.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"

void ack_results_add(struct ack_results *self, uint64_t first, uint64_t last, int error)
{
    INVARIANT(error <= 0);
    if (error == 0) {
        return;
    }
    if (self->count > 0) {
        struct ack_result *before = &self->items[self->count - 1];
        if (self->count > ACK_RESULTS_MAX) {
            before->first = first < before->first ? first : before->first;
            before->last = last > before->last ? last : before->last;
            return;
        }
        if (before->error == error && before->last + 1 == first && first != 0) {
            before->last = last;
            return;
        }
    }
    MEM_GROW(self->items, self->count, self->capacity, 16);
    if (self->count == ACK_RESULTS_MAX) {
        error = ERR_OVERLOADED;
    }
    self->items[self->count++] = (struct ack_result){first, last, error};
}

bool ack_results_is_full(const struct ack_results *self)
{
    return self->count >= ACK_RESULTS_MAX;
}

void ack_results_encode(const struct ack_results *self, struct buf *out)
{
    for (uint32_t i = 0; i < self->count; i++) {
        const struct ack_result *result = &self->items[i];
        VIEW_WRITE(out, ack_ok,
                   WITH_MESSAGE(results, ack_result, WITH(first, result->first),
                                WITH(last, result->last), WITH(code, (uint32_t) -result->error)));
    }
}

void ack_results_reset(struct ack_results *self)
{
    self->count = 0;
}

void ack_results_release(struct ack_results *self)
{
    mem_free(self->items);
    *self = (struct ack_results){0};
}
