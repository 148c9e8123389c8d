/* keys: the keys of the bindings from one exchange, as a tree of their words. Dots separate words,
 * which may be empty; the empty key has none. In a topic's pattern, the word `*` stands for one
 * word, and `#` for any number. */
#ifndef FRONTD_AMQP_ROUTING_KEYS_H
#define FRONTD_AMQP_ROUTING_KEYS_H

#include "common/base/list.h"
#include "common/base/span.h"

/* A member of the caller's struct. */
struct amqp_key {
    struct list link;
    struct amqp_word *last;
};

struct amqp_keys *amqp_keys_new(void);
void amqp_keys_destroy(struct amqp_keys **self); /* it must be empty */
/* `text` has at most 255 bytes. */
void amqp_keys_add(struct amqp_keys *self, struct amqp_key *key, struct span text);
void amqp_keys_remove(struct amqp_keys *self, struct amqp_key *key);

struct amqp_search {
    uint64_t number; /* not 0. While it stays the same, no key is visited twice */
    void (*visit)(void *ud, struct amqp_key *key);
    void *ud;
};
void amqp_keys_find_equal(struct amqp_keys *self, struct span text,
                          const struct amqp_search *search);
/* Take the keys for patterns. Each word of `text` visits a word of the tree at most once. */
void amqp_keys_find_topic(struct amqp_keys *self, struct span text,
                          const struct amqp_search *search);

#endif
