/* new_generation: see the header. Must never remove a stream or change its replicas: that is left
 * to `adminctl stream repair`, which asks the replicas first. */
#include "raftd/catalog/new_generation.h"

#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/hold.h"
#include "common/wire/pb.h"
#include "raftd/catalog/private.h"

enum { NAMED_MAX = 1000 }; /* streams of each kind in a preview */

void catalog_known_add(struct catalog_known *self, const struct catalog_known *other)
{
    self->revision = max_u64(self->revision, other->revision);
    self->term = max_u64(self->term, other->term);
    self->log_group = max_u64(self->log_group, other->log_group);
    self->group_id = max_u64(self->group_id, other->group_id);
    self->node = (uint32_t) max_u64(self->node, other->node);
}

struct catalog_known catalog_known_of(const struct catalog *self)
{
    return (struct catalog_known){.revision = self->applied,
                                  .log_group = self->next_log_group - 1,
                                  .group_id = self->next_group_id - 1,
                                  .node = self->nodes != NULL ? self->nodes->next_node - 1 : 0};
}

bool catalog_loss_has(const struct catalog_loss *self, uint32_t node)
{
    return search_u32(self->nodes, self->node_count, node);
}

struct catalog *catalog_clone(const struct catalog *self)
{
    LOCAL_BUF(copy);
    struct span base;
    struct catalog *clone = catalog_new(NULL, NULL);
    catalog_become_follower(clone, &self->cluster, self->node);
    catalog_write_copy(self, (struct span){0}, &copy);
    if (self->applied == 0 || catalog_take_copy(clone, buf_span(&copy), &base) != 0) {
        catalog_destroy(&clone);
    }
    return clone;
}

/* --- the preview --- */

/* Is this replica on a node that stays, and on the disk that the node has now? */
static bool stays(const struct catalog *self, const struct catalog_loss *loss,
                  const struct catalog_replica *replica)
{
    const struct cluster_node *node = cluster_table_find(self->nodes, replica->node);
    return node != NULL && !catalog_loss_has(loss, replica->node) &&
           (uuid_is_nil(&replica->disk) || uuid_equal(&replica->disk, &node->disk));
}

struct damage {
    uint32_t without_majority;
    uint32_t without_replica;
};

static void preview_stream(const struct catalog *self, const struct catalog_loss *loss,
                           const struct catalog_stream *stream, struct damage *damage,
                           struct buf *out)
{
    static const struct catalog_replica first = {.node = CLUSTER_FOUNDER};
    const struct catalog_replica *replicas = stream->founders.items;
    unsigned count = stream->founders.count;
    unsigned left = 0;
    if (stream->placement != NULL) {
        replicas = stream->placement->members;
        count = stream->placement->member_count;
    } else if (count == 0) {
        replicas = &first;
        count = 1;
    }
    for (unsigned i = 0; i < count; i++) {
        left += stays(self, loss, &replicas[i]);
    }
    if (left == 0 && ++damage->without_replica <= NAMED_MAX) {
        pb_append_bytes(out, CLUSTER_RECOVERY__WITHOUT_REPLICA, span_of(stream->key));
    } else if (left != 0 && 2 * left <= count && ++damage->without_majority <= NAMED_MAX) {
        pb_append_bytes(out, CLUSTER_RECOVERY__WITHOUT_MAJORITY, span_of(stream->key));
    }
}

void catalog_preview_loss(const struct catalog *self, const struct catalog_loss *loss,
                          struct buf *out)
{
    struct damage damage = {0};
    VIEW_WRITE(out, cluster_recovery, WITH(node, (uint32_t) self->node),
               WITH(revision, self->applied), WITH(streams, (uint32_t) catalog_stream_count(self)),
               WITH(groups, (uint32_t) catalog_group_count(self)),
               WITH(users, (uint32_t) users_count(self->users)),
               WITH(join_tokens, (uint32_t) self->nodes->token_count));
    for (size_t i = 0; i < self->nodes->node_count; i++) {
        if (!catalog_loss_has(loss, self->nodes->nodes[i].node)) {
            pb_append_varint(out, CLUSTER_RECOVERY__KEPT, self->nodes->nodes[i].node);
        }
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self) {
        if (stream->deleted_us == 0) {
            preview_stream(self, loss, stream, &damage, out);
        }
    }
    VIEW_WRITE(out, cluster_recovery, WITH(without_majority_count, damage.without_majority),
               WITH(without_replica_count, damage.without_replica),
               WITH(behind, loss->known.revision > self->applied ||
                                loss->known.log_group >= self->next_log_group ||
                                loss->known.group_id >= self->next_group_id));
}

/* --- the new generation --- */

static void skip(struct cluster_skipped *skipped, uint64_t *next, uint64_t known)
{
    uint64_t last = max_u64(*next - 1, known) + CATALOG_GENERATION_MARGIN;
    cluster_skipped_add(skipped, *next, last);
    *next = last + 1;
}

static void remove_lost(struct cluster_table *table, const struct catalog_loss *loss)
{
    size_t kept = 0;
    for (size_t i = 0; i < table->node_count; i++) {
        if (!catalog_loss_has(loss, table->nodes[i].node)) {
            table->nodes[kept] = table->nodes[i];
            /* A node is drained to copy its disk. Its drain must not come back with the copy. */
            table->nodes[kept].drained = 0;
            table->nodes[kept].is_removing = false;
            table->nodes[kept++].incarnation = 0; /* each begins a new log, and then says so */
        }
    }
    table->node_count = kept;
    table->token_count = 0;
    memset(table->joining_key, 0, sizeof(table->joining_key)); /* the lost nodes know it */
    table->next_node = (uint32_t) max_u64(table->next_node, (uint64_t) loss->known.node + 1);
}

void catalog_begin_generation(struct catalog *self, const struct catalog_loss *loss)
{
    struct cluster_mode *mode = &self->mode;
    catalog_set_back(self);
    remove_lost(self->nodes, loss);
    skip(&mode->log_groups, &self->next_log_group, loss->known.log_group);
    skip(&mode->group_ids, &self->next_group_id, loss->known.group_id);
    self->applied = max_u64(self->applied, loss->known.revision) + CATALOG_GENERATION_MARGIN;
    mode->level = (uint32_t) max_u64(mode->level, CLUSTER_LEVEL_SIX);
    cluster_hold_begin(mode, HOLD_RECOVERY, 0);
    mode->recoveries++;
    mode->generation = loss->generation;
    mode->began_at = self->applied;
}
