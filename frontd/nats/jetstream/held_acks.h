/* held_acks: acknowledgements that wait for their connection's earlier publishes without a reply
 * subject. A worker cannot wait for such a publish itself, and it may be the result of the job. If
 * the publish fails, the acknowledgements are ignored, so the jobs come again.
 *
 * Publishes and acknowledgements join the newer of two *turns*. The older turn only ends. */
#ifndef FRONTD_NATS_JETSTREAM_HELD_ACKS_H
#define FRONTD_NATS_JETSTREAM_HELD_ACKS_H

#include "common/base/buf.h"

#include "frontd/nats/wire/nats_wire.h"

/* Zeroed at first. */
struct held_acks {
    struct held_turn {
        uint64_t open_publishes;
        struct buf acks;
        size_t taken; /* bytes of `acks` */
    } turns[2];
    bool newer; /* an index of `turns` */
};

/* Returns the turn, for held_acks_end_publish. */
bool held_acks_begin_publish(struct held_acks *self);
void held_acks_end_publish(struct held_acks *self, bool turn, bool has_failed);

bool held_acks_must_wait(const struct held_acks *self);
/* Copy the message's subject, reply subject and payload. Returns false if too many wait. */
bool held_acks_add(struct held_acks *self, const struct nats_message *message);
bool held_acks_are_empty(const struct held_acks *self);

/* Pass the acknowledgements that need wait no longer, until `apply` returns false. */
typedef bool held_acks_fn(void *ud, const struct nats_message *message);
void held_acks_apply(struct held_acks *self, held_acks_fn *apply, void *ud);
void held_acks_release(struct held_acks *self);

#endif
