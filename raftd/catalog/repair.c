/* catalog_repair: lets a stream whose majority is lost continue with one replica, and enters
 * streams and groups again that a recovery of the catalogue has lost. Must never give out an
 * incarnation twice, nor accept a choice that was made before the stream's replicas last
 * changed. */
#include "raftd/catalog/repair.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "common/wire/old_levels.h"
#include "common/wire/store_wishes.h"
#include "raftd/catalog/origins.h"
#include "raftd/catalog/private.h"

/* --- as a message --- */

void catalog_repair_pack(const struct catalog_repair *self, struct buf *out)
{
    if (self->incarnation == 0) {
        return;
    }
    VIEW_WRITE(out, catalog_stream,
               WITH_MESSAGE(repair, catalog_repair, WITH(sender_id, uuid_span(&self->sender_id)),
                            WITH(incarnation, self->incarnation), WITH(term, self->term),
                            WITH(count, self->count), WITH(replicas, self->replicas),
                            WITH(pending, self->is_pending), WITH(fresh, self->is_fresh),
                            WITH(with_store, self->with_store), .lost_from = self->lost_from,
                            .revision = self->revision));
}

int catalog_repair_from(const Railgun__CatalogRepair *message, struct catalog_repair *ret_repair)
{
    *ret_repair = (struct catalog_repair){0};
    if (message == NULL) {
        return 0;
    }
    *ret_repair = (struct catalog_repair){.incarnation = message->incarnation,
                                          .term = message->term,
                                          .lost_from = message->lost_from,
                                          .revision = message->revision,
                                          .count = message->count,
                                          .replicas = message->replicas,
                                          .is_pending = message->pending,
                                          .is_fresh = message->fresh,
                                          .with_store = message->with_store};
    return uuid_from_bytes(bytes_of(message->sender_id), &ret_repair->sender_id) == 0
               ? 0
               : ERR_BAD_FORMAT;
}

const struct uuid *catalog_stream_sender(const struct catalog_stream *self)
{
    return self->placement != NULL && self->placement->repair.incarnation != 0
               ? &self->placement->repair.sender_id
               : &self->id;
}

unsigned catalog_stream_replicas_due(const struct catalog_stream *self)
{
    const struct catalog_placement *placement = self->placement;
    if (self->spec.numbers[SPEC_STREAM_REPLICAS] > 1 || self->is_lowered) {
        return (unsigned) min_u64(self->spec.numbers[SPEC_STREAM_REPLICAS], CATALOG_REPLICAS_MAX);
    }
    if (self->grows) {
        return CATALOG_REPLICAS_USUAL;
    }
    if (placement == NULL) {
        return self->founders.count != 0 ? self->founders.count : CATALOG_REPLICAS_USUAL;
    }
    return placement->wanted.count > placement->repair.replicas ? placement->wanted.count
                                                                : placement->repair.replicas;
}

/* --- what the catalogue has lost --- */

bool catalog_has_lost_stream(const struct catalog *self, uint64_t log_group)
{
    return hash64_get(self->streams_by_group, log_group) == NULL &&
           (cluster_skipped_has(&self->mode.log_groups, log_group) ||
            (log_group >= CATALOG_LOG_GROUP_FIRST && log_group <= self->lost.log_group));
}

bool catalog_has_lost_group_id(const struct catalog *self, uint64_t group_id)
{
    return hash64_get(self->groups_by_id, group_id) == NULL &&
           (cluster_skipped_has(&self->mode.group_ids, group_id) ||
            (group_id >= CATALOG_GROUP_ID_FIRST && group_id <= self->lost.group_id));
}

void catalog_numbered_name(const char *name, uint64_t number, char ret_name[NAME_SIZE_MAX + 1])
{
    (void) snprintf(ret_name, NAME_SIZE_MAX + 1, "%.230s-%" PRIu64, name, number); /* it fits */
}

const struct catalog_stream *catalog_namesake(const struct catalog *self,
                                              const struct catalog_stream *stream, const char *name)
{
    const struct catalog_stream *other =
        catalog_stream_of(self, catalog_stream_namespace(stream), span_of(name));
    return other != NULL && other->log_group != stream->log_group ? other : NULL;
}

/* Returns the new stream, which is not in the tables yet; or NULL with the reason in `outcome`. */
static struct catalog_stream *make_stream(const struct catalog *self, uint64_t log_group,
                                          const Railgun__CatalogStream *message,
                                          struct catalog_outcome *outcome)
{
    struct uuid id;
    struct spec spec;
    if (message == NULL || !catalog_has_lost_stream(self, log_group)) {
        outcome->error = ERR_NOT_FOUND;
        outcome->detail = "the stream was deleted";
        return NULL;
    }
    if (message->namespace_ == NULL || message->name == NULL || message->spec == NULL ||
        ensure_name_problem(message->namespace_) != NULL ||
        ensure_name_problem(message->name) != NULL ||
        uuid_from_bytes(bytes_of(message->stream_id), &id) != 0) {
        outcome->error = ERR_BAD_REQUEST;
        return NULL;
    }
    if (catalog_stream_of(self, span_of(message->namespace_), span_of(message->name)) != NULL) {
        outcome->error = ERR_STREAM_CHANGED;
        outcome->detail = "another stream has its name";
        return NULL;
    }
    struct catalog_stream *stream =
        catalog_stream_new(span_of(message->namespace_), span_of(message->name));
    stream->id = id;
    stream->log_group = log_group;
    stream->version = message->version;
    stream->created_us = message->created_us;
    catalog_origins_take(stream, message);
    catalog_stamp(self, &stream->changed_at);
    spec_from_stream(message->spec, &spec);
    catalog_restore_spec(&stream->spec, &spec);
    return stream;
}

/* Returns false if the group cannot be entered. If another group has its name by now, it is called
 * NAME-ID: without a name, nobody could delete it, and it would keep the stream's records. */
static bool name_group(const struct catalog *self, const struct catalog_stream *stream,
                       const Railgun__CatalogGroup *message, char ret_name[NAME_SIZE_MAX + 1])
{
    if (!catalog_has_lost_group_id(self, message->group_id) || stream->deleted_us != 0 ||
        message->name == NULL || message->spec == NULL ||
        ensure_name_problem(message->name) != NULL) {
        return false;
    }
    if (catalog_group_of(self, stream, span_of(message->name)) == NULL) {
        (void) snprintf(ret_name, NAME_SIZE_MAX + 1, "%s", message->name); /* it fits */
        return true;
    }
    catalog_numbered_name(message->name, message->group_id, ret_name);
    return catalog_group_of(self, stream, span_of(ret_name)) == NULL;
}

bool catalog_has_lost_group(const struct catalog *self, uint64_t log_group,
                            const Railgun__CatalogGroup *group)
{
    char name[NAME_SIZE_MAX + 1];
    const struct catalog_stream *stream = hash64_get(self->streams_by_group, log_group);
    return stream != NULL && name_group(self, stream, group, name);
}

void catalog_enter_group(struct catalog *self, struct catalog_stream *stream,
                         const Railgun__CatalogGroup *message)
{
    char name[NAME_SIZE_MAX + 1];
    if (!name_group(self, stream, message, name)) {
        return;
    }
    struct catalog_group *group = catalog_group_new(stream, span_of(name));
    group->id = message->group_id;
    group->created_us = message->created_us;
    catalog_group_take(group, message);
    catalog_add_group(self, group);
    cluster_skipped_remove(&self->mode.group_ids, group->id);
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
}

/* --- the commands --- */

void catalog_apply_lost_groups(struct catalog *self, const Railgun__CatalogReplicas *message,
                               struct catalog_outcome *outcome)
{
    struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_group);
    if (stream == NULL) {
        outcome->error = ERR_NOT_FOUND;
        outcome->detail = "the stream was deleted";
        return;
    }
    for (size_t i = 0; i < message->n_groups; i++) {
        catalog_enter_group(self, stream, message->groups[i]);
    }
    catalog_tell_mode(self);
}

/* Returns 0, or why the choice is refused. */
static int check_choice(const struct catalog *self, const struct catalog_stream *stream,
                        const Railgun__CatalogReplicas *message,
                        const struct catalog_replica *survivor, const struct catalog_repair *repair)
{
    struct catalog_placement now = {.incarnation = 0};
    now = stream != NULL && stream->placement != NULL ? *stream->placement : now;
    bool has_node = self->nodes != NULL ? cluster_table_find(self->nodes, survivor->node) != NULL
                                        : survivor->node == self->node;
    if (now.report != message->report || now.incarnation != message->known_incarnation ||
        !has_node) {
        return ERR_DIFFERS;
    }
    bool is_new = survivor->incarnation > now.incarnation && survivor->incarnation > 1 &&
                  survivor->incarnation <= INT32_MAX && repair->term > now.report >> 32 &&
                  repair->term <= INT32_MAX && repair->count > now.repair.count;
    return is_new && !uuid_is_nil(&repair->sender_id) ? 0 : ERR_BAD_REQUEST;
}

void catalog_apply_repair(struct catalog *self, const Railgun__CatalogReplicas *message,
                          struct catalog_outcome *outcome)
{
    struct catalog_placement next = {.member_count = 1};
    struct catalog_stream *known = hash64_get(self->streams_by_group, message->log_group);
    if (message->survivor == NULL || catalog_repair_from(message->repair, &next.repair) != 0 ||
        catalog_replicas_from(&message->survivor, 1, &next.wanted) != 0) {
        outcome->error = ERR_BAD_REQUEST;
        return;
    }
    outcome->error = check_choice(self, known, message, &next.wanted.items[0], &next.repair);
    struct catalog_stream *stream =
        known == NULL && outcome->error == 0
            ? make_stream(self, message->log_group, message->stream, outcome)
            : known;
    if (outcome->error != 0) {
        return;
    }
    if (old_rule_holds(OLD_REPAIRS_LACK_LOST_FROM, self->mode.level)) {
        next.repair.lost_from = 0;
    }
    next.members[0] = next.wanted.items[0];
    next.incarnation = next.members[0].incarnation;
    next.report = next.repair.term << 32; /* reports of lost leaders are old now */
    next.repair.incarnation = next.incarnation;
    next.repair.replicas = catalog_stream_replicas_due(stream);
    next.repair.revision = repair_lacks_store(message->repair) ? 0 : self->applied + 1;
    next.repair.is_pending = true;
    if (stream->placement == NULL) {
        stream->placement = MEM_NEW(struct catalog_placement);
    }
    *stream->placement = next;
    if (known == NULL) {
        catalog_add_stream(self, stream);
        cluster_skipped_remove(&self->mode.log_groups, stream->log_group);
    }
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    size_t groups = stream->group_count;
    for (size_t i = 0; i < message->n_groups; i++) {
        catalog_enter_group(self, stream, message->groups[i]);
    }
    if (known == NULL || stream->group_count != groups) {
        catalog_tell_mode(self);
    }
}
