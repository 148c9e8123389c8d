/* returnable: see the header. Owns a ring of hashes for each session that needs one. Messages come
 * back in the order of their delivery, so a search spreads from the last match. Must never search
 * for longer than the deliveries have paid for, whatever a client returns. */
#include "frontd/topics/switch/returnable.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"

#include "frontd/topics/switch/subscription_private.h"

enum { STEPS_FREE = 16, STEPS_PER_DELIVERY = 16 };

struct returnable {
    uint64_t seed;
    uint64_t steps; /* how far the searches may still spread, in all */
    size_t capacity;
    size_t end;       /* the place of the next hash, and of the oldest one */
    size_t cursor;    /* where the next search begins */
    uint64_t *hashes; /* 0: free, or returned */
};

/* A gateway builds its EsReturn itself. */
static bool is_trusted(const struct session *session)
{
    return session->has_marked_corrs ||
           (session->who.rules == NULL && (session->who.verbs & ACCESS_PUB) != 0);
}

static uint64_t seed_of(const struct returnable *self, const struct exchange *exchange,
                        struct span group)
{
    return hash_bytes(group, hash_bytes(exchange->name, self->seed));
}

/* Hashes the parts, because a library may encode the message again. Never returns 0. */
static uint64_t hash_of(const struct es_message *message, uint64_t seed)
{
    uint64_t hash = hash_bytes(message->payload, hash_bytes(message->topic, seed));
    if (message->key.size + message->reply_to.size + message->headers != 0) {
        struct span rest = message->raw;
        hash = hash_bytes(message->reply_to, hash_bytes(message->key, hash));
        for (struct span name, value; batch_header_next(&rest, &name, &value) == 1;) {
            hash = hash_bytes(value, hash_bytes(name, hash));
        }
    }
    return hash | 1;
}

/* The ring is full: let it grow or shrink towards its share, and keep the newest hashes. */
static void wrap(struct returnable *self, size_t ring_count)
{
    size_t share = min_u64(RETURNABLE_TOTAL_MAX / ring_count, RETURNABLE_MAX);
    size_t capacity = max_u64(min_u64(2 * self->capacity, share), RETURNABLE_MIN);
    size_t kept = min_u64(self->capacity, capacity);
    if (capacity != self->capacity) {
        uint64_t *hashes = MEM_NEW_ARRAY(capacity, uint64_t);
        for (size_t i = 0; i < kept; i++) {
            hashes[i] = self->hashes[self->capacity - kept + i];
        }
        mem_free(self->hashes);
        self->hashes = hashes;
        self->capacity = capacity;
        self->cursor = 0;
    }
    self->end = kept % capacity;
}

void returnable_note(struct session *session, const struct exchange *exchange, struct span group,
                     struct span messages)
{
    if (is_trusted(session)) {
        return;
    }
    struct subscriptions *table = session->frontd->subscriptions;
    if (session->returnable == NULL) {
        session->returnable = MEM_NEW(struct returnable);
        session->returnable->seed = entropy_u64();
        table->returnable_count++;
    }
    struct returnable *self = session->returnable;
    const struct es_limits limits = es_limits_accepted();
    uint64_t seed = seed_of(self, exchange, group);
    for (struct es_message message; es_next(&messages, &limits, &message) == 1;) {
        if (self->end == self->capacity) {
            wrap(self, table->returnable_count);
        }
        self->hashes[self->end++] = hash_of(&message, seed);
        self->steps += STEPS_PER_DELIVERY;
    }
    self->steps = min_u64(self->steps, (uint64_t) self->capacity * STEPS_PER_DELIVERY);
}

bool returnable_take(struct session *session, const struct exchange *exchange, struct span group,
                     const struct es_message *message)
{
    struct returnable *self = session->returnable;
    if (is_trusted(session) || self == NULL) {
        return is_trusted(session);
    }
    uint64_t hash = hash_of(message, seed_of(self, exchange, group));
    size_t most = min_u64(self->capacity / 2 + 1, STEPS_FREE + self->steps);
    for (size_t i = 0; i < most; i++) {
        size_t ahead = (self->cursor + i) % self->capacity;
        size_t behind = (self->cursor + self->capacity - i) % self->capacity;
        size_t at = self->hashes[ahead] == hash ? ahead : behind;
        if (self->hashes[at] == hash) {
            self->hashes[at] = 0;
            self->cursor = at + 1;
            self->steps -= min_u64(self->steps, i);
            return true;
        }
    }
    self->steps -= min_u64(self->steps, most);
    self->cursor = self->end; /* if the message was too old, the oldest one here may follow */
    return false;
}

void returnable_forget(struct session *session)
{
    if (session->returnable != NULL) {
        session->frontd->subscriptions->returnable_count--;
        mem_free(session->returnable->hashes);
        MEM_FREE(session->returnable);
    }
}
