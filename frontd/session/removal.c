/* removal: see the header. Owns the file and the recent refusals. Must not take a node for removed
 * that has just joined, and which some others do not know yet. */
#include "frontd/session/removal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/store/fs.h"
#include "common/wire/cluster.h"

#include "frontd/base/frontd.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/listener.h"
#include "frontd/session/away.h"

static const char file_name[] = "removed";

enum {
    LOOK_MS = 250,
    REFUSAL_MS = 4000, /* a refusal that is not repeated within this time is over */
    /* How long refusals must last if no other node accepts this one, and if some do. Removed nodes
     * still accept each other. */
    ALONE_MS = 1500,
    OUTNUMBERED_MS = 10000,
    FILE_SIZE_MAX = 128,
};

struct refusal {
    uint64_t first_ms;
    uint64_t last_ms;
};

struct removal {
    struct frontd *frontd;
    struct hash64 *refusals; /* struct refusal by the number of the node */
    bool is_file_read;
    uint32_t witness; /* the node whose refusal showed the removal; 0: none */
    char reason[96];  /* empty: the node is not known to be removed */
    struct wheel_timer timer;
};

/* --- the file: one line with its version, the cluster, this node and the witness --- */

static void file_put_prefix(const struct removal *self, struct buf *out)
{
    buf_printf(out, "1 %s %" PRIu64 " ", UUID_TEXT(&self->frontd->cluster), self->frontd->node);
}

/* A file of another cluster or node is ignored: this folder was used before. */
static void file_read(struct removal *self)
{
    LOCAL_BUF(prefix);
    LOCAL_BUF(text);
    uint64_t node = 0;
    file_put_prefix(self, &prefix);
    if (fs_load(self->frontd->settings->daemon.data_dir, file_name, FILE_SIZE_MAX, &text) == 0 &&
        text.size > prefix.size && memcmp(text.data, prefix.data, prefix.size) == 0 &&
        str_to_u64(span_make(text.data + prefix.size, text.size - prefix.size - 1), &node) == 0 &&
        node <= UINT32_MAX) {
        self->witness = (uint32_t) node;
    }
}

static void witness_set(struct removal *self, uint32_t node)
{
    const char *dir = self->frontd->settings->daemon.data_dir;
    LOCAL_BUF(text);
    self->witness = node;
    file_put_prefix(self, &text);
    buf_printf(&text, "%" PRIu32 "\n", node);
    side_files_make_dirs(dir);
    int result = side_files_put(dir, file_name, node != 0 ? buf_span(&text) : (struct span){0});
    if (result < 0) {
        log_warn("cannot note whether this node was removed",
                 "dir=%s error=%s action=\"the next start asks the other nodes again\"", dir,
                 err_name(result));
    }
}

/* --- what the other nodes say --- */

static bool is_accepted_by(const struct removal *self, uint32_t node)
{
    WALK_EACH (const struct bus_link, link, bus_link_next, self->frontd->bus) {
        if (bus_link_node(link) == node) {
            return true;
        }
    }
    return false;
}

static void refusals_forget(struct removal *self, uint64_t before_ms)
{
    for (uint32_t node = 0; (node = bus_next_node(self->frontd->bus, node)) != 0;) {
        const struct refusal *refusal = hash64_get(self->refusals, node);
        if (refusal != NULL && (refusal->last_ms < before_ms || is_accepted_by(self, node))) {
            mem_free(hash64_remove(self->refusals, node));
        }
    }
}

/* Weigh the refusals against the sessions. Returns true if a node refuses this one now. */
static bool weigh(struct removal *self, const struct cluster_table *table)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    uint64_t longest_ms = 0;
    uint32_t witness = 0;
    size_t accepting = 0;
    size_t refusing = 0;
    refusals_forget(self, now_ms > REFUSAL_MS ? now_ms - REFUSAL_MS : 0);
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *other = &table->nodes[i];
        const struct refusal *refusal = hash64_get(self->refusals, other->node);
        accepting += is_accepted_by(self, other->node);
        /* A node whose disk is not known has not yet read the list of nodes. */
        if (refusal != NULL && !uuid_is_nil(&other->disk)) {
            refusing++;
            if (refusal->last_ms - refusal->first_ms >= longest_ms) {
                longest_ms = refusal->last_ms - refusal->first_ms;
                witness = other->node;
            }
        }
    }
    if (self->witness == 0 && accepting <= refusing &&
        longest_ms >= (accepting == 0 ? ALONE_MS : OUTNUMBERED_MS)) {
        witness_set(self, witness);
    } else if (self->witness != 0 &&
               (is_accepted_by(self, self->witness) ||
                (accepting > 0 && cluster_table_find(table, self->witness) == NULL))) {
        witness_set(self, 0);
    }
    return refusing != 0;
}

static void removal_apply(struct removal *self, bool is_removed)
{
    struct frontd *frontd = self->frontd;
    if (is_removed != removal_is_known(self)) {
        self->reason[0] = '\0';
        if (is_removed) {
            (void) snprintf(self->reason, sizeof(self->reason),
                            "node %" PRIu64 " was removed from its cluster, and serves no clients",
                            frontd->node);
        }
        away_set(frontd->away, AWAY_REMOVED, removal_reason(self));
    }
    if (!listener_set_closed(frontd->listener, is_removed)) {
        loop_timer_start(frontd->loop, &self->timer, REFUSAL_MS); /* try again */
    }
}

static void removal_on_timer(struct wheel_timer *timer, void *ud)
{
    struct removal *self = ud;
    const struct frontd *frontd = self->frontd;
    struct cluster_table *table =
        frontd->node != 0 ? peers_load_nodes(buf_span(&frontd->nodes)) : NULL;
    if (table == NULL) {
        return;
    }
    if (!self->is_file_read) {
        self->is_file_read = true;
        file_read(self);
    }
    /* A list from before this node joined lacks it, too. */
    bool is_missing = frontd->node < table->next_node &&
                      cluster_table_find(table, (uint32_t) frontd->node) == NULL;
    if (weigh(self, table) || self->witness != 0) {
        loop_timer_start(frontd->loop, timer, LOOK_MS);
    }
    mem_free(table);
    removal_apply(self, is_missing || self->witness != 0);
}

void removal_look(struct removal *self)
{
    loop_timer_start(self->frontd->loop, &self->timer, 0);
}

void removal_on_refused(struct removal *self, uint32_t node)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    struct refusal *refusal = hash64_get(self->refusals, node);
    if (refusal == NULL) {
        refusal = MEM_NEW(struct refusal);
        refusal->first_ms = now_ms;
        (void) hash64_put(self->refusals, node, refusal); /* the key was not in the table */
    } else if (now_ms > refusal->last_ms + REFUSAL_MS) {
        refusal->first_ms = now_ms;
    }
    refusal->last_ms = now_ms;
    if (!wheel_timer_is_running(&self->timer)) {
        removal_look(self);
    }
}

bool removal_is_known(const struct removal *self)
{
    return self->reason[0] != '\0';
}

const char *removal_reason(const struct removal *self)
{
    return removal_is_known(self) ? self->reason : NULL;
}

struct removal *removal_new(struct frontd *frontd)
{
    struct removal *self = OWNER_NEW(frontd->owner, struct removal);
    self->frontd = frontd;
    self->refusals = owner_hash64(frontd->owner, mem_free);
    owner_timer(frontd->owner, &self->timer, removal_on_timer, self);
    return self;
}
