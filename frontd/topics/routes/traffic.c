/* traffic: see the header. Owns one entry for each exchange that has got a message. When the table
 * is full, a new exchange displaces another, whose counters then begin again. */
#include "frontd/topics/routes/traffic.h"

#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"

#include "frontd/catalog/catalog.h"

enum { ENTRIES_MAX = 10000, KEY_SIZE_MAX = NAME_SIZE_MAX + 1 + UINT8_MAX };

struct traffic {
    struct hash *by_key;
};

struct entry {
    struct traffic_counts counts;
    struct buf key; /* the namespace, a NUL, and the exchange */
    size_t namespace_size;
    struct buf stored; /* the name in the catalogue; empty: each namespace has this exchange */
};

static void entry_free(void *ud)
{
    struct entry *entry = ud;
    buf_release(&entry->counts.last_unroutable_key);
    buf_release(&entry->key);
    buf_release(&entry->stored);
    mem_free(entry);
}

struct traffic *traffic_new(struct owner *owner)
{
    struct traffic *self = OWNER_NEW(owner, struct traffic);
    self->by_key = owner_hash(owner, entry_free);
    return self;
}

/* Returns an empty key if the names are too long for any exchange. */
static struct span key_of(struct span namespace_, struct span exchange, uint8_t room[KEY_SIZE_MAX])
{
    if (namespace_.size + 1 + exchange.size > KEY_SIZE_MAX) {
        return span_of("");
    }
    span_copy(room, namespace_);
    room[namespace_.size] = 0;
    span_copy(room + namespace_.size + 1, exchange);
    return span_make(room, namespace_.size + 1 + exchange.size);
}

static void forget(struct traffic *self, const struct entry *entry)
{
    entry_free(hash_remove(self->by_key, buf_span(&entry->key)));
}

static struct entry *add_entry(struct traffic *self, struct span key, struct span namespace_,
                               struct span exchange)
{
    struct amqp_declared implied;
    size_t cursor = 0;
    if (hash_count(self->by_key) >= ENTRIES_MAX) {
        forget(self, hash_next(self->by_key, &cursor));
    }
    struct entry *entry = MEM_NEW(struct entry);
    buf_append(&entry->key, key);
    entry->namespace_size = namespace_.size;
    if (exchange.size != 0 && !amqp_exchange_implied(exchange, &implied)) {
        amqp_name_encode(&entry->stored, exchange);
    }
    (void) hash_put(self->by_key, buf_span(&entry->key), entry); /* the key was not in the table */
    return entry;
}

void traffic_count(struct traffic *self, struct span namespace_, struct span exchange,
                   struct span key, bool is_unroutable)
{
    uint8_t room[KEY_SIZE_MAX];
    struct span name = key_of(namespace_, exchange, room);
    struct entry *entry = hash_get(self->by_key, name);
    if (entry == NULL) {
        entry = add_entry(self, name, namespace_, exchange);
    }
    entry->counts.published++;
    if (is_unroutable) {
        entry->counts.unroutable++;
        entry->counts.last_unroutable_us = clock_real_us();
        buf_set(&entry->counts.last_unroutable_key, key);
    }
}

const struct traffic_counts *traffic_find(const struct traffic *self, struct span namespace_,
                                          struct span exchange)
{
    uint8_t room[KEY_SIZE_MAX];
    const struct entry *entry = hash_get(self->by_key, key_of(namespace_, exchange, room));
    return entry != NULL ? &entry->counts : NULL;
}

void traffic_forget_deleted(struct traffic *self, const struct catalog *catalog)
{
    HASH_EACH (const struct entry, entry, self->by_key) {
        if (entry->stored.size != 0 &&
            catalog_find_exchange(catalog, span_make(entry->key.data, entry->namespace_size),
                                  buf_span(&entry->stored)) == NULL) {
            forget(self, entry);
        }
    }
}
