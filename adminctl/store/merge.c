/* merge: see the header. Must never give a group the position of a deleted one, nor lower an
 * epoch or the version of a configuration, which has the fence. */
#include "adminctl/store/merge.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/scan.h"

/* Replace *to by a copy of the message. */
static void assign(void *to, const ProtobufCMessage *message)
{
    LOCAL_BUF(packed);
    scan_free(to);
    scan_pack(&packed, message);
    int error = scan_unpack(buf_span(&packed), message->descriptor, NULL, to);
    INVARIANT(error == 0); /* it was unpacked before */
}

static void merge_spec(struct backup *backup, const Railgun__CatalogStream *listed)
{
    uint64_t epoch = listed->spec->epochs_above;
    epoch = backup->spec != NULL ? max_u64(epoch, backup->spec->epochs_above) : epoch;
    for (size_t i = 0; i < backup->group_count; i++) { /* also of those that are deleted */
        epoch = max_u64(epoch, backup->groups[i].epoch);
    }
    if (backup->spec == NULL || listed->version >= backup->version) {
        assign(&backup->spec, &listed->spec->base);
        backup->version = listed->version;
    }
    backup->spec->epochs_above = epoch;
}

/* The numbers of groups mean the same only if the state is of the listed stream itself. */
static void merge_groups(struct lost_stream *stream, const struct lost_entry *entry,
                         const struct lost_copy *copy, struct hash *listed)
{
    struct backup *backup = &stream->backup;
    bool is_own = uuid_equal(&backup->stream_id, &entry->id);
    size_t kept = 0;
    for (size_t i = 0; i < backup->group_count; i++) {
        struct backup_group group = backup->groups[i];
        const Railgun__CatalogGroup *other = hash_get(listed, span_of(group.name));
        uint64_t id = stream->group_ids[i];
        bool is_same = other != NULL && (!is_own || other->group_id == id);
        bool is_newer = copy->list == NULL || (!is_own && entry->stream->spec->restoring) ||
                        (is_own && lost_copy_may_lack_group(copy, id) &&
                         (other == NULL || other->group_id < id));
        if (other != NULL && (is_same || copy->list == NULL)) {
            group.version = other->version;
            if (other->spec != NULL) {
                assign(&group.spec, &other->spec->base);
            }
        }
        if (is_same || is_newer) {
            (void) hash_remove(listed, span_of(group.name)); /* it may not be there */
            backup->groups[kept++] = group;
        } else {
            backup_group_release(&group);
        }
    }
    backup->group_count = kept;
}

void lost_merge(struct lost_stream *stream, const struct lost_entry *entry,
                const struct lost_copy *copy)
{
    struct backup *backup = &stream->backup;
    struct hash *listed = hash_new();
    stream->entry = entry;
    if (stream->path == NULL) {
        stream->path = mem_strdup(entry->path);
        backup->name = mem_strdup(entry->stream->name);
        backup->stream_id = entry->id;
        backup->first_offset = backup->next_offset = 1;
    }
    if (copy->list != NULL) {
        merge_spec(backup, entry->stream);
    }
    for (size_t i = 0; i < entry->group_count; i++) {
        (void) hash_put(listed, span_of(entry->groups[i]->name),
                        entry->groups[i]); /* each comes once */
    }
    merge_groups(stream, entry, copy, listed);
    for (size_t i = 0; copy->list != NULL && i < entry->group_count; i++) {
        const Railgun__CatalogGroup *other = entry->groups[i];
        if (hash_get(listed, span_of(other->name)) != NULL) {
            struct backup_group *group = backup_add_group(backup);
            group->name = mem_strdup(other->name);
            group->version = other->version;
            assign(&group->spec, &other->spec->base);
        }
    }
    hash_destroy(&listed);
}
