/* history: see the header. Each decision moves the entries that it uses into new tables. */
#include "raftd/leader/history.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

/* A longer pause between two decisions means that this process was stopped. */
enum { ELAPSED_MS_MAX = 60 * 1000 };

struct copy {
    uint64_t progress;
    uint64_t idle_ms;
};

void history_release(struct history *self)
{
    hash64_destroy_all(&self->nodes);
    hash64_destroy_all(&self->copies);
    *self = (struct history){0};
}

void history_begin(struct history *self, uint64_t now_ms)
{
    if (self->nodes == NULL) {
        self->nodes = hash64_new();
        self->copies = hash64_new();
        self->begun_ms = self->now_ms = now_ms;
        prng_init(&self->prng, now_ms);
    }
    self->elapsed_ms = min_u64(now_ms - self->now_ms, ELAPSED_MS_MAX);
    self->slots_passed = (unsigned) min_u64(
        now_ms / HISTORY_SLOT_MS - self->now_ms / HISTORY_SLOT_MS, HISTORY_SLOTS);
    self->now_ms = now_ms;
    self->old_nodes = self->nodes;
    self->old_copies = self->copies;
    self->nodes = hash64_new();
    self->copies = hash64_new();
}

void history_end(struct history *self)
{
    hash64_destroy_all(&self->old_nodes);
    hash64_destroy_all(&self->old_copies);
}

struct node_history *history_node(struct history *self, uint32_t number, uint32_t saved_down_s,
                                  bool is_down, uint64_t reset_ms)
{
    struct node_history *node = hash64_remove(self->old_nodes, number);
    if (node == NULL) {
        node = MEM_NEW(struct node_history);
        node->down_ms = (uint64_t) saved_down_s * 1000;
    } else if (is_down == node->was_down) { /* else nobody knows when it has changed */
        *(is_down ? &node->down_ms : &node->up_ms) += self->elapsed_ms;
    }
    node->was_down = is_down;
    node->up_ms = is_down ? 0 : node->up_ms;
    node->down_ms = node->up_ms >= reset_ms ? 0 : node->down_ms;
    for (unsigned i = 0; i < self->slots_passed; i++) {
        node->freed[(self->now_ms / HISTORY_SLOT_MS - i) % HISTORY_SLOTS] = 0;
    }
    (void) hash64_put(self->nodes, number, node); /* each node comes once */
    return node;
}

void history_free(const struct history *self, struct node_history *node, uint64_t bytes)
{
    node->freed[self->now_ms / HISTORY_SLOT_MS % HISTORY_SLOTS] += bytes;
}

void history_keep(struct node_history *node, uint64_t bytes)
{
    for (unsigned i = 0; i < HISTORY_SLOTS; i++) {
        uint64_t part = min_u64(node->freed[i], bytes);
        node->freed[i] -= part;
        bytes -= part;
    }
}

uint64_t history_freed(const struct node_history *node)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < HISTORY_SLOTS; i++) {
        bytes += node->freed[i];
    }
    return bytes;
}

uint64_t history_copy(struct history *self, uint64_t log_group, uint64_t progress)
{
    struct copy *copy = hash64_remove(self->old_copies, log_group);
    if (copy == NULL) {
        copy = MEM_NEW(struct copy);
    } else {
        copy->idle_ms = copy->progress == progress ? copy->idle_ms + self->elapsed_ms : 0;
    }
    copy->progress = progress;
    (void) hash64_put(self->copies, log_group, copy); /* each stream comes once */
    return copy->idle_ms;
}
