/* loads: the state of each node, and what the streams put on it. A replica counts on the node that
 * the placement names, also while it is still being copied. Otherwise each decision would move
 * more replicas for the same difference. */
#include "raftd/leader/private.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    STEADY_MS = 30 * 1000,
    RESET_MS = 5 * 60 * 1000, /* a node that is up for this long was never down */
    STALLED_MS = 5 * 60 * 1000,
    CUT_MS = 15 * 1000,       /* the same behind a cut link; longer than two rounds of reports */
    BRAKE_PART = 5,           /* of the nodes with replicas that may be down */
    BASE_BYTES_MIN = 1 << 20, /* so that the sizes of tiny streams move nothing */
};

uint64_t plan_delay_ms(const struct plan *self, uint64_t ms)
{
    return min_u64(ms, cluster_repair_after_ms(&self->settings));
}

bool plan_stays(const struct plan_node *node)
{
    return node->has_disk && !node->is_dead && !node->is_removing;
}

/* The journal frees space late. Until then, a full node would give away all that it has. */
bool plan_is_full(const struct plan_node *node)
{
    uint64_t used = node->lacks_space ? node->disk_bytes : node->disk_used;
    used -= min_u64(used, history_freed(node->history));
    return node->disk_bytes != 0 && (double) used * 100 >= (double) node->disk_bytes * PERCENT_FULL;
}

bool plan_is_cut(const struct plan *self, uint16_t node, uint16_t other)
{
    return self->cuts != NULL && node < PLAN_GONE && other < PLAN_GONE &&
           self->cuts[node * self->node_count + other];
}

double plan_load(const struct plan *self, const struct plan_node *node)
{
    return ((double) node->bytes + (double) node->replicas * (double) self->base_bytes) *
           node->scale;
}

bool plan_may_change(const struct plan *self)
{
    return !self->only_looks && self->change_count < PLAN_CHANGES_MAX;
}

void plan_wait(struct plan *self, enum plan_wait kind, const struct plan_stream *stream)
{
    uint32_t at = self->waits[kind].count++;
    if (at < PLAN_NAMED_MAX && stream != NULL) {
        self->waits[kind].log_groups[at] = stream->log_group;
    }
}

/* --- streams --- */

unsigned plan_due(const struct plan *self, const struct plan_stream *stream)
{
    bool waits = self->machines < CATALOG_REPLICAS_USUAL || !stream->is_settled;
    return stream->count == 1 && waits ? 1 : stream->due;
}

unsigned plan_incoming(const struct plan *self, const struct plan_stream *stream)
{
    unsigned bits = 0;
    if (stream->is_settled || !stream->has_leader) {
        return 0;
    }
    for (unsigned i = 0; i < stream->count; i++) {
        /* A new disk gets its copy while the replica on the old one still votes. */
        uint16_t node = stream->nodes[i];
        bool lags = node != PLAN_GONE && self->nodes[node].is_up && !(stream->caught_up >> i & 1);
        bits |= (unsigned) (node != PLAN_GONE && (lags || !(stream->voting >> i & 1))) << i;
    }
    return bits & ~(unsigned) stream->lost; /* nothing is copied to a disk that is gone */
}

unsigned plan_cut_off(const struct plan *self, const struct plan_stream *stream)
{
    unsigned bits = 0;
    for (unsigned i = 0; self->cuts != NULL && i < stream->count; i++) {
        bits |= (unsigned) plan_is_cut(self, stream->leader, stream->nodes[i]) << i;
    }
    return bits != 0 ? bits & plan_incoming(self, stream) & ~(unsigned) stream->voting : 0;
}

static void pair_put(struct plan *self, uint16_t node, uint16_t other, int sign)
{
    uint32_t *shared = &self->shared[node * self->node_count + other];
    self->nodes[node].partners -= *shared != 0;
    *shared += (uint32_t) sign;
    self->nodes[node].partners += *shared != 0;
}

void loads_put(struct plan *self, const struct plan_stream *stream, int sign)
{
    unsigned incoming = plan_incoming(self, stream);
    uint64_t bytes = (uint64_t) (int64_t) sign * stream->bytes;
    self->moving += stream->is_settled ? 0 : (uint32_t) sign;
    for (unsigned i = 0; i < stream->count; i++) {
        if (stream->nodes[i] == PLAN_GONE) {
            continue;
        }
        struct plan_node *node = &self->nodes[stream->nodes[i]];
        node->is_named = true;
        node->replicas += (uint32_t) sign;
        node->bytes += bytes;
        if (i == 0) {
            node->leads += (uint32_t) sign;
            node->rate += (uint64_t) (int64_t) sign * stream->rate;
        }
        if (incoming >> i & 1) {
            node->copies += stream->is_stalled ? 0 : (uint32_t) sign;
            node->copy_bytes += bytes;
        }
        for (unsigned k = 0; k < stream->count; k++) {
            if (k != i && stream->nodes[k] != PLAN_GONE) {
                pair_put(self, stream->nodes[i], stream->nodes[k], sign);
            }
        }
    }
}

void loads_change(struct plan *self, struct plan_stream *stream, const uint16_t *nodes,
                  unsigned count, uint16_t source)
{
    const struct plan_stream old = *stream;
    self->changes[self->change_count++] = (uint32_t) (stream - self->streams);
    loads_put(self, stream, -1);
    stream->count = (uint8_t) count;
    stream->lost = stream->voting = stream->caught_up = 0;
    stream->is_stalled = false;
    for (unsigned i = 0; i < count; i++) {
        unsigned was = 0;
        while (was < old.count && (old.nodes[was] != nodes[i] || (old.lost >> was & 1))) {
            was++;
        }
        stream->nodes[i] = nodes[i];
        stream->voting |= (uint8_t) ((old.voting >> was & 1) << i);
        stream->caught_up |= (uint8_t) ((old.caught_up >> was & 1) << i);
        stream->is_settled = stream->is_settled && was < old.count && count == old.count;
    }
    if (old.is_settled) {
        stream->source = source;
    }
    if (old.is_settled && source < PLAN_GONE) {
        history_free(self->history, self->nodes[source].history, stream->bytes);
    } else if (!old.is_settled && count == 1 && nodes[0] == old.source) {
        history_keep(self->nodes[old.source].history, stream->bytes);
    }
    loads_put(self, stream, 1);
}

static void streams_count(struct plan *self)
{
    uint64_t bytes = 0;
    uint64_t known = 0;
    for (size_t at = 0; at < self->stream_count; at++) {
        struct plan_stream *stream = &self->streams[at];
        unsigned incoming = plan_incoming(self, stream);
        bool has_size = stream->has_leader && !stream->is_unsized;
        if (incoming != 0 && has_size) {
            uint64_t progress = stream->progress; /* another target counts as progress */
            for (unsigned i = 0; i < stream->count; i++) {
                progress = progress * 65599 + stream->nodes[i];
            }
            uint64_t idle_ms = history_copy(self->history, stream->log_group, progress);
            bool is_cut = !stream->is_manual && plan_cut_off(self, stream) != 0;
            stream->is_stalled = (is_cut && idle_ms >= CUT_MS) || idle_ms >= STALLED_MS;
        }
        loads_put(self, stream, 1);
        if (stream->source < PLAN_GONE) {
            self->nodes[stream->source].is_named = true;
        }
        for (unsigned i = 0; !has_size && !stream->is_new && i < stream->count; i++) {
            if (stream->nodes[i] != PLAN_GONE) {
                self->nodes[stream->nodes[i]].is_unsure = true;
            }
        }
        bytes += stream->bytes;
        known += has_size;
    }
    self->base_bytes = max_u64(bytes / max_u64(known, 1), BASE_BYTES_MIN);
}

/* --- nodes --- */

static void nodes_observe(struct plan *self)
{
    uint64_t repair_after_ms = cluster_repair_after_ms(&self->settings);
    double disk_bytes = 0;
    unsigned disks = 0;
    for (size_t i = 0; i < self->node_count; i++) {
        struct plan_node *node = &self->nodes[i];
        bool is_down = node->is_known && !node->is_up;
        node->history = history_node(self->history, node->number, node->saved_down_s, is_down,
                                     plan_delay_ms(self, RESET_MS));
        bool is_overdue = node->history->down_ms >= repair_after_ms;
        node->is_dead = is_down && (is_overdue || node->successor != 0);
        node->is_steady = node->history->up_ms >= plan_delay_ms(self, STEADY_MS) && !is_overdue;
        disk_bytes += (double) node->disk_bytes;
        disks += node->disk_bytes != 0;
    }
    for (size_t i = 0; i < self->node_count; i++) {
        struct plan_node *node = &self->nodes[i];
        node->scale = node->disk_bytes != 0 ? disk_bytes / disks / (double) node->disk_bytes : 1;
    }
}

static void nodes_sum(struct plan *self)
{
    bool *has_zone = MEM_NEW_ARRAY(self->node_count, bool);
    unsigned holding = 0;
    unsigned down = 0;
    size_t down_machine = 0;
    bool are_several_down = false; /* machines */
    double weight = 0;
    double room = 0;
    self->has_all_zones = true;
    for (size_t i = 0; i < self->node_count; i++) {
        const struct plan_node *node = &self->nodes[i];
        holding += node->replicas != 0;
        size_t machine = plan_machine(self, i);
        self->machines += machine == i;
        bool is_down = node->replicas != 0 && node->is_known && !node->is_up;
        if (is_down) {
            are_several_down = are_several_down || (down != 0 && machine != down_machine);
            down_machine = machine;
            down++;
        }
        weight += plan_load(self, node) / node->scale;
        if (!plan_stays(node)) {
            continue;
        }
        self->staying++;
        self->nodes[machine].staying++;
        room += 1 / node->scale;
        if (node->zone == PLAN_NONE) {
            self->has_all_zones = false;
        } else {
            self->zones += !has_zone[node->zone];
            has_zone[node->zone] = true;
        }
    }
    self->mean_load = self->staying != 0 ? weight / room : 0;
    /* The nodes of a zone return one after the other: the last ones get some time, too. */
    if (are_several_down && down * BRAKE_PART > holding) {
        self->history->braked_until_ms = self->now_ms + plan_delay_ms(self, RESET_MS);
    }
    self->is_braked = self->now_ms < self->history->braked_until_ms;
    mem_free(has_zone);
}

void loads_count(struct plan *self)
{
    self->shared = MEM_NEW_ARRAY(self->node_count * self->node_count, uint32_t);
    history_begin(self->history, self->now_ms);
    nodes_observe(self);
    streams_count(self);
    history_end(self->history);
    nodes_sum(self);
}

void plan_release(struct plan *self)
{
    MEM_FREE(self->shared);
}
