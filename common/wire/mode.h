/* mode: what holds for a cluster as a whole: its level, and what a recovery has left behind.
 * raftd keeps it in the catalogue (CatalogMode); the other daemons learn it from their
 * watch. */
#ifndef COMMON_WIRE_MODE_H
#define COMMON_WIRE_MODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* The level says which formats may be written, on disk and between nodes. Stored data
 * may have a lower level: see old_levels.h. */
enum {
    CLUSTER_LEVEL_SIX = 6,    /* the lowest level at which this version serves clients */
    CLUSTER_LEVEL_SEVEN = 7,  /* all that version 0.5.0 would misread */
    CLUSTER_LEVEL_NEWEST = 7, /* the highest one of this version */
    CLUSTER_SKIPPED_MAX = 64,
};

/* Numbers that lost changes of the catalogue may have assigned. */
struct cluster_skipped {
    struct {
        uint64_t first;
        uint64_t last;
    } ranges[CLUSTER_SKIPPED_MAX]; /* in ascending order */
    size_t count;
};

enum {
    CLUSTER_REPAIR_AFTER_MS = 15 * 60 * 1000,
    CLUSTER_REPAIR_AFTER_MS_MIN = 1000,
    CLUSTER_REPAIR_AFTER_MS_MAX = 72 * 3600 * 1000,
    CLUSTER_LEAVES = 16,
    CLUSTER_LEAVES_MAX = 1000,    /* the number is even, and at least 2 */
    CLUSTER_COPY_RATE = 64 << 20, /* bytes per second */
    CLUSTER_COPY_RATE_MIN = 1 << 20,
    CLUSTER_ERASE_WITHIN_MS = 15 * 60 * 1000,
    CLUSTER_ERASE_WITHIN_MS_MIN = 1000,
    CLUSTER_ERASE_WITHIN_MS_MAX = 7 * 24 * 3600 * 1000,
};
#define CLUSTER_COPY_RATE_MAX (UINT64_C(16) << 30)

/* What `adminctl cluster set` changes. All zero: the defaults. */
struct cluster_settings {
    uint32_t repair_after_ms; /* read it with cluster_repair_after_ms */
    uint32_t leaves;          /* read it with cluster_leaves */
    uint64_t copy_rate;       /* read it with cluster_copy_rate */
    uint32_t erase_within_ms; /* read it with cluster_erase_within_ms */
    bool is_balance_off;
};

/* The cluster's erasures (docs/internals/erasure.md). The number of an erasure is the time of its
 * request in microseconds, or else the number before it plus 1. */
struct cluster_erasures {
    uint64_t newest;   /* 0: there was none */
    uint64_t done;     /* all nodes have finished the erasures up to this one */
    uint64_t hurried;  /* the newest one for which a client waits */
    uint64_t since_us; /* no unfinished erasure was requested before this time; 0: there is none */
};

/* As in CatalogSetBack. */
struct cluster_set_back {
    uint64_t revision; /* 0: the catalogue is not set back */
    uint64_t next_log_group;
    uint64_t next_group_id;
    bool has_new_users;
};

/* Why a cluster is on hold (common/wire/hold.h), the strongest first. The numbers are stored. */
enum hold_cause {
    HOLD_RECOVERY = 0, /* `cluster recover` */
    HOLD_OLD_COPY = 1, /* `node restored` on a lone node, or a copy of it uses its store */
    HOLD_RESTORE = 2,  /* `restore`, from the store of another cluster */
    HOLD_REPLACED = 3, /* at its start, it has found that another cluster uses its store */
};

struct cluster_mode {
    uint32_t level; /* 0: the catalogue was not read yet */
    struct cluster_settings settings;
    bool is_on_hold; /* see common/wire/hold.h, which changes these three */
    enum hold_cause hold_cause;
    uint64_t hold_since_us;
    uint64_t mirrored_us;  /* as in CatalogMode; 0: never */
    uint64_t mirror_users; /* as in CatalogMode */
    struct cluster_erasures erasures;
    struct cluster_set_back set_back;
    uint32_t recoveries; /* how often the catalogue was recovered */
    uint64_t generation; /* random, a new one for each recovery; 0: there was none */
    uint64_t began_at;   /* the first revision of this generation */
    /* A stream or group with such a number is not deleted for being absent from the catalogue. */
    struct cluster_skipped log_groups;
    struct cluster_skipped group_ids;
};

/* Read a CatalogMode; an empty one means the oldest level. Returns 0 or ERR_BAD_FORMAT. */
int cluster_mode_read(struct span message, struct cluster_mode *ret_mode);
void cluster_mode_write(const struct cluster_mode *self, struct buf *out);
/* Take the mode from a CatalogChanges. Returns false if these say nothing about it. */
bool cluster_mode_learn(struct cluster_mode *self, struct span changes);

/* The version that journals have at a level. Releases without this level refuse to open them. */
static inline uint32_t cluster_journal_version(uint32_t level)
{
    return level - 1;
}
uint32_t cluster_repair_after_ms(const struct cluster_settings *self);
uint32_t cluster_leaves(const struct cluster_settings *self);
static inline uint64_t cluster_copy_rate(const struct cluster_settings *self)
{
    return self->copy_rate != 0 ? self->copy_rate : CLUSTER_COPY_RATE;
}
static inline uint32_t cluster_erase_within_ms(const struct cluster_settings *self)
{
    return self->erase_within_ms != 0 ? self->erase_within_ms : CLUSTER_ERASE_WITHIN_MS;
}
/* In a large cluster, daemons connect only to the nodes that they need, not to all. */
static inline bool cluster_is_large(const struct cluster_mode *self, size_t node_count)
{
    return node_count > cluster_leaves(&self->settings) + 1;
}
/* Take the settings that are present in a ClusterSettings. Returns NULL; or a text for people that
 * says which value is not allowed, and then changes nothing. */
const char *cluster_settings_change(struct cluster_settings *self, struct span message);
/* Append a ClusterSettings with all values, as the field `number`. */
void cluster_settings_write(const struct cluster_settings *self, uint32_t number, struct buf *out);

bool cluster_skipped_has(const struct cluster_skipped *self, uint64_t number);
/* Add numbers above all present ones. If the list is full, its last range grows. */
void cluster_skipped_add(struct cluster_skipped *self, uint64_t first, uint64_t last);
/* The number is in use again. It stays in the list if there is no room to split its range. */
void cluster_skipped_remove(struct cluster_skipped *self, uint64_t number);

#endif
