/* reports: what the nodes have answered in one round of the survey (report.proto), and what follows
 * from that for each logd and each stream.
 *
 * A logd is *silent* if there is no report of it: its raftd does not answer. The logd may work
 * nevertheless, so what the other nodes say about it counts. */
#ifndef RAFTD_HEALTH_REPORTS_H
#define RAFTD_HEALTH_REPORTS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/replica/voters.h"
#include "common/wire/report.pb-c.h"
#include "common/wire/report.view.h"
#include "raftd/catalog/items.h"

enum { REPORT_VERSION_SIZE = 32 };

enum report_logd { REPORT_LOGD_DOWN, REPORT_LOGD_SILENT, REPORT_LOGD_REPORTS };

struct report {
    size_t index; /* of its node in the catalogue's table */
    uint32_t node;
    uint16_t machine; /* as from cluster_machines; 0: it is its own */
    bool is_drained;
    bool has_session;                  /* with its raftd, when the round began */
    bool is_up;                        /* its raftd has answered */
    struct buf message;                /* NodeReport; empty: it is down */
    char version[REPORT_VERSION_SIZE]; /* of its raftd; empty: not known */
    enum report_logd logd;             /* set by reports_seal */
};

struct reports {
    struct report *nodes; /* one for each node of the catalogue, in the order of their numbers */
    size_t count;
    size_t siblings;      /* nodes that are not the first of their machine */
    bool has_only_voters; /* the other nodes were not asked */
    bool is_large;        /* see cluster_is_large */
    uint32_t own;         /* the node that has asked */
    uint32_t leader;      /* of the catalogue; 0: none is known */
    /* The catalogue's voters. Only its leader knows which are caught up; others assume that all
     * are. */
    struct replica_voters voters;
    struct hash64 *streams;  /* struct stream_state by log group */
    struct hash64 *learners; /* the replicas that have said that they do not vote yet */
};

struct stream_state {
    uint32_t leader; /* 0: none */
    uint64_t term;
    bool has_size; /* the leader itself has reported the next four, as in StreamReport */
    uint64_t bytes;
    uint64_t uploaded_bytes; /* at most `bytes` */
    uint64_t rate;
    uint64_t progress;
    /* Without a leader: the nodes that should have a replica, none of which is caught up. */
    struct replica_voters voters;
};

/* The caller fills in the nodes, then calls reports_seal. */
struct reports *reports_new(size_t count);
void reports_destroy(struct reports **self); /* accepts NULL */
void reports_seal(struct reports *self);

/* Returns NULL if the node is not in the catalogue. */
const struct report *reports_find(const struct reports *self, uint32_t node);

struct view_list report_daemons(const struct report *self);
/* Take the next daemon whose report can be read. */
bool report_next_daemon(struct view_list *rest, struct daemon_report_view *ret_daemon);
bool report_find_daemon(const struct report *self, struct span name,
                        struct daemon_report_view *ret_daemon);
/* Has the daemon answered, in whatever state? */
bool daemon_report_answers(const struct daemon_report_view *self);
/* Does this daemon say that it cannot reach that one? */
bool daemon_report_misses(const struct daemon_report_view *self, uint32_t node, struct span name);
/* Returns the problem's number; 0: the daemon does not have it. */
uint64_t daemon_report_has(const struct daemon_report_view *self,
                           Railgun__DaemonProblem__Kind kind);
/* The cause of a problem; empty: the daemon does not have it. */
struct span daemon_report_why(const struct daemon_report_view *self,
                              Railgun__DaemonProblem__Kind kind);

/* Does another node reach this daemon? */
bool reports_reach(const struct reports *self, uint32_t node, struct span name);
bool reports_logd_is_up(const struct reports *self, uint32_t node);
/* Does the node run, although its logd has not reported? logd may hang, restart, or be late.
 * So may the answers of its raftd, and of all who could say that they reach it. */
bool report_lacks_logd(const struct report *self);
/* Is its logd up, and is nothing known against its disk or its catalogue? */
bool reports_can_take_replicas(const struct reports *self, uint32_t node);
/* Does its logd say that its disk is full, or that less than `bytes` are free? */
bool reports_lacks_space(const struct reports *self, uint32_t node, uint64_t bytes);

/* The nodes that should have the stream's replicas. Returns their number. */
unsigned stream_wanted_nodes(const struct catalog_stream *stream,
                             uint32_t ret_nodes[CATALOG_REPLICAS_MAX]);
size_t reports_machines(const struct reports *self);
/* Do this node and another one of its machine both vote? Not while one replaces the other. */
bool reports_is_paired(const struct reports *self, const struct replica_voters *voters,
                       uint32_t node);
/* Does the stream lack replicas? With fewer than three machines, one is all that it can have. */
bool reports_lacks_replicas(const struct reports *self, const struct catalog_stream *stream);
/* A voter counts as caught up only if its logd is up. A leader counts only if most voters' are. */
void reports_stream(const struct reports *self, const struct catalog_stream *stream,
                    struct stream_state *ret_state);

#endif
