/* plan_site: a small cluster for the tests of the plan. */
#ifndef TESTS_UNIT_RAFTD_PLAN_SITE_H
#define TESTS_UNIT_RAFTD_PLAN_SITE_H

#include <string.h>

#include "raftd/leader/plan.h"
#include "tests/lib/test.h"

enum { NODES_MAX = 60, STREAMS_MAX = 1200, MINUTE = 60, REPAIR_AFTER = 15 * MINUTE };
#define GB UINT64_C(1000000000)

/* Nodes are named by their index. No copy ends before `finish` is called. */
struct site {
    struct plan_node nodes[NODES_MAX];
    size_t node_count;
    struct plan_stream streams[STREAMS_MAX];
    size_t stream_count;
    struct plan input; /* only the settings */
    struct plan plan;
    struct plan_node results[NODES_MAX];
    struct history history;
    bool cuts[NODES_MAX * NODES_MAX];
    bool is_stuck; /* copies make no progress */
};

static inline void site_begin(struct site *self)
{
    memset(self, 0, sizeof(*self));
}

static inline void site_end(struct site *self)
{
    plan_release(&self->plan);
    history_release(&self->history);
}

static inline void add_nodes(struct site *self, size_t count)
{
    for (size_t end = self->node_count + count; self->node_count < end; self->node_count++) {
        self->nodes[self->node_count] =
            (struct plan_node){.number = (uint32_t) self->node_count + 1,
                               .zone = PLAN_NONE,
                               .has_disk = true,
                               .is_known = true,
                               .is_up = true,
                               .is_well = true,
                               .disk_bytes = 1000 * GB};
    }
}

static inline void whole(struct plan_stream *stream)
{
    stream->voting = stream->caught_up = (uint8_t) ((1U << stream->count) - 1);
    stream->is_settled = stream->has_leader = true;
    stream->source = PLAN_NONE;
    stream->is_source_paired = false;
}

/* `nodes` has a digit for each replica. Returns the first stream. */
static inline struct plan_stream *add_streams(struct site *self, size_t count, const char *nodes,
                                              uint64_t bytes)
{
    struct plan_stream *first = &self->streams[self->stream_count];
    for (size_t end = self->stream_count + count; self->stream_count < end; self->stream_count++) {
        struct plan_stream *stream = &self->streams[self->stream_count];
        *stream = (struct plan_stream){.log_group = 1024 + self->stream_count, .bytes = bytes};
        for (; nodes[stream->count] != '\0'; stream->count++) {
            stream->nodes[stream->count] = (uint16_t) (nodes[stream->count] - '0');
        }
        stream->due = stream->count;
        whole(stream);
    }
    return first;
}

static inline void set_up(struct site *self, size_t node, bool is_up)
{
    self->nodes[node].is_up = self->nodes[node].is_well = is_up;
}

/* Streams are led by node 0, unless a test says otherwise. */
static inline void set_cut(struct site *self, size_t node, size_t other, bool is_cut)
{
    self->cuts[node * self->node_count + other] = is_cut;
    self->cuts[other * self->node_count + node] = is_cut;
    self->input.cuts = self->cuts;
}

static inline void set_zones(struct site *self, const char *zones)
{
    for (size_t i = 0; zones[i] != '\0'; i++) {
        self->nodes[i].zone = (uint16_t) (strchr(zones, zones[i]) - zones);
    }
}

/* Decide every 10 s, and once at the beginning. Returns the number of changes. */
static inline size_t pass(struct site *self, unsigned seconds)
{
    size_t changes = 0;
    for (unsigned second = 0; second <= seconds; second += 10) {
        self->input.now_ms += second != 0 ? 10000 : 0;
        for (size_t i = 0; i < self->stream_count; i++) {
            self->streams[i].progress += !self->is_stuck;
            self->streams[i].is_stalled = false;
        }
        plan_release(&self->plan);
        memcpy(self->results, self->nodes, sizeof(self->nodes));
        self->plan = self->input;
        self->plan.nodes = self->results;
        self->plan.node_count = self->node_count;
        self->plan.streams = self->streams;
        self->plan.stream_count = self->stream_count;
        plan_decide(&self->plan, &self->history);
        changes += self->plan.change_count;
    }
    return changes;
}

static inline void finish(struct site *self)
{
    for (size_t i = 0; i < self->stream_count; i++) {
        if (!self->streams[i].is_settled) {
            whole(&self->streams[i]);
        }
    }
}

/* Let all copies end until nothing changes any more. Returns the number of changes. */
static inline size_t settle(struct site *self)
{
    size_t all = 0;
    for (size_t changes = 1; changes != 0; all += changes) {
        ck_assert_uint_lt(all, 10 * STREAMS_MAX);
        finish(self);
        changes = pass(self, MINUTE);
    }
    return all;
}

static inline const char *nodes_of(const struct plan_stream *stream)
{
    static char text[CATALOG_REPLICAS_MAX + 1];
    for (unsigned i = 0; i <= stream->count; i++) {
        text[i] = (char) (i < stream->count ? '0' + stream->nodes[i] : 0);
    }
    return text;
}

static inline uint32_t waiting(const struct site *self, enum plan_wait kind)
{
    return self->plan.waits[kind].count;
}

/* Nodes that have been up for a minute, with balancing off. */
static inline void begin_quiet(struct site *self, size_t nodes)
{
    add_nodes(self, nodes);
    self->input.settings.is_balance_off = true;
    ck_assert_uint_eq(pass(self, MINUTE), 0);
}

#endif
