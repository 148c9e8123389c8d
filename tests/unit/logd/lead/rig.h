/* rig: several logds in one process, with replicas of the same streams. There is no Raft: the test
 * chooses the leader, and which of its entries are committed or cut. Each logd has a real journal.
 * Requests go through logd's own dispatcher. Answers and deliveries are collected. */
#ifndef TESTS_UNIT_LOGD_LEAD_RIG_H
#define TESTS_UNIT_LOGD_LEAD_RIG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/wire/stamp.h"
#include "logd/base/core.h"
#include "logd/stream/body.h"
#include "tests/lib/manual_clock.h"

enum {
    RIG_NODES = 3,
    RIG_NOBODY = RIG_NODES,
    RIG_STREAM = 1024, /* log groups: a stream, and one for its dead letters */
    RIG_DEAD = 1025,
    RIG_STREAMS = 2,
    RIG_ENTRIES = 20000, /* how many entries a stream can have */
    RIG_TICKETS = 20000,
    RIG_DELIVERIES = 4096,
};

/* The wall clock of node 0 at the start. Each further node is ahead of the one before it. */
#define RIG_REAL_US       UINT64_C(1700000000000000)
#define RIG_CLOCK_STEP_US UINT64_C(3600000000)

struct bus_link {
    uint64_t id;
};

struct rig_node {
    struct logd *logd; /* NULL: the logd does not run */
    struct loop *loop;
    struct metrics *metrics;
    struct timesource_manual hands;
    struct timesource time;
    char dir[300];
};

/* The log of one stream, as a majority has it. */
struct rig_log {
    struct journal_entry entries[RIG_ENTRIES]; /* entries by their index */
    uint64_t committed;
    unsigned leader;
    uint64_t term;
    bool is_transferring;    /* the leader proposes nothing, because another node is to lead */
    uint64_t cut[RIG_NODES]; /* the first entry that this node still has to cut; 0: none */
};

struct rig_answer {
    bool is_done;
    int error;
    struct buf meta;
    struct buf asked;  /* the meta of another logd's request */
    bus_done_fn *done; /* callback of another logd's request; NULL: the test asked */
    void *ud;
};

/* A request between logds. */
struct rig_call {
    unsigned node;
    struct bus_message message;
};

struct rig_delivery {
    unsigned node;
    uint64_t consumer;
    uint64_t first;
    uint64_t last;
    uint64_t attempt; /* of the first message */
};

struct rig {
    struct rig_node node[RIG_NODES];
    struct rig_log *log[RIG_STREAMS];
    struct bus_link link[RIG_NODES]; /* links of the frontd to each logd */
    struct rig_answer *answers;      /* answers by ticket */
    uint64_t last_ticket;
    struct stamp stamp;                    /* these two go with the next rig_ask */
    uint64_t deadline_ms;                  /* see rig_now_ms */
    struct rig_call calls[RIG_DELIVERIES]; /* calls that are not handled yet */
    size_t call_count;
    struct rig_delivery deliveries[RIG_DELIVERIES]; /* deliveries that the test has not taken */
    size_t delivery_count;
    size_t frames_with_skips; /* each run of such a Deliver is one delivery */
    uint64_t withdrawn;       /* the sum of the counts of events with is_withdrawn */
    uint64_t cancelled;       /* the number of cancelled consumers */
    int cancel_error;         /* the reason for the last cancelled consumer */
    bool is_full;             /* the logs refuse records */
    bool is_up;               /* bus_link_next returns the link of node 1 */
    uint32_t lost;            /* the last node that replica_set_lost was called for */
};
extern struct rig rig; /* one per test process */

/* Start all nodes. Node 0 leads both streams, and their configurations are applied. `spec` is the
 * StreamSpec of RIG_STREAM. */
void rig_begin(struct span spec);
void rig_end(void);
/* The clock of deadlines. */
uint64_t rig_now_ms(void);
/* Let time pass on all nodes. */
void rig_wait_ms(uint64_t ms);
/* Restart a node that leads nothing. `is_killed`: its database is not up to date. `off_ms`: how
 * long its machine was off. The wall clock advances by this time, but the steady clock does not. */
void rig_restart(unsigned node, bool is_killed, uint64_t off_ms);

struct stream *rig_stream(unsigned node, uint64_t log_group);
struct rig_log *rig_log(uint64_t log_group);
/* Send a configuration to all nodes, as the catalogue does. */
void rig_configure(uint64_t log_group, uint64_t version, struct span spec);

/* rig_ask sends a request to a node and returns its ticket. */
uint64_t rig_ask(unsigned node, uint16_t type, uint64_t subject, struct span meta,
                 const struct slice *body);

/* Let the leader deliver messages and propose the changes that it has collected. */
void rig_flush(uint64_t log_group);
/* Returns how many proposed entries of the leader are not committed. */
uint64_t rig_open_count(uint64_t log_group);
/* Commit this many proposed entries. */
void rig_commit(uint64_t log_group, uint64_t count);
/* Let a node apply the committed entries up to this index. */
void rig_apply(unsigned node, uint64_t log_group, uint64_t upto);
/* Commit and apply everything on all nodes, until nothing new is proposed. Each stream needs a
 * leader. */
void rig_settle(void);
/* Let the leader step down. The first `kept` of its open entries are committed. The others are cut
 * now, or when other entries replace them. */
void rig_step_down(uint64_t log_group, uint64_t kept, bool cuts_now);
/* Make this node the leader. */
void rig_elect(uint64_t log_group, unsigned node);

#endif
