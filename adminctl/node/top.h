/* top: compares the counters of streams, groups and daemons at two moments, and computes rates from
 * them. Connections come with their rates. Sends no requests: the caller adds what the node
 * reports. */
#ifndef ADMINCTL_NODE_TOP_H
#define ADMINCTL_NODE_TOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "adminctl/base/output.h"

struct Railgun__ListItem;
struct Railgun__DaemonInfo;
struct Railgun__ConnectionInfo;

struct top_row {
    char *name;     /* name of the stream or daemon, or ID of a connection */
    char *group;    /* NULL: none */
    char *state;    /* state of a daemon, or why a group is stalled; else NULL */
    char *client;   /* of a connection: its protocol, user, address and program */
    uint32_t node;  /* of a daemon; 0: only one node is shown */
    bool is_known;  /* logd has reported the numbers */
    uint64_t size;  /* bytes of a stream, or memory of a daemon */
    uint64_t count; /* records of a stream, or lag of a group */
    uint64_t in_flight;
    uint64_t members;
    /* total number of records published or acknowledged, or of bytes received */
    uint64_t total;
    uint64_t total_out; /* total number of bytes sent by a daemon */
    double rate;        /* how fast `total` grows, per second */
    double rate_out;
};

enum top_kind { TOP_STREAMS, TOP_GROUPS, TOP_CONNECTIONS, TOP_DAEMONS, TOP_KINDS };

struct top_sample {
    uint64_t at_ms;
    bool has_rates;
    uint32_t silent_node; /* a node whose connections are missing; 0: none */
    const char *health;   /* of the cluster; NULL: not known */
    struct top_list {
        struct top_row *rows; /* owned */
        size_t count;
    } lists[TOP_KINDS];
};

/* Add a stream or group. */
void top_add_item(struct top_sample *self, const struct Railgun__ListItem *item);
void top_add_daemon(struct top_sample *self, uint32_t node, const char *name,
                    const struct Railgun__DaemonInfo *daemon);
void top_add_connection(struct top_sample *self, const struct Railgun__ConnectionInfo *connection);
/* Set the rates since an earlier sample, and sort: the fastest first. */
void top_compare(struct top_sample *self, struct top_sample *before);
/* Add the lists to an open object, each with at most this many rows. */
void top_put(const struct top_sample *self, struct output *out, const size_t rows_max[TOP_KINDS]);
void top_release(struct top_sample *self);

#endif
