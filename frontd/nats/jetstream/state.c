/* state: what each job of a call remembers between its steps. Owns that memory. Must never show a
 * job the state of another one. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/mem.h"

struct jet_state {
    struct jet_state *next;
    const struct jet_job *job;
    max_align_t bytes[];
};

void *jet_state(struct jet_call *call, const struct jet_job *job)
{
    struct jet_state *self = call->states;
    while (self != NULL && self->job != job) {
        self = self->next;
    }
    if (self == NULL) {
        self = mem_new(sizeof(*self) + job->size);
        self->next = call->states;
        self->job = job;
        call->states = self;
    }
    return self->bytes;
}

void jet_states_release(struct jet_call *call)
{
    while (call->states != NULL) {
        struct jet_state *self = call->states;
        call->states = self->next;
        if (self->job->release != NULL) {
            self->job->release(self->bytes);
        }
        mem_free(self);
    }
}

struct span jet_keep(struct jet_call *call, struct span bytes)
{
    uint8_t *copy = gateway_new_array(&call->inner, bytes.size + 1, 1);
    span_copy(copy, bytes);
    return span_make(copy, bytes.size);
}
