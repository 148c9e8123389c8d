/* group_keys_private: the table of keys (keys.h), for the other files of the group. */
#ifndef LOGD_GROUP_KEYS_PRIVATE_H
#define LOGD_GROUP_KEYS_PRIVATE_H

#include "logd/group/keys.h"

/* A key that has unfinished messages, or is behind. */
struct key {
    uint64_t hash;
    struct key *next_by_hash; /* in its bucket */
    struct key *next_by_first;
    uint64_t first;    /* its first message; 0: none */
    uint64_t since_ms; /* since when it is the first */
    uint64_t *waiting; /* the offsets from `at` to before `end`, in order */
    size_t capacity;
    uint32_t at;
    uint32_t end;
    uint64_t behind;       /* as in behind.h; 0: it is not behind */
    struct list of_behind; /* linked while it is behind */
    bool is_spare;
    bool is_served; /* the second scan resumes its messages */
    bool is_busy;   /* it has fallen behind although it was not blocked */
};

/* Keys lie side by side, so that a walk over a million takes milliseconds. A spare one has no first
 * message, no queue, and is not behind. */
struct key_slab {
    struct key_slab *older;
    size_t used;
    size_t capacity;
    struct key keys[];
};

/* Visit all keys, also the spare ones. Add none meanwhile. `break` does not end the walk. */
#define KEY_EACH(item, table)                                                                      \
    for (struct key_slab *item##_slab = (table)->slab; item##_slab != NULL;                        \
         item##_slab = item##_slab->older)                                                         \
        for (struct key *item = item##_slab->keys; item != item##_slab->keys + item##_slab->used;  \
             item++)

struct group_keys {
    /* Most keys come and go with each message. Chains in two arrays of buckets take half the time
     * of the general tables for that. */
    struct key **by_hash;
    struct key **by_first; /* the keys that have a first message, by its offset */
    size_t buckets;        /* a power of two */
    size_t count;
    struct key_slab *slab; /* the newest; NULL: none */
    struct key **spares;   /* unused keys; an array, so that the next ones can be prefetched */
    size_t spare_count;
    size_t spare_capacity;
    struct ranges *unread;    /* pending messages whose keys are not known yet */
    struct ranges *said_done; /* these are settled if they are the first of their key (keep.c) */
    uint64_t waiting;         /* in all queues */
    uint64_t trimmed;         /* no queue has an offset up to this one, except replayed messages */

    struct list behind;
    uint64_t behind_count;
    uint64_t behind_lowest; /* no key is behind a lower offset; UINT64_MAX: none is behind */
    uint64_t empty;         /* keys that are behind and have no first message */
    unsigned busy;          /* keys with is_busy */
    uint64_t pass_at_ms;    /* look for keys to pass over no sooner */

    /* The second scan works in pages. A page takes several reads if many keys are behind. */
    uint64_t page_at; /* its next offset; 0: no page is begun */
    uint64_t page_last;
    uint64_t served;   /* keys with is_served */
    bool is_new_first; /* the two scans take turns */

    struct ranges *behind_new; /* not proposed yet; as in struct group_behind; value 0: removed */
};

/* In keys.c. All functions need self->keys, except the two about changes. */

/* Make the table: empty, or for the pending messages of the replicated state. */
void keys_new(struct group *self);
void keys_start(struct group *self);
void keys_destroy(struct group *self);
/* Returns NULL if there is no such key. */
struct key *keys_find(const struct group_keys *keys, uint64_t hash);
/* Returns the key, which is added if it is new. */
struct key *keys_get(struct group *self, uint64_t hash);
/* Add a message to the key's queue. Returns true if it is the first: the caller makes it ready. */
bool keys_put(struct group *self, struct key *key, uint64_t offset);
/* Make `offset` the key's first message. Returns the former one, which is in no queue now. */
uint64_t keys_swap_first(struct group *self, struct key *key, uint64_t offset);
/* Remove the waiting messages from the index `end` on. */
void keys_shorten(struct group *self, struct key *key, uint32_t end);
/* Set key->behind for the next log entry. With 0, the key may be gone afterwards. */
void keys_set_behind(struct group *self, struct key *key, uint64_t offset);
/* [first, last] is settled or damaged: the next messages of these keys are ready. */
void keys_go_on(struct group *self, uint64_t first, uint64_t last);
/* The records up to `last` are gone. Call it before they are settled. */
void keys_trim(struct group *self, uint64_t last);
bool keys_is_blocked(const struct group *self, const struct key *key);
/* How many changed ranges may wait for the next entry. One step of a scan adds half as many. */
uint64_t keys_changes_max(const struct group *self);
/* Is so much to be proposed that no more should be added? The changes must fit into one entry. */
bool keys_are_backed_up(const struct group *self);
/* Would it take long to build the table again, or does it show why the group is stuck? */
bool keys_are_worth_keeping(const struct group *self);
bool keys_invariant(const struct group *self);

/* In scan.c. */

/* Could a scan add messages now, if a member had credit? */
bool keys_want_scan(const struct group *self, uint64_t end);
/* When to call group_scan_begin again, even if nothing happens; UINT64_MAX: never. */
uint64_t keys_next_ms(const struct group *self);

#endif
