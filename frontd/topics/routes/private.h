/* private: what the files of the route cache share. An entry is one topic of one exchange:
 *
 *   WANTED ──► ASKED ──► FILLED ──► GONE
 *      ▲         │ │                  ▲
 *      └─────────┘ └──────────────────┘
 * WANTED  to be looked up at the end of the turn, or when a routerd can be asked
 * ASKED   in a lookup that was sent
 * FILLED  has a route
 * GONE    removed from the table; freed at the end of the turn, as its route may be in use until
 * then */
#ifndef FRONTD_TOPICS_ROUTES_PRIVATE_H
#define FRONTD_TOPICS_ROUTES_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/wheel.h"

#include "frontd/topics/routes/routes.h"

enum {
    /* How many wildcard changes a table keeps. If there were more since a route was last checked,
     * the route is looked up again. */
    ROUTES_RING_MAX = 1024,
    /* How many sessions may have routes in the cache. The routes of an ended session stay until
     * another session is live. */
    ROUTES_SOURCES_MAX = 256,
};

enum route_state { ROUTE_WANTED, ROUTE_ASKED, ROUTE_FILLED, ROUTE_GONE };

/* Topics that one session was asked for and has not answered yet. */
struct lookup {
    uint64_t number;
    uint64_t source;
    uint64_t changes; /* number of changes in the table when the lookup was sent */
    struct route_table *table;
    struct list entries; /* the requested topics in the order of the lookup */
};

struct route_entry {
    /* member of the list for its state: the table's `wanted`, the lookup's `entries`, the clock or
     * the garbage */
    struct list link;
    struct route_table *table;
    uint64_t source; /* FILLED: the session that sent this route */
    uint32_t bytes;
    uint8_t state; /* enum route_state */
    uint8_t age;   /* how often the clock hand has passed since the last use */
    uint8_t topic_size;
    bool is_overtaken; /* ASKED: another session has reported a change since the lookup */
    uint32_t globals;  /* FILLED: the cache's `globals` when this route was last checked */
    uint32_t again;    /* how often this topic was looked up again */
    uint64_t changes;  /* FILLED: the table's `changes` when this route was last checked */
    union {
        struct route route;    /* FILLED; the parts it points to follow the topic */
        struct lookup *lookup; /* ASKED: the lookup that contains this topic */
    };
    uint8_t topic[];
};

struct route_slot {
    uint64_t hash;
    struct route_entry *entry; /* NULL: free */
};

/* A change with a wildcard: the routes of matching topics are stale. */
struct route_change {
    uint64_t source;
    uint8_t *text;
    uint16_t size;
    uint16_t literal_size; /* length of the text that all matching topics begin with */
};

/* The topics of one exchange. */
struct route_table {
    struct routes *routes;
    struct exchange *exchange;
    struct list of_routes;
    struct list wanted; /* entries to look up */
    struct list of_wanted;
    struct route_slot *slots; /* NULL until needed */
    size_t capacity;          /* a power of two */
    size_t count;
    uint64_t changes; /* number of wildcard changes so far */
    /* The last `ring_count` changes: number n (from 1) is at (n - 1) % ring_capacity. */
    struct route_change *ring;
    size_t ring_capacity;
    size_t ring_count;
};

struct route_source {
    uint64_t id;
    bool is_up;
};

struct routes {
    struct frontd *frontd;
    struct routes_events events;
    uint64_t seed;
    unsigned instance;
    bool is_trusted;
    bool is_deferred; /* routes_end_turn is scheduled */
    bool is_blocked;  /* no routerd can be asked now */
    uint64_t turn_us; /* the last turn in which check_pause was called */
    uint32_t globals; /* incremented whenever routes of ended sessions become stale */
    uint64_t number_last;
    struct list tables;
    struct list tables_wanted;
    struct list clock; /* FILLED entries; the hand points to the first */
    struct list garbage;
    uint64_t filled;
    /* How many entries the clock hand still has to visit. Each tick adds 1 / SWEEP_TICKS of all
     * entries. To avoid fractions, the number is stored multiplied by SWEEP_TICKS. */
    uint64_t visits;
    struct hash64 *lookups;
    struct route_source sources[ROUTES_SOURCES_MAX];
    size_t source_count;
    struct wheel_timer timer;
    struct routes_counts counts;
};

/* --- routes.c --- */
/* Call routes_end_turn at the end of this turn. */
void routes_defer(struct routes *self);
struct route_entry *route_table_find(const struct route_table *self, struct span topic,
                                     uint64_t hash);
struct span route_entry_topic(const struct route_entry *self);
/* Remove an entry from its table; the memory is freed at the end of the turn. Not for an entry that
 * is still in a lookup, because answers are matched to entries by their order. */
void routes_drop(struct routes *self, struct route_entry *entry);
/* Put `new_entry` in the place of `entry`, and free `entry`, which must not be in use. */
void routes_replace(struct routes *self, struct route_entry *entry, struct route_entry *new_entry);
void routes_want(struct routes *self, struct route_entry *entry);

/* One tick of the clock: removes routes that were not used for a minute. */
void routes_sweep(struct routes *self);
/* Count memory that was allocated or freed. */
void routes_account(struct routes *self, size_t taken, size_t given);

/* --- fill.c --- */
/* Look up all wanted topics. */
void routes_ask(struct routes *self);
/* This session will not answer: ask other routerds for its topics. */
void routes_ask_others(struct routes *self, uint64_t source);
/* Mark all topics that are being looked up: the answers on their way may be out of date. */
void routes_distrust_answers(struct routes *self);

/* --- changes.c --- */
/* Can routes from this session still be used? */
bool routes_source_is_known(const struct routes *self, uint64_t source);
/* Does a wildcard change after number `changes` match the topic? Also returns true if the ring no
 * longer has all of these changes. Ignores changes from the session `but_for` (0: none). */
bool route_table_has_changed(const struct route_table *self, struct span topic, uint64_t changes,
                             uint64_t but_for);
void route_table_free_ring(struct route_table *self);

#endif
