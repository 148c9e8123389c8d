/* catalog_items: creates, frees and encodes the catalogue's objects. Knows no tables and no
 * rules. */
#include "raftd/catalog/items.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/catalog.h"
#include "raftd/spec/push.h"

/* Set *key to "outer/name", and return the name in it. Both spans may point into the old key. */
static const char *key_replace(char **key, struct span outer, struct span name)
{
    LOCAL_BUF(joined);
    name_join(&joined, outer, name);
    mem_free(*key);
    *key = mem_strdup(buf_text(&joined));
    return *key + outer.size + 1;
}

struct catalog_stream *catalog_stream_new(struct span namespace_, struct span name)
{
    struct catalog_stream *self = MEM_NEW(struct catalog_stream);
    self->name = key_replace(&self->key, namespace_, name);
    list_init(&self->groups);
    spec_init(&self->spec, SPEC_STREAM);
    return self;
}

void catalog_stream_rename(struct catalog_stream *self, struct span name)
{
    self->name = key_replace(&self->key, name_path_namespace(span_of(self->key)), name);
    LIST_EACH (struct catalog_group, group, &self->groups, link) {
        group->name = key_replace(&group->key, span_of(self->key), span_of(group->name));
    }
}

struct catalog_group *catalog_group_new(struct catalog_stream *stream, struct span name)
{
    struct catalog_group *self = MEM_NEW(struct catalog_group);
    self->name = key_replace(&self->key, span_of(stream->key), name);
    self->stream = stream;
    spec_init(&self->spec, SPEC_GROUP);
    list_push_back(&stream->groups, &self->link);
    stream->group_count++;
    return self;
}

struct catalog_exchange *catalog_exchange_new(struct span namespace_, struct span name)
{
    struct catalog_exchange *self = MEM_NEW(struct catalog_exchange);
    self->name = key_replace(&self->key, namespace_, name);
    spec_init(&self->spec, SPEC_EXCHANGE);
    return self;
}

void catalog_stream_destroy(struct catalog_stream **self)
{
    if (*self == NULL) {
        return;
    }
    INVARIANT(list_is_empty(&(*self)->groups));
    spec_release(&(*self)->spec);
    buf_release(&(*self)->former_name);
    buf_release(&(*self)->origins);
    mem_free((*self)->placement);
    mem_free((*self)->key);
    MEM_FREE(*self);
}

void catalog_group_destroy(struct catalog_group **self)
{
    if (*self == NULL) {
        return;
    }
    list_remove(&(*self)->link);
    (*self)->stream->group_count--;
    spec_release(&(*self)->spec);
    mem_free((*self)->key);
    MEM_FREE(*self);
}

void catalog_exchange_destroy(struct catalog_exchange **self)
{
    if (*self == NULL) {
        return;
    }
    spec_release(&(*self)->spec);
    mem_free((*self)->key);
    MEM_FREE(*self);
}

/* --- encoding --- */

void catalog_replicas_pack(struct catalog_replicas *self,
                           struct catalog_replica_messages *ret_messages)
{
    for (unsigned i = 0; i < self->count; i++) {
        struct catalog_replica *replica = &self->items[i];
        ret_messages->items[i] =
            (Railgun__CatalogReplica){MESSAGE(catalog_replica), WITH(node, replica->node),
                                      WITH(incarnation, replica->incarnation),
                                      WITH(disk, binary_of(&replica->disk, sizeof(replica->disk)))};
        ret_messages->pointers[i] = &ret_messages->items[i];
    }
}

/* Read at most `max` replicas. */
static int replicas_from(Railgun__CatalogReplica *const *messages, size_t count, size_t max,
                         struct catalog_replica *replicas)
{
    if (count > max) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < count; i++) {
        const Railgun__CatalogReplica *message = messages[i];
        struct catalog_replica *replica = &replicas[i];
        replica->node = message->node;
        replica->incarnation = message->incarnation;
        if (replica->node == 0 || replica->incarnation == 0 || !message->has_disk ||
            uuid_from_bytes(bytes_of(message->disk), &replica->disk) != 0) {
            return ERR_BAD_FORMAT;
        }
    }
    return 0;
}

int catalog_replicas_from(Railgun__CatalogReplica *const *messages, size_t count,
                          struct catalog_replicas *ret_replicas)
{
    *ret_replicas = (struct catalog_replicas){0};
    int error = replicas_from(messages, count, CATALOG_REPLICAS_MAX, ret_replicas->items);
    ret_replicas->count = error == 0 ? (unsigned) count : 0;
    return error;
}

static void pack_replicas(struct buf *out, uint32_t field, const struct catalog_replica *replicas,
                          unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        size_t replica = pb_begin(out, field);
        VIEW_WRITE(out, catalog_replica, WITH(node, replicas[i].node),
                   WITH(incarnation, replicas[i].incarnation),
                   WITH(disk, uuid_span(&replicas[i].disk)));
        pb_end(out, replica);
    }
}

/* Append the fields of a CatalogStream. `self` may be NULL. */
static void catalog_placement_pack(const struct catalog_placement *self, struct buf *out)
{
    if (self != NULL) {
        pack_replicas(out, CATALOG_STREAM__PLACEMENT, self->wanted.items, self->wanted.count);
        pack_replicas(out, CATALOG_STREAM__MEMBERS, self->members, self->member_count);
        VIEW_WRITE(out, catalog_stream, WITH(report, self->report),
                   WITH(incarnation, self->incarnation), WITH(settled, self->is_settled),
                   .manual = self->is_manual, .ended_term = self->ended_term);
        catalog_repair_pack(&self->repair, out);
    }
}

int catalog_placement_from(const Railgun__CatalogStream *message,
                           struct catalog_placement **ret_placement)
{
    *ret_placement = NULL;
    if (message->n_placement == 0) {
        return 0;
    }
    struct catalog_placement placement = {.member_count = (unsigned) message->n_members,
                                          .report = message->report,
                                          .incarnation = message->incarnation,
                                          .is_settled = message->settled,
                                          .is_manual = message->manual,
                                          .ended_term = message->ended_term};
    if (catalog_replicas_from(message->placement, message->n_placement, &placement.wanted) != 0 ||
        catalog_repair_from(message->repair, &placement.repair) != 0 ||
        replicas_from(message->members, message->n_members, CATALOG_MEMBERS_MAX,
                      placement.members) != 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_placement = mem_copy(&placement, sizeof(placement));
    return 0;
}

struct span catalog_stream_namespace(const struct catalog_stream *self)
{
    return span_make(self->key, (size_t) (self->name - self->key) - 1);
}

void catalog_stream_pack(const struct catalog_stream *self, struct buf *out)
{
    struct spec_message spec;
    char *locked[SPEC_FIELDS_MAX];
    LOCAL_BUF(packed);
    spec_to_message(&self->spec, &spec);
    struct span secret = span_of(spec.mirror.secret != NULL ? spec.mirror.secret : "");
    spec.mirror.secret = NULL;
    scan_pack(&packed, &spec.stream.base);
    VIEW_WRITE(out, catalog_stream, WITH(namespace_, catalog_stream_namespace(self)),
               WITH(name, span_of(self->name)), .stream_id = uuid_span(&self->id),
               WITH(log_group, self->log_group), WITH(version, self->version),
               WITH(spec, buf_span(&packed)), WITH(created_us, self->created_us),
               .deleted_us = self->deleted_us);
    size_t count = lock_paths(SPEC_STREAM, self->locked, locked);
    for (size_t i = 0; i < count; i++) {
        pb_append_bytes(out, CATALOG_STREAM__LOCKED, span_of(locked[i]));
    }
    if (self->deleted_us != 0) {
        VIEW_WRITE(out, catalog_stream, WITH(deleted_steady_us, self->deleted_steady_us));
    }
    pack_replicas(out, CATALOG_STREAM__FOUNDERS, self->founders.items, self->founders.count);
    VIEW_WRITE(out, catalog_stream, .grows = self->grows, .mirror_secret = secret,
               .former_name = buf_span(&self->former_name), .lowered = self->is_lowered,
               .origins = buf_span(&self->origins), .changed_at = self->changed_at,
               .erasure = self->erasure);
    catalog_placement_pack(self->placement, out);
}

void catalog_group_pack(const struct catalog_group *self, struct buf *out)
{
    struct spec_message spec;
    spec_to_message(&self->spec, &spec);
    char *locked[SPEC_FIELDS_MAX];
    Railgun__CatalogGroup message = {MESSAGE(catalog_group),
                                     WITH(group_id, self->id),
                                     WITH(log_group, self->stream->log_group),
                                     .name = borrowed(self->name),
                                     WITH(version, self->version),
                                     .spec = &spec.group,
                                     WITH(created_us, self->created_us),
                                     .n_locked = lock_paths(SPEC_GROUP, self->locked, locked),
                                     .locked = locked};
    spec_push_move_secrets(&message);
    scan_pack(out, &message.base);
}

void catalog_exchange_pack(const struct catalog_exchange *self, struct buf *out)
{
    struct spec_message spec;
    LOCAL_BUF(packed);
    spec_to_message(&self->spec, &spec);
    scan_pack(&packed, &spec.exchange.base);
    catalog_exchange_pack_name(self, out);
    VIEW_WRITE(out, catalog_exchange, WITH(version, self->version), WITH(spec, buf_span(&packed)),
               WITH(created_us, self->created_us), .changed_at = self->changed_at);
}

void catalog_exchange_pack_name(const struct catalog_exchange *self, struct buf *out)
{
    struct span namespace_ = span_make(self->key, (size_t) (self->name - self->key) - 1);
    VIEW_WRITE(out, catalog_exchange, WITH(namespace_, namespace_),
               WITH(name, span_of(self->name)));
}
