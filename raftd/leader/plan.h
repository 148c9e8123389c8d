/* plan: decides which nodes have the replicas of each stream, and which of them leads. It reads no
 * clock, sends nothing and keeps no queue: the caller describes nodes and streams as they are now,
 * calls plan_decide, and proposes the changes. docs/reference/balance-details.md has the rules.
 *
 * Nodes are named by their index in `nodes`. */
#ifndef RAFTD_LEADER_PLAN_H
#define RAFTD_LEADER_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/wire/mode.h"
#include "raftd/catalog/items.h"
#include "raftd/leader/history.h"

enum {
    PLAN_NONE = UINT16_MAX,     /* in place of a node */
    PLAN_GONE = UINT16_MAX - 1, /* a node that was removed */
    PLAN_CHANGES_MAX = 256,     /* of one decision */
    PLAN_NAMED_MAX = 5,
    PLAN_COPIES_MAX = 8, /* that a node receives at a time */
};

struct plan_node {
    /* The caller sets these. */
    uint32_t number;
    uint16_t zone;    /* the index of the first node with the same zone; PLAN_NONE: it has none */
    uint16_t machine; /* as from cluster_machines; 0: it is its own */
    bool has_disk;    /* its logd has run */
    bool is_known;    /* it was asked for a report */
    bool is_up;       /* its logd */
    bool is_well;     /* it is up, its catalogue is current, and its disk neither full nor slow */
    bool lacks_space; /* it refuses records, which a small disk does long before it is used up */
    bool is_drained;
    bool is_removing;
    uint32_t successor;    /* its number (succession.h), if its logd has a disk and is up; else 0 */
    uint32_t saved_down_s; /* as in the catalogue */
    uint64_t disk_bytes;   /* 0: not known */
    uint64_t disk_used;

    /* Results. They count each move from its beginning. */
    struct node_history *history; /* valid until the next decision */
    bool is_dead;                 /* down for repair_after, or down with a successor */
    bool is_steady;               /* up for long enough to be a target */
    bool is_unsure;               /* the size of one of its streams is not known */
    bool is_named;                /* by a placement, or it has a replica that leaves */
    uint32_t replicas;
    uint32_t leads;
    uint32_t copies;   /* that it receives */
    uint32_t movable;  /* of its streams: those that need a change, and have or await a target */
    uint32_t partners; /* nodes that share a stream with it */
    uint32_t staying;  /* only in the first node of a machine: how many of its nodes stay */
    uint64_t bytes;
    uint64_t copy_bytes;
    uint64_t rate; /* of the streams that it leads */
    double scale;  /* the mean disk size, divided by its own */
};

struct plan_stream {
    uint64_t log_group;
    uint64_t bytes;
    uint64_t uploaded_bytes; /* of these: a target that lacks room leaves them in the store */
    uint64_t rate;
    uint64_t progress;
    uint16_t nodes[CATALOG_REPLICAS_MAX]; /* its placement; the first one is to lead */
    uint16_t source;                      /* of a replica that is leaving; PLAN_NONE: none */
    uint16_t leader;                      /* only if has_leader */
    uint8_t count;
    uint8_t due; /* how many replicas it should have */
    /* A bit for each of `nodes`. */
    uint8_t lost; /* the node has another disk now */
    uint8_t voting;
    uint8_t caught_up;
    bool has_leader;
    bool is_unsized; /* its leader has sent no report: bytes, rate and progress are not known */
    bool is_new;     /* too young for a report */
    bool is_settled;
    bool is_manual;
    bool is_source_paired; /* the source and one of its siblings both vote */
    bool is_repaired;      /* by `stream repair`, which has left it one replica */
    bool is_frozen;        /* it is being repaired, or the disk of its only replica is missing */
    bool is_stalled;       /* result: its copy has made no progress for too long */
};

/* Why a stream that should get other replicas has to wait. */
enum plan_wait {
    PLAN_WAIT_HOLD,
    PLAN_WAIT_NO_LEADER,
    PLAN_WAIT_MANY_DOWN,
    PLAN_WAIT_REPAIR_AFTER,
    PLAN_WAIT_FEW_NODES,
    PLAN_WAIT_NO_TARGET,
    PLAN_WAIT_LINK_CUT,
    PLAN_WAIT_STALLED,
    PLAN_WAIT_QUEUED,
    PLAN_WAIT_NO_ZONE,
    PLAN_WAIT_DISK_FULL,
    PLAN_WAIT_BALANCE_OFF,
    PLAN_WAIT_REPLACEMENTS,
    PLAN_WAIT_UNEVEN,
    PLAN_WAIT_MANUAL,
    PLAN_WAIT_KINDS,
    PLAN_NO_WAIT = PLAN_WAIT_KINDS, /* nothing holds the change back */
};

struct plan {
    /* The caller sets these, and owns the arrays. */
    struct plan_node *nodes;
    size_t node_count;
    struct plan_stream *streams;
    size_t stream_count;
    bool *cuts; /* for each pair of nodes that are up: the link of their logds is cut; NULL: none */
    struct cluster_settings settings;
    bool is_on_hold;
    bool only_looks; /* change nothing */
    uint64_t now_ms;

    /* Results. */
    uint32_t changes[PLAN_CHANGES_MAX]; /* indexes of the streams that have a new placement */
    size_t change_count;
    struct {
        uint32_t count;
        uint64_t log_groups[PLAN_NAMED_MAX]; /* 0: none */
    } waits[PLAN_WAIT_KINDS];
    uint32_t moving;     /* streams whose replicas are changing */
    uint64_t again_ms;   /* when the next pause between moves ends; 0: there is none */
    double mean_load;    /* of the nodes that stay */
    uint64_t base_bytes; /* what each replica weighs beside its own bytes */

    /* Its own. */
    struct history *history;
    uint32_t *shared;  /* for each pair of nodes: how many streams they share */
    uint32_t machines; /* of all nodes */
    uint32_t staying;  /* nodes that are neither dead nor being removed */
    uint32_t zones;    /* of these nodes */
    bool has_all_zones;
    bool is_braked;
    bool is_replacing;
    bool has_met_cut; /* a node was no target only because of a cut link */
    size_t searches;  /* for a target that this decision may still make */
};

/* Fill in the results, which must be zero, and give the changed streams their new placements. */
void plan_decide(struct plan *self, struct history *history);
/* Free what plan_decide has allocated. */
void plan_release(struct plan *self);

/* After plan_decide: choose nodes for a new stream, and count it on them. Takes nodes that are
 * drained or down if there are no others. Returns false if too few machines have a disk. */
bool plan_found(struct plan *self, unsigned count, uint16_t ret_nodes[CATALOG_REPLICAS_MAX]);

/* The weight of a node's replicas, as if its disk had the mean size. */
double plan_load(const struct plan *self, const struct plan_node *node);
/* A bit for each replica of the placement that is being copied. */
unsigned plan_incoming(const struct plan *self, const struct plan_stream *stream);
/* Why a stream's replicas are changing, in one word. */
const char *plan_why(const struct plan *self, const struct plan_stream *stream);

/* Should the catalogue get this node's time down now? */
bool plan_saves_down(const struct plan *self, const struct plan_node *node, uint32_t *ret_down_s);
/* Should this node be removed now, unless it is needed as a voter of the catalogue? */
bool plan_forgets(const struct plan *self, const struct plan_node *node);

#endif
