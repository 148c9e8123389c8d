/* interleave: see the header. Records are taken in the order of their times into a window, which is
 * written partition by partition. The window ends early if that would swap two records of a key.
 * Only one reader is open at a time, because each reads megabytes ahead. */
#include "adminctl/backup/interleave.h"

#include <string.h>

#include "common/base/hash.h"
#include "common/base/heap.h"
#include "common/base/mem.h"

#include "adminctl/backup/one_stream.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/format.h"
#include "adminctl/records/message.h"
#include "adminctl/records/printing.h"

enum {
    QUEUES_BYTES = 64 << 20, /* of all partitions */
    QUEUE_BYTES_MAX = 8 << 20,
    WINDOW_BYTES = 32 << 20,
    STREAM_ID_SIZE = 16,
};

/* In a queue, each line follows its head. */
struct head {
    uint64_t ts_us;
    uint64_t key_hash; /* 0: no key */
    size_t size;
};

struct lane {
    struct heap_node node; /* must be first */
    struct printing reading;
    uint8_t stream_id[STREAM_ID_SIZE]; /* zeros: unknown */
    struct buf queue;
    size_t queue_max;
    size_t taken; /* bytes of `queue` */
    struct printing window;
};

struct interleave {
    struct ctl *ctl;
    const struct rg_read_options *options;
    struct lane *lanes;
    uint32_t count;
    struct heap by_time; /* the lanes whose queues have lines */
    size_t window_bytes;
    struct hash64 *last_lanes; /* by key hash: the lane with that key's last record in the window */
    bool is_over;              /* the output has failed */
    int exit_code;
};

/* --- reading --- */

static struct head head_of(const struct lane *lane)
{
    struct head head;
    memcpy(&head, lane->queue.data + lane->taken, sizeof(head));
    return head;
}

static bool is_earlier(const struct heap_node *one, const struct heap_node *other)
{
    uint64_t one_us = head_of((const struct lane *) one).ts_us;
    uint64_t other_us = head_of((const struct lane *) other).ts_us;
    return one_us != other_us ? one_us < other_us : one < other;
}

static struct lane *filling; /* printing_run passes nothing to its function */

/* Always returns false, so that nothing is printed. */
static bool enqueue(const struct rg_record *record)
{
    struct buf *queue = &filling->queue;
    size_t start = queue->size;
    struct span key = span_make(record->key.data, record->key.size);
    struct head head = {.ts_us = record->ts_us,
                        .key_hash = key.size != 0 ? hash_bytes(key, 0) | 1 : 0};
    buf_append(queue, span_make(&head, sizeof(head)));
    format_exported(queue, record, &filling->reading.partition);
    head.size = queue->size - start - sizeof(head);
    memcpy(queue->data + start, &head, sizeof(head));
    filling->reading.count = queue->size < filling->queue_max; /* 0 stops the reading */
    return false;
}

static int fill(struct interleave *self, struct lane *lane, struct rg_reader *reader)
{
    const uint8_t *id = rg_reader_stream_id(reader);
    if (id != NULL && memcmp(lane->stream_id, (uint8_t[STREAM_ID_SIZE]){0}, STREAM_ID_SIZE) == 0) {
        memcpy(lane->stream_id, id, STREAM_ID_SIZE);
    }
    if (id != NULL && memcmp(lane->stream_id, id, STREAM_ID_SIZE) != 0) {
        return ctl_refuse(RG_ERR_STREAM_CHANGED, "the topic was replaced during the export");
    }
    filling = lane;
    lane->reading.count = 1;
    int result = printing_run(&lane->reading, self->ctl, reader);
    filling = NULL;
    if (lane->queue.size != 0) {
        heap_push(&self->by_time, &lane->node);
    }
    return result;
}

/* All lines of the queue are taken. Unless it was full, the partition has no more. */
static int refill(struct interleave *self, struct lane *lane)
{
    bool was_full = lane->queue.size >= lane->queue_max;
    buf_release(&lane->queue);
    lane->taken = 0;
    if (!was_full || (lane->reading.to != 0 && lane->reading.next >= lane->reading.to)) {
        return 0;
    }
    const char *stream = PARTITION_NAME(self->ctl->partitions->topic, lane->reading.partition);
    const struct rg_start from = {RG_START_OFFSET, lane->reading.next};
    struct rg_reader *reader = NULL;
    int error = one_stream_open_with(self->ctl, stream, from, self->options, &reader);
    if (error < 0) {
        return CTL_FAIL_CALL(self->ctl, error, "cannot export stream '%s'", stream);
    }
    int result = fill(self, lane, reader);
    rg_reader_close(&reader);
    return result;
}

/* --- writing --- */

static void write_window(struct interleave *self)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + self->count; lane++) {
        if (lane->window.out.size != 0 && !self->is_over) {
            printing_flush(&lane->window, 0);
            self->is_over = lane->window.is_over;
        }
        buf_release(&lane->window.out);
    }
    hash64_destroy(&self->last_lanes);
    self->last_lanes = hash64_new();
    self->window_bytes = 0;
}

static void take_oldest(struct interleave *self)
{
    struct lane *lane = (struct lane *) heap_pop(&self->by_time);
    const struct head head = head_of(lane);
    /* Keys with the same hash count as one key, which only makes windows shorter. */
    const struct lane *last =
        head.key_hash != 0 ? hash64_get(self->last_lanes, head.key_hash) : NULL;
    if (self->window_bytes >= WINDOW_BYTES || (last != NULL && last > lane)) {
        write_window(self);
    }
    if (head.key_hash != 0) {
        (void) hash64_put(self->last_lanes, head.key_hash, lane); /* returns the former lane */
    }
    lane->taken += sizeof(head);
    buf_append(&lane->window.out, span_make(lane->queue.data + lane->taken, head.size));
    lane->taken += head.size;
    self->window_bytes += head.size;
    if (lane->taken < lane->queue.size) {
        heap_push(&self->by_time, &lane->node);
        return;
    }
    int result = refill(self, lane);
    self->exit_code = self->exit_code != 0 ? self->exit_code : result;
}

/* --- for the export --- */

struct interleave *interleave_new(struct ctl *ctl, const struct rg_read_options *options)
{
    struct interleave *self = MEM_NEW(struct interleave);
    self->ctl = ctl;
    self->options = options;
    self->count = ctl->partitions->count;
    self->lanes = MEM_NEW_ARRAY(self->count, struct lane);
    self->last_lanes = hash64_new();
    heap_init(&self->by_time, is_earlier);
    return self;
}

int interleave_add(struct interleave *self, uint32_t partition, struct rg_reader *reader,
                   uint64_t to)
{
    struct lane *lane = &self->lanes[partition];
    size_t share = QUEUES_BYTES / self->count;
    lane->queue_max = share < QUEUE_BYTES_MAX ? share : QUEUE_BYTES_MAX;
    lane->reading = (struct printing){.partition = partition,
                                      .to = to,
                                      .is_selective = self->options->filter != NULL ||
                                                      self->options->key.size != 0,
                                      .wants = enqueue};
    return fill(self, lane, reader);
}

int interleave_finish(struct interleave *self)
{
    while (self->by_time.count != 0 && !self->is_over && !message_is_stopped()) {
        take_oldest(self);
    }
    write_window(self);
    bool is_cut = self->is_over || message_is_stopped();
    int result = self->exit_code == 0 && is_cut ? CTL_FAILED : self->exit_code;
    heap_release(&self->by_time);
    for (uint32_t i = 0; i < self->count; i++) {
        buf_release(&self->lanes[i].queue);
    }
    hash64_destroy(&self->last_lanes);
    mem_free(self->lanes);
    mem_free(self);
    return result;
}
