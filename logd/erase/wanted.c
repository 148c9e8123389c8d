/* wanted: see the header. Owns the tables of open erasures, and the disks of the nodes. */
#include "logd/erase/wanted.h"

#include "common/base/bytes.h"
#include "common/wire/catalog.view.h"
#include "logd/stream/body.h"

struct open_erasure {
    uint64_t log_group;
    struct uuid id;
    uint64_t number;
};

struct wanted {
    struct logd *logd;
    struct hash64 *streams;  /* struct open_erasure by log group */
    struct hash64 *families; /* the same by the first bytes of the ID (common/chunk/relatives.h) */
    uint64_t newest;         /* among them */
    struct buf disks;
};

void wanted_take_stream(struct wanted *self, uint64_t log_group, const struct uuid *id,
                        uint64_t number)
{
    if (number == 0) {
        return;
    }
    struct open_erasure *open = hash64_get(self->streams, log_group);
    if (open == NULL) {
        open = MEM_NEW(struct open_erasure);
        (void) hash64_put(self->streams, log_group, open); /* it was not in the table */
    }
    *open = (struct open_erasure){log_group, *id, number};
    self->logd->look_at_erasures = true;
}

void wanted_take_nodes(struct wanted *self, struct span table)
{
    buf_reset(&self->disks);
    VIEW_EACH (cluster_node, node, cluster_table_view(table).nodes) {
        buf_append(&self->disks, node.disk.size == sizeof(struct uuid) ? node.disk : span_of(""));
    }
}

void wanted_update(struct wanted *self)
{
    const struct logd *logd = self->logd;
    hash64_destroy(&self->families);
    self->families = hash64_new();
    self->newest = 0;
    HASH64_EACH (struct open_erasure, open, self->streams) {
        if (open->number <= logd->mode.erasures.done ||
            hash64_get(logd->catalog_progress.log_groups, open->log_group) == NULL) {
            mem_free(hash64_remove(self->streams, open->log_group));
        } else {
            (void) hash64_put(self->families, bytes_get_u64(open->id.bytes), open); /* any one */
            self->newest = max_u64(self->newest, open->number);
        }
    }
}

uint64_t wanted_of_log_group(const struct wanted *self, uint64_t log_group)
{
    const struct open_erasure *open = hash64_get(self->streams, log_group);
    return open != NULL ? open->number : 0;
}

uint64_t wanted_of(const struct wanted *self, const struct stream *stream)
{
    const struct ranges *fed = stream->outbox.fed;
    uint64_t number = max_u64(stream->erasure.begun, wanted_of_log_group(self, stream->log_group));
    if (self->newest == 0) {
        return number;
    }
    if (fed != NULL && ranges_total(fed) >= OUTBOX_FED_MAX) { /* it may have fed any stream */
        return max_u64(number, self->newest);
    }
    RANGE_EACH (run, fed) {
        for (uint64_t log_group = run.first; log_group <= run.last; log_group++) {
            number = max_u64(number, wanted_of_log_group(self, log_group));
        }
    }
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        number = max_u64(number, wanted_of_log_group(self, target->log_group));
    }
    return number;
}

/* A stream that another one was restored from has the same records. */
uint64_t wanted_of_id(void *wanted, const struct uuid *id)
{
    const struct wanted *self = wanted;
    const struct stream *stream = hash_get(self->logd->stream_ids, uuid_span(id));
    const struct open_erasure *open = hash64_get(self->families, bytes_get_u64(id->bytes));
    uint64_t number =
        max_u64(open != NULL ? open->number : 0,
                stream != NULL && stream_is_kept(stream) ? wanted_of(self, stream) : 0);
    return number > self->logd->mode.erasures.done ? number : 0;
}

bool wanted_has_disk(void *wanted, const struct uuid *disk)
{
    const struct wanted *self = wanted;
    for (size_t at = 0; at < self->disks.size; at += sizeof(*disk)) {
        if (memcmp(self->disks.data + at, disk->bytes, sizeof(*disk)) == 0) {
            return true;
        }
    }
    return false;
}

static void on_end(void *ud)
{
    struct wanted *self = ud;
    hash64_destroy(&self->families);
    buf_release(&self->disks);
}

struct wanted *wanted_new(struct logd *logd)
{
    struct wanted *self = OWNER_NEW(logd->owner, struct wanted);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, mem_free);
    self->families = hash64_new();
    owner_on_end(logd->owner, on_end, self);
    return self;
}
