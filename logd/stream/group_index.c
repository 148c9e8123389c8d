/* group_index: see the header. Owns the entries, not the streams. Each stream has a count of its
 * groups. */
#include "logd/stream/group_index.h"

#include "common/base/bytes.h"
#include "logd/stream/body.h"

struct placed {
    uint64_t group_id;
    uint64_t version; /* 0: the catalogue has not named the group */
    struct stream *stream;
};

void group_index_put(struct hash64 *self, uint64_t group_id, struct stream *stream,
                     uint64_t version)
{
    struct placed *placed = hash64_get(self, group_id);
    if (placed == NULL) {
        placed = MEM_NEW(struct placed);
        placed->group_id = group_id;
        /* cannot fail: the group was not in the table */
        (void) hash64_put(self, group_id, placed);
    }
    placed->version = version != 0 ? version : placed->version;
    if (placed->stream != stream) {
        if (placed->stream != NULL) {
            placed->stream->groups_known--;
        }
        stream->groups_known++;
        placed->stream = stream;
    }
}

void group_index_remove(struct hash64 *self, uint64_t group_id)
{
    struct placed *placed = hash64_remove(self, group_id);
    if (placed != NULL) {
        placed->stream->groups_known--;
        mem_free(placed);
    }
}

void group_index_unload(struct hash64 *self, uint64_t group_id)
{
    const struct placed *placed = hash64_get(self, group_id);
    if (placed != NULL && placed->version == 0) {
        group_index_remove(self, group_id);
    }
}

void group_index_forget(struct hash64 *self, const struct hash64 *streams)
{
    bool has_groups = false; /* usually the catalogue has deleted them all */
    HASH64_EACH (const struct stream, stream, streams) {
        has_groups |= stream->groups_known != 0;
    }
    if (!has_groups) {
        return;
    }
    HASH64_EACH (const struct placed, placed, self) {
        if (hash64_get(streams, placed->stream->log_group) != NULL) {
            group_index_remove(self, placed->group_id);
        }
    }
}

struct stream *group_index_find(const struct hash64 *self, uint64_t group_id)
{
    const struct placed *placed = hash64_get(self, group_id);
    return placed != NULL ? placed->stream : NULL;
}

uint64_t group_index_version(const struct hash64 *self, uint64_t group_id)
{
    const struct placed *placed = hash64_get(self, group_id);
    return placed != NULL && placed->version != 0 ? placed->version : 1;
}

void group_index_list(const struct hash64 *self, struct buf *out)
{
    HASH64_EACH (const struct placed, placed, self) {
        uint8_t id[8];
        bytes_put_u64(id, placed->group_id);
        buf_append(out, span_make(id, sizeof(id)));
    }
}
